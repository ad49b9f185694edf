//! The layout of `--help`: subcommands in groups, examples first, and the global options once.

use std::fmt::Write as _;

use clap::{Arg, Command};

use crate::args::global::GLOBAL_OPTIONS;

/// One shell session, which a test runs. Each line is shown in the help of its verb.
const EXAMPLES: &str = include_str!("examples.txt");

const TO_TRY: &str =
    "  quorate dev                                          # a node; go on in another terminal
  quorate scope create acme && quorate quota set acme memory_gb 20
  quorate reserve acme:memory_gb=16                    # granted once, then denied";

const VERB_TEMPLATE: &str = "{about-with-newline}\n{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}\n\n\
                             `quorate --help` has the global options, such as --endpoints, --token-file and --output.";

const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Define quotas",
        &["scope", "resource", "quota", "increase", "template", "rule", "apply", "diff", "export"],
    ),
    (
        "Reserve capacity",
        &["reserve", "commit", "release", "renew", "resize", "run", "hold", "queue", "booking", "place"],
    ),
    ("Meter and bill", &["consume", "lease", "charge", "refund", "price", "credit", "cost", "invoice"]),
    ("Observe and audit", &["usage", "events", "history", "alert", "insight", "report", "verify", "replay"]),
    ("Integrate", &["batch", "reconcile", "kube"]),
    ("Operate a cluster", &["dev", "start", "cluster", "auth", "backup", "recover", "projection", "bench"]),
    ("Set up the shell", &["context", "completions", "man"]),
];

pub(crate) fn lay_out(program: Command) -> Command {
    let (header, literal) = (*program.get_styles().get_header(), *program.get_styles().get_literal());
    // clap has headings for options, but none for subcommands.
    let mut template = format!(
        "{{about}}\n\n{header}Try:{header:#}\n{TO_TRY}\n\n{{usage-heading}} {{usage}}\n\
         `quorate help COMMAND` has the options and examples of a command.\n"
    );
    for (title, names) in GROUPS {
        let _ = write!(template, "\n{header}{title}:{header:#}\n");
        for verb in names.iter().filter_map(|name| program.find_subcommand(name)) {
            let (name, about) = (verb.get_name(), verb.get_about().cloned().unwrap_or_default());
            let _ = writeln!(template, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}{GLOBAL_OPTIONS}:{header:#}\n{{options}}{{after-help}}");
    // clap copies a global option into each subcommand that has none of that id.
    let globals = program.get_arguments().filter(|option| option.is_global_set());
    let hidden: Vec<Arg> = globals.map(|option| option.clone().hide(true)).collect();
    program.help_template(template).mut_subcommands(|verb| {
        let is_new = |option: &&Arg| verb.get_arguments().all(|own| own.get_id() != option.get_id());
        let hidden: Vec<Arg> = hidden.iter().filter(is_new).cloned().collect();
        with_examples(verb.args(hidden), "quorate", examples_first)
    })
}

/// A manual page has its examples at the end.
pub(crate) fn for_manual_pages(program: Command) -> Command {
    program.mut_subcommands(|verb| {
        with_examples(verb, "quorate", |verb, examples| match examples {
            Some(examples) => {
                let notes = verb.get_after_help().map(|notes| format!("\n\n{notes}")).unwrap_or_default();
                verb.after_help(examples + &notes)
            }
            None => verb,
        })
    })
}

fn examples_first(verb: Command, examples: Option<String>) -> Command {
    let verb = verb.help_template(VERB_TEMPLATE);
    match examples {
        Some(examples) => verb.before_help(examples),
        None => verb,
    }
}

/// A command with subcommands shows the first example of each.
fn with_examples(verb: Command, parent: &str, place: fn(Command, Option<String>) -> Command) -> Command {
    let path = format!("{parent} {}", verb.get_name());
    let lines: Vec<_> = match verb.has_subcommands() {
        true => {
            let first = |below: &Command| examples_of(format!("{path} {}", below.get_name())).next();
            verb.get_subcommands().filter_map(first).collect()
        }
        false => examples_of(path.clone()).collect(),
    };
    let examples = (!lines.is_empty()).then(|| format!("Examples:\n  {}", lines.join("\n  ")));
    place(verb.mut_subcommands(|below| with_examples(below, &path, place)), examples)
}

fn examples_of(path: String) -> impl Iterator<Item = &'static str> {
    EXAMPLES.lines().filter(move |line| {
        line.strip_prefix(&path).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verb_is_in_one_group() {
        let program = crate::program::definition::definition();
        let mut verbs: Vec<_> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        verbs.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, verbs);
    }
}

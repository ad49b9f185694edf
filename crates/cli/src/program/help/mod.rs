//! The layout of `--help`: verbs in groups, global options apart, and examples.

use std::fmt::Write as _;

use clap::Command;

use crate::args::global::GLOBAL_OPTIONS;

/// One shell session, which a test runs. Each line is shown in the help of its verb.
const EXAMPLES: &str = include_str!("examples.txt");

const TO_TRY: &str =
    "  quorate dev                                          # a node; go on in another terminal
  quorate scope create acme && quorate quota set acme memory_gb 20
  quorate reserve acme:memory_gb=16                    # granted once, then denied";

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
    program.help_template(template).mut_subcommands(|verb| with_examples(verb, "quorate"))
}

/// A command with subcommands shows the first example of each.
fn with_examples(verb: Command, parent: &str) -> Command {
    let path = format!("{parent} {}", verb.get_name());
    let lines: Vec<_> = match verb.has_subcommands() {
        true => {
            let first = |below: &Command| examples_of(format!("{path} {}", below.get_name())).next();
            verb.get_subcommands().filter_map(first).collect()
        }
        false => examples_of(path.clone()).collect(),
    };
    let verb = verb.mut_subcommands(|below| with_examples(below, &path));
    if lines.is_empty() {
        return verb;
    }
    let notes = verb.get_after_help().map(|notes| format!("\n\n{notes}")).unwrap_or_default();
    verb.after_help(format!("Examples:\n  {}{notes}", lines.join("\n  ")))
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

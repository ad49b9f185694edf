//! Builds the definition of the command line, and parses by it.

use std::ffi::OsString;
use std::io::Write;

use clap::{Args, CommandFactory, FromArgMatches, Parser};
use quorate_config::{DevArgs, StartArgs};
use quorate_describe::escape;

use super::command::Command;
use super::{help, key};
use crate::args::global::Global;
use crate::args::job;
use crate::call::credentials;
use crate::verbs::operate::bench;

const EXIT_CODES: &str = "\
Exit codes:
  0  done
  1  error: not found, more digits than can be counted, no node answered, the outcome is unknown
  2  usage: malformed arguments, or refused as malformed by the server
  3  denied: over a limit, locked, or not granted within --wait
  4  conflict: already exists, closed, in use, another version or sequence, limits that do not fit
  5  differs: `diff`, `reconcile` or `template drift` found a difference
  6  refused: no valid token, or no permission

Every command that changes something carries a request id. When its outcome is unknown,
repeat it with the --request-id that was printed: it takes effect at most once. To repeat
a command under an id of your own, give it --key TEXT.";

/// A replicated quota ledger: reserve before you use.
#[derive(Debug, Parser)]
#[command(name = "quorate", version, long_version = quorate_base::build_info::long_version(), after_help = EXIT_CODES)]
pub struct CommandLine {
    /// The options of every verb.
    #[command(flatten)]
    pub global: Global,
    /// The verb.
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub(crate) credentials: credentials::CredentialArgs,
    /// The idempotency key, whose flag is defined in `key`.
    #[arg(skip)]
    pub(crate) key: Option<String>,
}

/// Every word that an option chooses from may be written in any letter case.
fn in_any_case(command: clap::Command) -> clap::Command {
    let in_any = |argument: clap::Arg| {
        let takes_values = argument.get_action().takes_values();
        argument.ignore_case(takes_values)
    };
    command.mut_args(in_any).mut_subcommands(in_any_case)
}

pub(super) fn definition() -> clap::Command {
    let program = CommandLine::command().mut_subcommands(bench::hide_unused_options);
    key::with_flag(program)
}

/// The definition that a command line is read with.
pub(super) fn definition_for(words: &[String]) -> clap::Command {
    key::with_hold_key(in_any_case(help::lay_out(definition())), words)
}

/// `start` and `dev` alone. The definitions of the client verbs would stay resident in a node.
fn node_definition() -> clap::Command {
    let program =
        credentials::CredentialArgs::augment_args(Global::augment_args(clap::Command::new("quorate")));
    let verbs = [
        StartArgs::augment_args(clap::Command::new("start")),
        DevArgs::augment_args(clap::Command::new("dev")),
    ];
    in_any_case(program.subcommands(verbs))
}

/// Help and errors always come from the whole definition.
fn read(words: Vec<OsString>) -> Result<CommandLine, clap::Error> {
    let texts: Vec<_> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    read_with(node_definition(), &words)
        .or_else(|_| read_with(definition_for(&texts), &words))
        .map_err(|error| key::with_hold_key_tip(error, &texts))
}

fn read_with(mut definition: clap::Command, words: &[OsString]) -> Result<CommandLine, clap::Error> {
    let matches = definition.try_get_matches_from_mut(words)?;
    let mut line = CommandLine::from_arg_matches(&matches).map_err(|error| error.format(&mut definition))?;
    if let Some((name, verb)) = matches.subcommand()
        && let Err(problem) = job::check_order(verb)
    {
        let verb = definition.find_subcommand_mut(name).expect("it was parsed");
        return Err(verb.error(clap::error::ErrorKind::ArgumentConflict, problem));
    }
    let mut keys = key::given(&matches);
    line.key = keys.pop();
    if !keys.is_empty() {
        return Err(definition.error(clap::error::ErrorKind::ArgumentConflict, "--key is given twice"));
    }
    if line.key.is_some() && matches!(line.command, Command::Start(_) | Command::Dev(_)) {
        return Err(definition.error(clap::error::ErrorKind::ArgumentConflict, key::NOT_A_COMMAND));
    }
    Ok(line)
}

/// Reads the command line. Ends the program on `--help`, `--version` and usage errors.
pub fn parse() -> CommandLine {
    let mut line = read(std::env::args_os().collect()).unwrap_or_else(|error| exit_with(&error));
    let global = &mut line.global;
    global.invocation = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    credentials::hide_token(&mut global.invocation);
    // Completed here and not by clap, so that it is not taken for a value that somebody gave.
    global.actor =
        global.actor.take().or_else(|| std::env::var("USER").ok()).filter(|actor| !actor.is_empty());
    line
}

/// clap quotes words and environment variables as they are, so an error about an unprintable one is made anew.
fn exit_with(error: &clap::Error) -> ! {
    let escaped = |word: OsString| escape::line(&word.to_string_lossy()).into_owned();
    let is_unprintable = |word: &OsString| word.to_string_lossy().contains(escape::is_unprintable);
    if std::env::args_os().any(|word| is_unprintable(&word))
        && let Err(error) = read(std::env::args_os().map(|word| escaped(word).into()).collect())
    {
        exit_escaped(&error);
    }
    let ours = std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_"));
    if std::env::args_os().chain(ours.map(|(_, value)| value)).any(|word| is_unprintable(&word)) {
        exit_escaped(error);
    }
    error.exit()
}

fn exit_escaped(error: &clap::Error) -> ! {
    let text = error.render().to_string();
    let text = escape::lines(&text);
    // The exit code tells what happened even when nobody listens.
    let _ = match error.use_stderr() {
        true => write!(std::io::stderr(), "{text}"),
        false => write!(std::io::stdout(), "{text}"),
    };
    std::process::exit(error.exit_code())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::render::output::Format;

    fn parsed(words: &str) -> Result<CommandLine, clap::Error> {
        read(std::iter::once("quorate").chain(words.split(' ')).map(Into::into).collect())
    }

    #[test]
    fn the_definition_of_the_command_line_has_no_contradictions() {
        definition().debug_assert();
        definition_for(&["--hold-key".to_owned()]).debug_assert();
    }

    #[test]
    fn the_verbs_of_a_node_read_the_same_without_the_client_verbs() {
        for line in ["quorate start --http-listen a:1 --config c", "quorate --output JSON dev --demo"] {
            let words: Vec<_> = line.split(' ').map(Into::into).collect();
            let [alone, whole] = [node_definition(), definition_for(&[])]
                .map(|definition| format!("{:?}", read_with(definition, &words).expect("valid")));
            assert_eq!(alone, whole);
        }
    }

    #[test]
    fn global_options_may_stand_behind_the_verb() {
        let line = parsed("scope get acme --output json --endpoints a:1,b:2 --timeout 500ms").expect("valid");
        assert_eq!(line.global.output, Format::Json);
        assert_eq!(line.global.endpoints, ["a:1", "b:2"]);
        assert_eq!(line.global.timeout, Duration::from_millis(500));
    }

    #[test]
    fn a_negative_delta_is_not_taken_for_an_option() {
        assert!(parsed("quota adjust acme gpu -2.5").is_ok());
        assert!(parsed("quota adjust acme gpu --if-version 3 -2.5").is_ok());
        assert!(parsed("quota adjust acme gpu -x").is_err());
    }

    #[test]
    fn malformed_arguments_are_usage_errors() {
        for words in [
            "reserve acme/ml",
            "--key k dev",
            "--key k scope create acme --key l",
            "reserve",
            "scope get acme --request-id 67e55044-10b1-426f-9247-bb680e5fe0c8",
            "scope get acme --timeout 10",
            "quota set acme gpu -1",
            "commit seventeen",
            "commit 17 --keep-rest",
            "batch -f - --preview",
            "quota set acme gpu --replace --soft 5",
            "quota set acme gpu 5 --replace --patch",
            "quota set acme gpu --autoscale 8",
            "quota set acme gpu --autoscale 1...5",
            "quota set acme gpu --autoscale-up 0",
            "rule put all --scope acme",
            "scope update acme --default-template free --no-default-template",
            "alert put full --scope acme --warning 0.8",
            "alert list --firing --undelivered",
            "consume",
            "price set gpu 1 --per day",
            "booking create a:gpu=1 --until +1h --count 2",
            "quota set acme gpu 5 --at tomorrow",
            "quota override acme gpu 5",
            "renew 17",
            "resize 17",
            "batch",
            "scope update acme --label a=b --no-labels",
            "events list --since tomorrow",
            "events list --request 17",
            "events list --from 0",
            "events tail --from 7 --since-start",
            "scope get acme --at-least 5 --at 5",
            "quota list --max-lag 5s --at-least 3",
            "hold list --at tomorrow",
            "reserve acme:gpu=1 --at-least 3",
        ] {
            let error = parsed(words).expect_err(words);
            assert_eq!(error.exit_code(), 2, "{words}");
        }
    }

    #[test]
    fn lines_on_both_sides_of_an_alternative_are_refused_with_the_right_spelling() {
        let (a, b, c, d) = ("s:a=1", "s:b=1", "s:c=1", "s:d=1");
        for (words, spelling) in [
            (format!("reserve {a} {b} --or {c} {d}"), format!("{a} {b} --or {c},{d}")),
            (format!("run {a} --or={b} --for 1h {c} --or {d} -- true"), format!("{a} --or {b},{c} --or {d}")),
            (format!("reserve {a} --or {b} -- {c}"), format!("{a} --or {b},{c}")),
        ] {
            let error = parsed(&words).expect_err(&words);
            assert_eq!(error.exit_code(), 2);
            assert!(error.to_string().contains(&format!("commas: {spelling}\n")), "{error}");
        }
        for words in [
            format!("reserve {a} --for 1h {b} --or {c},{d} --or {c}"),
            format!("reserve --or={c},{d} --or={c} -- {a} {b}"),
            format!("run --or {c} {a} {b} -- echo --or {d}"),
        ] {
            assert!(parsed(&words).is_ok(), "{words}");
        }
    }

    #[test]
    fn only_commands_of_the_ledger_have_a_request_id() {
        let takes = |words| parsed(words).expect(words).command.has_request_id();
        assert!(takes("scope create acme"));
        assert!(takes("quota lock acme gpu --reason audit"));
        assert!(takes("reserve acme:gpu=1"));
        assert!(takes("batch -f -") && takes("apply -f plan.yaml") && takes("quota set acme gpu 5"));
        assert!(!takes("quota set acme gpu 5 --preview") && !takes("diff -f plan.yaml"));
        assert!(!takes("reserve acme:gpu=1 --check") && !takes("scope delete acme --preview"));
        assert!(!takes("commit 3 --preview") && !takes("batch -f - --atomic --preview"));
        assert!(!takes("scope list"));
        assert!(!takes("quota get acme gpu"));
        assert!(!takes("cluster transfer 2"));
    }

    #[test]
    fn every_verb_that_reads_can_say_how_new_the_answer_must_be() {
        let verbs = "scope get acme,scope list,resource list,quota get acme gpu,quota list acme,template get a,\
                     template list,template drift,export acme,rule list,rule explain a,alert list,\
                     alert channels,hold get 3,hold list acme,events list";
        for verb in verbs.split(',') {
            for read in ["--at-least 7", "--max-lag 500ms", "--at 7", "--at -2h", "--at 2026-11-21T12:00:00Z"]
            {
                assert!(parsed(&format!("{verb} {read}")).is_ok(), "{verb} {read}");
            }
        }
    }

    #[test]
    fn a_patch_needs_no_limit() {
        assert!(parsed("quota set acme gpu --patch --soft 5").is_ok());
        assert!(parsed("quota set acme gpu 9 --soft 5 --grace 4h --at +2h").is_ok());
        assert!(parsed("quota override acme gpu unlimited --until +2h").is_ok());
        assert!(parsed("quota transfer gpu acme/a acme/b 5 --until 2026-11-21T12:00:00Z").is_ok());
    }

    #[test]
    fn events_are_filtered_by_what_they_concern() {
        let filter = "--scope acme/ml --resource gpu --kind reserved --kind rejected --by bob --since 2h \
                      --until 2026-11-21T12:00:00Z --hold 7 --actor alice";
        assert!(parsed(&format!("events list --from 3 --limit 5 {filter}")).is_ok());
        assert!(parsed(&format!("events tail --since-start --until-caught-up {filter}")).is_ok());
    }

    #[test]
    fn the_help_names_the_exit_codes() {
        let help = CommandLine::command().render_long_help().to_string();
        assert!(help.contains("3  denied") && help.contains("`template drift`"), "{help}");
    }
}

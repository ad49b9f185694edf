//! The flags `--key` and `--hold-key`.
//!
//! `--key` cannot be a global option, since `verify` and others have a `--key` of their own. It is added to the
//! definition of every verb that changes the ledger.

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgMatches};

use crate::args::key::parse;

const ID: &str = "idempotency_key";

pub(super) const NOT_A_COMMAND: &str =
    "--key is for commands that change the ledger: this one changes nothing, leave it out";

fn flag() -> Arg {
    let help = "Idempotency key, such as an order's id: a repeat of this command with it gets the first outcome, unless that was a denial";
    Arg::new(ID).long("key").value_name("TEXT").value_parser(parse).help(help)
}

/// Adds `--key` in front of the verb, and to each verb that changes the ledger.
pub(crate) fn with_flag(program: clap::Command) -> clap::Command {
    each_verb(program.arg(flag().help_heading(crate::args::global::GLOBAL_OPTIONS)), &|verb| {
        // Each has a dry run; that of `apply` is another verb.
        let has_dry_run =
            verb.get_arguments().any(|flag| matches!(flag.get_long(), Some("preview" | "check")));
        let has_own = verb.get_arguments().any(|flag| flag.get_long() == Some("key"));
        if (has_dry_run || verb.get_name() == "apply") && !has_own { verb.arg(flag()) } else { verb }
    })
}

/// `--hold-key` or `--name` stands in place of the first positional argument, so the others move up.
pub(crate) fn with_hold_key(program: clap::Command, words: &[String]) -> clap::Command {
    if !words.iter().any(|word| matches!(word.split('=').next(), Some("--hold-key" | "--name"))) {
        return program;
    }
    each_verb(program, &|verb| {
        if !verb.get_arguments().any(|flag| flag.get_id() == "hold_key") {
            return verb;
        }
        verb.mut_arg("hold", |hold| {
            hold.long("hold").required(false).hide(true).conflicts_with_all(["hold_key", "hold_name"])
        })
    })
}

/// Whoever reserved with `--key` may expect it to find the hold.
pub(crate) fn with_hold_key_tip(mut error: clap::Error, words: &[String]) -> clap::Error {
    let lacks_hold =
        error.get(ContextKind::InvalidArg).is_some_and(|name| name.to_string().contains("<HOLD>"));
    if lacks_hold && words.iter().any(|word| word.split('=').next() == Some("--key")) {
        let tip = "to find a hold by the --key of its reservation, use --hold-key";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn each_verb(command: clap::Command, change: &impl Fn(clap::Command) -> clap::Command) -> clap::Command {
    if command.has_subcommands() {
        command.mut_subcommands(|below| each_verb(below, change))
    } else {
        change(command)
    }
}

/// Each key that was given, before or behind the verb.
pub(crate) fn given(matches: &ArgMatches) -> Vec<String> {
    let levels = std::iter::successors(Some(matches), |level| Some(level.subcommand()?.1));
    let has_key = |level: &&ArgMatches| level.ids().any(|id| id == ID);
    levels.filter(has_key).filter_map(|level| level.get_one::<String>(ID).cloned()).collect()
}

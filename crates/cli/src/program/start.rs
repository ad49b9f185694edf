//! The flag `--http-listen` of `quorate start`. Programs build `StartArgs` field by field, so it is none of them.

use clap::{Arg, ArgMatches};

use super::command::Command;

const ID: &str = "http_listen";

pub(crate) fn with_flag(program: clap::Command) -> clap::Command {
    let help = "Where REST, the dashboard and metrics are served, instead of `http.listen`";
    let flag = Arg::new(ID).long("http-listen").env("QUORATE_HTTP_LISTEN").value_name("HOST:PORT").help(help);
    // `mut_subcommand` would move the verb to the end of the help.
    program.mut_subcommands(|verb| if verb.get_name() == "start" { verb.arg(flag.clone()) } else { verb })
}

/// Adds the flag to the command, if it was given.
pub(crate) fn with_given(command: Command, matches: &ArgMatches) -> Command {
    let listen = matches.subcommand_matches("start").and_then(|start| start.get_one::<String>(ID));
    match (command, listen) {
        (Command::Start(arguments), Some(listen)) => Command::StartWithHttp(arguments, listen.clone()),
        (command, _) => command,
    }
}

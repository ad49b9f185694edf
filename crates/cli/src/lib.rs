//! The command line: verbs over the client, for people and for scripts.
//!
//! It knows how arguments are written, how answers are shown, and the exit codes. It knows
//! nothing of nodes, retries or the rules of the ledger: what was decided, and why, is read from
//! the answers. Starting a node is parsed here and carried out by the program's `main`.
//!
//! A folder uses only those after it: `program`, `verbs`, `plan`, `call`, `args`, `render`. Start with `program/command`.

#![forbid(unsafe_code)]
#![warn(missing_docs, unreachable_pub, clippy::unwrap_used)]
#![warn(clippy::cast_possible_truncation, clippy::cast_possible_wrap, clippy::cast_sign_loss)]

mod args;
mod call;
mod plan;
mod program;
mod render;
#[cfg(test)]
#[path = "../../describe/src/samples.rs"]
mod samples;
mod verbs;

use std::io::Write;
use std::process::ExitCode;

use futures_util::future::LocalBoxFuture;
use quorate_describe::escape;

pub use self::args::global::Global;
use self::call::context::now_ms;
pub use self::plan::document::{command_from_json, plan_from_document, plan_to_document};
pub use self::program::command::Command;
pub use self::program::definition::{CommandLine, parse};
use self::program::dispatch;
use self::render::output::{Format, Output};
use self::render::progress;
use self::verbs::capacity::run;

/// Writes an error of the program to standard error, without its unprintable characters.
pub fn print_error(message: &str) {
    // There is nowhere left to say it when this cannot be written.
    drop(writeln!(std::io::stderr(), "error: {}", escape::lines(message)));
}

/// Carries out a client verb, writes its answer, and says how it went.
pub async fn run(line: CommandLine) -> ExitCode {
    run_boxed(line).await
}

/// A future is compiled in the crate that polls it. The box keeps the verbs in this one, which is optimised for size.
#[inline(never)]
fn run_boxed(line: CommandLine) -> LocalBoxFuture<'static, ExitCode> {
    Box::pin(run_verb(line))
}

async fn run_verb(line: CommandLine) -> ExitCode {
    let global = line.global.clone();
    let mut output = Output::new(global.output, Box::new(std::io::stdout()));
    let (mut hint, mut is_outage) = (None, false);
    let is_run = matches!(line.command, Command::Run(_));
    let result = dispatch::carry_out(line, &mut output, &mut hint, &mut is_outage).await;
    progress::end();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            // The exit code tells what happened even when nobody listens.
            let explanation = failure.explain(&global.invocation, now_ms());
            let _ = write!(std::io::stderr(), "{}", escape::lines(&explanation));
            if let Some(hint) = hint {
                output.note(&hint);
            }
            if let Some(json) = failure.json(is_outage).filter(|_| global.output == Format::Json) {
                let _ = output.line(&json);
            }
            ExitCode::from(if is_run { run::exit_code(&failure) } else { failure.exit_code() })
        }
    }
}

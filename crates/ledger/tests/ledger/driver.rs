//! A ledger with the scope `acme` that takes the lines of scripts from Rust code.

use quorate_ledger::*;

use super::arguments::Arguments;
use super::parse;
use super::print::BEGIN_MS;
use super::requests::{request, request_id};

pub const MINUTE_MS: u64 = 60_000;

pub struct Ledger {
    pub state: State,
    pub now: LogTime,
}

impl Ledger {
    pub fn at(version: u32) -> Self {
        let mut ledger = Self { state: State::default(), now: BEGIN_MS };
        ledger.grant(&format!("upgrade {version} new"));
        ledger.grant("scope acme");
        ledger
    }

    /// Decides lines of a script in one entry.
    pub fn ask_together(&mut self, lines: &[&str]) -> Vec<Outcome> {
        let request = |(line, position): (&&str, u64)| {
            let (name, rest) = line.split_once(' ').expect("a command with arguments");
            let command = parse::command(name, &Arguments::of_text(rest), self.now).expect("a command");
            let id = request_id(self.now, self.state.revision() + position);
            request(id, "", command.expect("it is well-formed"))
        };
        let requests: Vec<_> = lines.iter().zip(0..).map(request).collect();
        apply(&mut self.state, self.now, &requests).outcomes
    }

    pub fn ask(&mut self, line: &str) -> Outcome {
        self.ask_together(&[line]).remove(0)
    }

    pub fn grant(&mut self, line: &str) -> Revision {
        let outcome = self.ask(line);
        assert!(outcome.verdict.is_ok(), "{line}: {outcome:?}");
        outcome.revision
    }
}

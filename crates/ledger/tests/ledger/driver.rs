//! A ledger with the scope `acme` that takes the lines of scripts from Rust code.

use quorate_ledger::*;

use super::arguments::Arguments;
use super::books::Books;
use super::parse;
use super::print::BEGIN_MS;
use super::requests::{request, request_id};

pub const MINUTE_MS: u64 = 60_000;

pub struct Ledger {
    pub state: State,
    pub now: LogTime,
    pub books: Books,
    /// The signed actor of the next requests.
    pub actor: std::sync::Arc<str>,
}

impl Ledger {
    pub fn at(version: u32) -> Self {
        let mut ledger =
            Self { state: State::default(), now: BEGIN_MS, books: Books::default(), actor: "".into() };
        ledger.grant(&format!("upgrade {version} new"));
        ledger.grant("scope acme");
        ledger
    }

    pub fn command(&self, line: &str) -> Command {
        let (name, rest) = line.split_once(' ').expect("a command with arguments");
        parse::command(name, &Arguments::of_text(rest), self.now)
            .expect("a command")
            .expect("it is well-formed")
    }

    /// In one entry.
    pub fn decide(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        let request = |(command, position): (Command, u64)| {
            let id = request_id(self.now, self.state.revision() + position);
            Request { actor: self.actor.clone(), ..request(id, "", self.books.attach(command)) }
        };
        let requests: Vec<_> = commands.into_iter().zip(0..).map(request).collect();
        let applied = crate::recording::apply(&mut self.state, self.now, &requests);
        self.books.follow(&self.state, &applied.events);
        applied.outcomes
    }

    pub fn ask(&mut self, line: &str) -> Outcome {
        self.decide(vec![self.command(line)]).remove(0)
    }

    pub fn grant(&mut self, line: &str) -> Revision {
        let outcome = self.ask(line);
        assert!(outcome.verdict.is_ok(), "{line}: {outcome:?}");
        outcome.revision
    }
}

//! Runs the steps of a script under the laws.

use std::collections::BTreeMap;

use quorate_ledger::command::{Action, Batch};
use quorate_ledger::{HoldId, LogTime, Outcome, Request, State, apply, preview};

use super::laws::Laws;
use super::shrink::Broken;
use super::{Checked, RESOURCES};
use crate::arguments::{Arguments, duration};
use crate::parse;
use crate::print::BEGIN_MS;
use crate::requests::request_id;
use crate::script::Script;

/// More events or ticks than these, for a few waiters, are a loop.
const MAX_EVENTS: usize = 500;
const MAX_TICKS: usize = 4;

pub struct Trial {
    pub state: State,
    pub now: LogTime,
    pub laws: Laws,
    pub steps: Vec<String>,
    /// Holds and bookings have names, which survive the removal of other steps.
    pub named: BTreeMap<String, HoldId>,
    /// Also checks the reads, and has a reloaded and a folded state decide each entry.
    is_thorough: bool,
}

impl Trial {
    pub fn new(empty: &State, is_thorough: bool) -> Self {
        Self {
            state: empty.clone(),
            now: BEGIN_MS,
            laws: Laws::new(empty.clone()),
            steps: Vec::new(),
            named: BTreeMap::new(),
            is_thorough,
        }
    }

    /// `None` if it is malformed, or names the hold of a removed step.
    fn request(&self, step: &str) -> Option<Request> {
        let command = |line: &str| {
            let (verb, rest) = line.split_once(' ')?;
            let mut arguments = Arguments::of_text(rest);
            arguments.replace(0, &self.named);
            arguments.replace_value("booking", &self.named);
            parse::command(verb, &arguments, self.now).ok()?.ok()
        };
        let command = match step.strip_prefix("batch\n").and_then(|lines| lines.strip_suffix("\nend")) {
            Some(lines) => {
                Action::Batch(Batch::new(lines.lines().map(command).collect::<Option<_>>()?).ok()?).into()
            }
            None => command(step)?,
        };
        let id = request_id(self.now, self.state.revision());
        Some(Request { id, fingerprint: [0; 16], actor: Default::default(), reason: "".into(), command })
    }

    pub fn step(&mut self, step: &str) -> Checked {
        if let Some(span) = step.strip_prefix("wait ") {
            self.steps.push(step.into());
            self.now += duration(span).unwrap();
        } else if let Some(request) = self.request(step.trim_start_matches("preview ")) {
            self.steps.push(step.into());
            if step.starts_with("preview ") {
                preview(&mut self.state, self.now, &request);
            } else {
                self.classify(step);
                let outcome = self.enter(std::slice::from_ref(&request))?.remove(0);
                self.named.extend(step.split_once("named=").map(|(_, name)| (name.into(), outcome.revision)));
                if let Err(rejection) = &outcome.verdict {
                    self.laws.check_refusal(&request.command, rejection, self.now)?;
                }
            }
        }
        for ticks in 0.. {
            if self.state.next_deadline().is_none_or(|due| due > self.now) {
                break;
            }
            ensure!(ticks < MAX_TICKS, "ticks come to rest", ticks);
            self.steps.push("tick".into());
            self.enter(&[])?;
        }
        if self.named.is_empty() {
            return Ok(());
        }
        if self.is_thorough {
            self.laws.check_reads(&self.state, self.now)?;
        }
        self.laws.check_rest(&self.state, self.now)
    }

    fn classify(&mut self, step: &str) {
        let keeps_calm = |line: &str| match line.split(' ').next() {
            Some(
                "reserve" | "release" | "commit" | "renew" | "resize" | "settings" | "scope" | "batch"
                | "end",
            ) => true,
            verb => verb == Some("quota") && self.named.is_empty(),
        };
        self.laws.has_forced |= step.contains(" force");
        self.laws.is_calm &= !self.laws.has_forced && step.lines().all(keeps_calm);
    }

    fn enter(&mut self, requests: &[Request]) -> Checked<Vec<Outcome>> {
        let is_compared = self.is_thorough && !self.named.is_empty();
        let others =
            is_compared.then(|| [State::from_rows(self.state.rows()).unwrap(), self.laws.state.clone()]);
        let applied = crate::recording::apply(&mut self.state, self.now, requests);
        ensure!(applied.events.len() < MAX_EVENTS, "an entry comes to rest", applied.events.len());
        for mut other in others.into_iter().flatten() {
            let theirs = apply(&mut other, self.now, requests);
            ensure!(theirs == applied, "a reloaded or folded state decides the same", theirs.events);
            let view = |state: &State| (state.queue(state.trees().next().unwrap().id), state.next_deadline());
            ensure!(
                view(&other) == view(&self.state),
                "a reloaded or folded state has the same queue",
                view(&other)
            );
        }
        applied.events.iter().try_for_each(|event| self.laws.follow(event))?;
        Ok(applied.outcomes)
    }

    pub fn replay(empty: &State, is_thorough: bool, steps: &[String]) -> Option<Broken> {
        let mut trial = Self::new(empty, is_thorough);
        let failure = steps.iter().try_for_each(|step| trial.step(step)).err()?;
        Some(Broken { steps: trial.steps, failure })
    }

    /// The failure, with a shortest script that breaks the same law.
    pub fn report(self, empty: &State, failure: String) -> String {
        let Broken { steps, failure } = Broken { steps: self.steps, failure }
            .shrink(|steps| Self::replay(empty, self.is_thorough, steps));
        let resources =
            RESOURCES.map(|name| format!("(resource {name} unit=unit decimals=0 kind=capacity)\n")).concat();
        let script = format!(
            "(upgrade {} new)\n(scope acme)\n{resources}itemize\n{}\n---\n",
            empty.version(),
            steps.join("\n")
        );
        format!("{failure}\n{}", goldenscript::generate(&mut Script::default(), &script).unwrap_or(script))
    }
}

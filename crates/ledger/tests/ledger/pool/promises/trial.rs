//! Runs the steps of a script under the promises. The operator sends each, unless it begins with `tenant`.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_ledger::access::{Identity, SYSTEM};
use quorate_ledger::value::version::NEWEST;
use quorate_ledger::{Event, HoldId, LogTime, Outcome, Rejection, Request, State, apply, preview};

use super::super::shrink::Broken;
use super::super::{Checked, ledger};
use super::judge::Judge;
use crate::arguments::{Arguments, duration};
use crate::parse;
use crate::print::BEGIN_MS;
use crate::requests::{request, request_id};

pub const TENANT: &str = "cert:tenant";

pub struct Trial {
    pub state: State,
    pub now: LogTime,
    pub judge: Judge,
    pub steps: Vec<String>,
    pub log: Vec<(LogTime, String, Vec<Event>)>,
    /// Holds and bookings have names, which survive the removal of other steps. The default is `h` and the id.
    named: BTreeMap<String, HoldId>,
    /// Each entry is also previewed, and decided by a reloaded state.
    is_thorough: bool,
}

impl Trial {
    pub fn new(is_thorough: bool) -> Self {
        let (state, mut judge) = (ledger(NEWEST, 0).state, Judge::default());
        judge.state = state.clone();
        let (steps, log, named) = Default::default();
        Self { state, now: BEGIN_MS, judge, steps, log, named, is_thorough }
    }

    pub fn replay(is_thorough: bool, steps: &[String]) -> Option<Broken> {
        let mut trial = Self::new(is_thorough);
        let failure = trial.run(steps).and_then(|()| trial.check_twin()).err()?;
        Some(Broken { steps: trial.steps, failure })
    }

    fn run(&mut self, steps: &[String]) -> Checked {
        steps.iter().try_for_each(|step| self.step(step).map(drop))
    }

    /// The set-up stays, since the promises assume its notices and its air.
    pub fn shrink(&self, failure: String) -> Broken {
        let set_up = |steps: &[String]| steps.iter().filter(|step| is_assumed(step)).count();
        Broken { steps: self.steps.clone(), failure }.shrink(|steps| {
            (set_up(steps) == set_up(&self.steps)).then(|| Self::replay(self.is_thorough, steps))?
        })
    }

    /// Repeats the steps so far with jobs that also take `air`, of which there is plenty.
    pub fn check_twin(&self) -> Checked {
        let mut twin = Self::new(false);
        twin.run(&Vec::from_iter(self.steps.iter().map(|step| with_air(step))))?;
        let (trace, other) = (&self.named_trace(), &twin.named_trace());
        ensure!(
            trace == other,
            "2. a resource that is never contended changes nothing",
            trace.iter().zip(other).find(|it| it.0 != it.1)
        );
        Ok(())
    }

    /// Ids are revisions, which any event about the queue's next pass shifts.
    fn named_trace(&self) -> Vec<(LogTime, &String, bool)> {
        let names: BTreeMap<_, _> = self.named.iter().map(|(name, id)| (id, name)).collect();
        self.judge.trace.iter().map(|(time, id, is_grant)| (*time, names[id], *is_grant)).collect()
    }

    /// The revision of a grant.
    pub fn step(&mut self, step: &str) -> Checked<Option<u64>> {
        let (principal, line) = step.strip_prefix("tenant ").map_or((SYSTEM, step), |line| (TENANT, line));
        let (verb, rest) = line.split_once(' ').unwrap();
        self.steps.push(step.into());
        if verb == "wait" {
            return self.wait(duration(rest).unwrap()).map(|()| None);
        }
        let mut arguments = Arguments::of_text(rest);
        arguments.replace(0, &self.named);
        arguments.replace_value("booking", &self.named);
        let Ok(Ok(command)) = parse::command(verb, &arguments, self.now) else {
            return Err(format!("a step is a command\n{step}"));
        };
        let actor = Identity::named(if self.state.has_auth() { principal } else { "" }).sign("");
        let id = request_id(self.now, self.log.len() as u64 + 100);
        let is_first_free = arguments.key("or").is_some() && self.is_first_free(rest, &actor);
        let outcome = self.enter(step, &[Request { actor, ..request(id, "", command) }])?.remove(0);
        if let Some(hold) = self.state.live_hold(outcome.revision).filter(|_| is_first_free) {
            ensure!(
                hold.lines.len() >= arguments.lines().unwrap().len(),
                "no fallback of fewer lines is taken beside free room",
                step
            );
        }
        if let ("renew", Err(rejection)) = (verb, &outcome.verdict)
            && let Rejection::Denied(blocking) = &**rejection
        {
            self.judge.check_renewal(arguments.word(0).unwrap().parse().unwrap(), blocking, self.now)?;
        }
        if matches!(verb, "reserve" | "book") {
            let name = arguments.key("named").map_or(format!("h{}", outcome.revision), Into::into);
            if arguments.key("named").is_none() {
                *self.steps.last_mut().unwrap() += &format!(" named={name}");
            }
            self.named.insert(name, outcome.revision);
        }
        let granted = outcome.verdict.is_ok().then_some(outcome.revision);
        self.check_answer(verb, &arguments, granted).map(|()| granted)
    }

    /// Whether a job would start at once without its alternatives.
    fn is_first_free(&mut self, job: &str, actor: &Arc<str>) -> bool {
        let words = job.split(' ').filter(|word| !["or=", "wait="].iter().any(|it| word.starts_with(it)));
        let command =
            parse::command("reserve", &Arguments::of_text(&Vec::from_iter(words).join(" ")), self.now);
        let request = Request {
            actor: actor.clone(),
            ..request(request_id(self.now, 0), "", command.unwrap().unwrap())
        };
        preview(&mut self.state, self.now, &request).outcomes[0].verdict.is_ok()
    }

    fn check_answer(&mut self, verb: &str, arguments: &Arguments, granted: Option<u64>) -> Checked {
        let span = |key| arguments.key(key).map_or(0, |text| duration(text).unwrap());
        match (verb, granted, arguments.key("booking")) {
            // Only the pool and its teams can lengthen a notice.
            ("quota", Some(_), _) if arguments.word(0).unwrap().split('/').count() <= 2 => {
                self.judge.notice_ms = self.judge.notice_ms.max(span("notice")).max(span("min_run"));
            }
            ("book", Some(id), _) => {
                let latest = self.now + self.judge.notice_ms.max(span("start_in"));
                let start = self.state.booking(id).unwrap().windows[0].start;
                ensure!(start <= latest, "a booking waits one notice at most", id);
            }
            ("reserve", Some(_), Some(_)) => self.judge.count("a draw"),
            ("reserve", None, Some(id)) => {
                let booking = self.state.booking(id.parse().unwrap());
                let is_open = booking.is_ok_and(|it| it.windows[0].start <= self.now && !it.claimed);
                ensure!(!is_open || arguments.lines().unwrap().len() > 1, "an open booking has its room", id);
            }
            _ => {}
        }
        Ok(())
    }

    fn wait(&mut self, span_ms: u64) -> Checked {
        let (end, mut ticks) = (self.now + span_ms, 0..50);
        while let Some(due) = self.state.next_deadline().filter(|due| *due <= end) {
            ensure!(ticks.next().is_some(), "ticks come to rest", due);
            self.now = self.now.max(due);
            self.enter("tick", &[])?;
        }
        self.now = end;
        Ok(())
    }

    fn enter(&mut self, line: &str, requests: &[Request]) -> Checked<Vec<Outcome>> {
        let reloaded = self.is_thorough.then(|| State::from_rows(self.state.rows()).unwrap());
        for request in requests.iter().filter(|_| self.is_thorough) {
            preview(&mut self.state, self.now, request);
        }
        let applied = crate::recording::apply(&mut self.state, self.now, requests);
        self.log.push((self.now, line.into(), applied.events.clone()));
        ensure!(applied.events.len() < 500, "an entry comes to rest", line);
        let is_same = reloaded.is_none_or(|mut other| apply(&mut other, self.now, requests) == applied);
        ensure!(is_same, "a reloaded state decides the same", line);
        applied.events.iter().try_for_each(|event| self.judge.follow(event))?;
        // The set-up ends with authentication.
        if self.state.has_auth() {
            self.judge.check_rest(self.now)?;
        }
        Ok(applied.outcomes)
    }
}

/// Adds a line of air to each alternative of a job.
fn with_air(step: &str) -> String {
    let job = step.strip_prefix("reserve ").filter(|job| !job.contains("booking="));
    let Some((scope, _)) = job.and_then(|job| job.split_once('@')) else { return step.into() };
    let air = format!("{scope}@air=2");
    let words =
        step.split(' ').map(|it| if it.starts_with("or=") { format!("{it},{air}") } else { it.into() });
    format!("{} {air}", Vec::from_iter(words).join(" "))
}

fn is_assumed(step: &str) -> bool {
    ["resource ", "quota acme ", "price ", "init_auth "].iter().any(|start| step.starts_with(start))
}

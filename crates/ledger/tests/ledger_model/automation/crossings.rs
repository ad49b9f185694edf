//! Incidents and the outbox, against an oracle that looks at every alert on every quota in every minute.

use std::collections::{BTreeMap, BTreeSet};

use quorate_codec::command::Message;
use quorate_ledger as ledger;
use quorate_ledger::automation::{MAX_BACKLOG, Notice, Severity};
use quorate_ledger::event::AutomationEvent;
use quorate_ledger::{Event, Name, Rejection, Request, RequestId};
use quorate_proto::v1;

use super::run::{Run, automatic, is_done, reserve};
use crate::over_time::run::{GPUS, HOUR, MINUTE, Place, SCOPES, amounts, is_within, place_of, set};
use crate::tally::Tally;

const CALLS: &str = "api_calls";
const RESOURCES: [&str; 2] = [GPUS, CALLS];
const CHANNELS: [&str; 2] = ["mail", "ops"];
const WITHIN_MS: u64 = 10 * MINUTE;
const ALERTS: [(&str, &str, v1::AlertKind); 4] = [
    ("full", "a", v1::AlertKind::Utilization),
    ("team", "a/b", v1::AlertKind::Utilization),
    ("spend", "a", v1::AlertKind::Budget),
    ("denied", "a", v1::AlertKind::Denials),
];

/// The name of an alert, and a quota.
type Watch = (&'static str, Place);

#[derive(Default)]
struct Quota {
    limit: u64,
    /// In this hour.
    spent: u64,
}

#[derive(Default)]
struct Oracle {
    /// Each with the end of its silence.
    alerts: BTreeMap<&'static str, (v1::Alert, u64)>,
    quotas: BTreeMap<Place, Quota>,
    holds: BTreeMap<u64, (&'static str, u64)>,
    /// The times of those in the last window.
    denials: BTreeMap<Watch, Vec<u64>>,
    /// Each with its id and the channels that were told.
    incidents: BTreeMap<(Watch, Severity), (u64, Vec<String>)>,
    outbox: Vec<(String, u64)>,
}

impl Oracle {
    fn watches(&self) -> Vec<Watch> {
        let mut watches = Vec::new();
        for (&name, (alert, _)) in &self.alerts {
            for &(scope, resource) in self.quotas.keys() {
                if is_within(scope, &alert.scope)
                    && (alert.resource.is_empty() || alert.resource == resource)
                    && (alert.kind() != v1::AlertKind::Budget || resource == CALLS)
                {
                    watches.push((name, (scope, resource)));
                }
            }
        }
        watches
    }

    fn should_fire(&self, watch: Watch, severity: Severity, now: u64, tally: &mut Tally) -> bool {
        let (name, place) = watch;
        let ((alert, silenced_until), quota) = (&self.alerts[name], &self.quotas[&place]);
        let (fires, lasts) = if alert.kind() == v1::AlertKind::Denials {
            let recent =
                self.denials.get(&watch).filter(|times| times.iter().any(|time| now < time + WITHIN_MS));
            (
                severity == Severity::Warning
                    && recent.is_some_and(|times| times.len() >= alert.count as usize),
                recent.is_some(),
            )
        } else {
            let held =
                self.holds.values().filter(|(scope, _)| is_within(scope, place.0)).map(|(_, amount)| amount);
            let taken: u64 = if place.1 == GPUS { held.sum() } else { quota.spent };
            let percent = (taken * 100 / quota.limit) as u32;
            let threshold =
                if severity == Severity::Warning { alert.warning_percent } else { alert.critical_percent };
            (percent >= threshold, percent + alert.hysteresis_percent() >= threshold)
        };
        if self.incidents.contains_key(&(watch, severity)) {
            if lasts && !fires {
                tally.count(format!("{name} lingers"));
            }
            return lasts;
        }
        if fires && now < *silenced_until {
            tally.count("silenced");
            return false;
        }
        fires
    }

    /// The events must be exactly the crossings of this moment.
    fn follow(&mut self, run: &Run, events: &[Event], cause: &str, tally: &mut Tally) {
        let watches = self.watches();
        self.denials.retain(|watch, _| watches.contains(watch));
        let all =
            watches.iter().flat_map(|watch| [(*watch, Severity::Warning), (*watch, Severity::Critical)]);
        let firing: BTreeSet<_> =
            all.filter(|&(watch, severity)| self.should_fire(watch, severity, run.now, tally)).collect();
        for event in events {
            let (notice, fires) = match automatic(event) {
                Some(AutomationEvent::AlertFired(notice)) => (notice, true),
                Some(AutomationEvent::AlertResolved(notice)) => (notice, false),
                _ => continue,
            };
            let (name, place) = watch_of(notice);
            let key = ((name, place), notice.severity);
            assert_eq!(
                (self.incidents.contains_key(&key), firing.contains(&key)),
                (!fires, fires),
                "{event:?}"
            );
            let (id, channels) = self
                .incidents
                .remove(&key)
                .unwrap_or_else(|| (event.revision, self.alerts[name].0.channels.clone()));
            assert_eq!(notice.incident, id);
            self.outbox.extend(channels.iter().map(|channel| (channel.clone(), event.revision)));
            self.incidents.extend(fires.then_some((key, (id, channels))));
            tally.count(format!("{} by {cause}", if fires { "fired" } else { "resolved" }));
            tally.count(name);
        }
        assert_eq!(BTreeSet::from_iter(self.incidents.keys().copied()), firing, "after {cause}");
        assert_eq!(run.state.incidents_from(0).count(), firing.len());
        for channel in CHANNELS {
            let expected = self.outbox.iter().filter(|(to, _)| to == channel).map(|(_, revision)| *revision);
            let waiting =
                run.state.undelivered(&Name::parse(channel).unwrap()).map(|waiting| waiting.revision);
            assert!(waiting.eq(expected), "the backlog of {channel}");
        }
    }

    fn note_denial(&mut self, place: Place, now: u64) {
        let times = self.denials.entry(("denied", place)).or_default();
        if times.first().is_some_and(|first| now >= first + WITHIN_MS) {
            times.clear();
        }
        times.push(now);
    }
}

fn watch_of(notice: &Notice) -> Watch {
    let (name, ..) = ALERTS.into_iter().find(|(name, ..)| *name == notice.alert.name.as_str()).unwrap();
    let quota = ledger::outcome::QuotaName {
        scope: notice.scope.clone(),
        resource: notice.resource.clone().unwrap(),
    };
    (name, place_of(&quota, &RESOURCES))
}

struct World<'a> {
    run: Run,
    oracle: Oracle,
    tally: &'a mut Tally,
}

impl World<'_> {
    /// Sends a command, and tells `note` its revision if it is granted.
    fn send(&mut self, cause: &str, message: Message, note: impl FnOnce(&mut Oracle, u64)) {
        let applied = self.run.send(message);
        let outcome = &applied.outcomes[0];
        if is_done(&applied) {
            note(&mut self.oracle, outcome.revision);
        } else if let Err(rejection) = &outcome.verdict
            && let Rejection::Denied(blocking) = &**rejection
        {
            for place in BTreeSet::from_iter(blocking.iter().map(|it| place_of(&it.quota, &RESOURCES))) {
                self.oracle.note_denial(place, self.run.now);
            }
        }
        self.oracle.follow(&self.run, &applied.events, cause, self.tally);
    }

    fn wait(&mut self) {
        for _ in 0..self.run.between(1, 12) {
            self.run.now += MINUTE;
            let turns = self.run.now.is_multiple_of(HOUR);
            if turns {
                self.oracle.quotas.values_mut().for_each(|quota| quota.spent = 0);
            }
            let events = self.run.tick();
            self.oracle.follow(&self.run, &events, if turns { "a turn" } else { "time" }, self.tally);
        }
    }

    fn put_alert(&mut self) {
        let run = &mut self.run;
        let (name, scope, kind) = run.pick(&ALERTS);
        let mut alert = v1::Alert {
            scope: scope.into(),
            name: name.into(),
            kind: kind.into(),
            resource: run.pick(&["", "", "", CALLS]).into(),
            channels: CHANNELS.into_iter().filter(|_| run.is(2)).map(String::from).collect(),
            ..Default::default()
        };
        if kind == v1::AlertKind::Denials {
            (alert.within_ms, alert.count) = (WITHIN_MS, run.pick(&[1, 2, 3]));
        } else {
            (alert.warning_percent, alert.critical_percent) = run.pick(&[(80, 95), (50, 60), (40, 120)]);
            alert.hysteresis_percent = Some(run.pick(&[0, 5, 30]));
        }
        let message = message!(PutAlert PutAlertRequest { alert: Some(alert.clone()) });
        self.send("an alert", message, |oracle, _| oracle.alerts.entry(name).or_default().0 = alert);
    }

    fn stop_alert(&mut self) {
        let (alert, scope, _) = self.run.pick(&ALERTS);
        let (scope, name) = (scope.to_owned(), alert.to_owned());
        if self.run.is(4) {
            let message = message!(DeleteAlert DeleteAlertRequest { scope, name });
            self.send("a deletion", message, |oracle, _| oracle.alerts.retain(|other, _| *other != alert));
        } else {
            let for_ms = self.run.pick(&[0, 10, 30]) * MINUTE;
            let until = self.run.now + for_ms;
            let message = message!(SilenceAlert SilenceAlertRequest { scope, name, for_ms });
            self.send("a silence", message, |oracle, _| oracle.alerts.get_mut(alert).unwrap().1 = until);
        }
    }

    fn change_quota(&mut self, scope: &'static str) {
        let (resource, limit) = (self.run.pick(&RESOURCES), self.run.pick(&[5, 10, 13, 20]));
        let place = (scope, resource);
        if self.run.is(5) {
            let message =
                message!(DeleteQuota DeleteQuotaRequest { scope: scope.into(), resource: resource.into() });
            self.send("a deletion", message, |oracle, _| oracle.quotas.retain(|other, _| *other != place));
        } else {
            let period = if resource == CALLS { "hour" } else { "" };
            let message =
                set(scope, resource, limit, v1::Policy { period: period.into(), ..Default::default() });
            self.send("a limit", message, |oracle, _| oracle.quotas.entry(place).or_default().limit = limit);
        }
    }

    fn step(&mut self) {
        let (scope, amount) = (self.run.pick(&SCOPES), self.run.between(1, 6));
        match self.run.between(0, 29) {
            0..3 => self.put_alert(),
            3 | 4 => self.stop_alert(),
            5..9 => self.change_quota(scope),
            9..15 => self.send("use", reserve(scope, amount, v1::Mode::Strict), |oracle, id| {
                oracle.holds.extend([(id, (scope, amount))]);
            }),
            15..19 if !self.oracle.holds.is_empty() => {
                let hold_id = self.run.pick(&Vec::from_iter(self.oracle.holds.keys().copied()));
                self.send("use", message!(Release ReleaseRequest { hold_id }), |oracle, _| {
                    oracle.holds.retain(|id, _| *id != hold_id);
                });
            }
            19..24 => {
                let message = message!(Consume ConsumeRequest { lines: amounts(scope, CALLS, amount) });
                self.send("use", message, |oracle, _| {
                    let above = oracle.quotas.iter_mut().filter(|((top, _), _)| is_within(scope, top));
                    above.for_each(|(_, quota)| quota.spent += amount);
                });
            }
            24 if !self.oracle.outbox.is_empty() => {
                let (channel, through_revision) = self.run.pick(&self.oracle.outbox);
                self.oracle.outbox.retain(|(to, revision)| *to != channel || *revision > through_revision);
                self.tally.count("delivered");
                let message = message!(AdvanceChannel AdvanceChannelRequest { channel, through_revision });
                self.send("a delivery", message, |_, _| {});
            }
            _ => self.wait(),
        }
    }
}

#[test]
fn every_crossing_fires_once_and_resolves_once() {
    let mut tally = Tally::default();
    for seed in 0..30 {
        let mut world = World {
            run: Run::new(seed, v1::ChildPolicy::Unchecked),
            oracle: Oracle::default(),
            tally: &mut tally,
        };
        for &scope in &SCOPES[1..] {
            world.run.must(message!(CreateScope CreateScopeRequest { path: scope.into() }));
        }
        for _ in 0..250 {
            world.step();
        }
        world.run.restart();
    }
    tally.assert_reached(&[
        "full",
        "team",
        "spend",
        "denied",
        "full lingers",
        "silenced",
        "delivered",
        "fired by use",
        "fired by a limit",
        "fired by an alert",
        "fired by time",
        "resolved by use",
        "resolved by a limit",
        "resolved by an alert",
        "resolved by time",
        "resolved by a turn",
        "resolved by a deletion",
    ]);
}

#[test]
fn a_full_backlog_drops_its_oldest_and_costs_other_channels_nothing() {
    let mut run = Run::new(0, v1::ChildPolicy::Unchecked);
    for (name, channels) in [("both", vec!["mail".into(), "ops".into()]), ("one", vec!["ops".into()])] {
        let alert = v1::Alert { scope: "a".into(), name: name.into(), channels, ..Default::default() };
        run.must(message!(PutAlert PutAlertRequest { alert: Some(alert) }));
    }
    let test = |name: &str| message!(TestAlert TestAlertRequest { scope: "a".into(), name: name.into() });
    let first = run.must(test("both"));
    let request = run.request(test("one"));
    run.now += 1;
    for number in 0..MAX_BACKLOG as u128 + 2 {
        let request = Request { id: RequestId::made_at(run.now, number), ..request.clone() };
        assert!(is_done(&ledger::apply(&mut run.state, run.now, &[request])));
    }
    let state = &run.state;
    let channels = state.channels().map(|(name, cursor)| {
        (name.as_str(), state.backlog(name), cursor.dropped, state.undelivered(name).next().unwrap().revision)
    });
    assert_eq!(Vec::from_iter(channels), [("mail", 1, 0, first), ("ops", MAX_BACKLOG, 3, first + 3)]);
    assert_eq!(state.notifications_from(0).count(), MAX_BACKLOG + 1);
}

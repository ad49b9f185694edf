//! S4, of a shared pool: a waiter ends once and on time, firm holds leave the guarantees of others free, and only
//! preemptible holds are reclaimed, after their full notice.

use std::collections::BTreeMap;

use quorate::client::v1::event::Body;
use quorate::client::v1::{Event, EventLine, NoticeCause, Reserved, WaitEnd};

use super::{Verdict, is_by_time};
use crate::pool::{GUARANTEE, LIMIT, NOTICE_MS, POOL, TEAMS};

pub fn check(events: &[Event]) -> Verdict {
    let mut pool = Pool::default();
    for event in events {
        pool.step(event)
            .and_then(|()| pool.check_room(event))
            .map_err(|problem| format!("revision {}: {problem}", event.revision))?;
    }
    require(pool.deadlines.is_empty() && pool.notices.is_empty(), "a wait or a notice never ends")
}

fn require(condition: bool, problem: &str) -> Verdict {
    if condition { Ok(()) } else { Err(problem.to_owned()) }
}

fn is_in_pool(lines: &[EventLine]) -> bool {
    lines.iter().any(|line| TEAMS.contains(&line.scope.as_str()))
}

fn taken(used: &str, held: &str) -> u64 {
    [used, held].iter().map(|text| text.parse::<u64>().expect("the pool has whole amounts")).sum()
}

/// All by hold id.
#[derive(Default)]
struct Pool {
    holds: BTreeMap<u64, Reserved>,
    /// Of waiters.
    deadlines: BTreeMap<u64, u64>,
    /// The ends of those that run.
    notices: BTreeMap<u64, u64>,
    /// The ends of the notices of overdue victims.
    overdue: BTreeMap<u64, u64>,
}

impl Pool {
    fn step(&mut self, event: &Event) -> Verdict {
        let now = event.log_time_ms;
        let is_over = |end: Option<u64>| end.is_some_and(|end| end <= now);
        // Time has its turn before the commands of an entry.
        let next = self.deadlines.values().chain(self.notices.values()).min().copied();
        require(is_by_time(event) || !is_over(next), "a wait or a notice ends late")?;
        match &event.body {
            Some(Body::Queued(it)) => drop(self.deadlines.insert(it.hold_id, it.deadline_ms)),
            Some(Body::Dequeued(it)) => {
                let deadline = self.deadlines.remove(&it.hold_id).ok_or("it does not wait")?;
                let is_of_booking = it.cause() == WaitEnd::Rejected && !is_in_pool(&it.lines);
                require(
                    it.cause() == WaitEnd::Cancelled || is_of_booking || deadline <= now,
                    "a wait ends early",
                )?;
            }
            Some(Body::Reserved(it)) if is_in_pool(&it.lines) => {
                let is_waiting = self.deadlines.remove(&it.hold_id).is_some_and(|deadline| now < deadline);
                require(is_waiting == is_by_time(event), "a grant has no waiter")?;
                self.holds.insert(it.hold_id, it.clone());
            }
            Some(Body::Reserved(it)) => drop(self.deadlines.remove(&it.hold_id)),
            Some(Body::Preempted(it)) if it.lines.iter().any(|line| !line.scope.starts_with(POOL)) => {}
            Some(Body::Preempted(it)) if it.cause() == NoticeCause::RunTime => {
                require(self.run_end(it.hold_id) <= now + NOTICE_MS, "a run time ends early")?;
                if let Some(&end) = self.overdue.get(&it.hold_id) {
                    require(it.notice_ends_at_ms == end, "an overdue victim gets more time")?;
                    self.notices.insert(it.hold_id, self.run_end(it.hold_id));
                } else {
                    self.notices.insert(it.hold_id, it.notice_ends_at_ms);
                }
            }
            Some(Body::NoticeWithdrawn(it)) => {
                self.notices.remove(&it.hold_id);
                self.overdue.remove(&it.hold_id);
            }
            Some(Body::Preempted(it)) => {
                require(
                    self.holds.get(&it.hold_id).is_some_and(|hold| hold.preemptible),
                    "a victim is not preemptible",
                )?;
                require(self.deadlines.contains_key(&it.claimant_id), "a claimant does not wait")?;
                require(
                    self.notices.insert(it.hold_id, self.run_end(it.hold_id).min(now + NOTICE_MS)).is_none(),
                    "a victim has two claimants",
                )?;
            }
            Some(Body::PreemptionOverdue(it)) => {
                let end = self.notices.remove(&it.hold_id).filter(|end| *end <= now);
                self.overdue.insert(it.hold_id, end.ok_or("a victim is overdue early")?);
            }
            Some(Body::Renewed(it)) => {
                self.holds.entry(it.hold_id).and_modify(|hold| {
                    (hold.expires_at_ms, hold.terms) = (it.expires_at_ms, it.terms.or(hold.terms));
                });
                require(it.expires_at_ms <= self.run_end(it.hold_id), "a renewal passes the run time")?;
            }
            Some(Body::Released(it)) => {
                self.holds.remove(&it.hold_id);
                self.notices.remove(&it.hold_id);
            }
            Some(Body::Expired(it)) => {
                let Some(hold) = self.holds.remove(&it.hold_id) else { return Ok(()) };
                let is_evicted = is_over(self.notices.remove(&it.hold_id)) && !hold.confirm_release;
                require(is_evicted || (1..=now).contains(&hold.expires_at_ms), "a hold ends early")?;
            }
            _ => {}
        }
        Ok(())
    }

    fn run_end(&self, id: u64) -> u64 {
        self.holds
            .get(&id)
            .and_then(|hold| Some(hold.terms?.ends_at_ms))
            .filter(|end| *end > 0)
            .unwrap_or(u64::MAX)
    }

    fn check_room(&self, event: &Event) -> Verdict {
        let units = |hold: &Reserved| taken(&hold.lines[0].used, &hold.lines[0].held);
        let firm = |team: &str| {
            self.holds
                .values()
                .filter(|hold| !hold.preemptible && hold.lines[0].scope == team)
                .map(units)
                .sum::<u64>()
        };
        let total: u64 = self.holds.values().map(units).sum();
        let counted = event.touched.iter().find(|it| it.scope == POOL).map(|it| taken(&it.used, &it.held));
        require(counted.is_none_or(|counted| counted == total), "the counter differs from the holds")?;
        require(total <= LIMIT, "the pool is over its limit")?;
        require(
            TEAMS.iter().map(|team| firm(team).max(GUARANTEE)).sum::<u64>() <= LIMIT,
            "a firm hold takes a guarantee",
        )
    }
}

#[test]
fn a_second_grant_a_firm_victim_and_a_short_notice_are_found() {
    use quorate::client::v1::{Expired, Preempted, Queued};
    let at = |log_time_ms, body| Event { log_time_ms, body: Some(body), ..Default::default() };
    let queued = |hold_id| at(0, Body::Queued(Queued { hold_id, deadline_ms: 999, ..Default::default() }));
    let grant = |hold_id, held: u64, preemptible| {
        let line = EventLine {
            scope: TEAMS[0].into(),
            held: held.to_string(),
            used: "0".into(),
            ..Default::default()
        };
        at(0, Body::Reserved(Reserved { hold_id, lines: vec![line], preemptible, ..Default::default() }))
    };
    let reclaim = |held, preemptible, end, claimant| {
        let preempted =
            at(0, Body::Preempted(Preempted { hold_id: 1, claimant_id: 2, ..Default::default() }));
        let expired = at(end, Body::Expired(Expired { hold_id: 1, ..Default::default() }));
        check(&[
            queued(1),
            grant(1, held, preemptible),
            queued(2),
            preempted,
            expired,
            grant(claimant, 1, false),
        ])
    };
    let found = |problem: &str| Err(format!("revision 0: {problem}"));
    assert_eq!(reclaim(LIMIT, true, NOTICE_MS, 2), Ok(()));
    assert_eq!(reclaim(LIMIT, true, NOTICE_MS, 1), found("a grant has no waiter"));
    assert_eq!(reclaim(LIMIT, true, NOTICE_MS - 1, 2), found("a hold ends early"));
    assert_eq!(reclaim(LIMIT + 1, true, NOTICE_MS, 2), found("the pool is over its limit"));
    assert_eq!(reclaim(5, false, NOTICE_MS, 2), found("a firm hold takes a guarantee"));
    assert_eq!(reclaim(4, false, NOTICE_MS, 2), found("a victim is not preemptible"));
}

#[test]
fn the_end_of_a_run_time_gives_an_overdue_victim_no_new_notice() {
    use quorate::client::v1::{JobTerms, Preempted, PreemptionOverdue};
    let run = |notice_ends_at_ms, command_at| {
        let terms = Some(JobTerms { ends_at_ms: 200, ..Default::default() });
        let holds = [(0, Reserved { terms, ..Default::default() })].into();
        let mut pool = Pool { holds, notices: [(0, 100)].into(), ..Default::default() };
        let at = |log_time_ms, body| Event { log_time_ms, body: Some(body), ..Default::default() };
        let cause = NoticeCause::RunTime.into();
        pool.step(&at(100, Body::PreemptionOverdue(PreemptionOverdue::default())))?;
        pool.step(&at(180, Body::Preempted(Preempted { cause, notice_ends_at_ms, ..Default::default() })))?;
        pool.step(&Event { log_time_ms: command_at, request_id: "a".into(), ..Default::default() })
    };
    assert_eq!(run(100, 199), Ok(()));
    assert_eq!(run(100, 200), Err("a wait or a notice ends late".into()));
    assert_eq!(run(200, 199), Err("an overdue victim gets more time".into()));
}

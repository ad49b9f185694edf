//! The commands of cluster version 13 out of bytes: spends, periods, rates, prices and bookings.

use quorate_ledger::Command;
use quorate_ledger::command::UpgradeCluster;
use quorate_ledger::command::{
    Action, Consume, CreateBooking, HoldAmount, Line, Mode, NewLimit, NewPolicy, Refund, Repeat, Reserve,
    ResetQuota, SetPrice, Settlement,
};
use quorate_ledger::hold::Tags;
use quorate_ledger::tree::{Rate, Timing};
use quorate_ledger::value::version::{NEWEST, Version};
use quorate_ledger::value::{Anchor, Every, Zone};
use rust_decimal::Decimal;

use super::source::Source;
use super::steps::{Asker, name, path, set, span};

/// The first cluster version with these commands.
pub const SINCE: Version = 13;

const BUDGETS: [&str; 5] = ["api_calls", "api_calls", "cost_usd", "cost_usd", "memory_gb"];

const CAPACITIES: [&str; 8] =
    ["memory_gb", "memory_gb", "memory_gb", "memory_gb", "memory_gb", "memory_gb", "dust", "cost_usd"];

const PERIODS: [Every; 6] =
    [Every::Span(1000), Every::Span(3000), Every::Hour, Every::Day, Every::Month, Every::Year];

/// What each byte asks for; what happens most often stands here most often.
const KINDS: [Kind; 16] = {
    use Kind::*;
    [
        Consume,
        Consume,
        Consume,
        Refund,
        Close,
        ForcedCommit,
        ForcedLimit,
        Reset,
        CountDenials,
        SetPrice,
        SetPrice,
        Book,
        Book,
        CancelBooking,
        Draw,
        Draw,
    ]
};

#[derive(Clone, Copy)]
enum Kind {
    Consume,
    Refund,
    Close,
    ForcedCommit,
    ForcedLimit,
    Reset,
    CountDenials,
    SetPrice,
    Book,
    CancelBooking,
    Draw,
}

/// Raises the cluster version, and adds to the tree some of: periods, a rate, prices and a booking.
pub fn furniture(source: &mut Source<'_>, now: u64) -> Vec<Command> {
    let choice = source.byte();
    let has = |bit: u8| choice & 1 << bit != 0;
    let upgrade =
        UpgradeCluster::to(if choice.is_multiple_of(3) { SINCE } else { NEWEST }).expect("a version");
    let upgrade = if has(0) { upgrade.of_new_ledger() } else { upgrade };
    let quota = |scope, resource, limit: u8, timing| {
        let policy = NewPolicy { limit: NewLimit::Amount(limit.into()), timing, ..NewPolicy::default() };
        set(path(scope), name(resource), policy, None, None, None)
    };
    let price = |resource, amount: u16, per_hour| {
        let price = SetPrice::new(name(resource), None, None, Some(amount.into()), per_hour, None);
        Action::SetPrice(Box::new(price.expect("a price"))).into()
    };
    let calls = Timing {
        period: has(1).then_some(Every::Span(3000)),
        rate: has(2).then_some(Rate { amount: Decimal::TEN, per_ms: 2000 }),
        count_denials: has(3),
        ..Timing::NONE
    };
    let hourly =
        Timing { period: Some(Every::Hour), rollover: Some(5.into()), carry_overage: true, ..Timing::NONE };
    let lines = vec![HoldAmount { scope: path("a/x"), resource: name("memory_gb"), amount: 6.into() }];
    let booking = CreateBooking::new(lines, Some(now + 1000), now + 600_000, "", None, None);
    let commands = [
        Some(Action::UpgradeCluster(upgrade).into()),
        Some(quota("a", "api_calls", 40, calls)),
        has(4).then(|| quota("a", "cost_usd", 20, hourly)),
        has(5).then(|| price("api_calls", 1, false)),
        has(6).then(|| price("memory_gb", 6, true)),
        has(7).then(|| Action::CreateBooking(Box::new(booking.expect("a booking"))).into()),
    ];
    commands.into_iter().flatten().collect()
}

fn new_york() -> Zone {
    Zone::new("America/New_York", "EST5EDT,M3.2.0,M11.1.0").expect("a zone")
}

fn forced(command: Command) -> Command {
    Command { force: true, ..command }
}

impl Asker<'_, '_> {
    /// Whether the ledger knows these commands.
    pub(super) fn is_timed(&self) -> bool {
        self.state.version() >= SINCE
    }

    /// One of them; `None` when what was chosen is malformed.
    pub(super) fn timed_command(&mut self) -> Option<Command> {
        Some(match self.source.pick(&KINDS) {
            Kind::Consume => {
                let lines = self.lines_of(&BUDGETS);
                Action::Consume(Consume::new(lines, Tags::default(), self.source.one_in(4)).ok()?).into()
            }
            Kind::Refund => self.refund()?,
            Kind::Close => self.close()?,
            Kind::ForcedCommit if self.source.one_in(2) => forced(self.close()?),
            Kind::ForcedCommit => forced(self.commit()?),
            Kind::ForcedLimit => forced(match self.source.byte() % 5 {
                0 => self.set_quota()?,
                1 => self.adjust_quota()?,
                2 => self.override_quota()?,
                3 => self.cancel_schedule(),
                _ => self.transfer_quota()?,
            }),
            Kind::Reset => {
                let (scope, resource, if_version) = self.quota();
                Action::ResetQuota(ResetQuota { scope, resource, if_version }).into()
            }
            Kind::CountDenials => Action::CountDenials(self.state.unrecorded_denials()?).into(),
            Kind::SetPrice => Action::SetPrice(Box::new(self.price()?)).into(),
            Kind::Book => Action::CreateBooking(Box::new(self.create_booking()?)).into(),
            Kind::CancelBooking => Action::CancelBooking(self.booking()).into(),
            Kind::Draw => Action::Reserve(self.draw()?).into(),
        })
    }

    /// The period and the rate of a policy: often neither.
    pub(super) fn timing(&mut self) -> Timing<Decimal> {
        let mut timing = Timing::NONE;
        if !self.is_timed() {
            return timing;
        }
        let said = self.source.byte();
        let says = |bits: u8| said & bits == bits;
        if says(0b11) {
            timing.period = Some(self.source.pick(&PERIODS));
            timing.rollover = says(1 << 2).then(|| self.number());
            timing.carry_overage = says(1 << 3);
            timing.zone = self.source.one_in(4).then(new_york);
            timing.anchor =
                self.source.one_in(4).then(|| Anchor::parse("2026-01-31T02:30").expect("an anchor"));
        }
        if says(0b11 << 4) {
            timing.rate = Some(Rate { amount: self.number(), per_ms: span(self.source) });
            timing.rate_burst = says(1 << 6).then(|| self.number());
        }
        timing.count_denials = says(0b11 << 6);
        timing.autoscale = self.autoscale();
        timing
    }

    fn lines_of(&mut self, resources: &[&str]) -> Vec<HoldAmount> {
        let count = self.source.pick(&[1, 1, 1, 2]);
        let line = |_| {
            let (scope, resource) = (self.path(), name(self.source.pick(resources)));
            HoldAmount { scope, resource, amount: self.number() }
        };
        (0..count).map(line).collect()
    }

    /// A request that would keep the rest held is malformed.
    fn close(&mut self) -> Option<Command> {
        let mut command = self.commit()?;
        let Action::Settle(_, Settlement::Commit(commit)) = &mut command.action else {
            unreachable!("it is a commit")
        };
        commit.close = true;
        commit.is_final.then_some(command)
    }

    /// Mostly at a scope that has spent.
    fn refund(&mut self) -> Option<Command> {
        let (state, mut lines) = (self.state, self.lines_of(&BUDGETS));
        let budget = state.resource_id(&lines[0].resource)?;
        let scopes = state.trees().flat_map(|root| state.subtree(root.id));
        let spent =
            scopes.filter(|scope| scope.account(budget).is_some_and(|account| !account.used.is_zero()));
        if let Some(scope) = spent.last().filter(|_| !self.source.one_in(4)) {
            lines[0].scope = scope.path.clone();
        }
        let spent_at = self.source.one_in(3).then(|| self.now.saturating_sub(span(self.source)));
        Some(Action::Refund(Refund::new(lines, Tags::default(), spent_at).ok()?).into())
    }

    fn price(&mut self) -> Option<SetPrice> {
        let (resource, into, per_hour) = self.source.pick(&[
            ("memory_gb", "cost_usd", true),
            ("memory_gb", "cost_usd", true),
            ("memory_gb", "api_calls", true),
            ("api_calls", "cost_usd", false),
            ("api_calls", "cost_usd", false),
            ("dust", "cost_usd", true),
            ("memory_gb", "dust", true),
            ("api_calls", "cost_usd", true),
        ]);
        let scope = self.source.one_in(2).then(|| self.path());
        let amount = (!self.source.one_in(8)).then(|| self.number());
        let effective_at = self.source.one_in(3).then(|| self.time());
        SetPrice::new(name(resource), scope, Some(name(into)), amount, per_hour, effective_at).ok()
    }

    fn create_booking(&mut self) -> Option<CreateBooking> {
        let lines = self.lines_of(&CAPACITIES);
        let start = self.source.one_in(2).then(|| self.time());
        let end = start.unwrap_or(self.now) + span(self.source);
        let lapse_after = self.source.one_in(4).then(|| span(self.source));
        let repeat = self.source.one_in(4).then(|| Repeat {
            weekly: self.source.one_in(3),
            count: self.source.pick(&[2, 3, 12]),
            zone: self.source.one_in(2).then(new_york),
        });
        CreateBooking::new(lines, start, end, "training", lapse_after, repeat).ok()
    }

    /// Mostly one that has not ended.
    pub(super) fn booking(&mut self) -> u64 {
        let choice = usize::from(self.source.byte());
        let live = self.state.bookings_from(0).count().max(1);
        let booking = self.state.bookings_from(0).nth(choice % live).filter(|_| choice < 240);
        booking.map_or(self.state.revision(), |booking| booking.id)
    }

    /// Mostly of what is booked.
    fn draw(&mut self) -> Option<Reserve> {
        let (state, booking) = (self.state, self.booking());
        let Some(booked) = state.booking(booking).ok().filter(|_| !self.source.one_in(4)) else {
            return self.reserve()?.drawing_on(booking).ok();
        };
        let line = Line {
            scope: state.scope(booked.lines[0].scope).path.clone(),
            resource: state.resource(booked.lines[0].resource).name.clone(),
            amount: self.source.pick(&[1, 2, 3, 7]).into(),
            minimum: None,
            if_sequence: None,
        };
        let mode = self.source.pick(&[Mode::Strict, Mode::Strict, Mode::Partial, Mode::Force]);
        let commit = self.source.one_in(4);
        let ttl = (!commit && self.source.one_in(2)).then(|| span(self.source));
        Reserve::with(vec![line], mode, commit, ttl, None).ok()?.drawing_on(booking).ok()
    }
}

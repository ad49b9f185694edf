//! The keeper's commands about time: spending, periods, rates, prices and bookings. They have a tree and resources of
//! their own, and every price has a scope, so that no other workload is charged.

use quorate::client::v1::batch_command::Command;
use quorate::client::v1::*;
use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::cluster::EPOCH;
use crate::quotas::amount;

/// The root of the tree, where the quotas and prices are.
pub const FAIR: &str = "fair";

/// Below it.
const STALL: &str = "fair/stall";

/// Below it too: it has a limit of 0 for [`PASSES`], and only `flood` asks there.
pub const CLOSED: &str = "fair/closed";

/// A budget with a rate and a period. It is never forced, refunded or reset, so that `check/rate` can bound it.
pub const TICKETS: &str = "tickets";

/// The terms of [`TICKETS`]. The period divides a day, so periods begin at its multiples.
pub const PER_SECOND: u64 = 3;
pub const BURST: u64 = 5;
pub const PERIOD_MS: u64 = 3_000;
pub const LIMIT: u64 = 6;
pub const ROLLOVER: u64 = 3;

/// A budget with a rate whose denials are counted. It is spent one at a time.
pub const PASSES: &str = "passes";

/// The terms of [`PASSES`]: how long a token takes, and how many the bucket holds.
pub const PASS_MS: u64 = 2_000;
pub const PASS_BURST: u64 = 2;

/// A budget under the [`CALENDARS`]. It is only spent.
pub const STAMPS: &str = "stamps";

/// A quota with a calendar period that turns once in a run.
pub struct Calendar {
    scope: &'static str,
    period: &'static str,
    anchor: &'static str,
    tz: &'static str,
    pub limit: u64,
    /// Worked out without a calendar: a run begins at 2026-01-01T00:00Z.
    pub turns_at_ms: u64,
}

/// The month is anchored on a 31st, and in daylight saving time.
pub const CALENDARS: [Calendar; 2] = [
    Calendar {
        scope: FAIR,
        period: "month",
        anchor: "2025-07-31T19:00:22",
        tz: NEW_YORK,
        limit: 12,
        turns_at_ms: (EPOCH.as_secs() + 22) * 1_000,
    },
    Calendar {
        scope: STALL,
        period: "day",
        anchor: "2025-06-01T09:00:14",
        tz: "Asia/Tokyo",
        limit: 8,
        turns_at_ms: (EPOCH.as_secs() + 14) * 1_000,
    },
];

const NEW_YORK: &str = "America/New_York";

pub const DAY_MS: u64 = 86_400_000;

/// A budget with a price per unit, to which anything is done.
const SNACKS: &str = "snacks";

/// A capacity that is booked, and has a price per hour.
const RIDES: &str = "rides";

/// The budget that [`RIDES`] accrue, and run dry.
const COINS: &str = "coins";

/// How long holds and windows last, in milliseconds.
const LENGTH_MS: std::ops::Range<u64> = 500..3_000;

/// What the keeper remembers of the fair.
#[derive(Default)]
pub struct Fair {
    /// Of [`SNACKS`]; some are closed.
    orders: Vec<u64>,
    /// Of [`RIDES`], until they are closed by a command.
    riders: Vec<u64>,
    /// Some have ended.
    bookings: Vec<u64>,
    /// Those of them that repeat, until they are cancelled.
    series: Vec<u64>,
    /// The last spend of [`SNACKS`].
    charge: Option<u64>,
}

impl Fair {
    /// What makes the tree; each command needs those before it.
    pub fn opening() -> Vec<Command> {
        let register = |name: &str, kind: ResourceKind| {
            let resource =
                Resource { name: name.into(), unit: "piece".into(), kind: kind.into(), ..Default::default() };
            Command::RegisterResource(RegisterResourceRequest {
                resource: Some(resource),
                ..Default::default()
            })
        };
        let create = |path: &str| {
            Command::CreateScope(CreateScopeRequest {
                path: path.into(),
                kind: "tent".into(),
                ..Default::default()
            })
        };
        let periodic =
            |limit, period_ms: u64| Policy { period: format!("{}s", period_ms / 1_000), ..up_to(limit) };
        let tickets = Policy {
            rollover: ROLLOVER.to_string(),
            rate: format!("{PER_SECOND}/1s"),
            rate_burst: BURST.to_string(),
            ..periodic(LIMIT, PERIOD_MS)
        };
        let snacks = Policy { rollover: "4".into(), carry_overage: true, ..periodic(8, 2_000) };
        let counting = |limit| Policy { count_denials: true, ..up_to(limit) };
        let passes =
            Policy { rate: format!("1/{PASS_MS}ms"), rate_burst: PASS_BURST.to_string(), ..counting(1_000) };
        let [month, day] = CALENDARS.map(|Calendar { scope, period, anchor, tz, limit, .. }| {
            let policy =
                Policy { period: period.into(), anchor: anchor.into(), tz: tz.into(), ..up_to(limit) };
            set_at(scope, STAMPS, policy, false)
        });
        vec![
            register(TICKETS, ResourceKind::Budget),
            register(PASSES, ResourceKind::Budget),
            register(STAMPS, ResourceKind::Budget),
            register(SNACKS, ResourceKind::Budget),
            register(COINS, ResourceKind::Budget),
            register(RIDES, ResourceKind::Capacity),
            create(FAIR),
            create(STALL),
            create(CLOSED),
            month,
            day,
            set(PASSES, passes, false),
            set_at(CLOSED, PASSES, counting(0), false),
            set(TICKETS, tickets, false),
            set(SNACKS, snacks, false),
            set(COINS, periodic(20, 4_000), false),
            set(RIDES, up_to(10), false),
            set("cost_usd", periodic(5, 5_000), false),
            snack_price(2, 0),
            ride_price(1, 0),
        ]
    }

    /// What ends the holds that would go on accruing: in the end the cluster must be idle.
    pub fn closing(&self) -> Vec<Command> {
        let release = |&hold_id| Command::Release(ReleaseRequest { hold_id, ..Default::default() });
        self.riders.iter().map(release).collect()
    }

    /// Notes a command that was decided, at a revision if it was granted.
    pub fn note(&mut self, command: &Command, granted: Option<u64>) {
        match command {
            Command::Reserve(reserve) if reserve.lines[0].resource == SNACKS => self.orders.extend(granted),
            Command::Reserve(reserve) if reserve.lines[0].resource == RIDES => self.riders.extend(granted),
            Command::Consume(spend) if spend.lines[0].resource == SNACKS => self.charge = granted,
            Command::CreateBooking(booking) => {
                self.bookings.extend(granted);
                self.series.extend(granted.filter(|_| booking.count > 0));
            }
            Command::CancelBooking(cancel) => self.series.retain(|id| *id != cancel.booking_id),
            Command::Commit(commit) if commit.close && granted.is_some() => {
                self.riders.retain(|hold| *hold != commit.hold_id);
            }
            _ => {}
        }
    }

    /// At times, a later end for a recent booking.
    pub fn extension(&self, random: &mut SmallRng, now: u64) -> Option<Command> {
        let booking_id = recent(random, &self.bookings).filter(|_| random.random_ratio(1, 4))?;
        let end_ms = now + random.random_range(LENGTH_MS);
        Some(Command::ExtendBooking(ExtendBookingRequest { booking_id, end_ms, ..Default::default() }))
    }

    /// At times, makes a ride lasting, defers its cost, gives it a run time, or lets its draw wait.
    pub fn add_flags(random: &mut SmallRng, command: &mut Command) {
        if let Command::Reserve(reserve) = command
            && reserve.lines[0].resource == RIDES
        {
            (reserve.lasting, reserve.defer_cost) = (random.random_ratio(1, 4), random.random_ratio(1, 3));
            reserve.run_ms = random.random_ratio(1, 3).then(|| 2 * random.random_range(LENGTH_MS));
            reserve.wait_ms =
                (reserve.booking_id > 0 && random.random()).then(|| random.random_range(LENGTH_MS));
        }
    }

    /// At times, starts the cost of a recent ride that is still as it was made.
    pub fn start(&self, random: &mut SmallRng) -> Option<Command> {
        let hold_id = recent(random, &self.riders).filter(|_| random.random_ratio(1, 3))?;
        let if_unchanged = Some(Box::new(HoldCondition { revision: hold_id, ..Default::default() }));
        Some(Command::StartCost(StartCostRequest { hold_id, if_unchanged, ..Default::default() }))
    }

    /// Two refunds of the last spend by its id, for an invoiced fair.
    pub fn refunds(&mut self) -> Vec<Command> {
        let Some(charge_id) = self.charge.take() else { return Vec::new() };
        let refund = Command::Refund(RefundRequest { charge_id, ..Default::default() });
        let enable = EnableInvoicesRequest { scope: FAIR.into(), ..Default::default() };
        vec![refund.clone(), refund, Command::EnableInvoices(enable)]
    }

    /// The next command. `now` is in milliseconds since the Unix epoch.
    pub fn next(&self, random: &mut SmallRng, now: u64) -> Command {
        let units = random.random_range(1..5u64);
        let length_ms = random.random_range(LENGTH_MS);
        let lines = |resource: &str| {
            vec![HoldAmount { scope: STALL.into(), resource: resource.into(), amount: units.to_string() }]
        };
        let reserve = |resource: &str| ReserveRequest {
            lines: vec![Line {
                scope: STALL.into(),
                resource: resource.into(),
                amount: units.to_string(),
                ..Default::default()
            }],
            ttl_ms: Some(length_ms),
            ..Default::default()
        };
        let order = recent(random, &self.orders);
        let rider = recent(random, &self.riders);
        let booking = recent(random, &self.bookings);
        match (random.random_range(0..32), order, rider, booking) {
            (0, ..) => Command::Consume(ConsumeRequest {
                lines: lines(SNACKS),
                force: random.random(),
                ..Default::default()
            }),
            (1, ..) => Command::Refund(RefundRequest {
                lines: lines(SNACKS),
                spent_at_ms: if random.random() { now - length_ms } else { 0 },
                ..Default::default()
            }),
            (2 | 3, ..) => Command::Reserve(reserve(SNACKS)),
            (4 | 5, Some(hold_id), ..) => Command::Commit(CommitRequest {
                hold_id,
                lines: lines(SNACKS),
                close: random.random(),
                force: random.random(),
                ..Default::default()
            }),
            (6, ..) => Command::ResetQuota(ResetQuotaRequest {
                scope: FAIR.into(),
                resource: if random.random() { SNACKS } else { COINS }.into(),
                ..Default::default()
            }),
            (7, ..) => {
                let price = if random.random() { snack_price } else { ride_price };
                price(units, if random.random() { now + length_ms } else { 0 })
            }
            (8, ..) => Command::Reserve(reserve(RIDES)),
            (9, ..) => Command::Reserve(ReserveRequest { ttl_ms: None, commit: true, ..reserve(RIDES) }),
            (10 | 11, _, Some(hold_id), _) => {
                Command::Commit(CommitRequest { hold_id, close: true, ..Default::default() })
            }
            (12 | 13, ..) => {
                let start_ms = now + random.random_range(100..600);
                Command::CreateBooking(CreateBookingRequest {
                    lines: lines(RIDES),
                    start_ms,
                    end_ms: start_ms + length_ms,
                    lapse_after_ms: if random.random() { length_ms / 2 } else { 0 },
                    ..Default::default()
                })
            }
            (14 | 15, .., Some(booking_id)) => {
                Command::Reserve(ReserveRequest { booking_id, ..reserve(RIDES) })
            }
            (16, .., Some(booking_id)) => {
                Command::CancelBooking(CancelBookingRequest { booking_id, ..Default::default() })
            }
            (17, ..) => set(RIDES, up_to(units * units), random.random()),
            // Series would take all the room in the end.
            (18 | 19, ..) if self.series.len() > 1 => Command::CancelBooking(CancelBookingRequest {
                booking_id: self.series[0],
                ..Default::default()
            }),
            (18 | 19, ..) => {
                // The last of eleven weeks is in daylight saving time.
                let (repeat, count, every) = if random.random() {
                    (Recurrence::Daily, 3, DAY_MS)
                } else {
                    (Recurrence::Weekly, 11, 7 * DAY_MS)
                };
                let end_ms = now + length_ms;
                // With a start that is nearly one repetition ago, the second window opens within the run.
                let start_ms =
                    if random.random() { end_ms + random.random_range(0..600) - every } else { now };
                Command::CreateBooking(CreateBookingRequest {
                    lines: lines(RIDES),
                    start_ms,
                    end_ms,
                    lapse_after_ms: if random.random() { length_ms / 2 } else { 0 },
                    repeat: repeat.into(),
                    count,
                    tz: NEW_YORK.into(),
                    ..Default::default()
                })
            }
            (20, ..) if !self.series.is_empty() => {
                Command::Reserve(ReserveRequest { booking_id: self.series[0], ..reserve(RIDES) })
            }
            (21..24, ..) => consume(STALL, STAMPS, units),
            (24..28, ..) => consume(STALL, PASSES, 1),
            _ => consume(STALL, TICKETS, units),
        }
    }
}

pub fn consume(scope: &str, resource: &str, units: u64) -> Command {
    let line = HoldAmount { scope: scope.into(), resource: resource.into(), amount: units.to_string() };
    Command::Consume(ConsumeRequest { lines: vec![line], ..Default::default() })
}

/// Whether a denial of it is counted, and leaves no event.
pub fn is_counted(command: &Command) -> bool {
    matches!(command, Command::Consume(consume) if consume.lines[0].resource == PASSES)
}

/// One of the last two: the others are mostly over.
fn recent(random: &mut SmallRng, ids: &[u64]) -> Option<u64> {
    (!ids.is_empty()).then(|| ids[random.random_range(ids.len().saturating_sub(2)..ids.len())])
}

fn up_to(limit: u64) -> Policy {
    Policy { limit: Some(amount(limit)), ..Default::default() }
}

fn set(resource: &str, policy: Policy, force: bool) -> Command {
    set_at(FAIR, resource, policy, force)
}

fn set_at(scope: &str, resource: &str, policy: Policy, force: bool) -> Command {
    Command::SetQuota(Box::new(SetQuotaRequest {
        scope: scope.into(),
        resource: resource.into(),
        policy: Some(policy),
        force,
        ..Default::default()
    }))
}

fn snack_price(dimes: u64, effective_at_ms: u64) -> Command {
    Command::SetPrice(SetPriceRequest {
        resource: SNACKS.into(),
        scope: FAIR.into(),
        amount: format!("0.{dimes}"),
        effective_at_ms,
        ..Default::default()
    })
}

fn ride_price(coins_per_second: u64, effective_at_ms: u64) -> Command {
    Command::SetPrice(SetPriceRequest {
        resource: RIDES.into(),
        scope: FAIR.into(),
        amount: (coins_per_second * 3_600).to_string(),
        per_hour: true,
        into: COINS.into(),
        effective_at_ms,
        ..Default::default()
    })
}

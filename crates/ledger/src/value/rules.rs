//! The rules that came with a cluster version. A branch asks `State::has` for one by name. If the older versions compute
//! something else in its place, that is in a `legacy`; their arithmetic is `Width::Narrow`.

use super::version::Version;

/// The first cluster version with a rule.
#[derive(Clone, Copy)]
pub struct Since(Version);

impl Since {
    pub fn holds_at(self, version: Version) -> bool {
        version >= self.0
    }
}

/// A restore starts an epoch, and raises an older ledger to this version.
pub(crate) const EPOCHS: Since = Since(13);
/// Plans and templates declare a limit without its loans.
pub(crate) const LASTING_LIMITS: Since = Since(13);
/// Versions and sequences never repeat for one path.
pub(crate) const NUMBER_FLOORS: Since = Since(13);
/// A plan can raise the decimals of a resource.
pub(crate) const RAISED_DECIMALS: Since = Since(13);
/// The floor of request ids rises only when one is forgotten.
pub const REQUEST_FLOOR: Since = Since(13);
/// A resize corrects committed budget.
pub(crate) const RESIZE_CORRECTS: Since = Since(13);
/// A scope that has only spent can be deleted.
pub(crate) const SPEND_OUTLIVES_SCOPE: Since = Since(13);
/// The event of an applied template counts against the most parts of a request.
pub(crate) const STRICT_PART_BOUND: Since = Since(13);
/// An entry charges a bounded number of accruals.
pub(crate) const ACCRUAL_BACKLOG: Since = Since(14);
/// A batch of spends auto-creates its scopes.
pub(crate) const BATCH_AUTO_CREATE: Since = Since(14);
/// A scheduled cut, or a change that a booking relies on, is never dropped.
pub(crate) const BINDING_SCHEDULES: Since = Since(14);
/// A booked line keeps a quota, and its draws need none.
pub(crate) const BOOKINGS_STAY_GOVERNED: Since = Since(14);
/// Accruals are charged before their scope moves.
pub(crate) const CHARGED_MOVES: Since = Since(14);
/// Limits below yield to a forced or assigned cut; a change that worsens no excess passes.
pub(crate) const CHILD_LIMITS_YIELD: Since = Since(14);
/// A resource can be deleted once its prices have ended.
pub(crate) const ENDED_PRICES: Since = Since(14);
/// Accruals and overdue deadlines count in the period in which they were due.
pub(crate) const EXACT_PERIODS: Since = Since(14);
/// The permissions for actual use and credits, and their roles.
pub(crate) const GATEWAY_ROLES: Since = Since(14);
/// Clamping reveals no limit that the author of a rule cannot read.
pub(crate) const HIDDEN_LIMITS: Since = Since(14);
/// Every line of a live hold keeps its scope from deletion.
pub(crate) const HOLDS_KEEP_SCOPES: Since = Since(14);
/// An idle scope can be deleted.
pub(crate) const IDLE_SCOPES: Since = Since(14);
/// An API key records its maker.
pub(crate) const KEY_ORIGINS: Since = Since(14);
/// An expired hold can still be charged.
pub(crate) const LATE_ACTUALS: Since = Since(14);
/// Events itemize their cost.
pub(crate) const LINE_ITEMS: Since = Since(14);
/// A reversal returns the price and frees the periods of the original spend.
pub(crate) const LOTS: Since = Since(14);
/// Only limits with the same period must nest.
pub(crate) const NESTING_BY_PERIOD: Since = Since(14);
/// A new ledger starts with settings of its own.
pub(crate) const NEW_LEDGER_SETTINGS: Since = Since(14);
/// Forced overage is a debt that later credits pay.
pub(crate) const OVERAGE_DEBT: Since = Since(14);
/// An override replaces the rollover too, and a new limit is held against its new period.
pub(crate) const OVERRIDE_ROLLOVER: Since = Since(14);
/// Plans have prices, and absent and oversubscribed quotas.
pub(crate) const PLAN_SUPPLEMENTS: Since = Since(14);
/// A new price visits only the holds at its scope and resource.
pub(crate) const SCOPED_REPRICING: Since = Since(14);
/// A command needs the permissions of its side effects.
pub(crate) const SIDE_EFFECT_PERMISSIONS: Since = Since(14);
/// A period that is removed and set again keeps its use.
pub(crate) const SUSPENDED_PERIODS: Since = Since(14);
/// Totals are wider than amounts, and nothing is capped.
pub(crate) const WIDE_ARITHMETIC: Since = Since(14);
/// A reserve from a booking auto-creates its scope.
pub(crate) const BOOKED_AUTO_CREATE: Since = Since(15);
/// Conditions, schedule ids and template versions of a lost history are refused.
pub const EPOCH_FENCES: Since = Since(15);
/// In a new ledger, the tiers below `startup` have no GPUs.
pub(crate) const TIERS_LIMIT_GPUS: Since = Since(15);
/// The one admission cuts every partial reserve.
pub(crate) const UNIFORM_PARTIALS: Since = Since(15);
/// The accruals below a credit are charged before it starts or expires.
pub(crate) const CHARGED_CREDITS: Since = Since(15);
/// The last accrual of a hold is dated at its deadline.
pub(crate) const DATED_EXPIRIES: Since = Since(15);
/// A hold whose required price has ended pays the last one.
pub(crate) const FALLBACK_PRICES: Since = Since(15);
/// The permission for invoices, and its role.
pub(crate) const INVOICE_ROLES: Since = Since(15);
/// The policy's limit rolls over beneath an unlimited override.
pub(crate) const KEPT_ROLLOVER: Since = Since(15);
/// Requests for more quota, and the permission to ask.
pub(crate) const INCREASES: Since = Since(15);
/// Nesting ignores an override also when it is made.
pub(crate) const UNNESTED_OVERRIDES: Since = Since(15);
/// Charges have receipts, by which refunds repay their payers.
pub(crate) const RECEIPTS: Since = Since(15);
/// Utilization leaves out the credits that were spent before the last top-up.
pub(crate) const TOP_UP_UTILIZATION: Since = Since(15);
/// Pools keep the promises of docs/reference/sharing.md, with guests and remembered use.
pub(crate) const FAIR_SHARING: Since = Since(15);
/// A booking needs room only beside firm holds, and preempts the borrowers in its way.
pub(crate) const BOOKINGS_PREEMPT: Since = Since(15);
/// A booking does not cover the part of a forced draw that exceeds it.
pub(crate) const OVERDRAFTS: Since = Since(15);
/// A job needs room only until its end, and a running one yields only to a booking that takes its room.
pub(crate) const ADMITTED_ONCE: Since = Since(16);
/// An uncommitted hold with a declared run time holds its cost until the running windows of its budgets end.
pub(crate) const RUN_COST: Since = Since(16);
/// A fallback with fewer lines does not replace an alternative that is free to borrow.
pub(crate) const PREFERRED_ALTERNATIVES: Since = Since(16);
/// A team has heads, and a scope a top priority, for each set of contended resources.
pub(crate) const HEADS_BY_RESOURCE: Since = Since(16);
/// A pass skips the waiters that one of their lines blocks, and a heartbeat wakes no queue.
pub(crate) const PARKED_WAITERS: Since = Since(16);
/// A waiter that would start only to be preempted in the same pass goes last.
pub(crate) const DEFERRED_STARTS: Since = Since(16);
/// During a backoff, a side that borrows further up reclaims no hold that reaches beyond their common ancestor.
pub(crate) const CONFINED_BACKOFF: Since = Since(16);
/// A cut is checked against bookings with the notice that it sets.
pub(crate) const NOTICE_OF_CUT: Since = Since(16);
/// In an overdrawn pool, a booking or the reclaim after a cut also preempts the holds within guarantees.
pub(crate) const LAST_RESORT_VICTIMS: Since = Since(16);
/// A patch of an assigned quota is an exception over its template.
pub(crate) const EXCEPTIONS: Since = Since(16);
/// A cap that is removed and set again within its window keeps its use.
pub(crate) const RETIRED_CAPS: Since = Since(16);
/// An increase can be for a cap or a guarantee, and a temporary raise lies over a lasting one.
pub(crate) const INCREASE_TARGETS: Since = Since(16);
/// A customer's charge draws at most one payment, which its statement applies, and a closing ends its debt.
pub(crate) const PAY_ONCE: Since = Since(16);
/// Dropped lots bar no refund, and a spend of `cost_usd` always has a lot.
pub(crate) const OPEN_LOTS: Since = Since(16);
/// No payer lowers an amount that another principal has metered, limited or invoiced.
pub(crate) const PAYER_RIGHTS: Since = Since(16);
/// Late use counts against no rate and no cap whose window began after it, and draws the credits of its time.
pub(crate) const LATE_USE: Since = Since(16);
/// The key of an atomic batch names its sole new hold.
pub(crate) const BATCH_HOLD_KEYS: Since = Since(16);
/// A scheduled raise of a guarantee is checked against the schedule, follows the other changes of its time, and yields
/// to no firm hold or override. A booking has the guarantees of its window.
pub(crate) const SCHEDULED_GUARANTEES: Since = Since(16);
/// A firm job with a declared run time must fit each scheduled cut and guarantee before its end.
pub(crate) const RUNS_FIT_CUTS: Since = Since(16);
/// Under a markup, a call either draws a pack of units at its list prices, or pays its reported cost.
pub(crate) const PACKS_BEFORE_MARKUPS: Since = Since(16);
/// A prepaid balance or a pack need not cover the past use of a scope that moves in.
pub(crate) const PREPAID_ROOM: Since = Since(16);
/// A call that has no list price pays its reported cost, and a call that draws a pack needs list prices.
pub(crate) const REPORTED_COST_BY_DEFAULT: Since = Since(17);
/// Prices by label make a price required, unless it is declared optional.
pub(crate) const UNLISTED_LABELS_REFUSED: Since = Since(17);
/// Backdated usage counts in no period that began after it.
pub(crate) const BACKDATED_PERIODS: Since = Since(17);
/// The cost that a pack pays needs no prepaid balance, and a pack that cannot be used is refused.
pub(crate) const USABLE_PACKS: Since = Since(17);
/// A statement shows its discounts apart from its payments.
pub(crate) const STATED_DISCOUNTS: Since = Since(17);
/// A denial is not remembered under its idempotency key.
pub(crate) const UNKEYED_DENIALS: Since = Since(17);
/// An export lists exceptions apart from their quotas. It decides no command.
pub(crate) const EXPORTED_EXCEPTIONS: Since = Since(17);
/// An alert on a budget gauges what was spent, in its limit and in each of its caps.
pub(crate) const SPEND_ALERTS: Since = Since(17);
/// Under `each-within-parent`, a limit from a rule may exceed the limit above, which binds anyway.
pub(crate) const UNNESTED_TIERS: Since = Since(17);
/// A raise retries the clamped quotas below it.
pub(crate) const RETRIED_CLAMPS: Since = Since(17);
/// The role `admin` has `own_limit` only at the top.
pub(crate) const CAPPED_ADMINS: Since = Since(17);
/// In a new ledger, the monthly cost of a shipped tier is its price, and no limit.
pub(crate) const PRICED_TIERS: Since = Since(17);
/// An upgrade gives the built-in resources the decimals of a new ledger.
pub(crate) const UPGRADED_DECIMALS: Since = Since(17);
/// A change of `cost_usd` wakes the queue even without prices, because a waiter may report its cost.
pub(crate) const COST_WAKES_WAITERS: Since = Since(17);
/// A reclaim takes smaller victims in place of those that would free several times its shortfall.
pub(crate) const SMALL_VICTIMS: Since = Since(17);
/// A scheduled cut of a guarantee cannot be cancelled while a booking needs it.
pub(crate) const BOOKED_CUTS: Since = Since(17);
/// The lots of a month merge once their windows have ended.
pub(crate) const JOINED_LOTS: Since = Since(17);
/// Of the lots that span the time of a refund, one that began or ended nearest to that time goes first.
pub(crate) const NEAREST_REFUNDS: Since = Since(17);
/// A raise may lie below the hard limit if it lifts a soft limit that can deny.
pub(crate) const SOFT_RAISES: Since = Since(17);
/// A locked scope cannot be deleted if auto-create would bring it back without the lock.
pub(crate) const LOCKS_KEEP_SCOPES: Since = Since(17);
/// A change of tier ends the limits set by hand that the new tier replaces.
pub(crate) const TIERS_END_RAISES: Since = Since(17);
/// Usage that is backdated to before an enrollment is on no statement.
pub(crate) const BACKDATED_ENROLLMENTS: Since = Since(17);
/// A prepaid customer gets no raise, no billed tier beside a balance, and no refund to a voided payment.
pub(crate) const PREPAID_GUARDS: Since = Since(17);
/// A scope that auto-create could make is not refused for the scope limit.
pub(crate) const ONE_SCOPE_BOUND: Since = Since(17);
/// Pruning does not delete a scope that follows a rule and has spent in its current period.
pub(crate) const ACTIVE_SCOPES_UNPRUNED: Since = Since(17);

//! The series per quota. A scrape looks at a bounded part of the tree, the upper levels first.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use prometheus::{IntCounter, Registry};
use quorate_config::MetricsSettings;
use quorate_ledger::outcome::Blocking;
use quorate_ledger::query::Share;
use quorate_ledger::tree::Standing;
use quorate_ledger::{Amount, LogTime, Name, Path, State};
use rust_decimal::Decimal;

use super::{counters, gauge, gauges, register};

const LABELS: [&str; 3] = ["entity_id", "resource_type", "level"];

/// So many scopes are looked at for each quota that may be exported: most scopes may have none.
const SCOPES_PER_QUOTA: usize = 20;

/// Cut to two decimals, so that only a full quota shows 100.
pub(crate) fn percent(taken: Decimal, limit: Decimal) -> Option<f64> {
    if limit.is_zero() {
        return (!taken.is_zero()).then_some(100.0);
    }
    let hundredths = taken.checked_div(limit)?.checked_mul(Decimal::from(10_000))?.trunc();
    Some(hundredths.mantissa() as f64 / 100.0)
}

/// Since the last top-up, as alerts see it.
pub(in crate::service) fn utilization(standing: &Standing) -> Option<f64> {
    let (taken, limit) = standing.since_top_up();
    percent(taken.number(), limit?.number())
}

struct Sample {
    scope: Path,
    resource: Name,
    kind: Name,
    taken: Amount,
    limit: Option<Amount>,
    tokens: Option<Amount>,
    period_end: Option<LogTime>,
    /// Balance and debt.
    utilization: Option<f64>,
    credits: Option<[Amount; 2]>,
    /// The room under the tightest cap.
    cap_room: Option<Amount>,
    /// The selector, the window and the least room of each label cap.
    label_caps: Vec<(String, String, Amount)>,
    share: Option<Share>,
    waiters: usize,
}

/// What is exported, copied out of the state.
pub(super) struct Selection {
    samples: Vec<Sample>,
    scopes: usize,
    bookings: usize,
    /// Scopes of which some or all quotas may be missing.
    omitted_scopes: usize,
}

pub(super) fn select(state: &State, settings: MetricsSettings, now: LogTime) -> Selection {
    let now = now.max(state.time());
    let MetricsSettings { max_depth, max_quotas, .. } = settings;
    let most_scopes = if max_depth == 0 { 0 } else { max_quotas * SCOPES_PER_QUOTA };
    let mut queue: VecDeque<_> = state.trees().take(most_scopes).map(|root| (root.id, 1)).collect();
    let (mut samples, mut complete) = (Vec::new(), 0);
    'scopes: while let Some((id, depth)) = queue.pop_front() {
        let scope = state.scope(id);
        for account in scope.accounts().iter().filter(|account| account.quota.is_some()) {
            if samples.len() == max_quotas {
                break 'scopes;
            }
            let standing = state.standing(id, account, now);
            let tokens = account.quota.as_ref().and_then(|quota| quota.tokens_at(now));
            let credits = account
                .quota
                .as_ref()
                .and_then(|quota| quota.credits_at(now))
                .filter(|meter| meter.is_funded);
            let amount = |units| account.used.total(units);
            samples.push(Sample {
                scope: scope.path.clone(),
                resource: state.resource(account.resource).name.clone(),
                kind: scope.kind.clone(),
                taken: standing.taken(),
                utilization: utilization(&standing),
                limit: standing.limit,
                tokens: tokens.map(|tokens| tokens.available()),
                period_end: standing.period.map(|period| period.end).filter(|end| *end < LogTime::MAX),
                credits: credits.map(|meter| [meter.balance, meter.debt + meter.arrears].map(amount)),
                cap_room: state.cap_rooms(id, account, now).map(|(.., room)| amount(room)).min(),
                label_caps: state
                    .label_cap_meters((id, account.resource), now)
                    .map(|it| {
                        (it.of.selector.to_string(), it.cap.every.to_string(), amount(it.tightest().1.room))
                    })
                    .collect(),
                share: state.pool_share(id, account.resource),
                waiters: state.queue_depth(id),
            });
        }
        complete += 1;
        if depth < max_depth {
            let room = most_scopes - complete - queue.len();
            queue.extend(scope.children.values().take(room).map(|child| (*child, depth + 1)));
        }
    }
    Selection {
        samples,
        bookings: state.bookings_from(0).count(),
        scopes: state.scope_count(),
        omitted_scopes: state.scope_count() - complete,
    }
}

fn float(amount: Amount) -> f64 {
    amount.units() as f64 / 10_f64.powi(amount.scale().into())
}

impl Selection {
    pub(super) fn collect(self, registry: &Registry, violations: &Violations) {
        let usage = gauges(registry, "quota_usage", "Used and held, in the unit of the resource.", &LABELS);
        let limits =
            gauges(registry, "quota_limit", "The effective limit, in the unit of the resource.", &LABELS);
        let shares =
            gauges(registry, "quota_utilization", "Usage in percent of the effective limit.", &LABELS);
        let help = "Requests to this node that the quota denied for lack of headroom.";
        let denials = counters(registry, "quota_violations_total", help, &LABELS);
        let buckets = gauges(registry, "quota_rate_tokens", "What the rate would admit now.", &LABELS);
        let help = "When the current period turns, in seconds since the Unix epoch.";
        let period_ends = gauges(registry, "quota_period_end_timestamp_seconds", help, &LABELS);
        let caps = gauges(registry, "quota_cap_available", "The room under the tightest cap.", &LABELS);
        let help = "The room under a label cap; of a cap on each value, the least.";
        let names = [&LABELS[..], &["selector", "window"]].concat();
        let label_caps = gauges(registry, "quota_label_cap_available", help, &names);
        let balances =
            gauges(registry, "quota_credit_balance", "Unspent credits, pinned ones included.", &LABELS);
        let debts = gauges(registry, "quota_credit_debt", "Overage that the next credit pays.", &LABELS);
        let guaranteed = gauges(registry, "quota_guaranteed", "The assured share of a pool.", &LABELS);
        let borrowed = gauges(registry, "quota_borrowed", "Usage above the guarantee.", &LABELS);
        let help = "Waiters at and below the scope, for any resource.";
        let waiters = gauges(registry, "quota_waiters", help, &["entity_id", "level"]);
        let (counts, omitted) = violations.keep_only(&self.samples);
        for (sample, count) in self.samples.iter().zip(counts) {
            let labels = [sample.scope.as_str(), sample.resource.as_str(), sample.kind.as_str()];
            usage.with_label_values(&labels).set(float(sample.taken));
            denials.with_label_values(&labels).inc_by(count);
            if let Some(tokens) = sample.tokens {
                buckets.with_label_values(&labels).set(float(tokens));
            }
            if let Some(end) = sample.period_end {
                period_ends.with_label_values(&labels).set(end as f64 / 1_000.0);
            }
            if let Some(room) = sample.cap_room {
                caps.with_label_values(&labels).set(float(room));
            }
            for (selector, window, room) in &sample.label_caps {
                label_caps.with_label_values(&[&labels[..], &[selector, window]].concat()).set(float(*room));
            }
            if let Some([balance, debt]) = sample.credits {
                balances.with_label_values(&labels).set(float(balance));
                debts.with_label_values(&labels).set(float(debt));
            }
            if let Some(share) = sample.share {
                guaranteed.with_label_values(&labels).set(float(share.guaranteed));
                borrowed.with_label_values(&labels).set(float(share.borrowed));
            }
            if sample.share.is_some() || sample.waiters > 0 {
                waiters
                    .with_label_values(&[sample.scope.as_str(), sample.kind.as_str()])
                    .set(sample.waiters as f64);
            }
            let Some(limit) = sample.limit else { continue };
            limits.with_label_values(&labels).set(float(limit));
            if let Some(share) = sample.utilization {
                shares.with_label_values(&labels).set(share);
            }
        }
        gauge(registry, "quorate_scopes", "Scopes in the ledger.", self.scopes as f64);
        gauge(registry, "quorate_bookings", "Bookings that have not ended.", self.bookings as f64);
        let help = "Scopes beyond metrics.max_depth or metrics.max_quotas, whose quotas have no series.";
        gauge(registry, "quorate_metrics_omitted_scopes", help, self.omitted_scopes as f64);
        let help = "Denials by quotas that have no series.";
        register(registry, IntCounter::new("quorate_metrics_omitted_violations_total", help)).inc_by(omitted);
    }
}

/// Denials by quota: of those that the last scrape exported, and of a bounded number that the next one may.
#[derive(Default)]
pub(super) struct Violations(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    by_quota: BTreeMap<(Path, Name), u64>,
    omitted: u64,
}

impl Violations {
    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note(&self, blocking: &[Blocking], settings: MetricsSettings) {
        let mut counts = self.lock();
        // One request can exceed the limit, the caps and the rate of a quota.
        for rules in blocking.chunk_by(|one, next| one.quota == next.quota) {
            let quota = &rules[0].quota;
            let key = (quota.scope.clone(), quota.resource.clone());
            let has_room = counts.by_quota.len() < 2 * settings.max_quotas;
            if let Some(count) = counts.by_quota.get_mut(&key) {
                *count += 1;
            } else if has_room && quota.scope.segments().count() <= settings.max_depth {
                counts.by_quota.insert(key, 1);
            } else {
                counts.omitted += 1;
            }
        }
    }

    /// The count of each sample, and the sum of all others.
    fn keep_only(&self, samples: &[Sample]) -> (Vec<u64>, u64) {
        let mut counts = self.lock();
        let mut others = std::mem::take(&mut counts.by_quota);
        let keep = |sample: &Sample| {
            let key = (sample.scope.clone(), sample.resource.clone());
            let count = others.remove(&key).unwrap_or(0);
            counts.by_quota.insert(key, count);
            count
        };
        let kept = samples.iter().map(keep).collect();
        counts.omitted += others.values().sum::<u64>();
        (kept, counts.omitted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_full_quota_is_at_100_percent() {
        let of = |taken: i64, limit: i64| percent(taken.into(), limit.into());
        assert_eq!([of(16, 20), of(1, 3), of(999_999, 1_000_000)], [Some(80.0), Some(33.33), Some(99.99)]);
        assert_eq!([of(0, 0), of(1, 0), of(30, 20)], [None, Some(100.0), Some(150.0)]);
    }
}

//! What a tenant is told of an outcome: a limit above its subtree blocks without its figures.

use std::sync::Arc;

use quorate_base::reason;
use quorate_ledger::access::{Permission, Permissions, Rights};
use quorate_ledger::outcome::{Blocking, BookingConflict, Details, QuotaName, Verdict};
use quorate_ledger::tree::Rule;
use quorate_ledger::{Grant, HoldId, Path, Rejection, Revision, State};
use rust_decimal::Decimal;

/// The subtrees that exist for a caller.
#[derive(Debug, Clone)]
pub(in crate::service) struct Sight(Option<Arc<Rights>>);

impl Sight {
    pub(in crate::service) fn of(rights: Arc<Rights>) -> Self {
        Self(rights.is_confined().then_some(rights))
    }

    /// The subtrees in which a caller has one of some permissions.
    pub(in crate::service) fn under(rights: &Rights, permissions: &[Permission]) -> Self {
        Self::of(rights.narrowed(Permissions::of(permissions)).into())
    }

    /// `None` if it sees everything.
    #[inline]
    pub(in crate::service) fn confined(&self) -> Option<&Rights> {
        self.0.as_deref()
    }

    pub(in crate::service) fn sees(&self, path: &str) -> bool {
        self.confined().is_none_or(|rights| rights.sees(path))
    }

    /// Whether it sees the whole tree of a scope.
    pub(in crate::service) fn sees_root(&self, path: &str) -> bool {
        self.sees(path.split('/').next().unwrap_or_default())
    }

    pub(in crate::service) fn sees_hold(&self, state: &State, id: HoldId) -> bool {
        self.confined().is_none_or(|rights| rights.sees_hold(state, id))
    }

    /// What it sees of an earlier revision, if that is less: not what others had at its paths.
    pub(in crate::service) fn as_of(&self, revision: Revision) -> Option<Self> {
        Some(Self::of(Arc::new(self.confined()?.as_of(revision)?)))
    }

    /// Refuses an earlier state that has another scope at one of its paths.
    pub(in crate::service) fn check_past(&self, past: &State) -> Result<(), Rejection> {
        let Some(then) = self.as_of(past.revision()) else { return Ok(()) };
        let later = self.confined().into_iter().flat_map(|rights| rights.arrived_after(past.revision()));
        let mut others = later.filter(|path| past.scope_at(path).is_some());
        let seen = others.find(|path| self.sees(path.as_str()) && !then.sees(path.as_str()));
        seen.map_or(Ok(()), |path| Err(Rejection::UnknownScopes(vec![path.clone()])))
    }

    /// Whether it may learn the name: it sees the scope, or one below.
    pub(in crate::service) fn knows(&self, path: &str) -> bool {
        path.is_empty() || self.confined().is_none_or(|rights| rights.sees(path) || rights.is_below(path))
    }

    fn sees_quota(&self, quota: &QuotaName) -> bool {
        self.sees(Path::as_str(&quota.scope))
    }

    #[inline]
    pub(in crate::service) fn verdict(&self, verdict: &mut Verdict) {
        match verdict {
            _ if self.0.is_none() => {}
            Ok(grant) => self.grant(grant),
            Err(rejection) => self.rejection(rejection),
        }
    }

    fn grant(&self, grant: &mut Grant) {
        if !grant.is_plain() {
            let mut details: Details = grant.details().clone();
            details.warnings.iter_mut().for_each(|warning| self.blocking(warning));
            details.parts.iter_mut().for_each(|part| self.grant(part));
            let notes = grant
                .notes()
                .iter()
                .filter(|note| note.scope.as_ref().is_none_or(|scope| self.sees(scope.as_str())))
                .cloned()
                .collect();
            let mut charging = grant.charging().clone();
            if let Some(returned) = &mut charging.returned {
                returned.lines.retain(|(quota, _)| self.sees_quota(quota));
                returned.repayments.retain(|repayment| self.sees_quota(&repayment.place));
            }
            *grant = Grant::new(grant.what, details).with_notes(notes).with_charging(charging);
        }
    }

    fn blocking(&self, blocking: &mut Blocking) {
        if !self.sees_quota(&blocking.quota) {
            // Otherwise it is when somebody else's hold expires.
            let fits_at =
                blocking.fits_at.filter(|_| blocking.rule.is_pacing() || blocking.rule == Rule::PeriodLimit);
            let waiting_can_help = blocking.waiting_can_help;
            // A tenant needs this rule to know that a preemptible request would fit.
            let rule = if blocking.rule == Rule::Guaranteed { Rule::Guaranteed } else { Rule::Hidden };
            *blocking = Blocking {
                rule,
                fits_at,
                waiting_can_help,
                ..hidden(blocking.quota.clone(), blocking.requested)
            };
        }
    }

    pub(in crate::service) fn rejection(&self, rejection: &mut Rejection) {
        match rejection {
            Rejection::PartFailed { rejection, .. } => self.rejection(rejection),
            Rejection::Denied(all) => all.iter_mut().for_each(|blocking| self.blocking(blocking)),
            Rejection::Locked(locks) => {
                let above = locks.iter_mut().filter(|(quota, _)| !self.sees_quota(quota));
                above.for_each(|(_, lock)| lock.actor = Default::default());
            }
            Rejection::LimitConflict { quota, other, problem }
                if !(self.sees_quota(quota) && self.sees_quota(other)) =>
            {
                "does not fit a limit above the caller's subtree".clone_into(problem);
                if !self.knows(other.scope.as_str()) {
                    *other = quota.clone();
                }
            }
            Rejection::PreconditionFailed { reason, violations }
                if &**reason == reason::GUARANTEE_CONFLICT =>
            {
                for violation in violations.iter_mut().filter(|text| !self.sees(scope_of_conflict(text))) {
                    "the change does not fit the guarantees above the caller's subtree".clone_into(violation);
                }
            }
            Rejection::Unbookable { conflicts, earliest } => {
                let is_above = |conflict: &mut BookingConflict| !self.sees_quota(&conflict.quota);
                let above: Vec<_> =
                    conflicts.extract_if(.., is_above).map(|it| hidden(it.quota, it.requested)).collect();
                earliest.take_if(|_| !above.is_empty());
                if conflicts.is_empty() {
                    *rejection = Rejection::Denied(above);
                }
            }
            _ => {}
        }
    }
}

/// A guarantee conflict has its scope only in its text. "" is the top, which no tenant sees.
fn scope_of_conflict(text: &str) -> &str {
    let words: Vec<_> = text.split(' ').collect();
    // The last pair, since the resource comes earlier and may be named like these words.
    let pair = words.windows(2).rfind(|pair| matches!(pair[0], "below" | "within"));
    pair.map_or("", |pair| pair[1].trim_end_matches(','))
}

fn hidden(quota: QuotaName, requested: Decimal) -> Blocking {
    let [limit, used, held, shortfall] = [Decimal::ZERO; 4];
    Blocking {
        quota,
        rule: Rule::Hidden,
        limit,
        used,
        held,
        requested,
        shortfall,
        waiting_can_help: true,
        fits_at: None,
    }
}

//! The charges of a request as one ledger command, and the charges that a rejection is about.

use quorate_base::reason;
use quorate_config::envoy::DescriptorRule;
use quorate_ledger::command::{self, Batch, Consume, HoldAmount, Refund};
use quorate_ledger::hold::Tags;
use quorate_ledger::outcome::{Blocking, QuotaName};
use quorate_ledger::{Command, LogTime, Malformed, Name, Path, Rejection};
use quorate_proto::envoy::Descriptor;
use rust_decimal::Decimal;

use crate::service::Failure;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Action {
    /// A dry run of spending one unit.
    Check,
    Spend,
    Force,
    Refund,
}

/// The action of a descriptor and its amount; `None` if there is nothing to do.
pub(super) fn action(
    rule: &DescriptorRule,
    descriptor: &Descriptor,
    request_hits: u32,
) -> Result<Option<(Action, u64)>, &'static str> {
    let own = descriptor.hits_addend.as_ref().map(|own| own.value);
    let (hits, is_refund) = match &rule.estimate_key {
        None => (own.unwrap_or(request_hits.max(1).into()), descriptor.is_negative_hits),
        Some(key) => {
            let entry = descriptor.entries.iter().find(|entry| entry.key == key.as_bytes());
            let estimate = entry.and_then(|entry| str::from_utf8(&entry.value).ok()?.parse::<u64>().ok());
            let estimate = estimate.filter(|_| !descriptor.is_negative_hits).ok_or(reason::MALFORMED)?;
            let actual = own.unwrap_or(estimate);
            (actual.abs_diff(estimate), actual <= estimate)
        }
    };
    let action = match (hits, is_refund) {
        (0, true) => return Ok(None),
        (0, false) => Action::Check,
        (_, true) => Action::Refund,
        _ if rule.force => Action::Force,
        _ => Action::Spend,
    };
    Ok(Some((action, hits)))
}

/// A descriptor in the ledger's terms.
pub(super) struct Charge {
    /// Among the descriptors.
    pub position: usize,
    pub scope: Path,
    pub resource: Name,
    pub hits: u64,
    pub action: Action,
    pub is_shadow: bool,
}

impl Charge {
    pub(super) fn counts_at(&self, quota: &QuotaName) -> bool {
        self.resource == quota.resource && self.scope.is_within(&quota.scope)
    }
}

/// A spend or a refund; an atomic batch of them for several trees or actions.
pub(super) fn command(charges: &[&Charge]) -> Result<Command, Malformed> {
    let mut groups: Vec<(Action, Vec<HoldAmount>)> = Vec::new();
    for charge in charges {
        let amount = Decimal::from(charge.hits.max(1));
        let line = HoldAmount { scope: charge.scope.clone(), resource: charge.resource.clone(), amount };
        let tree = charge.scope.tree();
        let group =
            groups.iter_mut().find(|group| group.0 == charge.action && group.1[0].scope.tree() == tree);
        let Some((_, lines)) = group else {
            groups.push((charge.action, vec![line]));
            continue;
        };
        match lines.iter_mut().find(|other| other.scope == line.scope && other.resource == line.resource) {
            Some(same) => same.amount += amount,
            None => lines.push(line),
        }
    }
    let mut commands = Vec::with_capacity(groups.len());
    for (action, lines) in groups {
        commands.push(match action {
            Action::Refund => {
                Command::from(command::Action::Refund(Refund::new(lines, Tags::default(), None)?))
            }
            _ => command::Action::Consume(Consume::new(lines, Tags::default(), action == Action::Force)?)
                .into(),
        });
    }
    if commands.len() == 1 {
        Ok(commands.remove(0))
    } else {
        Ok(command::Action::Batch(Batch::new(commands)?).into())
    }
}

/// The reason why a request is answered with OVER_LIMIT.
pub(super) struct Denial {
    pub reason: String,
    /// Empty unless limits are the reason.
    pub blocking: Vec<Blocking>,
}

impl Denial {
    pub(super) fn new(reason: &str) -> Self {
        Self { reason: reason.to_owned(), blocking: Vec::new() }
    }

    /// Every rejection is a denial. A failure without a decision is handed back.
    pub(super) fn of(failure: Failure) -> Result<Self, Failure> {
        match &failure {
            Failure::Rejected { rejection, .. } => {
                if let Rejection::Denied(blocking) = cause(rejection) {
                    return Ok(Self { blocking: blocking.clone(), ..Self::new(reason::DENIED) });
                }
            }
            Failure::Malformed(_) => {}
            _ => return Err(failure),
        }
        let detail = failure.detail(512);
        tracing::debug!(problem = detail.message.as_str(), "a request of Envoy was rejected");
        Ok(Self::new(&detail.reason))
    }

    /// The charges at the blocking quotas; all of them if that singles out none, as with a money budget.
    pub(super) fn blamed<'a>(&self, charges: &[&'a Charge]) -> Vec<&'a Charge> {
        let mut blamed = charges.to_vec();
        blamed.retain(|charge| self.blocking.iter().any(|blocking| charge.counts_at(&blocking.quota)));
        if blamed.is_empty() { charges.to_vec() } else { blamed }
    }

    /// The time at which all blocking quotas have room, if each has one.
    pub(super) fn fits_at(&self) -> Option<LogTime> {
        let first = self.blocking.first()?.fits_at?;
        self.blocking.iter().try_fold(first, |latest, blocking| Some(latest.max(blocking.fits_at?)))
    }
}

fn cause(rejection: &Rejection) -> &Rejection {
    if let Rejection::PartFailed { rejection, .. } = rejection { rejection } else { rejection }
}

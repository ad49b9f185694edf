//! The requests that each quota denied.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_codec::number;
use quorate_engine::projection::denials;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use quorate_proto::v1::rejection::Reason;
use rust_decimal::Decimal;

use super::survey::{Subject, Survey};
use crate::service::call::page;
use crate::service::call::sight::Sight;
use crate::service::{Failure, Service};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Denied {
    pub count: u64,
    /// The last denial that a higher limit could have prevented.
    last: Option<Revision>,
    /// The limit that would have admitted it, but at most twice the limit then: one absurd request proves little.
    pub asked: Option<Decimal>,
}

/// By scope and resource.
pub(super) struct Denials(BTreeMap<(String, String), Denied>);

fn key(subject: &Subject) -> (String, String) {
    (subject.path.to_string(), subject.resource.name.to_string())
}

impl Denials {
    pub(super) fn of(&self, subject: &Subject) -> Denied {
        self.0.get(&key(subject)).copied().unwrap_or_default()
    }
}

fn blocking<'a>(rejection: &'a v1::Rejection, subject: &Subject) -> Option<&'a v1::Blocking> {
    match rejection.reason.as_ref()? {
        Reason::PartFailed(part) => blocking(part.rejection.as_ref()?, subject),
        Reason::Denied(denied) => denied.blocking.iter().find(|it| {
            it.scope == subject.path.as_str()
                && it.resource == subject.resource.name.as_str()
                && !matches!(it.rule(), v1::Rule::Rate | v1::Rule::Cap | v1::Rule::LabelCap)
        }),
        _ => None,
    }
}

impl Service {
    pub(super) async fn denials_by_quota(
        &self,
        sight: &Sight,
        survey: &Survey,
        span: Range<LogTime>,
    ) -> Result<Denials, Failure> {
        // These are kept by path, which may have been another tenant's.
        let is_own = |kind: &denials::Kind, count: &denials::Count| {
            kind.reason == "denied" && sight.as_of(count.last).is_none_or(|then| then.sees(&kind.scope))
        };
        let read = |store: &_| denials::counts(store, survey.within.as_ref(), (span.start, span.end), is_own);
        let (counts, _) = self.read_views(denials::ABOUT, survey.wanted, read).await?;
        let mut all: BTreeMap<_, Denied> = BTreeMap::new();
        for (kind, count) in counts {
            let denied = all.entry((kind.scope, kind.resource)).or_default();
            denied.count += count.count;
            if ![v1::Rule::Rate, v1::Rule::Cap, v1::Rule::LabelCap].map(i32::from).contains(&kind.rule.into())
            {
                denied.last = denied.last.max(Some(count.last));
            }
        }
        for subject in &survey.subjects {
            if let Some(denied) = all.get_mut(&key(subject))
                && let Some(last) = denied.last
            {
                denied.asked = self.limit_asked_for(subject, last)?;
                survey.pause().await?;
            }
        }
        Ok(Denials(all))
    }

    /// `None` if the denial was only counted, or its event was compacted.
    fn limit_asked_for(&self, subject: &Subject, revision: Revision) -> Result<Option<Decimal>, Failure> {
        let event = self.node.events_at(&[revision], page::MOST_BYTES)?.pop();
        let Some(v1::event::Body::Rejected(rejected)) = event.and_then(|event| event.body) else {
            return Ok(None);
        };
        let Some(found) = rejected.rejection.as_ref().and_then(|it| blocking(it, subject)) else {
            return Ok(None);
        };
        // A figure beyond the range of amounts could be no limit.
        let [limit, shortfall] =
            [&found.limit, &found.shortfall].map(|text| number::parse("limit", text).ok());
        Ok(limit.zip(shortfall).map(|(limit, shortfall)| limit.saturating_add(shortfall.min(limit))))
    }
}

//! What the status says about the bounds that growth reaches.

use std::time::Duration;

use quorate_describe::span_text;
use quorate_ledger::query::bounds::{Bound, BoundKind, BoundSurvey};
use quorate_ledger::value::Fill;
use quorate_proto::v1;
use tokio::sync::Mutex;
use tokio::task::yield_now;
use tokio::time::Instant;

use crate::context::Context;

/// A survey is reused for so many times as long as it took, and at most so long. A small ledger's is thus always fresh.
const REUSE_PER_WORK: u32 = 200;
const MAX_REUSE: Duration = Duration::from_secs(30);

/// The last survey, and until when it is reused.
#[derive(Default)]
pub(super) struct Bounds(Mutex<Option<(Instant, Vec<v1::BoundStatus>)>>);

impl Bounds {
    pub(super) async fn status(&self, context: &Context) -> Vec<v1::BoundStatus> {
        let mut last = self.0.lock().await;
        if let Some((_, bounds)) = last.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return bounds.clone();
        }
        let (mut survey, mut work) = (BoundSurvey::default(), Duration::ZERO);
        let mut step = || {
            let (state, began) = (context.state(), Instant::now());
            let has_more = survey.step(&state, context.clock_ms().max(state.time()));
            work += began.elapsed();
            has_more
        };
        while step() {
            yield_now().await;
        }
        let bounds: Vec<_> = survey.fullest.into_iter().map(|(kind, bound)| describe(kind, bound)).collect();
        *last = Some((Instant::now() + MAX_REUSE.min(work * REUSE_PER_WORK), bounds.clone()));
        bounds
    }
}

fn describe(kind: BoundKind, Bound { subject, fill: fill @ Fill { used, limit } }: Bound) -> v1::BoundStatus {
    let setting = |counted: &str, outcome: &str, flag: &str| {
        format!(
            "{subject} has {used} of {limit} {counted}; at the limit, {outcome}. Raise it: quorate cluster settings --{flag} N"
        )
    };
    let (name, warning) = match kind {
        BoundKind::Keys => {
            let whose = if subject.is_empty() { String::new() } else { format!(" for {subject}") };
            let warning = format!(
                "the table of idempotency keys is {}% full{whose} ({used} of {limit}); when it is full, commands that \
                 take under a new key are refused. Raise the capacity, of which a tenant gets at most half: quorate \
                 cluster settings --key-capacity N, or shorten --key-window",
                (used * 100).checked_div(limit).map_or(100, |percent| percent.min(100))
            );
            (super::idempotency::KEYS, warning)
        }
        // The count stops at the limit, which auto-create can pass.
        BoundKind::Scopes if used >= limit => {
            ("scopes", setting("scopes or more", "its tenants cannot create more", "scope-limit"))
        }
        BoundKind::Scopes => ("scopes", setting("scopes", "its tenants cannot create more", "scope-limit")),
        BoundKind::Holds => ("holds", setting("holds", "its tenants cannot reserve", "hold-limit")),
        BoundKind::Waiters => ("waiters", setting("waiters", "its tenants cannot queue", "waiter-limit")),
        BoundKind::LabelValues => (
            "label_values",
            setting("label values", "further values share one counter until the window ends", "cap-values"),
        ),
        BoundKind::AutoCreate => {
            let warning = format!(
                "{subject} has {used} of the {limit} children that its rule auto-creates; at the limit, new ones are \
                 refused. Raise auto_create of the rule, see: quorate rule list"
            );
            ("auto_create", warning)
        }
        BoundKind::ApiKeyLifetime => {
            let expires = match limit - used {
                0 => "has expired".to_owned(),
                seconds => format!("expires in {}", span_text(seconds * 1_000)),
            };
            let warning = format!(
                "the API key {subject} {expires}. To keep it: quorate auth key rotate {subject} --overlap 1h \
                 --expires DURATION. Otherwise revoke it"
            );
            ("api_key_lifetime", warning)
        }
    };
    let warning = if fill.is_nearly_full() { warning } else { String::new() };
    v1::BoundStatus { name: name.to_owned(), subject, used, limit, warning }
}

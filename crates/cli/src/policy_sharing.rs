//! The fields of a policy that share a pool: their options, and how they read.

use clap::Args;
use quorate_client::v1;

use super::arguments;
use super::times::span_text;

/// An alias, since clap takes a nested `Option` for a flag whose value may be left out.
type Notice = Option<u64>;

#[derive(Debug, Default, Args)]
#[group(id = "policy_sharing")]
pub(super) struct SharingArgs {
    /// The scope's assured share of a capacity, while the limit bounds its borrowing; or 'none'
    #[arg(long, value_name = "AMOUNT", value_parser = arguments::amount_or_none)]
    guarantee: Option<String>,
    /// How much of an idle guarantee others may borrow: 0 for nothing; 'none' removes the bound [default: all]
    #[arg(long, value_name = "AMOUNT", value_parser = arguments::amount_or_none)]
    lend: Option<String>,
    /// The weight in the fair share, from 0.001 to 1000000; or 'none' [default: 1]
    #[arg(long, value_parser = arguments::amount_or_none)]
    weight: Option<String>,
    /// How long preempted holds live on: 0s for no time; 'none' inherits it [default: inherited, or 2m]
    #[arg(long, value_name = "DURATION", value_parser = arguments::notice)]
    notice: Option<Notice>,
    /// The longest and the default run time of new holds of a capacity, here and below; or 'none'
    #[arg(long, value_name = "DURATION", value_parser = arguments::span_or_none)]
    max_run: Option<u64>,
    /// How fast the fair share below forgets borrowing; 'none' inherits it [default: inherited, or 1d]
    #[arg(long, value_name = "DURATION", value_parser = arguments::span_or_none)]
    half_life: Option<u64>,
}

impl SharingArgs {
    /// Adds these fields to a policy, and the names of those that were given to `fields`.
    pub(super) fn add_to(self, policy: v1::Policy, fields: &mut Vec<String>) -> v1::Policy {
        let given = [
            ("guarantee", self.guarantee.is_some()),
            // A lending limit goes with its guarantee.
            ("lend", self.lend.is_some() || self.guarantee.as_deref() == Some("")),
            ("weight", self.weight.is_some()),
            ("notice_ms", self.notice.is_some()),
            ("max_run_ms", self.max_run.is_some()),
            ("half_life_ms", self.half_life.is_some()),
        ];
        fields.extend(given.iter().filter(|(_, is_given)| *is_given).map(|(name, _)| (*name).to_owned()));
        v1::Policy {
            guarantee: self.guarantee.unwrap_or_default(),
            lend: self.lend.unwrap_or_default(),
            weight: self.weight.unwrap_or_default(),
            notice_ms: self.notice.flatten(),
            max_run_ms: self.max_run.filter(|ms| *ms > 0),
            half_life_ms: self.half_life.filter(|ms| *ms > 0),
            ..policy
        }
    }
}

/// The fields that are set, by the names of their flags.
pub(super) fn sharing_terms(policy: &v1::Policy) -> impl Iterator<Item = (&'static str, String)> {
    let terms = [
        ("guarantee", policy.guarantee.clone()),
        ("lend", policy.lend.clone()),
        ("weight", policy.weight.clone()),
        ("notice", policy.notice_ms.map(span_text).unwrap_or_default()),
        ("max-run", policy.max_run_ms.map(span_text).unwrap_or_default()),
        ("half-life", policy.half_life_ms.map(span_text).unwrap_or_default()),
    ];
    terms.into_iter().filter(|(_, value)| !value.is_empty())
}

pub(super) fn share_text(share: &v1::Share) -> String {
    format!("guaranteed {}, borrowed {}, idle {}", share.guaranteed, share.borrowed, share.idle)
}

/// The rows of `quota get`.
pub(super) fn sharing_rows(policy: &v1::Policy, share: Option<&v1::Share>) -> Vec<(&'static str, String)> {
    let mut rows: Vec<_> = sharing_terms(policy).collect();
    if let Some(share) = share {
        let inherited = || ("notice", format!("{} (inherited)", span_text(share.notice_ms)));
        rows.extend(policy.notice_ms.is_none().then(inherited));
        rows.push(("share", share_text(share)));
        let average = &share.average_borrowed;
        rows.extend((!average.is_empty()).then(|| ("average borrowed", average.clone())));
        rows.push(("preemptible", share.preemptible.clone()));
        rows.push(("earmarked", share.earmarked.clone()));
        let decimal = |per_mille: u64| format!("{}.{:03}", per_mille / 1_000, per_mille % 1_000);
        rows.extend(share.share_per_mille.map(|per_mille| ("weighted share", decimal(per_mille))));
    }
    rows
}

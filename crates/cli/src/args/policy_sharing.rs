//! The options of a policy that share a pool.

use clap::Args;
use clap::builder::BoolishValueParser;
use quorate_client::v1;

use super::values;

/// An alias, since clap takes a nested `Option` for a flag whose value may be left out.
type Notice = Option<u64>;

#[derive(Debug, Default, Args)]
#[group(id = "policy_sharing")]
pub(crate) struct SharingArgs {
    /// The scope's assured share of a capacity, while the limit bounds its borrowing; or 'none'
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    guarantee: Option<String>,
    /// How much of an idle guarantee others may borrow: 0 for nothing; 'none' removes the bound [default: all]
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    lend: Option<String>,
    /// The weight in the fair share, from 0.001 to 1000000; or 'none' [default: 1]
    #[arg(long, value_parser = values::amount_or_none)]
    weight: Option<String>,
    /// How long preempted holds live on: 0s for no time; 'none' inherits it [default: inherited, or 2m]
    #[arg(long, value_name = "DURATION", value_parser = values::notice)]
    notice: Option<Notice>,
    /// The longest and the default run time of new holds of a capacity, here and below; or 'none'
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    max_run: Option<u64>,
    /// On a pool: how long a preemptible hold runs at least, counted from its grant; or 'none'
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    min_run: Option<u64>,
    /// Let priority count across all scopes below this one, such as the users of a team
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = BoolishValueParser::new())]
    shared_priority: Option<bool>,
    /// How fast the fair share below forgets borrowing; 'none' inherits it [default: inherited, or 1d]
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    half_life: Option<u64>,
}

impl SharingArgs {
    /// Adds these fields to a policy, and the names of those that were given to `fields`.
    pub(crate) fn add_to(self, policy: v1::Policy, fields: &mut Vec<String>) -> v1::Policy {
        let given = [
            ("guarantee", self.guarantee.is_some()),
            // A lending limit goes with its guarantee.
            ("lend", self.lend.is_some() || self.guarantee.as_deref() == Some("")),
            ("weight", self.weight.is_some()),
            ("notice_ms", self.notice.is_some()),
            ("max_run_ms", self.max_run.is_some()),
            ("min_run_ms", self.min_run.is_some()),
            ("shared_priority", self.shared_priority.is_some()),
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
            min_run_ms: self.min_run.filter(|ms| *ms > 0),
            shared_priority: self.shared_priority.unwrap_or_default(),
            ..policy
        }
    }
}

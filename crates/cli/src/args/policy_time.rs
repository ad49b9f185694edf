//! The options for the periods, caps and rates of a policy.
//!
//! They are sent as typed: the node parses them.

use std::convert::Infallible;

use clap::Args;
use clap::builder::BoolishValueParser;
use quorate_client::v1;

use super::values;

#[derive(Debug, Default, Args)]
#[group(id = "policy_time")]
pub(crate) struct TimeArgs {
    /// When a budget is whole again: hour, day, week, month, quarter, year, or a duration such as 90m; or 'none'
    #[arg(long, value_parser = text_or_none)]
    period: Option<String>,
    /// When a period begins: 2026-01-31 or 2026-01-31T09:00 in --tz, or RFC 3339; or 'none'
    #[arg(long, value_name = "TIME", value_parser = text_or_none)]
    anchor: Option<String>,
    /// The time zone of the period and the caps, such as Asia/Tokyo; or 'none' [new quota: UTC]
    #[arg(long, value_name = "ZONE", value_parser = text_or_none)]
    tz: Option<String>,
    /// Add what a period leaves unused to the next one, up to this amount; or 'none'
    #[arg(long, value_name = "CAP", value_parser = values::amount_or_none)]
    rollover: Option<String>,
    /// Count what a period spent above its limit as used in the next one
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = BoolishValueParser::new())]
    carry_overage: Option<bool>,
    /// A further window on a budget, such as 20/day; on one label, 5/month,model=gpt-4o; or on each of its values,
    /// '2/day,session=*'. The other caps stay: 'none/day' removes one, and 'none' all of them
    #[arg(long = "cap", value_name = "AMOUNT/WINDOW")]
    caps: Vec<String>,
    /// A token bucket that refills by so much, such as 100/1s; or 'none'
    #[arg(long, value_name = "AMOUNT/DURATION", value_parser = text_or_none)]
    rate: Option<String>,
    /// The size of the bucket; or 'none' [default: the amount of --rate]
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    rate_burst: Option<String>,
    /// Return the tokens that a hold of a budget did not use
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = BoolishValueParser::new())]
    rate_refund: Option<bool>,
    /// Count the denials of this quota instead of recording an event for each
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = BoolishValueParser::new())]
    count_denials: Option<bool>,
}

fn text_or_none(text: &str) -> Result<String, Infallible> {
    Ok(if text.eq_ignore_ascii_case("none") { String::new() } else { text.to_owned() })
}

impl TimeArgs {
    /// Whether `--period none` would also clear a time zone that the caps may need.
    pub(crate) fn implies_no_zone(&self) -> bool {
        self.period.as_deref() == Some("") && self.tz.is_none()
    }

    /// A policy with these fields alone. Adds the names of those that were said to `fields`.
    pub(crate) fn policy(self, fields: &mut Vec<String>) -> v1::Policy {
        // What depends on a period or a rate goes with it.
        let no_period = self.period.as_deref() == Some("");
        let no_rate = self.rate.as_deref() == Some("");
        // Caps beside `none` are the only ones afterwards.
        let (none, caps): (Vec<_>, Vec<_>) =
            self.caps.into_iter().partition(|cap| cap.eq_ignore_ascii_case("none"));
        let (lists, cap_changes) = if none.is_empty() { (Vec::new(), caps) } else { (caps, Vec::new()) };
        let (label_caps, caps) = lists.into_iter().partition(|cap| cap.contains('='));
        let said = [
            ("period", self.period.is_some()),
            ("anchor", no_period || self.anchor.is_some()),
            ("tz", no_period || self.tz.is_some()),
            ("rollover", no_period || self.rollover.is_some()),
            ("carry_overage", no_period || self.carry_overage.is_some()),
            ("rate", self.rate.is_some()),
            ("rate_burst", no_rate || self.rate_burst.is_some()),
            ("count_denials", self.count_denials.is_some()),
            ("caps", !none.is_empty()),
            ("label_caps", !none.is_empty()),
            ("cap_changes", !cap_changes.is_empty()),
            // The ledger clears it with the rate.
            ("rate_refund", self.rate_refund.is_some()),
        ];
        fields.extend(said.iter().filter(|(_, said)| *said).map(|(name, _)| (*name).to_owned()));
        v1::Policy {
            period: self.period.unwrap_or_default(),
            anchor: self.anchor.unwrap_or_default(),
            tz: self.tz.unwrap_or_default(),
            rollover: self.rollover.unwrap_or_default(),
            carry_overage: self.carry_overage.unwrap_or_default(),
            rate: self.rate.unwrap_or_default(),
            rate_burst: self.rate_burst.unwrap_or_default(),
            count_denials: self.count_denials.unwrap_or_default(),
            caps,
            cap_changes,
            label_caps,
            rate_refund: self.rate_refund.unwrap_or_default(),
            ..Default::default()
        }
    }
}

//! The options of a policy.
//!
//! Knows nothing of what a policy does.

use clap::{Args, ValueEnum};
use quorate_client::v1;

use super::policy_sharing::SharingArgs;
use super::policy_time::TimeArgs;
use super::values;

/// What a policy says besides its limit.
#[derive(Debug, Default, Args)]
pub(crate) struct PolicyArgs {
    /// The warning line: an amount, at most the effective limit; or 'none'
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    soft: Option<String>,
    /// How long use may stay over --soft before that becomes the ceiling, such as 4h; or 'none': for
    /// ever
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    grace: Option<u64>,
    /// The ceiling above the effective limit for a while: an amount; or 'none'. Needs --max-burst
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    burst: Option<String>,
    /// How long use may stay over the effective limit, such as 1h; or 'none'. Needs --burst
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    max_burst: Option<u64>,
    /// Multiplies the limit: a ratio from 1 to 1000, such as 1.5; or 'none'
    #[arg(long, value_name = "RATIO", value_parser = values::amount_or_none)]
    overcommit: Option<String>,
    /// What happens to a request that goes over the limit [new quota: enforce]
    #[arg(long, value_enum)]
    enforcement: Option<Enforcement>,
    /// What happens when the limit is lowered below what is taken [new quota: freeze]
    #[arg(long, value_enum)]
    on_reduce: Option<OnReduce>,
    /// How long a hold lives that names no time to live, such as 10m; or 'none'
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    default_ttl: Option<u64>,
    /// The longest time to live that a hold may name; or 'none'
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none)]
    max_ttl: Option<u64>,
    /// Whether the scopes below may pass limits of this resource to each other
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true",
        value_parser = clap::builder::BoolishValueParser::new()
    )]
    allow_transfer: Option<bool>,
    /// Approve requests for more quota at once, up to this limit; or 'none'
    #[arg(long, value_name = "AMOUNT", value_parser = values::amount_or_none)]
    auto_approve: Option<String>,
    /// The longest raise that --auto-approve gives, such as 7d; or 'none' for no bound
    #[arg(long, value_name = "DURATION", value_parser = values::span_or_none, requires = "auto_approve")]
    auto_approve_for: Option<u64>,
    #[command(flatten)]
    pub(crate) time: TimeArgs,
    #[command(flatten)]
    sharing: SharingArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Enforcement {
    /// It is denied
    Enforce,
    /// It is granted with a warning, counted and recorded
    Warn,
    /// It is granted silently, counted and recorded
    Shadow,
    /// It is granted; nobody looks at the limit
    Off,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum OnReduce {
    /// The change is refused
    Refuse,
    /// The change is made, and nothing more is admitted
    Freeze,
    /// As freeze, and the event says how much is to be given back
    Drain,
}

impl From<Enforcement> for v1::Enforcement {
    fn from(given: Enforcement) -> Self {
        match given {
            Enforcement::Enforce => Self::Enforce,
            Enforcement::Warn => Self::Warn,
            Enforcement::Shadow => Self::Shadow,
            Enforcement::Off => Self::Off,
        }
    }
}

impl From<OnReduce> for v1::OnReduce {
    fn from(given: OnReduce) -> Self {
        match given {
            OnReduce::Refuse => Self::Refuse,
            OnReduce::Freeze => Self::Freeze,
            OnReduce::Drain => Self::Drain,
        }
    }
}

impl PolicyArgs {
    /// Whether auto-approval gets an amount, and nothing is said of its duration.
    pub(crate) fn omits_approval_duration(&self) -> bool {
        self.auto_approve.as_ref().is_some_and(|up_to| !up_to.is_empty()) && self.auto_approve_for.is_none()
    }

    /// The policy that was said, and the names of those of its fields that were.
    pub(crate) fn policy(self, limit: Option<v1::Limit>) -> (v1::Policy, Vec<String>) {
        let said = [
            ("limit", limit.is_some()),
            ("soft", self.soft.is_some()),
            // A timer goes with its threshold.
            ("grace_ms", self.grace.is_some() || self.soft.as_deref() == Some("")),
            ("burst", self.burst.is_some()),
            ("max_burst_ms", self.max_burst.is_some() || self.burst.as_deref() == Some("")),
            ("overcommit", self.overcommit.is_some()),
            ("enforcement", self.enforcement.is_some()),
            ("on_reduce", self.on_reduce.is_some()),
            ("default_ttl_ms", self.default_ttl.is_some()),
            ("max_ttl_ms", self.max_ttl.is_some()),
            ("allow_transfer", self.allow_transfer.is_some()),
            ("auto_approve", self.auto_approve.is_some()),
        ];
        let mut fields: Vec<_> =
            said.iter().filter(|(_, said)| *said).map(|(name, _)| (*name).to_owned()).collect();
        let policy = v1::Policy {
            limit,
            soft: self.soft.unwrap_or_default(),
            grace_ms: self.grace.unwrap_or_default(),
            burst: self.burst.unwrap_or_default(),
            max_burst_ms: self.max_burst.unwrap_or_default(),
            overcommit: self.overcommit.unwrap_or_default(),
            enforcement: self.enforcement.map(v1::Enforcement::from).unwrap_or_default().into(),
            on_reduce: self.on_reduce.map(v1::OnReduce::from).unwrap_or_default().into(),
            default_ttl_ms: self.default_ttl.unwrap_or_default(),
            max_ttl_ms: self.max_ttl.unwrap_or_default(),
            allow_transfer: self.allow_transfer.unwrap_or_default(),
            auto_approve: self.auto_approve.filter(|up_to| !up_to.is_empty()).map(|up_to| {
                Box::new(v1::AutoApprove { up_to, for_ms: self.auto_approve_for.unwrap_or_default() })
            }),
            ..self.time.policy(&mut fields)
        };
        (self.sharing.add_to(policy, &mut fields), fields)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use clap::Parser;
    use quorate_client::v1::limit::Limit;

    use super::*;
    use crate::render::policy::policy_text;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        policy: PolicyArgs,
    }

    pub(crate) fn amount(text: &str) -> Option<v1::Limit> {
        Some(v1::Limit { limit: Some(Limit::Amount(text.into())) })
    }

    pub(crate) fn word(text: &str) -> Option<v1::Limit> {
        Some(values::limit(text).expect("a limit"))
    }

    fn said(words: &str) -> (v1::Policy, Vec<String>) {
        let words = words.split(' ').filter(|word| !word.is_empty());
        Line::try_parse_from(std::iter::once("set").chain(words)).expect("well formed").policy.policy(None)
    }

    #[test]
    fn what_is_not_said_is_not_in_the_mask() {
        assert_eq!(said(""), (v1::Policy::default(), vec![]));
        let (policy, fields) = said("--soft none --enforcement warn --max-ttl 1h --allow-transfer");
        assert_eq!(fields, ["soft", "grace_ms", "enforcement", "max_ttl_ms", "allow_transfer"]);
        assert_eq!((policy.soft.as_str(), policy.max_ttl_ms, policy.allow_transfer), ("", 3_600_000, true));
        assert_eq!(policy.enforcement(), v1::Enforcement::Warn);
        assert!(!said("--allow-transfer=false").0.allow_transfer);
    }

    #[test]
    fn a_cap_is_changed_alone_unless_none_clears_all() {
        let (policy, fields) = said("--cap 40/day --cap none/month,model=large");
        assert_eq!(fields, ["cap_changes"]);
        assert_eq!(policy.cap_changes, ["40/day", "none/month,model=large"]);
        let (policy, fields) = said("--cap none --cap 40/day");
        assert_eq!(fields, ["caps", "label_caps"]);
        assert_eq!((policy.caps, policy.cap_changes), (vec!["40/day".to_owned()], vec![]));
    }

    #[test]
    fn the_names_in_the_mask_are_fields_of_the_policy() {
        let every = "--soft 1 --grace 1h --burst 3 --max-burst 1h --overcommit 2 --enforcement off \
                     --on-reduce drain --default-ttl 1m --max-ttl 1h --allow-transfer --period none \
                     --rate none --count-denials --cap 1/day,a=b --cap none --rate-refund --guarantee none --weight 2 --notice 0s \
                     --max-run 1h --min-run 1m --shared-priority --half-life none --auto-approve 9";
        let (_, mut fields) = said(&every.split_whitespace().collect::<Vec<_>>().join(" "));
        fields.insert(0, "limit".to_owned());
        let descriptor = crate::render::output::descriptor::<v1::Policy>().expect("described");
        let mut names: Vec<_> = descriptor.fields().map(|field| field.name().to_owned()).collect();
        // `tz` covers the first, `AutoscaleArgs` the second, and `--cap none` replaces whole lists.
        names.retain(|name| !["tz_rule", "autoscale", "cap_changes"].contains(&name.as_str()));
        names.sort();
        fields.sort();
        assert_eq!(fields, names);
    }

    #[test]
    fn a_policy_reads_as_one_line_that_leaves_defaults_out() {
        let plain = v1::Policy { limit: amount("20"), ..Default::default() };
        assert_eq!(policy_text(&plain), "20");
        let full = v1::Policy {
            soft: "16".into(),
            grace_ms: 86_400_000,
            burst: "40".into(),
            max_burst_ms: 3_600_000,
            overcommit: "1.5".into(),
            enforcement: v1::Enforcement::Warn.into(),
            on_reduce: v1::OnReduce::Drain.into(),
            default_ttl_ms: 600_000,
            max_ttl_ms: 3_600_000,
            allow_transfer: true,
            ..plain
        };
        assert_eq!(
            policy_text(&full),
            "20, overcommit 1.5, soft 16 (grace 1 d), burst 40 (at most 1 h), enforcement warn, \
             on reduce drain, ttl 10 min (at most 1 h), transfers below allowed"
        );
    }
}

//! The flags of autoscaling.

use clap::Args;
use clap::builder::BoolishValueParser;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_client::v1::limit::Limit;
use quorate_client::{Client, v1};
use rust_decimal::Decimal;

use crate::args::{times, values};
use crate::call::failure::Failure;
use crate::plan::document;

/// The names of the fields are those of the message, so that a node's error finds its flag.
#[derive(Debug, Default, Clone, PartialEq, Args)]
#[group(id = "policy_autoscale")]
pub(crate) struct AutoscaleArgs {
    /// Let the limit follow its use within these bounds, such as 8..64; or 'none'
    #[arg(long, value_name = "MIN..MAX", value_parser = bounds_or_none)]
    autoscale: Option<Bounds>,
    /// Raise the limit at this utilization or more [default: 80]
    #[arg(long = "autoscale-up", value_name = "PERCENT", value_parser = values::threshold)]
    up_percent: Option<u32>,
    /// Lower the limit below this utilization [default: 30]
    #[arg(long = "autoscale-down", value_name = "PERCENT", value_parser = values::threshold)]
    down_percent: Option<u32>,
    /// How long the utilization must stay there [default: 5m]
    #[arg(id = "for", long = "autoscale-for", value_name = "DURATION", value_parser = times::span)]
    for_ms: Option<u64>,
    /// The size of a change: an amount, or a share of the limit [default: 25%]
    #[arg(long = "autoscale-step", value_name = "AMOUNT|N%", value_parser = amount_or_share)]
    step: Option<String>,
    /// The least time between two changes [default: 10m]
    #[arg(long = "autoscale-cooldown", value_name = "DURATION", value_parser = times::span)]
    cooldown: Option<u64>,
    /// Record what autoscaling would do, and leave the limit as it is
    #[arg(long = "autoscale-shadow", value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", value_parser = BoolishValueParser::new())]
    shadow: Option<bool>,
}

#[derive(Debug, Clone, PartialEq)]
enum Bounds {
    Off,
    Range(String, String),
}

fn bounds_or_none(text: &str) -> Result<Bounds, String> {
    match text.to_ascii_lowercase().as_str() {
        "none" | "off" => Ok(Bounds::Off),
        _ => values::range(text).map(|(min, max)| Bounds::Range(min, max)),
    }
}

fn amount_or_share(text: &str) -> Result<String, String> {
    match text.ends_with('%') {
        true => values::threshold(text).map(|percent| format!("{percent}%")),
        false => values::amount(text),
    }
}

impl AutoscaleArgs {
    pub(crate) fn is_given(&self) -> bool {
        *self != Self::default()
    }

    /// The settings that the flags make of the present ones.
    pub(super) fn over(&self, present: Option<v1::Autoscale>) -> Result<Option<v1::Autoscale>, Failure> {
        let has_settings = Self { autoscale: None, ..self.clone() }.is_given();
        let base = match (self.autoscale.clone(), present) {
            (Some(Bounds::Range(min, max)), present) => {
                v1::Autoscale { min, max, ..present.unwrap_or_default() }
            }
            (None, Some(present)) => present,
            _ if has_settings => {
                return Err(Failure::Usage(
                    "the settings of autoscaling need its bounds: give --autoscale MIN..MAX".to_owned(),
                ));
            }
            _ => return Ok(None),
        };
        Ok(Some(v1::Autoscale {
            min: base.min,
            max: base.max,
            up_percent: self.up_percent.unwrap_or(base.up_percent),
            down_percent: self.down_percent.unwrap_or(base.down_percent),
            for_ms: self.for_ms.unwrap_or(base.for_ms),
            step: self.step.clone().unwrap_or(base.step),
            cooldown_ms: self.cooldown.unwrap_or(base.cooldown_ms),
            shadow: self.shadow.unwrap_or(base.shadow),
        }))
    }

    /// Whether a patch needs the present settings, since a mask names `autoscale` as a whole.
    pub(super) fn needs_present(&self) -> bool {
        self.is_given() && self.autoscale != Some(Bounds::Off)
    }

    /// The limit that new bounds give a quota, unless its own lies within them.
    pub(super) async fn moved_limit(
        &self,
        client: &Client,
        quota: Option<&v1::Quota>,
    ) -> Result<Option<v1::Limit>, Failure> {
        let Some(Bounds::Range(min, max)) = &self.autoscale else { return Ok(None) };
        let v1::Quota { resource: name, lasting_limit, policy, .. } = quota.cloned().unwrap_or_default();
        let bound = match lasting_limit.map(Limit::Amount).or_else(|| policy?.limit?.limit) {
            Some(Limit::Amount(limit)) => {
                let resources = document::resources(client).await?;
                let resource = resources.iter().find(|resource| resource.name == name);
                resource.and_then(|resource| passed_bound(resource, &limit, min, max))
            }
            Some(Limit::Unlimited(_)) => Some(max.as_str()),
            Some(Limit::Inherit(_)) | None => Some(min.as_str()),
        };
        Ok(bound.map(|bound| v1::Limit { limit: Some(Limit::Amount(bound.to_owned())) }))
    }
}

/// An amount with or without a suffix, in the unit of its resource.
pub(super) fn amount_of(resource: &v1::Resource, text: &str) -> Option<Decimal> {
    let target = Target { resource: &resource.name, unit: &resource.unit, decimals: resource.decimals };
    Quantity::parse(text).ok()?.convert(target).ok()?.parse().ok()
}

/// The bound that `limit` lies beyond. One that does not suit the resource is left for the node to refuse.
fn passed_bound<'a>(resource: &v1::Resource, limit: &str, min: &'a str, max: &'a str) -> Option<&'a str> {
    let value = |text: &str| amount_of(resource, text);
    let limit = value(limit)?;
    if limit < value(min)? { Some(min) } else { (limit > value(max)?).then_some(max) }
}

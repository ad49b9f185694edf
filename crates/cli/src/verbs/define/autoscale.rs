//! The flags of autoscaling.
//!
//! A mask names `autoscale` as a whole, so a patch of some of its settings is completed from the present quota.

use clap::Args;
use clap::builder::BoolishValueParser;
use quorate_base::values::quantity::{Quantity, Target};
use quorate_client::v1::limit::Limit;
use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, Read, v1};
use rust_decimal::Decimal;

use crate::args::{times, values};
use crate::call::context::Context;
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
    fn over(&self, present: Option<v1::Autoscale>) -> Result<Option<v1::Autoscale>, Failure> {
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

    /// Sends `message` with what these flags say.
    pub(crate) async fn set_quota(
        &self,
        context: &Context<'_>,
        mut message: v1::SetQuotaRequest,
    ) -> Result<v1::QuotaChangeResponse, Failure> {
        if message.update_mask.is_none() || !self.is_given() || self.autoscale == Some(Bounds::Off) {
            message.policy.get_or_insert_default().autoscale = self.over(None)?.map(Box::new);
            return Ok(context.send(message, Client::set_quota).await?);
        }
        if context.key.is_some() {
            let problem = "--key: a patch of autoscaling depends on the present quota, so a repeat would be another \
                           command: give LIMIT and the whole policy, or repeat with --request-id";
            return Err(Failure::Usage(problem.to_owned()));
        }
        let patch = self.complete(&context.client, message.clone()).await?;
        let result = context.send(patch, Client::set_quota).await;
        let Some(Reason::RequestIdReused(first)) = result.as_ref().err().and_then(reason_of) else {
            return Ok(result?);
        };
        // A repeat is the same command only if it is made of the quota that the first attempt saw.
        let before = context.client.reading(Read::AtRevision(first.first_revision.saturating_sub(1)));
        let patch = self.complete(&before, message).await?;
        Ok(context.send(patch, Client::set_quota).await?)
    }

    async fn complete(
        &self,
        client: &Client,
        mut message: v1::SetQuotaRequest,
    ) -> Result<v1::SetQuotaRequest, Failure> {
        let quota = match client.get_quota(&message.scope, &message.resource).await {
            Err(error) if matches!(reason_of(&error), Some(Reason::UnknownQuotas(_))) => v1::Quota::default(),
            answer => answer?.quota.unwrap_or_default(),
        };
        // A concurrent change is a conflict, and is not overwritten.
        message.if_version = message.if_version.or(Some(quota.version));
        let (present, policy) = (quota.policy.unwrap_or_default(), message.policy.get_or_insert_default());
        policy.autoscale = self.over(present.autoscale.map(|present| *present))?.map(Box::new);
        if let (None, Some(Bounds::Range(min, max))) = (&policy.limit, &self.autoscale) {
            let bound = match quota.lasting_limit.map(Limit::Amount).or(present.limit.and_then(|it| it.limit))
            {
                Some(Limit::Amount(limit)) => {
                    let resources = document::resources(client).await?;
                    let resource = resources.iter().find(|resource| resource.name == quota.resource);
                    resource.and_then(|resource| passed_bound(resource, &limit, min, max))
                }
                Some(Limit::Unlimited(_)) => Some(max.as_str()),
                Some(Limit::Inherit(_)) | None => Some(min.as_str()),
            };
            policy.limit = bound.map(|bound| v1::Limit { limit: Some(Limit::Amount(bound.to_owned())) });
            message.update_mask.get_or_insert_default().paths.extend(bound.map(|_| "limit".to_owned()));
        }
        Ok(message)
    }
}

fn reason_of(error: &ClientError) -> Option<&Reason> {
    match error {
        ClientError::Rejected { rejection, .. } => rejection.as_ref()?.reason.as_ref(),
        _ => None,
    }
}

/// The bound that `limit` lies beyond. One that does not suit the resource is left for the node to refuse.
fn passed_bound<'a>(resource: &v1::Resource, limit: &str, min: &'a str, max: &'a str) -> Option<&'a str> {
    let target = Target { resource: &resource.name, unit: &resource.unit, decimals: resource.decimals };
    let value = |text: &str| Quantity::parse(text).ok()?.convert(target).ok()?.parse::<Decimal>().ok();
    let limit = value(limit)?;
    if limit < value(min)? { Some(min) } else { (limit > value(max)?).then_some(max) }
}

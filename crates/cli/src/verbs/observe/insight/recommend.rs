//! `insight recommend` and `template recommend`.

use std::io;
use std::num::NonZeroUsize;

use clap::Args;
use quorate_client::v1;

use super::quotas::time_ms;
use super::warn;
use crate::args::times::Bound;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::read::ReadArgs;
use crate::plan::apply::without_defaults;
use crate::plan::document;
use crate::render::output::{Output, json_value, one_line};

#[derive(Debug, Args)]
pub struct RecommendArgs {
    /// The subtree to cover [default: everything]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Print only the plan of this recommendation, for `quorate apply`
    #[arg(long, value_name = "NUMBER")]
    plan: Option<NonZeroUsize>,
    #[command(flatten)]
    evidence: Evidence,
}

#[derive(Debug, Args)]
pub struct TierArgs {
    /// Such as acme/ml
    scope: String,
    /// Print only the plan, for `quorate apply`
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    evidence: Evidence,
}

#[derive(Debug, Args)]
struct Evidence {
    /// Judge by the usage from this time, or this long ago [default: 30d]
    #[arg(long, visible_alias = "since", value_name = "TIME")]
    from: Option<Bound>,
    #[command(flatten)]
    read: ReadArgs,
}

impl RecommendArgs {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let message =
            v1::GetRecommendationsRequest { scope: self.scope.unwrap_or_default(), ..Default::default() };
        self.evidence.ask(message, self.plan, context).await
    }
}

impl TierArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let message =
            v1::GetRecommendationsRequest { scope: self.scope, tier_only: true, ..Default::default() };
        self.evidence.ask(message, self.plan.then_some(NonZeroUsize::MIN), context).await
    }
}

impl Evidence {
    async fn ask(
        self,
        mut message: v1::GetRecommendationsRequest,
        plan: Option<NonZeroUsize>,
        context: &mut Context<'_>,
    ) -> Result<(), Failure> {
        message.start_ms = time_ms(self.from, context);
        let response = self.read.client(context).get_recommendations(message).await?;
        let (all, output) = (&response.recommendations, &mut *context.output);
        warn(output, &response.warnings);
        let text = match plan {
            Some(number) => return write_plan(all, number, output),
            None if output.is_json() => json(&response)?,
            None if all.is_empty() => self.read.told("nothing to recommend", response.revision),
            None => self
                .read
                .told(&(1..).zip(all).map(paragraph).collect::<Vec<_>>().join("\n\n"), response.revision),
        };
        Ok(output.line(&text)?)
    }
}

fn write_plan(all: &[v1::Recommendation], number: NonZeroUsize, output: &mut Output) -> Result<(), Failure> {
    let Some(chosen) = all.get(number.get() - 1) else {
        return Err(Failure::Usage(format!("there is no recommendation {number}: there are {}", all.len())));
    };
    let Some(plan) = chosen.plan.clone().map(without_defaults) else {
        return Err(Failure::Usage(format!("recommendation {number} has no plan: {}", chosen.summary)));
    };
    output.note(&chosen.summary);
    let text = if output.is_json() { document::json(&plan)? } else { document::yaml(&plan)? };
    Ok(output.raw(text.as_bytes())?)
}

/// Each plan is in the form that `export` writes.
fn json(response: &v1::GetRecommendationsResponse) -> io::Result<String> {
    let mut json = json_value(response)?;
    for (at, recommendation) in response.recommendations.iter().enumerate() {
        if let Some(plan) = recommendation.plan.clone().map(without_defaults) {
            json["recommendations"][at]["plan"] = serde_json::from_str(&document::json(&plan)?)?;
        }
    }
    Ok(json.to_string())
}

fn paragraph((number, advice): (usize, &v1::Recommendation)) -> String {
    let mut lines = vec![format!("{number}. {}", one_line(&advice.summary))];
    lines.extend(advice.evidence.iter().map(|fact| format!("- {}", one_line(fact))));
    for (saving, verb, unit) in [
        (&advice.saving, "frees", advice.resource.as_str()),
        (&advice.monthly_saving, "saves up to", "cost_usd a month"),
    ] {
        lines.extend(saving.as_ref().filter(|saving| *saving != "0").map(|saving| {
            match saving.strip_prefix('-') {
                Some(more) => format!("adds up to {more} {unit}"),
                None => format!("{verb} {saving} {unit}"),
            }
        }));
    }
    let holds: Vec<_> = advice.hold_ids.iter().map(u64::to_string).collect();
    lines.extend((!holds.is_empty()).then(|| format!("holds: {}", holds.join(", "))));
    lines.extend(advice.plan.is_some().then(|| "--plan prints its plan".to_owned()));
    lines.join("\n   ")
}

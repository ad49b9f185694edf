//! `insight what-if`: recorded requests, decided again under a plan.

use clap::Args;
use quorate_client::v1;
use quorate_describe::utc;

use crate::args::times::Bound;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::plan::document::{LoadedPlan, PlanFiles};
use crate::render::output::{fields, one_line, table, text_or_dash};

const HELP: &str = "\
Nothing is changed. The plan's quotas, templates and rules hold throughout the window, at each scope
from when it existed. A replay that runs out of time says how far it came: raise --timeout.";

#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct WhatIf {
    #[command(flatten)]
    files: PlanFiles,
    /// The start of the window: a time, or how long ago
    #[arg(long, visible_alias = "from", value_name = "TIME", default_value = "30d")]
    since: Bound,
    /// Its end [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<Bound>,
    /// Stop after about this many events [default: 10000000, the most]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    max_events: Option<u32>,
}

impl WhatIf {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let LoadedPlan { plan, places, .. } = Box::pin(self.files.load(&context.client, false)).await?;
        let now_ms = context.now_ms();
        let request = v1::GetWhatIfRequest {
            plan: Some(plan),
            from_ms: self.since.ms(now_ms),
            // 0 would be no end.
            to_ms: self.until.map_or(0, |time| time.ms(now_ms).max(1)),
            max_events: self.max_events.unwrap_or(0),
        };
        let response =
            Box::pin(context.client.get_what_if(request)).await.map_err(|error| places.locate(error))?;
        context.output.show(&response, text)?;
        Ok(())
    }
}

fn text(response: &v1::GetWhatIfResponse) -> String {
    let v1::GetWhatIfResponse { from_revision, to_revision, from_ms, to_ms, .. } = *response;
    let replayed = match to_revision {
        0 => "no events".to_owned(),
        _ => format!("revisions {from_revision} to {to_revision}, {} to {}", utc(from_ms), utc(to_ms)),
    };
    let mut sections = vec![fields(&[
        ("replayed", replayed + if response.truncated { " (truncated)" } else { "" }),
        ("requests", response.requests.to_string()),
        ("newly denied", response.newly_denied.to_string()),
        ("newly admitted", response.newly_admitted.to_string()),
        ("changed amounts", response.changed_amounts.to_string()),
    ])];
    if !response.differences.is_empty() {
        let headers =
            ["scope", "resource", "actor", "#denied", "#admitted", "#changed", "revisions", "the first"];
        sections.push(table(&headers, response.differences.iter().map(row)));
    }
    let caveats: Vec<_> =
        response.caveats.iter().map(|caveat| format!("- {}", one_line(&caveat.message))).collect();
    sections.push(format!("What the replay cannot know:\n{}", caveats.join("\n")));
    sections.join("\n\n")
}

fn row(difference: &v1::WhatIfDifference) -> Vec<String> {
    vec![
        difference.scope.clone(),
        difference.resource.clone(),
        text_or_dash(&difference.actor),
        difference.newly_denied.to_string(),
        difference.newly_admitted.to_string(),
        difference.changed_amounts.to_string(),
        difference.sample_revisions.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
        difference.explanation.clone(),
    ]
}

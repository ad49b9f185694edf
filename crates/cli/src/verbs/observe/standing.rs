//! The standing of a scope: `usage view` and `usage link`.

use clap::Args;
use quorate_client::v1;
use quorate_describe::utc;

use crate::args::times::span;
use crate::args::values;
use crate::call::advice::remedies;
use crate::call::context::Context;
use crate::call::failure::Failure;
use crate::call::read::ReadArgs;
use crate::render::charge::lines_text;
use crate::render::increase::{raise_label, raise_text};
use crate::render::output::{one_line, or_dash, table, text_or_dash};
use crate::render::time::utc_and_distance;

#[derive(Debug, Args)]
pub struct ViewArgs {
    /// Such as acme/ml [default: the only subtree of your grants]
    #[arg(value_parser = values::wanted)]
    scope: Option<String>,
    /// Only this resource
    #[arg(long, value_name = "NAME", value_parser = values::wanted)]
    resource: Option<String>,
    /// Explain a request for this amount of the resource
    #[arg(long, requires = "resource", value_parser = values::amount)]
    amount: Option<String>,
    /// Of your requests, for prices and caps by label; may be given several times
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = values::label)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Debug, Args)]
pub struct LinkArgs {
    /// The one scope that the link shows, such as acme/ml
    scope: String,
    /// How long it works, at most 24h [default: 15m]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    ttl: Option<u64>,
    /// The address of the dashboard, such as `https://quota.example.org` [default: print only the path]
    #[arg(long, value_name = "URL")]
    base_url: Option<String>,
}

impl ViewArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let (client, scope) = (self.read.client(context), self.scope.unwrap_or_default());
        let has_amount = self.amount.is_some();
        let message = v1::GetStandingRequest {
            scope,
            resource: self.resource.unwrap_or_default(),
            amount: self.amount.unwrap_or_default(),
            labels: values::labels(self.labels).map_err(Failure::Usage)?,
            ..Default::default()
        };
        let response = client.get_standing(message).await?;
        Ok(context.output.show(&response, |standing| text(standing, has_amount))?)
    }
}

impl LinkArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let message = v1::GetStandingLinkRequest { scope: self.scope, ttl_ms: self.ttl.unwrap_or(0) };
        let (link, base) =
            (context.client.get_standing_link(message).await?, self.base_url.unwrap_or_default());
        context.output.show(&link, |link| format!("{}{}", base.trim_end_matches('/'), link.path))?;
        let until = utc_and_distance(link.expires_at_ms, context.now_ms());
        context.output.note(&format!("it opens on the HTTP port of any node until {until}"));
        Ok(())
    }
}

fn quota_table(quotas: &[v1::QuotaStanding], has_amount: bool) -> String {
    let rows = quotas.iter().map(|quota| {
        let bound = |amount: Option<&str>| match (amount, quota.hidden_limit) {
            (Some(amount), true) if amount != "0" => format!("at most {amount}"),
            (Some(amount), _) => amount.to_owned(),
            (None, true) => "hidden".to_owned(),
            (None, false) => "unlimited".to_owned(),
        };
        let available = if quota.blocked && !has_amount { Some("0") } else { quota.available.as_deref() };
        let [limit, available] = [quota.limit.as_deref(), available].map(bound);
        vec![quota.resource.clone(), quota.unit.clone(), limit, quota.used.clone(), available]
    });
    table(&["resource", "unit", "#limit", "#used+held", "#available"], rows)
}

fn text(standing: &v1::GetStandingResponse, has_amount: bool) -> String {
    let now = standing.time_ms;
    let mut parts = vec![quota_table(&standing.quotas, has_amount)];
    parts.extend(standing.quotas.iter().map(|quota| details(quota, now)));
    for (title, holds, has_more) in [
        ("running", &standing.running, standing.more_running),
        ("waiting", &standing.waiting, standing.more_waiting),
    ] {
        let rows = holds.iter().map(|hold| {
            let lines = lines_text(&hold.lines)
                + match (hold.has_notice, hold.preemptible) {
                    (true, _) => " (on notice)",
                    (false, true) => " (preemptible)",
                    (false, false) => "",
                };
            let until = (hold.ends_at_ms > 0).then(|| utc_and_distance(hold.ends_at_ms, now));
            let name = if hold.name.is_empty() { String::new() } else { format!(" ({})", hold.name) };
            vec![format!("hold {}{name}", hold.hold_id), lines, text_or_dash(&hold.job), or_dash(until)]
        });
        if !holds.is_empty() {
            parts.push(
                table(&[title, "lines", "job", "until"], rows) + if has_more { "\nand more" } else { "" },
            );
        }
    }
    if !standing.denials.is_empty() {
        let row = |it: &v1::StandingDenial| {
            vec![utc(it.time_ms), text_or_dash(&lines_text(&it.lines)), it.description.clone()]
        };
        parts.push(table(&["denied", "lines", "by"], standing.denials.iter().map(row)));
    }
    if let Some(spend) = standing.spend.as_ref().filter(|spend| spend.spent != "0") {
        parts.push(format!("spent: {} cost_usd since {}", spend.spent, utc(spend.start_ms)));
    }
    if standing.incomplete {
        parts.push("denials or spend are missing, because this node is still indexing its events".to_owned());
    }
    parts.join("\n\n")
}

fn details(quota: &v1::QuotaStanding, now: u64) -> String {
    let mut text = one_line(&quota.advice);
    text.extend(remedies(quota).iter().map(|line| format!("\n{line}")));
    let debt = quota.debt.clone().filter(|debt| debt != "0");
    let borrowable = quota.borrowable.clone().filter(|_| quota.borrowable != quota.available);
    if let Some(raise) = &quota.raised {
        text += &format!("\n  {}: {}", raise_label(raise, quota.limit.as_deref()), raise_text(raise));
    }
    for (name, amount) in [
        ("guaranteed", &quota.guaranteed),
        ("with borrowing", &borrowable),
        ("credits", &quota.credit_balance),
        ("debt", &debt),
    ] {
        text.extend(amount.iter().map(|amount| format!("\n  {name}: {amount}")));
    }
    for it in &quota.constraints {
        text +=
            &format!("\n  {}: {} used+held, {} left", one_line(&it.description), it.used(), it.remaining());
        if it.resets_at_ms > 0 {
            text += &format!(", resets {}", quorate_describe::distance(it.resets_at_ms, now));
        }
    }
    text
}

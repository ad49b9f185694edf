//! The verb that asks where a reservation would fit.

use std::cmp::Reverse;

use clap::Args;
use quorate_client::v1;

use crate::args::times::span;
use crate::args::values;
use crate::call::context::Context;
use crate::call::failure::{DENIED, Failure};
use crate::call::read::ReadArgs;
use crate::render::output::table;

const HELP: &str = "\
Nothing is taken: reserve at the scope that you choose. COUNT is how many times the amounts fit;
under each resource stands what is available.
Exit codes: 0 it fits somewhere, 3 nowhere.";

#[derive(Debug, Args)]
#[command(after_help = HELP, mut_arg("at", |at| at.hide(true)))]
#[command(override_usage = "quorate place [OPTIONS] <RESOURCE=AMOUNT>... --among <SCOPE>...")]
pub struct PlaceArgs {
    /// The amounts to place, such as vcpus=8 or memory_gb=3Gi
    #[arg(required = true, value_name = "RESOURCE=AMOUNT", value_parser = line)]
    lines: Vec<(String, String)>,
    /// The candidates, at most 1,000
    #[arg(long = "among", required = true, value_name = "SCOPE", num_args = 1..)]
    scopes: Vec<String>,
    /// Print only the scope where it fits most often; of equals, the first
    #[arg(long)]
    best: bool,
    /// It would be made final at once
    #[arg(long, conflicts_with = "ttl")]
    commit: bool,
    /// How long it would be held, such as 10m [default: what the quotas say, or for ever]
    #[arg(long, value_name = "DURATION", value_parser = span)]
    ttl: Option<u64>,
    /// It would be preemptible, and so may borrow the guarantees of others
    #[arg(long)]
    preemptible: bool,
    #[command(flatten)]
    read: ReadArgs,
}

impl PlaceArgs {
    pub(crate) async fn run(self, context: &mut Context<'_>) -> Result<(), Failure> {
        let lines =
            self.lines.iter().cloned().map(|(resource, amount)| v1::PlacementLine { resource, amount });
        let request = v1::CheckPlacementRequest {
            scopes: self.scopes,
            lines: lines.collect(),
            ttl_ms: self.ttl,
            commit: self.commit,
            preemptible: self.preemptible,
            read: None,
        };
        let client = self.read.client(context);
        let mut response = client.check_placement(request).await?;
        let fitting = response.candidates.iter().filter(|candidate| candidate.fits);
        let best = fitting.min_by_key(|candidate| Reverse(candidate.count)).cloned();
        if self.best {
            response.candidates = best.iter().cloned().collect();
        }
        match &best {
            _ if !self.best || context.output.is_json() => {
                context.output.show(&response, |response| text(response, &self.lines))?;
            }
            Some(best) => context.output.line(&best.scope)?,
            None => context.output.note("denied: it fits nowhere; without --best each candidate says why"),
        }
        if best.is_some() { Ok(()) } else { Err(Failure::Answered(DENIED)) }
    }
}

fn line(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((resource, amount)) if !resource.is_empty() && !resource.contains(':') => {
            Ok((resource.to_owned(), values::amount(amount)?))
        }
        _ => Err("write RESOURCE=AMOUNT, for example memory_gb=16, and the scopes after --among".to_owned()),
    }
}

fn text(response: &v1::CheckPlacementResponse, lines: &[(String, String)]) -> String {
    let resources: Vec<_> = lines.iter().map(|(resource, _)| format!("#{resource}")).collect();
    let mut headers = vec!["SCOPE", "FITS", "#COUNT"];
    headers.extend(resources.iter().map(String::as_str));
    headers.push("NOTE");
    let rows = response.candidates.iter().map(|candidate| {
        let mut row = vec![
            candidate.scope.clone(),
            if candidate.fits { "yes" } else { "no" }.to_owned(),
            format!("{}{}", candidate.count, if candidate.count_is_lower_bound { "+" } else { "" }),
        ];
        for (resource, _) in lines {
            let available = candidate.available.iter().find(|line| line.resource == *resource);
            row.push(available.map_or("-", |line| line.amount.as_str()).to_owned());
        }
        row.push(candidate.explanation.clone());
        row
    });
    let fitting = response.candidates.iter().filter(|candidate| candidate.fits).count();
    let (all, revision) = (response.candidates.len(), response.revision);
    format!("{}\nit fits in {fitting} of {all}, as of revision {revision}", table(&headers, rows))
}

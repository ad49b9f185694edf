//! The advice after a denial.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};
use quorate_ledger::money::COST;

use super::failure::Failure;
use crate::render::increase::amount_text;
use crate::render::output::{one_line, quoted};

/// A denial is the answer, so its advice must not delay it for long.
const ADVICE_TIMEOUT: Duration = Duration::from_secs(2);

const MAX_ADVISED_LINES: usize = 4;

/// The flag or subcommand of each remedy, on a line of its own.
pub(crate) fn remedies(quota: &v1::QuotaStanding) -> Vec<String> {
    let ask = |(position, it): (usize, &v1::SuggestedIncrease)| {
        // A quota has one open request at a time.
        let step = if position == 0 { "to ask for more" } else { "once that is approved" };
        let [scope, amount] =
            [&it.scope, &amount_text(&it.amount, &it.window, &it.selector)].map(|word| quoted(word));
        let flag = if it.guarantee { " --guarantee" } else { "" };
        format!("{step}: quorate increase ask {scope} {} {amount}{flag} --reason TEXT", it.resource)
    };
    let top_up = |it: &v1::Constraint| {
        format!(
            "to top up, with the role billing: quorate credit add {} {} AMOUNT --name TEXT",
            quoted(&it.scope),
            it.resource
        )
    };
    let balances = || quota.binding.iter().filter(|it| it.kind() == v1::ConstraintKind::Balance);
    let mut lines = Vec::new();
    for remedy in quota.remedies().filter(|_| quota.blocked) {
        match remedy {
            v1::Remedy::Wait if quota.reclaims => {
                lines.push("to reclaim your guarantee from borrowers: add --wait DURATION".to_owned());
            }
            v1::Remedy::Wait if quota.can_queue => lines.push("to wait: add --wait DURATION".to_owned()),
            v1::Remedy::Borrow => lines.push("to borrow: add --preemptible".to_owned()),
            v1::Remedy::TopUp => lines.extend(balances().map(top_up)),
            v1::Remedy::Ask => lines.extend(quota.asks.iter().enumerate().map(ask)),
            v1::Remedy::Wait | v1::Remedy::Unspecified => {}
        }
    }
    lines.iter().map(|line| format!("  {}", one_line(line))).collect()
}

/// The sentences of the node's advice that repeat neither the denial nor its remedies.
fn remarks(advice: &str) -> Option<String> {
    let is_news = |sentence: &&str| !sentence.starts_with("You can") && !sentence.starts_with("To get more");
    let remarks: String = advice.split_inclusive(". ").filter(is_news).collect();
    (!remarks.is_empty()).then(|| format!("  {}", one_line(remarks.trim_end())))
}

/// The questions to ask should a request be denied: about each scope, resource and amount.
pub(crate) fn questions<'a>(
    lines: impl Iterator<Item = [&'a str; 3]>,
    labels: &BTreeMap<String, String>,
    has_waited: bool,
) -> Vec<v1::GetStandingRequest> {
    let question = |line: [&str; 3]| {
        let [scope, resource, amount] = line.map(str::to_owned);
        v1::GetStandingRequest {
            scope,
            resource,
            amount,
            labels: labels.clone(),
            quotas_only: true,
            has_waited,
            read: None,
        }
    };
    lines.map(question).collect()
}

/// A standing judges a strict, firm request, so other reservations get no advice.
pub(crate) fn questions_of(request: &v1::ReserveRequest, has_waited: bool) -> Vec<v1::GetStandingRequest> {
    let is_plain = request.mode() != v1::Mode::Partial && !request.preemptible && request.booking_id == 0;
    let lines = request.lines.iter().filter(|_| is_plain);
    let needed = lines
        .map(|it| [&it.scope, &it.resource, if it.minimum.is_empty() { &it.amount } else { &it.minimum }]);
    questions(needed.map(|texts| texts.map(String::as_str)), &request.labels, has_waited)
}

/// Only the denial knows the cost of all lines together, with a markup and a run time.
fn cost_question(
    denied: &v1::rejection::Denied,
    lines: &[v1::GetStandingRequest],
) -> Option<v1::GetStandingRequest> {
    let cost = denied.blocking.iter().rev().find(|it| it.resource == COST && it.requested != "0")?;
    let line =
        lines.iter().find(|line| format!("{}/", line.scope).starts_with(&format!("{}/", cost.scope)))?;
    Some(v1::GetStandingRequest { resource: COST.to_owned(), amount: cost.requested.clone(), ..line.clone() })
}

/// The remedies for the cost of a denial, and for each line that is blocked on its own. A node that cannot answer gives
/// none.
pub(crate) async fn after_denial(
    client: &Client,
    failure: &Failure,
    questions: Vec<v1::GetStandingRequest>,
) -> Option<String> {
    let Failure::Client(error @ ClientError::Rejected { .. }) = failure else { return None };
    // No wait or top-up changes a replayed denial.
    let (Some(Reason::Denied(denied)), false) = (error.reason(), error.is_replayed()) else { return None };
    let ask = async {
        let (mut lines, mut told) = (Vec::new(), BTreeSet::new());
        for question in cost_question(denied, &questions).into_iter().chain(questions).take(MAX_ADVISED_LINES)
        {
            for quota in client.get_standing(question).await.ok()?.quotas.iter().filter(|quota| quota.blocked)
            {
                let known = told.len();
                told.extend(quota.binding.iter().map(|it| it.description.clone()));
                if told.len() == known {
                    continue;
                }
                for line in remedies(quota).into_iter().chain(remarks(&quota.advice)) {
                    if !lines.contains(&line) {
                        lines.push(line);
                    }
                }
            }
        }
        (!lines.is_empty()).then(|| lines.join("\n"))
    };
    tokio::time::timeout(ADVICE_TIMEOUT, ask).await.ok()?
}

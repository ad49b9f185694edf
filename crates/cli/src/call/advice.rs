//! The advice after a denial.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_client::v1::rejection::Reason;
use quorate_client::{Client, ClientError, v1};
use quorate_ledger::money::COST;

use super::failure::Failure;
use crate::render::output::one_line;

/// A denial is the answer, so its advice must not delay it for long.
const ADVICE_TIMEOUT: Duration = Duration::from_secs(2);

const MAX_ADVISED_LINES: usize = 4;

/// The advice of the node, with the flags and verbs of its remedies.
pub(crate) fn advice(quota: &v1::QuotaStanding) -> String {
    let how = |remedy| match remedy {
        v1::Remedy::Wait if quota.binding.iter().any(|it| it.kind() == v1::ConstraintKind::Pool) => {
            Some("\n  to wait: add --wait DURATION to the reservation".to_owned())
        }
        v1::Remedy::Borrow => Some("\n  to borrow: add --preemptible to the reservation".to_owned()),
        v1::Remedy::Ask => {
            // The scope's own constraints come first.
            let own = quota
                .binding
                .iter()
                .find(|it| matches!(it.kind(), v1::ConstraintKind::Limit | v1::ConstraintKind::Balance))?;
            Some(format!(
                "\n  to ask: quorate increase ask {} {} AMOUNT --reason TEXT",
                own.scope, own.resource
            ))
        }
        _ => None,
    };
    one_line(&quota.advice) + &quota.remedies().filter(|_| quota.blocked).filter_map(how).collect::<String>()
}

/// The questions to ask should a request be denied: about its reported cost, and each scope, resource and amount.
pub(crate) fn questions<'a>(
    lines: impl Iterator<Item = [&'a str; 3]> + Clone,
    cost: &'a str,
    labels: &BTreeMap<String, String>,
) -> Vec<v1::GetStandingRequest> {
    let cost = lines.clone().next().filter(|_| !cost.is_empty()).map(|[scope, ..]| [scope, COST, cost]);
    let question = |line: [&str; 3]| {
        let [scope, resource, amount] = line.map(str::to_owned);
        v1::GetStandingRequest {
            scope,
            resource,
            amount,
            labels: labels.clone(),
            quotas_only: true,
            read: None,
        }
    };
    cost.into_iter().chain(lines).map(question).collect()
}

/// A standing judges a strict, firm request, so other reservations get no advice.
pub(crate) fn questions_of(request: &v1::ReserveRequest) -> Vec<v1::GetStandingRequest> {
    let is_plain = request.mode() != v1::Mode::Partial && !request.preemptible && request.booking_id == 0;
    let lines = request.lines.iter().filter(|_| is_plain);
    questions(lines.map(|it| [&*it.scope, &*it.resource, &*it.amount]), &request.cost, &request.labels)
}

/// The advice for each line of a denial that is blocked on its own. A node that cannot answer gives none.
pub(crate) async fn after_denial(
    client: &Client,
    failure: &Failure,
    questions: Vec<v1::GetStandingRequest>,
) -> Option<String> {
    let Failure::Client(error @ ClientError::Rejected { .. }) = failure else { return None };
    // No wait or top-up changes a replayed denial.
    let (Some(Reason::Denied(_)), false) = (error.reason(), error.is_replayed()) else { return None };
    let ask = async {
        let mut texts = Vec::new();
        for question in questions.into_iter().take(MAX_ADVISED_LINES) {
            let standing = client.get_standing(question).await.ok()?;
            texts.extend(standing.quotas.iter().filter(|quota| quota.blocked).map(advice));
        }
        (!texts.is_empty()).then(|| texts.join("\n"))
    };
    tokio::time::timeout(ADVICE_TIMEOUT, ask).await.ok()?
}

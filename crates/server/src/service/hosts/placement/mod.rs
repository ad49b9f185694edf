//! Placement: one reservation, judged at many scopes at one revision.
//!
//! Nothing is applied on this node while they are judged, so parsing comes before that and wording after it.

mod count;

use std::collections::BTreeSet;

use quorate_base::reason;
use quorate_codec::command::Message;
use quorate_codec::headroom::Headroom;
use quorate_codec::{command, number, rejection};
use quorate_describe as describe;
use quorate_ledger::command::{Action, Line, Reserve};
use quorate_ledger::outcome::{Rejection, Verdict};
use quorate_ledger::value::MAX_AMOUNT;
use quorate_ledger::{DryRun, Grant, Granted, Malformed, Revision};
use quorate_proto::v1;
use rust_decimal::Decimal;

use self::count::{Count, Probe};
use crate::service::call::abbreviate;
use crate::service::call::normalize::amounts::{self, Units};
use crate::service::call::sight::Sight;
use crate::service::write::finish::CommandResult;
use crate::service::{Caller, Failure, Service};

const MAX_CANDIDATES: usize = 1_000;
/// The limit on candidates times lines.
const MAX_LINES: usize = 8_000;
/// The lines that one call may decide in addition, to count under prices, bookings and guarantees.
const MAX_PROBED_LINES: usize = 12_000;
const EXPLANATION_BYTES: usize = 400;

/// The findings on one candidate.
struct Finding {
    verdict: Verdict,
    /// For each line; `None` is unlimited.
    headroom: Vec<Option<Decimal>>,
    count: Count,
}

impl Service {
    pub(in crate::service) async fn check_placement(
        &self,
        caller: &Caller,
        request: v1::CheckPlacementRequest,
    ) -> Result<v1::CheckPlacementResponse, Failure> {
        check_shape(&request)?;
        let mut paths = Vec::with_capacity(request.scopes.len());
        for (index, scope) in request.scopes.iter().enumerate() {
            paths.push(command::path(&format!("scopes[{index}]"), scope)?);
        }
        let mut message = first_reservation(&request);
        let has_suffixes = amounts::spell_out(&mut message)?;
        let mut time = self.reach_present(caller, request.read).await?;
        if !crate::service::call::consistency::is_linearizable(request.read) {
            // The replica's time stands still between entries, while buckets refill and periods turn.
            time = time.max(self.now_ms());
        }
        if has_suffixes {
            Units::atomic().convert(&self.node.state(), &mut message)?;
        }
        let Action::Reserve(first) = command::decode(message)?.action else {
            unreachable!("it is a reservation")
        };
        let mut reservations = Vec::with_capacity(paths.len());
        for path in &paths {
            reservations.push(varied(&first, &|line| line.scope = path.clone())?);
        }

        let mut findings = Vec::with_capacity(paths.len());
        let mut probes = MAX_PROBED_LINES / request.lines.len();
        let mut look = |run: DryRun<'_>, reserve: &Reserve, verdict: Verdict| {
            findings.push(examine(run, &caller.sight, reserve, request.preemptible, verdict, &mut probes));
        };
        let revision =
            self.node.dry_run_each(time, &caller.actor, &reservations, caller.deadline, &mut look).await?;

        if let Some(rejection) = rejection_of_call(&findings) {
            return Err(Failure::rejected(Box::new(rejection.clone()), revision, false));
        }
        let each = request.scopes.into_iter().zip(findings);
        let candidates =
            each.map(|(scope, finding)| candidate(scope, &request.lines, finding, revision)).collect();
        Ok(v1::CheckPlacementResponse { candidates, revision })
    }
}

fn check_shape(request: &v1::CheckPlacementRequest) -> Result<(), Malformed> {
    let (scopes, lines) = (request.scopes.len(), request.lines.len());
    if !(1..=MAX_CANDIDATES).contains(&scopes) {
        return Err(Malformed::new("scopes", format!("has {scopes} candidates; give 1 to {MAX_CANDIDATES}")));
    }
    if scopes.saturating_mul(lines) > MAX_LINES {
        let problem =
            format!("has {scopes} candidates for {lines} resources; their product is at most {MAX_LINES}");
        return Err(Malformed::new("scopes", problem));
    }
    let mut resources = BTreeSet::new();
    match request.lines.iter().position(|line| !resources.insert(line.resource.as_str())) {
        Some(index) => {
            Err(Malformed::new(format!("lines[{index}].resource"), "is given twice; give the sum"))
        }
        None => Ok(()),
    }
}

fn first_reservation(request: &v1::CheckPlacementRequest) -> Message {
    let lines = request.lines.iter().map(|line| v1::Line {
        scope: request.scopes[0].clone(),
        resource: line.resource.clone(),
        amount: line.amount.clone(),
        ..Default::default()
    });
    Message::Reserve(v1::ReserveRequest {
        lines: lines.collect(),
        commit: request.commit,
        ttl_ms: request.ttl_ms,
        preemptible: request.preemptible,
        ..Default::default()
    })
}

/// A reservation with each of its lines changed.
fn varied(reserve: &Reserve, change: &dyn Fn(&mut Line)) -> Result<Reserve, Malformed> {
    let mut lines = reserve.lines().to_vec();
    lines.iter_mut().for_each(change);
    Reserve::with(lines, reserve.mode, reserve.commit, reserve.ttl_ms, None)
}

fn examine(
    run: DryRun<'_>,
    sight: &Sight,
    reserve: &Reserve,
    preemptible: bool,
    mut verdict: Verdict,
    probes: &mut usize,
) -> Finding {
    // The dry run has judged a firm request.
    if preemptible && verdict.as_ref().is_err_and(|rejection| matches!(**rejection, Rejection::Denied(_))) {
        verdict = run.check_preemptible(reserve).map(|()| Grant::plain(Granted::Done)).map_err(Box::new);
    }
    if let Err(rejection) = &mut verdict {
        run.state.assume_renewals(rejection, run.now);
    }
    sight.verdict(&mut verdict);
    let mut finding = Finding { verdict, headroom: Vec::new(), count: Count::default() };
    if matches!(finding.rejection(), None | Some(Rejection::Denied(_) | Rejection::Locked(_))) {
        finding.headroom =
            reserve.lines().iter().map(|line| headroom(run, sight, line, preemptible)).collect();
    }
    if finding.verdict.is_ok() {
        let each = reserve.lines().iter().zip(&finding.headroom);
        let counts =
            each.map(|(line, room)| count::quotient(room.unwrap_or(MAX_AMOUNT).min(MAX_AMOUNT), line.amount));
        let most = counts.min().unwrap_or(1);
        finding.count = match run.state.admits_less_than_headroom()
            || reserve.lines().iter().any(|line| is_shared(run, line))
        {
            true => count::search(most, probes, &|times| probe(run, sight, reserve, preemptible, times)),
            false => Count::of(most),
        };
    }
    finding
}

impl Finding {
    fn rejection(&self) -> Option<&Rejection> {
        self.verdict.as_ref().err().map(|rejection| &**rejection)
    }
}

/// Entitlement depends on all lines together, so the headroom of each only bounds the count.
fn is_shared(run: DryRun<'_>, line: &Line) -> bool {
    let place = run.state.scope_at(&line.scope).zip(run.state.resource_id(&line.resource));
    place.is_some_and(|(scope, resource)| run.state.pool_share(scope.id, resource).is_some())
}

fn headroom(run: DryRun<'_>, sight: &Sight, line: &Line, preemptible: bool) -> Option<Decimal> {
    let (scope, resource) = (run.state.scope_at(&line.scope)?, run.state.resource_id(&line.resource)?);
    Some(
        Headroom::of_request(run.state, scope, resource, run.now, preemptible, |path| sight.sees(path))
            .obtainable?
            .number(),
    )
}

/// Decides a multiple of a reservation. Hidden limits are ignored, or the count would give their figures away.
fn probe(run: DryRun<'_>, sight: &Sight, reserve: &Reserve, preemptible: bool, times: u32) -> Probe {
    let factor = Decimal::from(times);
    let multiple = varied(reserve, &|line| line.amount = line.amount.saturating_mul(factor));
    let check = if preemptible { DryRun::check_preemptible } else { DryRun::check };
    match multiple.map_err(Rejection::Malformed).and_then(|multiple| check(run, &multiple)) {
        Ok(()) => Probe::Fits,
        Err(Rejection::Denied(all)) => {
            let seen = all.iter().filter(|blocking| sight.sees(blocking.quota.scope.as_str()));
            let estimates = seen.map(|blocking| {
                count::quotient(
                    blocking.requested.saturating_sub(blocking.shortfall),
                    blocking.requested / factor,
                )
            });
            estimates.min().map_or(Probe::Fits, |estimate| Probe::TooMany { estimate })
        }
        // Such a multiple is too large to be counted.
        Err(_) => Probe::TooMany { estimate: times / 2 },
    }
}

/// A rejection that is about the request or the caller, and not about one candidate.
fn rejection_of_call(findings: &[Finding]) -> Option<&Rejection> {
    if findings.iter().all(|finding| matches!(finding.rejection(), Some(Rejection::UnknownScopes(_)))) {
        return findings.first()?.rejection();
    }
    findings.iter().filter_map(Finding::rejection).find(|rejection| match rejection {
        Rejection::Malformed(_) | Rejection::UnknownResources(_) => true,
        Rejection::PreconditionFailed { reason, .. } => {
            [reason::PERMISSION_DENIED, reason::UNAUTHENTICATED].contains(&&**reason)
        }
        _ => false,
    })
}

fn candidate(
    scope: String,
    lines: &[v1::PlacementLine],
    finding: Finding,
    revision: Revision,
) -> v1::PlacementCandidate {
    let available = lines.iter().zip(finding.headroom).filter_map(|(line, room)| {
        Some(v1::PlacementLine { resource: line.resource.clone(), amount: number::write(room?) })
    });
    let fits = finding.verdict.is_ok();
    let (reason, mut explanation) = match finding.verdict {
        Ok(grant) => {
            let warnings = v1::ReserveResponse::from(CommandResult::new(grant, revision, false)).warnings;
            let texts: Vec<_> =
                warnings.iter().map(|over| format!("warning: {}", describe::over_text(over))).collect();
            (String::new(), texts.join("; "))
        }
        Err(refusal) => (
            describe::reason_of(&rejection::encode(&refusal)).unwrap_or_default().to_owned(),
            rejection_text(&refusal),
        ),
    };
    abbreviate::text(&mut explanation, EXPLANATION_BYTES);
    v1::PlacementCandidate {
        scope,
        fits,
        count: finding.count.times,
        count_is_lower_bound: finding.count.is_lower_bound,
        available: available.collect(),
        reason,
        explanation,
    }
}

fn rejection_text(refusal: &Rejection) -> String {
    let Rejection::Denied(all) = refusal else { return describe::sentence(&rejection::encode(refusal)) };
    // The dry run has not looked ahead, so nothing is said of waiting.
    let texts = all.iter().map(|blocking| describe::over_text(&rejection::encode_blocking(blocking)));
    texts.collect::<Vec<_>>().join("; ")
}

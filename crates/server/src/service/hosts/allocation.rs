//! Checking an allocation: a dry run that may be stale, and that says what is available.

use std::sync::Arc;

use quorate_codec::command::Message;
use quorate_codec::{command, number};
use quorate_describe as describe;
use quorate_ledger as ledger;
use quorate_ledger::outcome::{Blocking, QuotaName, Rejection};
use quorate_ledger::tree::Rule;
use quorate_ledger::{Malformed, Path, State};
use quorate_proto::v1;
use rust_decimal::Decimal;

use crate::service::call::normalize::amounts::{self, Units};
use crate::service::call::normalize::text;
use crate::service::read::explain::Asking;
use crate::service::read::quota::available::available;
use crate::service::read::quota::rates::quotas_on;
use crate::service::write::finish::CommandResult;
use crate::service::{Caller, Failure, Service};

/// The lines of a request that may give its only line as three fields of its own.
pub(crate) struct Lines {
    pub lines: Vec<v1::Line>,
    is_flat: bool,
}

impl Lines {
    pub(crate) fn new(
        [scope, resource, amount]: [String; 3],
        lines: Vec<v1::Line>,
    ) -> Result<Self, Malformed> {
        let fields = [("scope", &scope), ("resource", &resource), ("amount", &amount)];
        let is_flat = lines.is_empty();
        if let Some((field, _)) = fields.iter().find(|(_, value)| value.is_empty() == is_flat) {
            let problem = if is_flat { "is missing" } else { "is given together with lines" };
            return Err(Malformed::new(
                *field,
                format!("{problem}; give either scope, resource and amount, or lines"),
            ));
        }
        let lines =
            if is_flat { vec![v1::Line { scope, resource, amount, ..Default::default() }] } else { lines };
        Ok(Self { lines, is_flat })
    }

    /// Makes a failure name the fields as they were given.
    pub(crate) fn namer(&self) -> impl Fn(Failure) -> Failure + use<> {
        let prefix = if self.is_flat { "lines[0]." } else { "" };
        move |failure| failure.renamed(|field| field.strip_prefix(prefix))
    }
}

impl Service {
    pub(in crate::service) async fn check_allocation(
        &self,
        caller: &Caller,
        request: v1::CheckAllocationRequest,
    ) -> Result<v1::CheckAllocationResponse, Failure> {
        let lines = Lines::new([request.scope, request.resource, request.amount], request.lines)?;
        let namer = lines.namer();
        let reserve = v1::ReserveRequest {
            lines: lines.lines,
            commit: request.ttl_ms.is_none() && request.cost.is_empty(),
            cost: request.cost,
            ttl_ms: request.ttl_ms,
            job: request.job,
            consumer: request.consumer,
            labels: request.labels,
            largest_holders: request.largest_holders,
            preemptible: request.preemptible,
            ..Default::default()
        };
        self.check_reservation(caller, reserve, request.read).await.map_err(namer)
    }

    /// Whether a quota on the path of a line has a period, a cap or a rate.
    fn any_is_metered(&self, lines: &[v1::Line]) -> bool {
        let state = self.node.state();
        let mut quotas = lines.iter().flat_map(|line| quotas_on(&state, &line.scope, &line.resource));
        quotas.any(|(_, quota)| {
            quota.policy.timing().period.is_some()
                || quota.policy.timing().rate.is_some()
                || !quota.cap_uses().is_empty()
        })
    }

    async fn check_reservation(
        &self,
        caller: &Caller,
        reserve: v1::ReserveRequest,
        read: Option<v1::Read>,
    ) -> Result<v1::CheckAllocationResponse, Failure> {
        let (holders, preemptible) = (reserve.largest_holders as usize, reserve.preemptible);
        let mut message = Message::Reserve(reserve);
        text::command(&mut message)?;
        let has_suffixes = amounts::spell_out(&mut message)?;
        let time = self.reach_present(caller, read).await?;
        if has_suffixes {
            Units::atomic().convert(&self.node.state(), &mut message)?;
        }
        let Message::Reserve(v1::ReserveRequest { lines, .. }) = &message else { unreachable!("made above") };
        let (lines, asking) = (lines.clone(), &Asking::of(&message));
        // The replica's time stands still between entries, while buckets refill and periods turn.
        let is_stale = !crate::service::call::consistency::is_linearizable(read);
        let time = if is_stale && self.any_is_metered(&lines) { time.max(self.now_ms()) } else { time };
        let request = ledger::Request {
            id: Default::default(),
            fingerprint: Default::default(),
            actor: Arc::clone(&caller.actor),
            reason: Arc::clone(&caller.reason),
            command: command::decode(message)?,
        };

        let look = |state: &State, applied: &ledger::Applied, revision| {
            let mut verdict = applied.outcomes.first().expect("it has one outcome").verdict.clone();
            if let Err(rejection) = &mut verdict {
                state.assume_renewals(rejection, time);
            }
            caller.sight.verdict(&mut verdict);
            let granted = if verdict.is_ok() { &lines[..] } else { &[] };
            let blocking = match verdict.as_ref().map_err(|rejection| &**rejection) {
                Err(Rejection::Denied(blocking)) => &blocking[..],
                _ => &[],
            };
            let checked = |line: &v1::Line| v1::CheckedLine {
                scope: line.scope.clone(),
                resource: line.resource.clone(),
                available: available(
                    state,
                    &caller.sight,
                    line,
                    &asking.labels,
                    granted,
                    preemptible,
                    time.max(state.time()),
                )
                .into_iter()
                .chain(unbooked(line, blocking))
                .min()
                .map(number::write),
            };
            let lines: Vec<_> = lines.iter().map(checked).collect();
            (verdict, lines, revision)
        };
        let (verdict, lines, revision) = self.node.preview_at(time, &request, caller.deadline, look).await?;
        let available = lines.first().filter(|_| lines.len() == 1).and_then(|line| line.available.clone());
        let mut response = v1::CheckAllocationResponse { available, lines, revision, ..Default::default() };
        match verdict {
            Ok(grant) => {
                response.allowed = true;
                response.warnings =
                    v1::ReserveResponse::from(CommandResult::new(grant, revision, false)).warnings;
                let warnings =
                    response.warnings.iter().map(|over| format!("; warning: {}", describe::over_text(over)));
                response.explanation = format!("fits{}", warnings.collect::<String>());
            }
            Err(rejection) => {
                let failure =
                    self.explained(caller, Failure::rejected(rejection, revision, false), holders, asking);
                let denial = failure.rejection().filter(describe::is_denial).ok_or(failure)?;
                response.explanation = describe::sentence(&denial);
                response.rejection = Some(denial);
            }
        }
        Ok(response)
    }
}

/// The room that bookings leave a denied line, at each visible level where they stand against it. A booking of
/// another team can do so through the guarantees.
fn unbooked<'a>(line: &'a v1::Line, blocking: &'a [Blocking]) -> impl Iterator<Item = Decimal> + 'a {
    let is_on_path = |quota: &QuotaName| {
        quota.resource.as_str() == line.resource
            && Path::parse(&line.scope).is_ok_and(|path| path.is_within(&quota.scope))
    };
    let is_booked = |blocking: &Blocking| {
        blocking.rule == Rule::Booked || blocking.rule == Rule::Guaranteed && !blocking.shortfall.is_zero()
    };
    let booked = blocking.iter().filter(move |blocking| is_booked(blocking) && is_on_path(&blocking.quota));
    booked.map(|blocking| (blocking.requested - blocking.shortfall).max(Decimal::ZERO))
}

//! Charges, from their events: for readers, and for the refunds that name them.

use quorate_base::long_work::aside;
use quorate_base::reason;
use quorate_codec::batch::Prepared;
use quorate_codec::{Corrupt, block, charge, command, event};
use quorate_ledger::money::{COST, ChargeId, unit_hours, unknown_charge};
use quorate_ledger::{
    Command, Event, Malformed, Outcome, Path, Rejection, ResourceId, ResourceKind, ScopeId, State,
};
use quorate_node::watch::NoEvents;
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use quorate_proto::v1::get_history_request::Of;
use tokio::time::Instant;

use crate::service::call::sight::Sight;
use crate::service::{Caller, Failure, Service};

fn damaged(corrupt: Corrupt) -> Error {
    Error::new(ErrorKind::Fault, corrupt)
}

/// The failure to find a receipt. Its request goes to the ledger even so, since a retry needs none.
#[derive(Default)]
pub(in crate::service) struct Lookup(Option<Error>);

impl Lookup {
    fn check(self, rejection: Option<&Rejection>) -> Result<(), Error> {
        let is_unknown = |rejection: &Rejection| match rejection {
            Rejection::PreconditionFailed { reason, .. } => &**reason == reason::UNKNOWN_CHARGE,
            _ => false,
        };
        match rejection {
            Some(Rejection::PartFailed { rejection, .. }) => self.check(Some(rejection)),
            _ => self.0.filter(|_| rejection.is_some_and(is_unknown)).map_or(Ok(()), Err),
        }
    }

    pub(in crate::service) fn explain(self, result: &mut Result<Outcome, Error>) {
        let rejection = result.as_ref().ok().and_then(|outcome| outcome.verdict.as_ref().err());
        if let Err(error) = self.check(rejection.map(|it| &**it)) {
            *result = Err(error);
        }
    }
}

impl Service {
    pub(in crate::service) async fn attach_receipts(
        &self,
        command: &mut Command,
        deadline: Instant,
    ) -> Lookup {
        // Half of the time stays for the ledger, which answers a retry without the archive.
        let deadline = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        for named in command.named_charges_mut() {
            match self.event_of_charge(named.id, deadline).await {
                Ok(Some(event)) => named.recorded = event.charge(named.id),
                Ok(None) => break,
                Err(error) if error.kind == ErrorKind::Unavailable => {
                    return Lookup(Some(Error::new(
                        ErrorKind::Untried,
                        format!("it was not tried: {error}"),
                    )));
                }
                Err(error) => return Lookup(Some(error)),
            }
        }
        Lookup(None)
    }

    /// The request keeps its fingerprint.
    pub(in crate::service) async fn attach_to(&self, prepared: &mut Prepared, deadline: Instant) -> Lookup {
        let lookup = self.attach_receipts(&mut prepared.request.command, deadline).await;
        prepared.bytes = quorate_codec::batch::encoded(&prepared.request);
        lookup
    }

    pub(in crate::service) fn decode_event(&self, message: v1::Event) -> Result<Event, Error> {
        let state = self.node.state();
        event::decode(message, &|id: ResourceId| Some(state.resources().get(id.0 as usize)?.decimals))
            .map_err(damaged)
    }

    async fn event_of_charge(&self, id: ChargeId, deadline: Instant) -> Result<Option<Event>, Error> {
        let applied = || {
            let state = self.node.state();
            state.revision_of_hold(id).filter(|revision| (1..=state.revision()).contains(revision))
        };
        if applied().is_none() {
            self.node.linearize(deadline).await?;
        }
        let Some(revision) = applied() else { return Ok(None) };
        let stored = if revision > self.node.compacted_at() {
            aside(|| self.node.events_at(&[revision], 0))?.pop()
        } else {
            None
        };
        let message = match stored {
            Some(message) => Some(message),
            None => match self.node.export_with_archive(revision, revision, deadline).await {
                Ok(page) => {
                    let framed = [&[quorate_codec::keys::FORMAT], &page.block[..]].concat();
                    block::events(&framed)
                        .and_then(|all| all.first().map(|it| block::event(it)).transpose())
                        .map_err(damaged)?
                }
                Err(NoEvents::Failed(error)) => return Err(error),
                Err(_) => {
                    let problem = format!(
                        "charge {id} was compacted and is in no archive: refund its amounts without the id"
                    );
                    return Err(Error::new(ErrorKind::Refused, problem));
                }
            },
        };
        message.map(|message| self.decode_event(message)).transpose()
    }

    pub(in crate::service) async fn get_charge(
        &self,
        caller: &Caller,
        request: v1::GetChargeRequest,
    ) -> Result<v1::GetChargeResponse, Failure> {
        self.reach_present(caller, request.read).await?;
        let event = self.event_of_charge(request.charge_id, caller.deadline).await?;
        let state = self.node.state();
        match event.and_then(|event| view(&state, &caller.sight, &event)) {
            Some(charge) => Ok(v1::GetChargeResponse { charge: Some(charge), revision: state.revision() }),
            None => Err(Failure::not_found(unknown_charge(request.charge_id), state.revision())),
        }
    }

    pub(in crate::service) async fn list_charges(
        &self,
        caller: &Caller,
        request: v1::ListChargesRequest,
    ) -> Result<v1::ListChargesResponse, Failure> {
        let v1::ListChargesRequest { scope, resource, job, page_size, page_token, read } = request;
        let (of, within) = if job.is_empty() {
            let resource = if resource.is_empty() { COST.to_owned() } else { resource };
            (Of::Quota(v1::QuotaName { scope, resource }), None)
        } else if resource.is_empty() {
            let within = (!scope.is_empty()).then(|| command::path("scope", &scope)).transpose()?;
            (Of::Job(job), within)
        } else {
            return Err(Malformed::new("resource", "cannot be combined with a job").into());
        };
        let of = Some(of);
        let history =
            v1::GetHistoryRequest { of, newest_first: true, page_size, page_token, ..Default::default() };
        let page = self.history(history, self.wanted(caller, read).await?).await?;
        let mut charges = Vec::new();
        for message in page.events {
            let event = self.decode_event(message)?;
            if within.as_ref().is_none_or(|top| event.touched.iter().any(|it| it.path.is_within(top))) {
                charges.extend(view(&self.node.state(), &caller.sight, &event));
            }
        }
        Ok(v1::ListChargesResponse {
            charges,
            next_page_token: page.next_page_token,
            revision: page.revision,
        })
    }
}

/// With names and refunds, and only with the lines and postings that the caller sees.
fn view(state: &State, sight: &Sight, event: &Event) -> Option<v1::RecordedCharge> {
    let recorded = event.charge(event.charging(|| state.plain_charge_id(event.revision)).charge_id?)?;
    let then = sight.as_of(event.revision);
    let path = |id: u32| {
        let present =
            state.find_scope(ScopeId(id)).map(|scope| &scope.path).filter(|it| sight.sees(it.as_str()));
        let past = event.touched.iter().find(|touched| touched.scope.0 == id).map(|touched| &touched.path);
        let seen = present.or(past.filter(|it| then.as_ref().unwrap_or(sight).sees(it.as_str())));
        seen.map(Path::to_string).unwrap_or_default()
    };
    let name = |id: u32| state.resource(ResourceId(id)).name.to_string();
    let mut message = charge::encode(&recorded);
    let lines = &mut message.receipt.as_mut()?.lines;
    for (shown, line) in lines.iter_mut().zip(&recorded.receipt.lines) {
        let refunded = state.refunded_of(line);
        (shown.scope, shown.resource) = (path(shown.scope_id), name(shown.resource_id));
        [shown.refunded_quantity, shown.refunded_cost] =
            [refunded.quantity, refunded.cost].map(charge::encode_sum);
        if state.resource(line.resource).kind == ResourceKind::Capacity {
            shown.quantity = charge::encode_sum(unit_hours(line.size.cost, line.unit_price));
        }
        shown
            .postings
            .iter_mut()
            .for_each(|it| (it.scope, it.resource) = (path(it.scope_id), name(it.resource_id)));
        shown.postings.retain(|posting| !posting.scope.is_empty());
    }
    lines.retain(|line| !line.scope.is_empty());
    (!lines.is_empty()).then_some(message)
}

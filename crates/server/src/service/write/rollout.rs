//! `PreparePlan`: checks a plan of any size on a private copy of the state, and returns its parts or its changes.
//!
//! Nothing is kept between calls and nothing is logged. The live state is never locked for it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use prost::Message as _;
use quorate_base::long_work::wait_aside;
use quorate_base::panics::{Isolated, isolate};
use quorate_base::reason;
use quorate_codec::command::Message;
use quorate_codec::{command, event, plan};
use quorate_ledger::command::Action;
use quorate_ledger::query::rollout;
use quorate_ledger::{Event, LogTime, Malformed, Rejection, Revision, State};
use quorate_node::{Error, ErrorKind};
use quorate_proto::v1;
use quorate_proto::version::Versioned as _;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{timeout, timeout_at};

use crate::service::access::Need;
use crate::service::call::normalize::amounts::{self, Units};
use crate::service::call::normalize::text;
use crate::service::call::size;
use crate::service::{Caller, Failure, Service};

/// Most bytes of one uploaded plan.
const MAX_PLAN_BYTES: usize = 128 << 20;

/// Most bytes of one part; a log entry has room for 4 MiB.
const MAX_PART_BYTES: usize = 3 << 20;

/// About so many bytes of events go into one response.
const EVENT_BYTES: usize = 1 << 20;

/// Most plans that a node holds at a time, on their way in or out.
const MAX_CALLS: usize = 4;

/// A caller that reads nothing for so long loses its call.
const PATIENCE: Duration = Duration::from_secs(60);

const ACTIVITY: &str = "the check of a plan";

type Response = Result<v1::PreparePlanResponse, Failure>;
type Responses = Box<dyn Iterator<Item = v1::PreparePlanResponse> + Send>;

/// Bounds the memory and the processor time that plans take on a node.
pub(in crate::service) struct Limits {
    calls: Arc<Semaphore>,
    /// One copy of the state at a time.
    check: Semaphore,
}

impl Default for Limits {
    fn default() -> Self {
        Self { calls: Arc::new(Semaphore::new(MAX_CALLS)), check: Semaphore::new(1) }
    }
}

impl Service {
    /// The deadline of the caller bounds the upload; the check takes as long as it takes.
    pub(crate) async fn prepare_plan<
        E: From<Failure>,
        S: Stream<Item = Result<v1::PreparePlanRequest, E>> + Unpin,
    >(
        &self,
        caller: &Caller,
        requests: S,
        max_message_bytes: usize,
    ) -> Result<impl Stream<Item = Response> + use<E, S>, E> {
        self.until_formed(crate::service::Operation::PreparePlan, caller).await?;
        let authorized = self.authorize(caller, crate::service::Operation::PreparePlan.need(), None).await?;
        let slot = self.open_plan(authorized.as_ref().unwrap_or(caller))?;
        let Ok(Ok(permit)) = timeout_at(caller.deadline, Arc::clone(&self.plans.calls).acquire_owned()).await
        else {
            let problem = format!("this node is checking {MAX_CALLS} large plans; try again later");
            return Err(Failure::from(Error::new(ErrorKind::Overloaded, problem)).into());
        };
        let Ok(request) = timeout_at(caller.deadline, receive(requests)).await else {
            let problem = "the plan did not arrive before the deadline";
            return Err(Failure::from(Error::new(ErrorKind::Untried, problem)).into());
        };
        let request = request?;
        let time = self.node.linearize(caller.deadline).await.map_err(Failure::from)?;
        // Room for the rest of a request: its id, and the tags around the plan.
        let part_bytes = MAX_PART_BYTES.min(max_message_bytes.saturating_sub(128));
        let caller = self.authorize_locally(caller, Need::AnyGrant, None)?.unwrap_or_else(|| caller.clone());
        let (sender, mut receiver) = mpsc::channel(2);
        let service = self.clone();
        tokio::spawn(async move {
            let _permit = permit;
            let check = Box::pin(service.check_plan(&caller, request, time, part_bytes));
            let checked = tokio::select! {
                biased;
                () = sender.closed() => return,
                checked = Isolated::new(ACTIVITY, check) => checked,
            };
            drop(service);
            let responses: Box<dyn Iterator<Item = Response> + Send> =
                match checked.map_err(Failure::from).flatten() {
                    Ok(responses) => Box::new(isolated(responses)),
                    Err(failure) => Box::new(std::iter::once(Err(failure))),
                };
            let (mut responses, mut slot) = (responses.peekable(), slot);
            while let Some(response) = responses.next() {
                // Whoever has the last response may send the next plan at once.
                slot.take_if(|_| responses.peek().is_none());
                if !matches!(timeout(PATIENCE, sender.send(response)).await, Ok(Ok(()))) {
                    return;
                }
            }
        });
        Ok(stream::poll_fn(move |cx| receiver.poll_recv(cx)))
    }

    async fn check_plan(
        &self,
        caller: &Caller,
        request: v1::PreparePlanRequest,
        time: LogTime,
        part_bytes: usize,
    ) -> Result<Responses, Failure> {
        let _turn = self.plans.check.acquire().await.expect("it is never closed");
        let mut state = self.node.copy_of_state().await?;
        let revision = state.revision();
        let rejected = |mut rejection| {
            caller.sight.rejection(&mut rejection);
            Failure::rejected(Box::new(rejection), revision, false)
        };
        // Otherwise only a late part would be refused, after the others were applied.
        if let Some(field) = request.newest_field().filter(|field| field.version > state.version()) {
            let violations = vec![field.violation(state.version())];
            return Err(rejected(Rejection::PreconditionFailed {
                reason: reason::UPGRADE_REQUIRED.into(),
                violations,
            }));
        }
        let actor = Arc::clone(&caller.actor);
        // The semaphore bounds it, so it takes none of the few threads that the node's own long work has.
        wait_aside(|| {
            let message = self.normalized(&state, request.plan)?;
            let plan = plan::decode(message, request.prune, rollout::MAX_ITEMS)?;
            Ok(match request.diff {
                true => {
                    let changes = rollout::difference(&mut state, time, actor, plan).map_err(rejected)?;
                    let mut changes = changes.into_iter().map(|change| encode(&state, &change)).collect();
                    caller.sight.events(&mut changes);
                    events(revision, changes)
                }
                false => {
                    parts(revision, rollout::parts(state, time, actor, plan, part_bytes).map_err(rejected)?)
                }
            })
        })
    }

    /// The plan as `ApplyPlan` would read it.
    fn normalized(&self, state: &State, plan: Option<v1::Plan>) -> Result<v1::Plan, Failure> {
        let mut message = Message::ApplyPlan(v1::ApplyPlanRequest { plan, ..Default::default() });
        text::command(&mut message)?;
        if amounts::spell_out(&mut message)? {
            Units::atomic().convert(state, &mut message)?;
        }
        let Message::ApplyPlan(request) = message else { unreachable!("it stays what it is") };
        Ok(request.plan.unwrap_or_default())
    }
}

/// Responses are encoded on demand. A panic in that becomes the last one.
fn isolated(mut responses: Responses) -> impl Iterator<Item = Response> + Send {
    std::iter::from_fn(move || {
        let next = isolate(ACTIVITY, || responses.next());
        if next.is_err() {
            responses = Box::new(std::iter::empty());
        }
        next.map_err(Failure::from).transpose()
    })
}

/// Joins the pieces of a plan.
async fn receive<E: From<Failure>>(
    mut requests: impl Stream<Item = Result<v1::PreparePlanRequest, E>> + Unpin,
) -> Result<v1::PreparePlanRequest, E> {
    let mut whole = v1::PreparePlanRequest::default();
    let (mut bytes, mut items) = (0, 0);
    while let Some(request) = requests.next().await {
        let v1::PreparePlanRequest { plan, prune, diff } = request?;
        whole.prune |= prune;
        whole.diff |= diff;
        let piece = plan.unwrap_or_default();
        bytes += piece.encoded_len();
        items += piece.resources.len() + piece.grants.len() + piece.rules.len() + piece.exceptions.len();
        items += piece.prices.len() + piece.absent_quotas.len() + piece.oversubscribed_quotas.len();
        items += piece.templates.iter().map(|template| 1 + template.quotas.len()).sum::<usize>();
        items += piece.scopes.iter().map(|scope| 1 + scope.quotas.len()).sum::<usize>();
        if bytes > MAX_PLAN_BYTES || items > rollout::MAX_ITEMS {
            let problem = format!(
                "has more than {} items or {} MiB, the most that a node checks: apply it subtree by subtree",
                rollout::MAX_ITEMS,
                MAX_PLAN_BYTES >> 20
            );
            return Err(Failure::from(Malformed::new("plan", problem)).into());
        }
        let plan = whole.plan.get_or_insert_default();
        plan.resources.extend(piece.resources);
        plan.templates.extend(piece.templates);
        plan.scopes.extend(piece.scopes);
        plan.grants.extend(piece.grants);
        plan.rules.extend(piece.rules);
        plan.prices.extend(piece.prices);
        plan.exceptions.extend(piece.exceptions);
        plan.absent_quotas.extend(piece.absent_quotas);
        plan.oversubscribed_quotas.extend(piece.oversubscribed_quotas);
    }
    Ok(whole)
}

fn count(number: usize) -> u32 {
    u32::try_from(number).expect("a plan has fewer than 2^32 changes")
}

fn encode(state: &State, change: &Event) -> v1::Event {
    let mut message = event::encode(change, event::Position::default());
    message.request_id.clear();
    message.fingerprint.clear();
    super::preview::add_lasting_limits(state, change, &mut message);
    message
}

fn events(revision: Revision, events: Vec<v1::Event>) -> Responses {
    let summary = v1::PreparePlanResponse { revision, changed: count(events.len()), ..Default::default() };
    let (first, mut events) = (summary.clone(), events.into_iter());
    let pages = std::iter::from_fn(move || {
        let (mut page, mut bytes) = (summary.clone(), 0);
        while bytes < EVENT_BYTES
            && let Some(message) = events.next()
        {
            bytes += size::of(&message);
            page.would_write.push(message);
        }
        (bytes > 0).then_some(page)
    });
    Box::new(std::iter::once(first).chain(pages))
}

fn parts(revision: Revision, parts: Vec<rollout::Part>) -> Responses {
    let changed = count(parts.iter().map(|part| part.changes).sum());
    let summary =
        v1::PreparePlanResponse { revision, changed, parts: count(parts.len()), ..Default::default() };
    let first = summary.clone();
    let parts = parts.into_iter().map(move |part| {
        let mut message = v1::PlanPart { changed: count(part.changes), ..Default::default() };
        match &part.command.action {
            Action::ApplyPlan(part) => message.plan = Some(plan::encode(part)),
            Action::Batch(batch) => {
                let one = |deletion| v1::BatchCommand { tag: 0, command: Some(command::encode(deletion)) };
                message.deletions = batch.commands().iter().map(one).collect();
            }
            _ => unreachable!("a part is a plan or a batch"),
        }
        v1::PreparePlanResponse { part: Some(message), ..summary.clone() }
    });
    Box::new(std::iter::once(first).chain(parts))
}

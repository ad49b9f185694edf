//! Reads of waiters and of their victims.

use quorate_base::reason;
use quorate_codec::view;
use quorate_ledger::access::{Rights, permission_denied};
use quorate_ledger::hold::HoldLine;
use quorate_ledger::outcome::Note;
use quorate_ledger::pool::Waiter;
use quorate_ledger::tree::Rule;
use quorate_ledger::{Grant, Granted, HoldId, Rejection, ResourceKind, ScopeId, State};
use quorate_proto::v1;
use quorate_proto::v1::event::Body;

use crate::service::access::READS_HOLD;
use crate::service::call::sight::Sight;
use crate::service::call::{page, size};
use crate::service::read::explain::explain;
use crate::service::read::query::visible_hold;
use crate::service::read::quota::usage;
use crate::service::{Caller, Failure, Service};

const MAX_VICTIM_BYTES: usize = 1 << 20;

/// The expiries of holds ignore reclaim and the queue, so only the estimate says when a waiter gets room.
fn omit_expiries(state: &State, rejection: &mut Rejection) {
    let Rejection::Denied(blocking) = rejection else { return };
    for blocking in blocking.iter_mut().filter(|it| it.rule != Rule::Rate) {
        let resource = state.resource_id(&blocking.quota.resource);
        blocking
            .fits_at
            .take_if(|_| resource.is_some_and(|id| state.resource(id).kind == ResourceKind::Capacity));
    }
}

/// The waiters of a tree with their positions. Counting unseen ones would tell a tenant the demand of others.
fn ranked<'a>(state: &'a State, sight: &Sight, scope: ScopeId) -> impl Iterator<Item = (u64, &'a Waiter)> {
    let seen = state.queue(scope).into_iter().filter(move |id| sight.sees_hold(state, *id));
    (1..).zip(seen.filter_map(move |id| state.waiter(id)))
}

/// Keeps the victims that a response has room for; returns how many go.
pub(in crate::service) fn cut_victims(victims: &mut Vec<v1::Hold>) -> u32 {
    let omitted = victims.split_off(size::fitting(victims, MAX_VICTIM_BYTES));
    u32::try_from(omitted.len()).unwrap_or(u32::MAX)
}

/// The holds that a dry run preempts for a waiter, as far as the caller may read them.
pub(in crate::service) fn displaced(
    state: &State,
    rights: &Rights,
    events: &[v1::Event],
    claimant: HoldId,
) -> Vec<v1::Hold> {
    let victims = events.iter().filter_map(|event| match &event.body {
        Some(Body::Preempted(victim)) if victim.claimant_id == claimant => Some(
            state
                .live_hold(victim.hold_id)
                .map_or_else(|| evicted(victim), |hold| view::live_hold(state, hold)),
        ),
        _ => None,
    });
    let sight = Sight::under(rights, READS_HOLD);
    victims.map(|hold| sight.hold(hold)).filter(|hold| !hold.lines.is_empty()).collect()
}

/// A victim with a notice of 0 has left the state already.
fn evicted(victim: &v1::Preempted) -> v1::Hold {
    let v1::Preempted { hold_id, lines, origin, notice_ends_at_ms, .. } = victim.clone();
    let v1::HoldOrigin { actor, consumer, job } = origin.unwrap_or_default();
    let line =
        |v1::EventLine { scope, resource, held, used, .. }| v1::HoldLine { scope, resource, held, used };
    v1::Hold {
        hold_id,
        state: v1::HoldState::Expired.into(),
        lines: lines.into_iter().map(line).collect(),
        actor,
        consumer,
        job,
        preemptible: true,
        notice_ends_at_ms,
        ..Default::default()
    }
}

/// Warns a claimant whose deadline precedes the end of a victim's notice. The note tells nothing of the victim.
pub(in crate::service) fn warn_of_short_wait(state: &State, grant: &mut Grant) {
    let Granted::Waiting { hold, deadline, .. } = grant.what else { return };
    let mut victims = state.victims_of(hold).filter_map(|victim| state.live_hold(victim));
    if victims.any(|victim| view::live_hold(state, victim).notice_ends_at_ms >= deadline) {
        let text = "the wait ends before the notice of a hold that it preempts; wait longer, or that hold may end for nothing";
        let mut notes = grant.notes().to_vec();
        notes.push(Note { scope: None, text: text.to_owned() });
        *grant = grant.clone().with_notes(notes);
    }
}

fn not_waiting(state: &State, id: HoldId) -> Rejection {
    let fate = match (state.live_hold(id), state.closing(id)) {
        (Some(_), _) => "is granted",
        (None, Some(_)) => "has ended",
        (None, None) => return Rejection::UnknownHold(id),
    };
    let violations = vec![format!("hold {id} is not waiting: it {fate}")];
    Rejection::PreconditionFailed { reason: reason::HOLD_NOT_WAITING.into(), violations }
}

impl Service {
    pub(in crate::service) async fn list_queue(
        &self,
        caller: &Caller,
        request: v1::ListQueueRequest,
    ) -> Result<v1::ListQueueResponse, Failure> {
        let (size, within) = (page::size(request.page_size)?, page::within(&request.scope)?);
        let first = page::next_id(&request.page_token)?;
        let state = self.view(caller, request.read).await?;
        let scopes: Vec<_> = match &within {
            Some(path) => vec![page::scope(&state, path)?.id],
            None => state.trees().map(|root| root.id).filter(|root| state.queue_depth(*root) > 0).collect(),
        };
        let resource = usage::wanted(&state, &request.resource)?;
        let is_wanted = |line: &HoldLine| {
            resource.is_none_or(|id| id == line.resource)
                && within.as_ref().is_none_or(|path| state.scope(line.scope).path.is_within(path))
        };
        let all = scopes.into_iter().flat_map(|scope| ranked(&state, &caller.sight, scope));
        let wanted: Vec<_> = all.filter(|(_, waiter)| waiter.lines.iter().any(is_wanted)).collect();
        let total = wanted.len() as u64;
        let (waiters, next_page_token) = page::take(
            (0..total).zip(wanted).skip_while(|(index, _)| *index < first),
            size,
            |(_, (position, waiter))| {
                let entry = view::queue_entry(&state, waiter, *position);
                Some(v1::Waiter { hold: entry.hold.map(|hold| caller.sight.hold(hold)), ..entry })
            },
            |(index, _)| index.to_string(),
        );
        Ok(v1::ListQueueResponse { waiters, next_page_token, revision: state.revision(), total })
    }

    pub(in crate::service) async fn explain_waiter(
        &self,
        caller: &Caller,
        request: v1::ExplainWaiterRequest,
    ) -> Result<v1::ExplainWaiterResponse, Failure> {
        let (state, now) = self.view_and_time(caller, request.read).await?;
        let (sight, revision) = (&caller.sight, state.revision());
        let id = visible_hold(
            &state,
            caller,
            request.hold_id,
            [&request.hold_key, &request.hold_scope, &request.hold_name],
        )?;
        let waiter = state.waiter(id).ok_or_else(|| Failure::not_found(not_waiting(&state, id), revision))?;
        // Its obstacle would name the scopes of its other lines.
        if !waiter.lines.iter().all(|line| sight.sees(state.scope(line.scope).path.as_str())) {
            let refusal =
                permission_denied(format!("hold {id} also has lines outside the caller's subtrees"));
            return Err(Failure::not_found(refusal, revision));
        }
        let place = ranked(&state, sight, waiter.lines[0].scope).find(|(_, other)| other.id == id);
        let obstacle = state.obstacle(waiter, now).and_then(|mut rejection| {
            state.assume_renewals(&mut rejection, now);
            sight.rejection(&mut rejection);
            omit_expiries(&state, &mut rejection);
            let failure = Failure::rejected(Box::new(rejection), revision, false);
            let labels = waiter.terms.tags.as_ref().map(|tags| tags.labels.clone()).unwrap_or_default();
            explain(&state, &caller.session.rights, failure, 0, now, None, &labels).rejection()
        });
        // The notices of a displaced claimant still name it, but make room for others.
        let seen =
            state.victims_of(id).filter(|victim| waiter.is_claimant() && sight.sees_hold(&state, *victim));
        let mut victims = seen
            .filter_map(|victim| Some(sight.hold(view::live_hold(&state, state.live_hold(victim)?))))
            .collect();
        let victims_omitted = cut_victims(&mut victims);
        let no_reclaim_reason = state.why_no_reclaim(waiter, now).unwrap_or_default();
        let estimated_start_ms = state.estimated_start(waiter, now).unwrap_or(0);
        let waiter = place.map(|(position, waiter)| view::queue_entry(&state, waiter, position));
        Ok(v1::ExplainWaiterResponse {
            waiter,
            obstacle,
            victims,
            victims_omitted,
            revision,
            no_reclaim_reason,
            estimated_start_ms,
        })
    }
}

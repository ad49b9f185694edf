//! The one loop that every call goes through: ask a node, and on a failure that says nothing of
//! the outcome ask the next one, until the deadline.
//!
//! Knows nothing of what is asked, only whether it may be asked again.

use std::any::Any;
use std::error::Error;
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use prost::{DecodeError, Message, Name};
use quorate_base::reason;
use quorate_proto::unreadable;
use quorate_proto::v1::rejection::Reason;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, ConnectError, Request, Response, Status};
use uuid::Uuid;

use super::coalesce::{self, Call};
use super::error::Details;
use super::window::Place;
use super::{Client, ClientError, code_name, version};

pub(super) const FIRST_PAUSE: Duration = Duration::from_millis(20);
pub(super) const LONGEST_PAUSE: Duration = Duration::from_millis(500);

/// After each refusal for too much work a pause is so many times as long, up to this: each try adds to that work.
const OVERLOADED_TIMES: u32 = 3;
const LONGEST_OVERLOADED_PAUSE: Duration = Duration::from_secs(2);

/// After so many in a row the next node is asked: this one may be the only one that has too much.
const REFUSALS_PER_NODE: u32 = 4;

/// Why a call was never tried.
const NO_TIME: &str = "the deadline passed before the first try";
const NO_PLACE: &str = "it was not sent: this client has as many calls under way as the cluster answers in time; ask \
                        for less, or try again later";

/// The response message of any RPC.
type Reply = Box<dyn Any + Send>;

/// Sends one try, given a request with its metadata and without its message.
type Attempt<'a> = dyn Fn(Channel, Request<()>) -> BoxFuture<'static, Result<Reply, Status>> + Sync + 'a;

/// A command whose tries may be coalesced with others.
pub(super) struct Coalescible<'a> {
    method: &'static str,
    encode: &'a (dyn Fn() -> Vec<u8> + Sync),
    decode: fn(&[u8]) -> Result<Reply, DecodeError>,
}

/// What asking twice does, and so what a call that nobody answered means.
#[derive(Debug, Clone, Copy)]
pub(super) enum Repeat {
    /// A read: nothing changes however often it is asked.
    Read,
    /// A command with a retry identity: takes effect once however often it is sent.
    Command(Uuid),
    /// A change of the cluster to a state that it names: the second time changes nothing.
    Change,
    /// Meant for one of the given nodes: asked of another only while none can have received it.
    Once,
}

/// What one try without an answer says about the call.
#[derive(Clone, Copy, Debug)]
enum Failure {
    /// The node was not reached, so the request was not sent.
    NotSent,
    /// The node may have received and even carried out the request.
    Ambiguous,
    /// A node refused without saying that the cluster decided so: true of this try alone.
    Refused,
    /// Not said by Quorate: by something in between, or by this side of the connection about an
    /// answer that it cannot take, which another try would bring again.
    Unclear,
    /// The answer to the call, whichever node gives it.
    Final,
}

impl Client {
    /// Sends `message` with `send` until a node answers. `send` is given a fresh request, the
    /// same but for its deadline, each time.
    pub(super) async fn call<Q, A, S, F>(&self, repeat: Repeat, message: Q, send: S) -> Result<A, ClientError>
    where
        Q: Clone + Send + Sync,
        A: Send + 'static,
        S: Fn(Channel, Request<Q>) -> F + Send + Sync,
        F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
    {
        self.call_with(repeat, self.deadline(), &message, send, None).await
    }

    /// As [`Client::call`], for a command that has its request id.
    pub(super) async fn command<Q, A, S, F>(&self, id: Uuid, message: Q, send: S) -> Result<A, ClientError>
    where
        Q: Clone + Name,
        A: Message + Default + 'static,
        S: Fn(Channel, Request<Q>) -> F + Send + Sync,
        F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
    {
        let encode = || message.encode_to_vec();
        let coalescible = coalesce::method_of::<Q>().filter(|_| self.coalesces).map(|method| Coalescible {
            method,
            encode: &encode,
            decode: |bytes| Ok(Box::new(A::decode(bytes)?)),
        });
        self.call_with(Repeat::Command(id), self.deadline(), &message, send, coalescible.as_ref()).await
    }

    /// The deadline of a call that begins now.
    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.inner.timeout
    }

    pub(super) async fn call_with<Q, A, S, F>(
        &self,
        repeat: Repeat,
        deadline: Instant,
        message: &Q,
        send: S,
        coalescible: Option<&Coalescible<'_>>,
    ) -> Result<A, ClientError>
    where
        Q: Clone + Send + Sync,
        A: Send + 'static,
        S: Fn(Channel, Request<Q>) -> F + Send + Sync,
        F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
    {
        let attempt = |channel, request: Request<()>| {
            let sent = send(channel, request.map(|()| message.clone()));
            sent.map_ok(|reply| Box::new(reply.into_inner()) as Reply).boxed()
        };
        Ok(*self
            .retry(repeat, deadline, &attempt, coalescible)
            .await?
            .downcast()
            .expect("it is the reply of this RPC"))
    }

    /// Not generic, so that the loop is compiled once and not for each RPC.
    async fn retry(
        &self,
        repeat: Repeat,
        deadline: Instant,
        attempt: &Attempt<'_>,
        coalescible: Option<&Coalescible<'_>>,
    ) -> Result<Reply, ClientError> {
        let inner = &*self.inner;
        let (mut pauses, mut maybe_sent, mut last) = (Pauses::default(), false, None);
        let words_of = |last: Option<String>, otherwise: &str| last.unwrap_or_else(|| otherwise.to_owned());
        let is_command = matches!(repeat, Repeat::Command(_));
        if is_command {
            self.require(version::COMMANDS, deadline).await?;
        }
        let mut is_answered = false;
        self.forget_tries();
        loop {
            let place = if is_command { inner.window.enter(deadline).await } else { None };
            if is_command && place.is_none() {
                return Err(gave_up(repeat, maybe_sent, words_of(last, NO_PLACE)));
            }
            let begin = Instant::now();
            let rest = deadline.saturating_duration_since(begin);
            if rest.is_zero() {
                return Err(gave_up(repeat, maybe_sent, words_of(last, NO_TIME)));
            }
            let node = match repeat {
                Repeat::Once => inner.nodes.current_given(),
                _ => self.node_to_ask(),
            };
            let limit =
                if self.is_long_running || self.read.is_past() { rest } else { rest.min(inner.try_timeout) };
            // The channel keeps the deadline of the request too, but not while it waits for a
            // connection.
            let answer =
                tokio::time::timeout(limit, Box::pin(self.try_once(node, limit, attempt, coalescible))).await;
            let answer = answer
                .unwrap_or_else(|_| Err(Status::deadline_exceeded(format!("no answer within {limit:?}"))));
            let halfway = begin + limit / 2;
            let status = match answer {
                Ok(reply) => {
                    if let Some(place) = place {
                        place.answered(Instant::now() <= halfway);
                    }
                    if matches!(repeat, Repeat::Once) {
                        // Its caller learns from `endpoint` which node has done it.
                        inner.nodes.prefer_if_given(node);
                    }
                    return Ok(reply);
                }
                Err(status) => status,
            };
            let details = Details::of(&status);
            let failure = Failure::of(&status, &details);
            let is_busy = place.is_some_and(|place| leave(place, failure, &details, halfway));
            self.note_failed_try(&status, is_busy || details.say_overloaded());
            let said = format!("{}: {}", inner.nodes.address(node), words(&status));
            match failure {
                // An earlier try may have reached a node that was allowed to carry it out.
                Failure::Refused if maybe_sent && !matches!(repeat, Repeat::Read) => {
                    return Err(gave_up(repeat, maybe_sent, said));
                }
                Failure::Unclear if !matches!(repeat, Repeat::Read) => {
                    return Err(gave_up(repeat, true, said));
                }
                Failure::Final | Failure::Refused | Failure::Unclear => {
                    return Err(ClientError::Rejected { status, rejection: details.rejection.map(Box::new) });
                }
                Failure::Ambiguous => maybe_sent |= inner.nodes.is_reached(node),
                Failure::NotSent => {}
            }
            // That time ran out says less than what kept it from working before.
            // So does a refused connection, after the answer of a node that runs.
            let says_less = Instant::now() >= deadline || (is_answered && was_not_reached(&status));
            is_answered |= !was_not_reached(&status);
            // A TLS alert races with the close that follows it, so only some tries see it.
            let has_alert = |last: &str| status.source().is_some() && last.contains("received fatal alert");
            let said = last.filter(|last| says_less || has_alert(last)).unwrap_or(said);
            // What is not a command is refused by a node for its own sake: another one may have room.
            let is_refused = is_command && details.say_overloaded();
            let pause = inner.jitter.shorten(pauses.after(&details, is_refused));
            // A node that is busy is not left: another one would pass all of it on to the same leader, which is more work.
            if !is_busy && pauses.refusals.is_multiple_of(REFUSALS_PER_NODE) {
                inner.nodes.turn_from(node);
            }
            if maybe_sent && matches!(repeat, Repeat::Once) {
                return Err(gave_up(repeat, maybe_sent, said));
            }
            // Also when no try will follow: its caller would come with the next call at once.
            tokio::time::sleep_until((Instant::now() + pause).min(deadline)).await;
            // A try with less time than that would leave unknown what is known now.
            if is_refused && Instant::now() + pause.min(inner.timeout / 4) > deadline {
                return Err(gave_up(repeat, maybe_sent, said));
            }
            last = Some(said);
        }
    }

    async fn try_once(
        &self,
        node: usize,
        mut limit: Duration,
        attempt: &Attempt<'_>,
        coalescible: Option<&Coalescible<'_>>,
    ) -> Result<Reply, Status> {
        let (nodes, coalescer) = (&self.inner.nodes, &self.inner.coalescer);
        let mut request = self.request_without_deadline(());
        let counted = coalescible.map(|command| (command, coalescer.enter()));
        if let Some((command, in_flight)) = &counted
            && in_flight.is_one_of_many()
        {
            let deadline = Instant::now() + limit;
            let call = Call { method: command.method, request: (command.encode)(), deadline };
            if let Some(answer) = coalescer.send(nodes, node, request.metadata(), call).await {
                return (command.decode)(&answer?).map_err(unreadable);
            }
            limit = deadline.saturating_duration_since(Instant::now());
            if limit.is_zero() {
                return Err(Status::deadline_exceeded("no answer in time"));
            }
        }
        request.set_timeout(limit);
        attempt(nodes.channel(node), request).await
    }

    /// For reads whose work grows with the data, which another try would start over.
    pub(super) fn without_try_timeout(&self) -> Self {
        Self { is_long_running: true, ..self.clone() }
    }

    /// For a stream, which lives as long as somebody has commands for it.
    pub(super) fn request_without_deadline<Q>(&self, message: Q) -> Request<Q> {
        let mut request = super::bearer::authorized(message, self.bearer.as_ref());
        for header in self.inner.actor.iter().chain(&self.inner.reason) {
            header.insert_into(request.metadata_mut());
        }
        request
    }
}

/// How long a call waits between its tries.
#[derive(Default)]
struct Pauses {
    next: Duration,
    /// For too much work, in a row.
    refusals: u32,
}

impl Pauses {
    fn after(&mut self, details: &Details, is_refused: bool) -> Duration {
        let own = self.next.max(FIRST_PAUSE);
        // Who has too much to do says when to come again.
        let pause = own.max(details.pause_of_untried().unwrap_or_default());
        (self.next, self.refusals) = match is_refused {
            true => (pause.saturating_mul(OVERLOADED_TIMES).min(LONGEST_OVERLOADED_PAUSE), self.refusals + 1),
            false => ((own * 2).min(LONGEST_PAUSE), 0),
        };
        pause
    }
}

/// Tells the window how a try has failed, of whose time half was over at `halfway`. True when it has no answer from a node
/// that has given others.
fn leave(place: Place<'_>, failure: Failure, details: &Details, halfway: Instant) -> bool {
    let is_early = Instant::now() <= halfway;
    match failure {
        _ if details.say_overloaded() => place.refused(),
        // What fails at once says nothing of how much the cluster can do.
        Failure::NotSent | Failure::Ambiguous => return !is_early && place.lost(halfway),
        Failure::Refused | Failure::Unclear | Failure::Final => place.answered(is_early),
    }
    false
}

fn gave_up(repeat: Repeat, maybe_sent: bool, last: String) -> ClientError {
    match repeat {
        Repeat::Read => ClientError::Unavailable { last },
        _ if !maybe_sent => ClientError::Unavailable { last },
        Repeat::Command(request_id) => ClientError::Unknown { request_id: Some(request_id), last },
        Repeat::Change | Repeat::Once => ClientError::Unknown { request_id: None, last },
    }
}

/// Whether what a node said is about the node or the way to it, and not about what it was asked.
pub(super) fn may_go_better_elsewhere(status: &Status) -> bool {
    matches!(Failure::of(status, &Details::of(status)), Failure::NotSent | Failure::Ambiguous)
}

impl Failure {
    fn of(status: &Status, details: &Details) -> Self {
        match status.code() {
            // Or sent in vain: it was not tried.
            _ if was_not_reached(status) || details.pause_of_untried().is_some() => Self::NotSent,
            Code::Internal if details.say_panicked() => Self::Refused,
            // Besides what a node says on purpose, these are what a connection cut in the middle of
            // a call turns into, and what a node says whose fault stopped it in the middle.
            Code::Unavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::Unknown
            | Code::Internal
            | Code::DataLoss => Self::Ambiguous,
            // The node does not know the call, as in a rolling upgrade, and so has not carried it out.
            Code::Unimplemented => Self::Refused,
            _ if !details.are_told_by_quorate() => Self::Unclear,
            // Malformed for this node: another one may have taken it before.
            Code::InvalidArgument => Self::Refused,
            // Not recorded, and an earlier try may have come before a revocation.
            Code::Unauthenticated | Code::PermissionDenied => Self::Refused,
            _ => match details.rejection.as_ref().map(|rejection| &rejection.reason) {
                // Nothing was done now, but an earlier try may have been, so long ago that it is forgotten.
                Some(Some(Reason::RequestIdExpired(_))) | None => Self::Refused,
                // Not recorded either: the cluster may be upgraded, have room or forget the key while an earlier try
                // is on its way.
                Some(Some(Reason::PreconditionFailed(failed)))
                    if [reason::UPGRADE_REQUIRED, reason::KEY_TABLE_FULL, reason::KEY_REUSED]
                        .contains(&failed.reason.as_str()) =>
                {
                    Self::Refused
                }
                Some(_) => Self::Final,
            },
        }
    }
}

/// What a status says, with what is at the bottom of it: "tcp connect error" alone does not tell a
/// refused connection from an unknown host.
pub(super) fn words(status: &Status) -> String {
    let said = format!("{}: {}", code_name(status.code()), status.message());
    let mut bottom = status.source();
    while let Some(deeper) = bottom.and_then(Error::source) {
        bottom = Some(deeper);
    }
    match bottom.map(ToString::to_string) {
        Some(cause) if !said.contains(&cause) => format!("{said}: {cause}"),
        _ => said,
    }
}

pub(super) fn was_not_reached(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

/// Spreads the pauses of many clients, so that they do not all come back at once. Repeatable
/// from its seed.
#[derive(Debug)]
pub(super) struct Jitter {
    state: AtomicU64,
}

impl Jitter {
    pub(super) fn new(seed: u64) -> Self {
        Self { state: AtomicU64::new(seed) }
    }

    /// Between half of `pause` and all of it.
    pub(super) fn shorten(&self, pause: Duration) -> Duration {
        // splitmix64: a counter and a mix, so calls at the same time need no lock.
        const STEP: u64 = 0x9E37_79B9_7F4A_7C15;
        let mut mixed = self.state.fetch_add(STEP, Ordering::Relaxed).wrapping_add(STEP);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^= mixed >> 31;
        let share = 0.5 + 0.5 * (mixed >> 11) as f64 / (1u64 << 53) as f64;
        pause.mul_f64(share)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::HashMap;

    use quorate_proto::v1::ERROR_DOMAIN;
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;
    use crate::{ClientOptions, new_request_id};

    /// What a node says that has not tried it.
    fn put_off(reason: &str, pause: Duration) -> Status {
        let mut details = ErrorDetails::with_error_info(reason, ERROR_DOMAIN, HashMap::new());
        details.set_retry_info(Some(pause));
        Status::with_error_details(Code::Unavailable, "later", details)
    }

    #[test]
    fn a_pause_is_shortened_to_no_less_than_half() {
        let jitter = Jitter::new(7);
        for _ in 0..1_000 {
            let pause = jitter.shorten(LONGEST_PAUSE);
            assert!(pause >= LONGEST_PAUSE / 2 && pause <= LONGEST_PAUSE, "{pause:?}");
        }
    }

    #[test]
    fn the_same_seed_makes_the_same_pauses() {
        let (one, two) = (Jitter::new(7), Jitter::new(7));
        for _ in 0..10 {
            assert_eq!(one.shorten(FIRST_PAUSE), two.shorten(FIRST_PAUSE));
        }
    }

    #[test]
    fn a_node_that_has_not_tried_it_says_so_and_when_to_come_again() {
        let said = |reason| put_off(reason, Duration::from_millis(100));
        let failure = |status| Failure::of(&status, &Details::of(&status));
        for reason in ["OVERLOADED", "NOT_TRIED"] {
            assert_matches!(failure(said(reason)), Failure::NotSent, "{reason}");
            assert_eq!(Details::of(&said(reason)).pause_of_untried(), Some(Duration::from_millis(100)));
        }
        assert_matches!(failure(said("")), Failure::Ambiguous);
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_long_pause_a_refused_command_is_tried_again_if_a_quarter_of_its_time_is_left() {
        let timeout = Duration::from_secs(4);
        let mut ends = [0, 0];
        // Chance makes each pause take from half of the time to all of it.
        for seed in 0..32 {
            let options = ClientOptions { timeout, seed: Some(seed), ..Default::default() };
            let client = Client::new(&["127.0.0.1:1".to_owned()], options).expect("an address");
            client.inner.version.note(version::COMMANDS.version);
            let begin = Instant::now();
            let node = |_, _| {
                std::future::ready(match begin.elapsed() {
                    Duration::ZERO => Err(put_off("OVERLOADED", timeout)),
                    _ => Ok(Response::new(())),
                })
            };
            let is_granted = client.call(Repeat::Command(new_request_id()), (), node).await.is_ok();
            assert_eq!(is_granted, begin.elapsed() <= timeout * 3 / 4, "after {:?}", begin.elapsed());
            ends[usize::from(is_granted)] += 1;
        }
        assert!(!ends.contains(&0), "{ends:?}");
    }

    #[test]
    fn a_command_that_no_node_can_have_received_is_not_of_unknown_outcome() {
        let command = Repeat::Command(new_request_id());
        assert_matches!(gave_up(command, false, String::new()), ClientError::Unavailable { .. });
        assert_matches!(
            gave_up(command, true, String::new()),
            ClientError::Unknown { request_id: Some(_), .. }
        );
        assert_matches!(gave_up(Repeat::Read, true, String::new()), ClientError::Unavailable { .. });
    }
}

//! Commands that came to a follower: the leader decides them, and each caller has its answer as soon as its own
//! are decided, whoever else waits at the leader for how long.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use quorate_base::planted::{Bug, planted};
use quorate_codec::batch::Prepared;
use quorate_codec::{Corrupt, verdict};
use quorate_engine::raft::peers::PeerChannel;
use quorate_ledger as ledger;
use quorate_ledger::Outcome;
use quorate_proto::peer::v1 as peer;
use quorate_proto::peer::v1::relay_client::RelayClient;
use quorate_proto::peer::v1::{forward_reply, forward_request};
use tokio::task::yield_now;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::{Status, Streaming};

use super::{ATTEMPT, Asked, Decided, Part, Pending, Queue, Slot, WritePath, last_deadline};
use crate::context::Context;
use crate::deadline::{answer_within, timed};
use crate::error::answer;
use crate::retry::leader_vote;
use crate::{Error, ErrorKind};

/// Commands that come later wait so long at most for the first answer to those before them. Together they cost less;
/// but those before them may be of somebody who has much waiting at the leader.
const LONGEST_TOGETHER: Duration = Duration::from_millis(50);

/// The leader answers what it has decided when an attempt is over. So long after that the answer may come.
const ON_ITS_WAY: Duration = Duration::from_secs(1);

const LATE: &str = "the leader has not answered in time";

/// What the leader answers.
pub(crate) type Replies = Pin<Box<dyn Stream<Item = Result<peer::ForwardReply, Status>> + Send>>;

/// The follower's side of forwarding.
pub(super) struct Forwarder<'a> {
    pub context: &'a Context,
    pub proposals: &'a Queue,
}

impl Forwarder<'_> {
    /// Has commands decided by the leader, and gives each group what became of its own. Others may follow when `slot` is
    /// given back.
    pub(super) async fn forward(&self, parts: Vec<Part>, slot: Slot) {
        let deadline = last_deadline(&parts) + ON_ITS_WAY;
        let message = peer::ForwardRequest { groups: parts.iter().map(|part| self.encode(part)).collect() };
        let mut waiting: Vec<_> = parts.into_iter().map(Some).collect();
        let begin = Instant::now();
        let exchange = async {
            let asked = match self.context.leader_client() {
                Ok(client) => while_new(ask(client, message, deadline), slot).await,
                Err(error) => Err((error, false)),
            };
            match asked {
                Ok(replies) => (self.hand_out(replies, &mut waiting, begin, deadline).await, true),
                Err(failed) => failed,
            }
        };
        let (error, is_tried) = tokio::select! {
            biased;
            ended = exchange => ended,
            () = self.leader_is_lost() => (Error::unavailable(LATE), true),
        };
        for part in waiting.into_iter().flatten() {
            match is_tried {
                true => part.group.answer(Some(error.clone())),
                false => part.answer_untried(error.clone()),
            }
        }
    }

    /// Completes once an attempt is over and its leader no longer leads.
    async fn leader_is_lost(&self) {
        let asked = leader_vote(&self.context.raft);
        sleep(ATTEMPT + ON_ITS_WAY).await;
        while leader_vote(&self.context.raft) == asked && self.context.peers.quorum_problem().is_none() {
            sleep(LONGEST_TOGETHER).await;
        }
    }

    fn encode(&self, Part { group, requests }: &Part) -> forward_request::Group {
        let encoded = |asked: &Arc<Asked>| match planted(Bug::ForwardNewRequestId) {
            true => Prepared::from(self.under_new_id(&asked.prepared.request)).bytes,
            false => asked.prepared.bytes.clone(),
        };
        let left = group.deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX).max(1);
        forward_request::Group { requests: requests.iter().map(encoded).collect(), timeout_ms }
    }

    /// The same command, as if it were another one.
    fn under_new_id(&self, request: &ledger::Request) -> ledger::Request {
        let id = ledger::RequestId::made_at(request.id.time_ms(), self.context.rng.next_u64().into());
        ledger::Request { id, ..request.clone() }
    }

    /// Takes out those for which there is an answer. Returns why the others have none.
    async fn hand_out(
        &self,
        mut replies: Streaming<peer::ForwardReply>,
        waiting: &mut [Option<Part>],
        begin: Instant,
        deadline: Instant,
    ) -> Error {
        loop {
            let groups = match timeout_at(deadline, replies.message()).await {
                Ok(Ok(Some(reply))) => reply.groups,
                Ok(Ok(None)) => return Error::unavailable("the leader has not answered all it was asked"),
                Ok(Err(status)) => return answer(&status),
                Err(elapsed) => return late(elapsed),
            };
            let load = groups.iter().filter_map(|decided| {
                let part = waiting.get(decided.group as usize)?.as_ref()?;
                Some(part.load_of(decided.outcomes.len()))
            });
            self.proposals.speed.decided(load.sum(), begin);
            for decided in groups {
                if let Some(part) = waiting.get_mut(decided.group as usize).and_then(Option::take) {
                    give(part, decided).into_iter().for_each(|rest| self.proposals.put_back(rest));
                }
            }
        }
    }
}

/// Has the leader decide commands. Returns when there is a first answer; or why there is none, and whether they may
/// have been tried nevertheless.
async fn ask(
    mut client: RelayClient<PeerChannel>,
    message: peer::ForwardRequest,
    deadline: Instant,
) -> Result<Streaming<peer::ForwardReply>, (Error, bool)> {
    // The call keeps its deadline, too, but not while it waits for a connection.
    match timeout_at(deadline, client.forward(timed(message, deadline))).await {
        Ok(Ok(replies)) => Ok(replies.into_inner()),
        Ok(Err(status)) => {
            let error = answer(&status);
            // Another kind is an answer: it refuses all of them.
            let is_open = error.kind == ErrorKind::Unavailable;
            Err((error, is_open))
        }
        Err(elapsed) => Err((late(elapsed), true)),
    }
}

fn late(_: Elapsed) -> Error {
    Error::unavailable(LATE)
}

/// Waits for the first answer, and gives the slot back when it is there, or when others have waited for long enough.
async fn while_new<T>(first: impl Future<Output = T>, slot: Slot) -> T {
    let mut first = pin!(first);
    let soon = timeout(LONGEST_TOGETHER, &mut first).await;
    drop(slot);
    match soon {
        Ok(first) => first,
        Err(_) => first.await,
    }
}

/// Gives a group what became of its commands; what makes no sense leaves them open. Returns it when it has more.
fn give(Part { group, requests }: Part, decided: forward_reply::Decided) -> Option<Pending> {
    let asked = requests.len();
    let Decided { outcomes, error, tried } = decode_reply(decided, asked).unwrap_or_else(|error| Decided {
        outcomes: Vec::new(),
        error: Some(error),
        tried: asked,
    });
    group.were_not_tried(asked - outcomes.len() - tried);
    group.go_on(outcomes.into_iter(), error)
}

/// What one caller sent, and until when it waits.
pub(crate) type Sent = (Vec<Prepared>, Instant);

/// The groups of a request that may take until a deadline.
pub(crate) fn decode(groups: Vec<forward_request::Group>, deadline: Instant) -> Result<Vec<Sent>, Corrupt> {
    let group = |group: forward_request::Group| {
        let own = answer_within(Instant::now(), Duration::from_millis(group.timeout_ms)).min(deadline);
        Ok((Prepared::decode_all(group.requests)?, own))
    };
    groups.into_iter().map(group).collect()
}

/// Decides groups of commands as the leader.
pub(crate) async fn decide(writes: Arc<WritePath>, groups: Vec<Sent>) -> Replies {
    let decide = |(group, (requests, deadline))| {
        let writes = Arc::clone(&writes);
        async move { (group, writes.decide_relayed(requests, deadline).await) }
    };
    replies((0..).zip(groups).map(decide).collect()).await
}

/// What to say of groups that are being decided. Returns when there is a first answer: most are decided together, and
/// then all of it is one packet.
async fn replies<F>(deciding: FuturesUnordered<F>) -> Replies
where
    F: Future<Output = (u32, Decided)> + Send + 'static,
{
    let replies = stream::unfold(deciding, |mut deciding| async move {
        let mut decided = vec![deciding.next().await?];
        // The others of its entry have theirs in the same moment.
        yield_now().await;
        while let Some(Some(next)) = deciding.next().now_or_never() {
            decided.push(next);
        }
        let groups = decided.iter().map(|(group, decided)| encode_reply(*group, decided)).collect();
        Some((Ok(peer::ForwardReply { groups }), deciding))
    });
    let mut replies = Box::pin(replies.peekable());
    replies.as_mut().peek().await;
    replies
}

fn encode_reply(group: u32, decided: &Decided) -> forward_reply::Decided {
    forward_reply::Decided {
        group,
        outcomes: decided.outcomes.iter().map(encode_outcome).collect(),
        undecided: decided.error.as_ref().map(|error| peer::Undecided {
            code: error.kind.code().into(),
            problem: error.problem.clone(),
            tried: Some(u32::try_from(decided.tried).unwrap_or(u32::MAX)),
            overloaded: error.kind == ErrorKind::Overloaded,
        }),
    }
}

/// What the leader says of a group of so many commands.
fn decode_reply(reply: forward_reply::Decided, asked: usize) -> Result<Decided, Error> {
    let outcomes: Vec<_> = reply.outcomes.into_iter().map(decode_outcome).collect::<Result<_, _>>()?;
    let open = asked.saturating_sub(outcomes.len());
    let tried =
        reply.undecided.as_ref().map_or(0, |said| said.tried.map_or(open, |tried| open.min(tried as usize)));
    let error = reply.undecided.map(|said| match said.overloaded {
        true => Error::new(ErrorKind::Overloaded, said.problem),
        false => answer(&Status::new(said.code.into(), said.problem)),
    });
    match (outcomes.len(), &error) {
        (decided, None) if decided == asked => {}
        (decided, Some(_)) if decided < asked => {}
        (decided, _) => {
            let problem = format!("the leader answered {decided} commands when it was asked {asked}");
            return Err(Error::unavailable(problem));
        }
    }
    Ok(Decided { outcomes, error, tried })
}

fn encode_outcome(result: &Result<Outcome, Error>) -> peer::Outcome {
    match result {
        Ok(outcome) => peer::Outcome {
            revision: outcome.revision,
            replayed: outcome.replayed,
            verdict: Some(verdict::encode(&outcome.verdict)),
            no_room: None,
        },
        Err(Error { kind: ErrorKind::NoRoom { node, free_bytes }, problem, .. }) => peer::Outcome {
            no_room: Some(peer::NoRoom { node_id: *node, free_bytes: *free_bytes, problem: problem.clone() }),
            ..Default::default()
        },
        Err(error) => unreachable!("a command of an entry is decided, or refused for lack of room: {error}"),
    }
}

/// The outer error is that of an answer which makes no sense.
fn decode_outcome(message: peer::Outcome) -> Result<Result<Outcome, Error>, Error> {
    let unreadable = |error: &dyn std::fmt::Display| {
        Error::unavailable(format!("the answer of the leader makes no sense: {error}"))
    };
    if let Some(peer::NoRoom { node_id, free_bytes, problem }) = message.no_room {
        return Ok(Err(Error::new(ErrorKind::NoRoom { node: node_id, free_bytes }, problem)));
    }
    let verdict = message.verdict.ok_or_else(|| unreadable(&"it has no verdict"))?;
    Ok(Ok(Outcome {
        revision: message.revision,
        replayed: message.replayed,
        verdict: verdict::decode(verdict).map_err(|error| unreadable(&error))?,
    }))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use futures_util::future::BoxFuture;
    use quorate_ledger::{Command, Grant, Granted, RequestId};
    use tokio::sync::{Semaphore, oneshot};

    use super::*;
    use crate::write;

    fn asked(number: u64) -> Arc<Asked> {
        let (id, command) = (RequestId::made_at(number, 0), Command::release(1));
        let prepared = Prepared::new(id, "".into(), "".into(), command);
        Arc::new(Asked { prepared, effort: 1 })
    }

    fn outcomes(revisions: &[u64]) -> Vec<Result<Outcome, Error>> {
        let grant = Grant::plain(Granted::Done);
        let outcome = |revision| Ok(Outcome { revision, replayed: false, verdict: Ok(grant.clone()) });
        revisions.iter().copied().map(outcome).collect()
    }

    fn decided(revisions: &[u64]) -> Decided {
        Decided { outcomes: outcomes(revisions), error: None, tried: 0 }
    }

    /// The groups of the next reply.
    async fn next(replies: &mut Replies) -> Option<Vec<u32>> {
        let reply = replies.next().await?.expect("a reply");
        Some(reply.groups.iter().map(|decided| decided.group).collect())
    }

    #[test]
    fn that_the_leader_is_overloaded_reaches_the_caller_of_a_follower() {
        let refused = Decided::from(Error::new(ErrorKind::Overloaded, "too much"));
        assert_eq!(decode_reply(encode_reply(0, &refused), 3), Ok(refused));
    }

    #[tokio::test]
    async fn who_waits_for_long_at_the_leader_holds_back_nobody_elses_answer() {
        let (decide, decision) = oneshot::channel::<()>();
        let deciding: FuturesUnordered<BoxFuture<'_, _>> = FuturesUnordered::new();
        deciding.push(Box::pin(async {
            decision.await.expect("it is decided");
            (0, decided(&[7]))
        }));
        for group in 1..=2 {
            deciding.push(Box::pin(async move { (group, decided(&[5])) }));
        }
        let mut replies = replies(deciding).await;
        assert_eq!(next(&mut replies).await, Some(vec![1, 2]), "what is decided together is told together");
        decide.send(()).expect("somebody waits for it");
        assert_eq!(next(&mut replies).await, Some(vec![0]));
        assert_eq!(next(&mut replies).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn others_follow_after_the_first_answer_or_a_while() {
        let slots = Arc::new(Semaphore::new(1));
        let slot = || Arc::clone(&slots).acquire_owned();
        while_new(async {}, slot().await.expect("open")).await;
        assert_eq!(slots.available_permits(), 1);
        let held = slot().await.expect("open");
        let (answer, first) = oneshot::channel();
        let others = async {
            let began = Instant::now();
            drop(slot().await);
            answer.send(began.elapsed()).expect("somebody waits for it");
        };
        let (waited, ()) = tokio::join!(while_new(first, held), others);
        assert!(waited.expect("it was sent") >= LONGEST_TOGETHER);
    }

    #[tokio::test]
    async fn a_caller_has_what_was_decided_though_the_rest_is_not() {
        let late = || Some(Error::unavailable("the deadline passed"));
        for (answered, error, told, problem, tried) in [
            (vec![1, 2, 3], None, vec![1, 2, 3], None, 0),
            (vec![1], late(), vec![1], Some("the deadline passed"), 1),
            // These make no sense.
            (vec![1], None, vec![], Some("1 commands when it was asked 3"), 3),
            (vec![1, 2, 3, 4], None, vec![], Some("4 commands when it was asked 3"), 3),
        ] {
            let (queue, mut waiting) = write::queue();
            let requests: VecDeque<_> = (1..=3).map(asked).collect();
            let place = queue.take_place(requests.iter()).expect("there is room");
            let proposed = queue.propose(requests, &place, Instant::now() + ATTEMPT, false);
            let reply = encode_reply(0, &Decided { outcomes: outcomes(&answered), error, tried: 1 });
            let answer = async {
                let mut group = waiting.recv().await.expect("a group");
                let requests = group.take_out(3).expect("somebody waits for it");
                assert!(give(Part { group, requests }, reply).is_none(), "there was no more to ask");
            };
            let (decided, ()) = tokio::join!(proposed, answer);
            assert_eq!((&decided.outcomes, decided.tried), (&outcomes(&told), tried));
            let said = decided.error.map(|error| error.problem).unwrap_or_default();
            assert!(
                said.contains(problem.unwrap_or_default()) && said.is_empty() == problem.is_none(),
                "{said}"
            );
        }
    }
}

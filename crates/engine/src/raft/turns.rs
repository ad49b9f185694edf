//! Orders the responses on an AppendEntries stream so that an old response cannot confirm a newer read.
//!
//! A linearizable read is safe once a quorum has acknowledged requests that were sent after the read arrived. openraft
//! matches a response to requests by log id: it counts the response for every request so far whose entries it covers,
//! even one still in flight. A request without entries, for example, is covered by the response to the previous one.
//! A response that predates the read could then confirm leadership, and the read could be stale.
//!
//! Two rules prevent this:
//!
//! 1. A successful response is dropped if openraft would also count it for the next request in flight. Responses arrive
//!    in order, one per request, so a later one reports the same progress. Conflicts and errors are never dropped.
//! 2. Creating a request and processing a response exclude each other: they take *turns*. Otherwise openraft could
//!    create a request after a response has passed rule 1, and count the response for that request.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use futures_util::stream::poll_fn;
use futures_util::{Stream, StreamExt as _, ready};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult};
use tokio::sync::oneshot;

use super::types::{LogId, TypeConfig};

type Answer = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// Of one stream of requests, which are answered in order, each once.
#[derive(Debug, Clone, Default)]
pub(super) struct Turns(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    unanswered: VecDeque<Range>,
    turn: Turn,
    /// Whoever waits for the end of the other's turn.
    waiting: Option<Waker>,
}

/// What the engine does.
#[derive(Debug, Default, PartialEq, Eq)]
enum Turn {
    #[default]
    Neither,
    /// It makes a request, which may take as long as it reads the log.
    Asks,
    /// It has an answer, and has not asked for another one since.
    Hears,
}

/// What a request is about: the entries behind the first up to the second.
#[derive(Debug)]
struct Range {
    behind: Option<LogId>,
    last: Option<LogId>,
}

impl Range {
    fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        let behind = request.prev_log_id;
        Self { behind, last: request.entries.last().map(|entry| entry.log_id).or(behind) }
    }

    /// Whether the engine takes the news that the other node has this entry for an answer to it.
    fn is_answered_by(&self, accepted: Option<LogId>) -> bool {
        accepted >= self.last || accepted > self.behind
    }
}

impl Turns {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("nothing panics while it holds this")
    }

    /// The requests of the engine, as long as they are wanted.
    pub(super) fn requests<S>(&self, requests: S) -> (impl Stream<Item = S::Item> + use<S>, Wanted<S>)
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin,
    {
        let turns = self.clone();
        let (told, unwanted) = oneshot::channel();
        let source = Arc::new(Mutex::new(Some(requests)));
        let wanted = Wanted { source: Arc::clone(&source), _told: told };
        let requests = poll_fn(move |context| {
            ready!(turns.begin(context));
            let mut source = source.lock().unwrap_or_else(PoisonError::into_inner);
            let request = source.as_mut().map_or(Poll::Ready(None), |source| source.poll_next_unpin(context));
            turns.end(&request);
            request
        });
        (requests.take_until(unwanted), wanted)
    }

    /// The engine begins to make a request, or goes on with it, unless it is the turn of an answer.
    fn begin(&self, context: &Context<'_>) -> Poll<()> {
        let mut state = self.state();
        if state.turn == Turn::Hears {
            state.waiting = Some(context.waker().clone());
            return Poll::Pending;
        }
        state.turn = Turn::Asks;
        Poll::Ready(())
    }

    /// It has made one, or has nothing to ask yet. An answer that waited for that is next.
    fn end(&self, request: &Poll<Option<AppendEntriesRequest<TypeConfig>>>) {
        let mut state = self.state();
        if let Poll::Ready(Some(request)) = request {
            state.unanswered.push_back(Range::of(request));
        }
        let next = if state.waiting.is_some() { Turn::Hears } else { Turn::Neither };
        state.pass_to(next);
    }

    /// The answers that the engine takes in. When it wants no more of them, it wants none of the requests either.
    pub(super) fn answers<S, R>(&self, answers: S, wanted: Wanted<R>) -> Answers<S, R> {
        Answers { turns: self.clone(), answers, next: None, _wanted: wanted }
    }

    /// Whether the answer to the first request is told. If not, that to a later one will say as much.
    fn tell(&self, answer: Option<&Answer>, context: &Context<'_>) -> Poll<bool> {
        let mut state = self.state();
        if state.turn == Turn::Asks {
            state.waiting = Some(context.waker().clone());
            return Poll::Pending;
        }
        state.unanswered.pop_front();
        let is_early = match (answer, state.unanswered.front()) {
            (Some(Ok(Ok(accepted))), Some(next)) => next.is_answered_by(*accepted),
            _ => false,
        };
        if is_early {
            state.pass_to(Turn::Neither);
        } else {
            state.turn = Turn::Hears;
        }
        Poll::Ready(!is_early)
    }

    /// The engine has taken in the last answer.
    fn go_on(&self) {
        let mut state = self.state();
        if state.turn == Turn::Hears {
            state.pass_to(Turn::Neither);
        }
    }
}

impl State {
    fn pass_to(&mut self, turn: Turn) {
        self.turn = turn;
        self.waiting.take().into_iter().for_each(Waker::wake);
    }
}

/// What [`Turns::answers`] makes.
pub(super) struct Answers<S, R> {
    turns: Turns,
    answers: S,
    /// One that waits for its turn.
    next: Option<Option<Answer>>,
    _wanted: Wanted<R>,
}

impl<S: Stream<Item = Answer> + Unpin, R> Stream for Answers<S, R> {
    type Item = Answer;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Answer>> {
        if self.next.is_none() {
            // The engine asks for another one.
            self.turns.go_on();
        }
        loop {
            let answer = match self.next.take() {
                Some(answer) => answer,
                None => ready!(self.answers.poll_next_unpin(context)),
            };
            match self.turns.tell(answer.as_ref(), context) {
                Poll::Ready(true) => return Poll::Ready(answer),
                Poll::Ready(false) => {}
                Poll::Pending => {
                    self.next = Some(answer);
                    return Poll::Pending;
                }
            }
        }
    }
}

/// As long as this is there the engine is asked for requests. When it wants no more answers, as after a conflict, or
/// there was nobody to give any, whoever sends the requests does not see that for as long as the other node takes in
/// nothing. Until they are dropped the engine does not begin anew, or gives them what is to go on the next stream.
pub(super) struct Wanted<S> {
    source: Arc<Mutex<Option<S>>>,
    /// Wakes whoever sends them: there are no more.
    _told: oneshot::Sender<()>,
}

impl<S> Drop for Wanted<S> {
    fn drop(&mut self) {
        let source = self.source.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(source);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream};

    use super::*;
    use crate::raft::types::Vote;

    fn request() -> AppendEntriesRequest<TypeConfig> {
        let vote = Vote::new(1, 1);
        AppendEntriesRequest { vote, prev_log_id: None, leader_commit: None, entries: Vec::new() }
    }

    fn accepted() -> Option<Answer> {
        Some(Ok(Ok(None)))
    }

    #[test]
    fn an_answer_is_told_when_nothing_about_the_same_is_unanswered() {
        let turns = Turns::default();
        let (mut requests, wanted) = turns.requests(stream::repeat_with(request));
        let mut answers = turns.answers(stream::iter([accepted(), accepted()].into_iter().flatten()), wanted);
        assert!(requests.next().now_or_never().is_some());
        assert!(requests.next().now_or_never().is_some());
        assert!(answers.next().now_or_never().flatten().is_some());
        assert!(turns.state().unanswered.is_empty(), "the first was not told");
        assert!(requests.next().now_or_never().is_none(), "the engine takes in the second");
        assert!(answers.next().now_or_never().is_some_and(|answer| answer.is_none()));
    }

    #[test]
    fn requests_end_when_no_more_answers_are_wanted() {
        let turns = Turns::default();
        let engine = Arc::new(());
        let its = Arc::clone(&engine);
        let (mut requests, wanted) = turns.requests(stream::repeat_with(move || {
            let _its = &its;
            request()
        }));
        let mut answers = turns.answers(stream::iter(accepted()), wanted);
        assert!(requests.next().now_or_never().is_some());
        assert!(answers.next().now_or_never().is_some());
        assert!(requests.next().now_or_never().is_none());
        drop(answers);
        assert_eq!(Arc::strong_count(&engine), 1, "what makes them is there until somebody asks again");
        assert!(requests.next().now_or_never().is_some_and(|request| request.is_none()));
    }

    #[test]
    fn an_answer_that_waited_for_a_request_is_next() {
        let turns = Turns::default();
        let (_, wanted) = turns.requests(stream::repeat_with(request));
        let mut answers = turns.answers(stream::iter(accepted()), wanted);
        let inner = turns.clone();
        let mut told = None;
        let (mut requests, _wanted) = turns.requests(stream::poll_fn(move |_| {
            // Meanwhile it comes.
            assert!(inner.state().turn == Turn::Asks);
            assert!(!*told.get_or_insert_with(|| answers.next().now_or_never().is_some()));
            Poll::Ready(Some(request()))
        }));
        assert!(requests.next().now_or_never().is_some());
        assert!(requests.next().now_or_never().is_none(), "it has its turn");
    }
}

//! Groups, entries and what becomes of them, without a node.

use quorate_ledger::{Command, Request, RequestId};
use tokio::sync::oneshot;

use super::fair_queue::{FairQueue, SHORT_ENTRY, STILL_ACTIVE};
use super::queue::*;
use super::*;
use crate::ErrorKind;

fn request(number: u64, bytes: usize) -> Request {
    let bits = u128::from(number) << 80 | 7 << 76 | 0b10 << 62;
    let id = RequestId::from_bytes(bits.to_be_bytes()).expect("a UUIDv7");
    let command = Command::release(1);
    Request { id, fingerprint: [0; 16], actor: "x".repeat(bytes).into(), reason: "".into(), command }
}

/// Takes so many bytes.
fn asked(number: u64, bytes: usize) -> Arc<Asked> {
    Arc::new(Asked { prepared: Prepared { request: request(number, 1), bytes: vec![0; bytes] }, effort: 1 })
}

fn outcome(Asked { prepared, .. }: &Asked) -> Outcome {
    let grant = quorate_ledger::Grant::plain(quorate_ledger::Granted::Done);
    Outcome { revision: prepared.request.id.time_ms(), replayed: false, verdict: Ok(grant) }
}

struct Group {
    first: u64,
    commands: u64,
    answer: Answer,
}

/// What a caller waits for.
struct Answer(ProposalHandle, oneshot::Receiver<Option<Error>>);

impl Answer {
    fn told(self) -> Decided {
        let error = self.1.blocking_recv().expect("it was answered");
        let (outcomes, tried) = self.0.end();
        Decided { outcomes, error, tried }
    }
}

/// Groups of so many commands of so many bytes each; commands are numbered through.
fn groups(shapes: &[(u64, usize)]) -> (Vec<Pending>, Vec<Group>) {
    let mut number = 0;
    let group = |(commands, bytes): &(u64, usize)| {
        let first = number + 1;
        number += commands;
        let (pending, answer) = pending((first..=number).map(|number| asked(number, *bytes)).collect());
        (pending, Group { first, commands: *commands, answer })
    };
    shapes.iter().map(group).unzip()
}

fn pending(requests: VecDeque<Arc<Asked>>) -> (Pending, Answer) {
    let (reply, answer) = oneshot::channel();
    let (handle, came) = (ProposalHandle::default(), Instant::now());
    let deadline = came + ATTEMPT;
    let answer = Answer(handle.clone(), answer);
    (Pending { requests, handle, came, deadline, number: None, stays: false, reply, _place: None }, answer)
}

/// Carries groups, with the results of `decide`; returns how many commands each entry had.
fn carry(
    groups: Vec<Pending>,
    mut decide: impl FnMut(&[Arc<Asked>]) -> Result<Results, Error>,
) -> Vec<usize> {
    let mut turns = FairQueue::default();
    groups.into_iter().for_each(|group| turns.push(group));
    let mut entries = Vec::new();
    loop {
        let parts = turns.next(Duration::ZERO);
        if parts.is_empty() {
            return entries;
        }
        let entry: Vec<_> = parts.iter().flat_map(|part| &part.requests).cloned().collect();
        entries.push(entry.len());
        hand_out(parts, decide(&entry)).into_iter().for_each(|rest| turns.push(rest));
    }
}

type Results = Vec<Result<Outcome, Error>>;

fn decide(entry: &[Arc<Asked>]) -> Result<Results, Error> {
    Ok(entry.iter().map(|asked| Ok(outcome(asked))).collect())
}

fn revisions(decided: &Decided) -> Vec<u64> {
    decided.outcomes.iter().map(|result| result.as_ref().map_or(0, |outcome| outcome.revision)).collect()
}

#[track_caller]
fn assert_decided(group: Group, commands: u64, error: Option<ErrorKind>) {
    let decided = group.answer.told();
    assert_eq!(revisions(&decided), (group.first..group.first + commands).collect::<Vec<_>>());
    assert_eq!(decided.error.map(|error| error.kind), error);
}

#[test]
fn commands_become_as_few_entries_as_their_number_and_bytes_allow_in_order() {
    for (shapes, entries) in [
        (vec![(1, 10), (3, 10), (2, 10)], vec![6]),
        (vec![(4_096, 10)], vec![4_096]),
        (vec![(4_000, 10), (4_096, 10), (1, 10)], vec![4_096, 4_001]),
        (vec![(3, MAX_BYTES / 2), (1, 10)], vec![2, 2]),
        (vec![(1, 10), (1, MAX_BYTES + 1), (1, 10)], vec![1, 1, 1]),
        (vec![(2, MAX_COMMAND_BYTES)], vec![1, 1]),
        // A tick alone is an entry; with others it is none.
        (vec![(0, 0)], vec![0]),
        (vec![(0, 0), (2, 10), (0, 0)], vec![2]),
        (vec![(0, 0), (1, MAX_BYTES), (1, 10), (0, 0)], vec![1, 1]),
    ] {
        let (pending, answers) = groups(&shapes);
        assert_eq!(carry(pending, decide), entries, "{shapes:?}");
        for group in answers {
            let commands = group.commands;
            assert_decided(group, commands, None);
        }
    }
}

#[test]
fn what_follows_a_command_without_an_outcome_is_not_proposed() {
    let (pending, answers) = groups(&[(1, 10), (3, MAX_BYTES / 2), (1, 10)]);
    let mut attempts = 0;
    let entries = carry(pending, |entry| {
        attempts += 1;
        if attempts == 1 { decide(entry) } else { Err(Error::unavailable("no leader")) }
    });
    assert_eq!(entries, [2, 2, 1]);
    for (group, decided) in answers.into_iter().zip([1, 1, 0]) {
        let error = (group.first != 1).then_some(ErrorKind::Unavailable);
        assert_decided(group, decided, error);
    }
}

#[test]
fn a_command_without_room_does_not_stand_in_the_way_of_those_around_it() {
    let (pending, answers) = groups(&[(1, 10), (2, 10), (1, 10)]);
    let no_room = Error::new(ErrorKind::NoRoom { node: 1, free_bytes: 7 }, "nearly full");
    let entries = carry(pending, |entry| {
        let result = |asked: &Arc<Asked>| match outcome(asked) {
            Outcome { revision: 2 | 4, .. } => Err(no_room.clone()),
            outcome => Ok(outcome),
        };
        Ok(entry.iter().map(result).collect())
    });
    assert_eq!(entries, [4]);
    for (group, expected) in answers.into_iter().zip([vec![1], vec![0, 3], vec![0]]) {
        let decided = group.answer.told();
        assert_eq!((revisions(&decided), decided.error), (expected, None));
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_decided_when_the_deadline_passes_is_told() {
    let (queue, mut waiting) = queue();
    let requests: VecDeque<_> = (1..=3).map(|number| asked(number, MAX_BYTES * 6 / 10)).collect();
    let place = queue.take_place(requests.iter()).expect("there is room");
    let proposed = queue.propose(requests, &place, Instant::now() + Duration::from_millis(50), false);
    let carry = async {
        let mut turns = FairQueue::default();
        turns.push(waiting.recv().await.expect("a group"));
        let parts = turns.next(Duration::ZERO);
        assert_eq!(parts[0].requests.len(), 1, "the others wait for the next entry");
        let decided = decide(&[Arc::clone(&parts[0].requests[0])]);
        hand_out(parts, decided).expect("there is more of it")
    };
    let (decided, _waiting) = tokio::join!(proposed, carry);
    assert_eq!((revisions(&decided), decided.tried), (vec![1], 0));
    assert_eq!(decided.error.map(|error| error.kind), Some(ErrorKind::Untried));
}

#[tokio::test(start_paused = true)]
async fn what_waits_when_the_deadline_passes_is_never_tried() {
    let (queue, mut waiting) = queue();
    let mut turns = FairQueue::default();
    for is_begun in [false, true] {
        let deadline = Instant::now() + Duration::from_millis(50);
        let requests: VecDeque<_> = (1..=3).map(|number| asked(number, 10)).collect();
        let place = queue.take_place(requests.iter()).expect("there is room");
        let proposed = queue.propose(requests, &place, deadline, false);
        let take = async {
            turns.push(waiting.recv().await.expect("a group"));
            if is_begun { turns.next(Duration::ZERO) } else { Vec::new() }
        };
        let (decided, _parts) = tokio::join!(proposed, take);
        let (tried, kind) = if is_begun { (3, ErrorKind::Unavailable) } else { (0, ErrorKind::Untried) };
        assert_eq!((decided.tried, decided.error.map(|error| error.kind)), (tried, Some(kind)));
        assert!(turns.next(Duration::ZERO).is_empty(), "nobody waits for it any more");
    }
}

#[tokio::test]
async fn what_waits_when_its_caller_goes_away_is_never_tried() {
    let (queue, mut waiting) = queue();
    let requests: VecDeque<_> = [asked(1, 10)].into();
    let place = queue.take_place(requests.iter()).expect("there is room");
    let mut turns = FairQueue::default();
    tokio::select! {
        biased;
        _ = queue.propose(requests, &place, Instant::now() + ATTEMPT, false) => unreachable!("nobody answers"),
        group = waiting.recv() => turns.push(group.expect("a group")),
    }
    assert!(turns.next(Duration::ZERO).is_empty(), "nobody waits for it any more");
}

/// So many small commands with so many bytes.
fn load(commands: usize, bytes: usize) -> Load {
    Load { commands, bytes, work: commands }
}

#[tokio::test(start_paused = true)]
async fn what_would_be_decided_too_late_is_refused_at_once() {
    let (queue, _receiver) = queue();
    let [alice, bob] = ["alice", "bob"].map(Arc::<str>::from);
    let has_time = |actor: &str, timeout, waited| {
        let [timeout, waited] = [timeout, waited].map(Duration::from_millis);
        queue.has_time(actor, timeout, waited).map_err(|error| error.kind)
    };
    let _place = queue.admit(&alice, load(1_000, 10)).expect("there is room");
    assert_eq!(has_time("alice", 1, 0), Ok(()), "nobody knows how long that takes");
    let begin = Instant::now();
    tokio::time::advance(Duration::from_millis(300)).await;
    queue.speed.decided(load(1_000, 0), begin);
    assert_eq!(has_time("alice", 400, 0), Ok(()));
    assert_eq!(has_time("alice", 399, 0), Err(ErrorKind::Overloaded));
    assert_eq!(has_time("alice", 400, 1), Err(ErrorKind::Overloaded));
    assert_eq!(has_time("bob", 1, 0), Ok(()), "he does not wait for her");
    // They take turns.
    let _his = queue.admit(&bob, load(100, 10)).expect("there is room");
    assert_eq!((has_time("bob", 80, 0), has_time("bob", 79, 0)), (Ok(()), Err(ErrorKind::Overloaded)));
    // One that is about much takes as long as many.
    let _large = queue.admit(&bob, Load { commands: 1, bytes: 10, work: 400 }).expect("there is room");
    assert_eq!((has_time("bob", 400, 0), has_time("bob", 399, 0)), (Ok(()), Err(ErrorKind::Overloaded)));
}

#[tokio::test(start_paused = true)]
async fn who_is_refused_is_put_off_for_as_long_as_a_call_like_those_that_wait_takes() {
    let (queue, _receiver) = queue();
    let pause = |kind| queue.with_retry_after("alice", Error::new(kind, "not now")).pause.as_millis();
    let admit = |commands| queue.admit(&"alice".into(), load(commands, 10)).expect("there is room");
    let (_large, small) = (admit(3_000), admit(1_000));
    assert_eq!(pause(ErrorKind::Overloaded), 0, "nobody knows how long that takes");
    let begin = Instant::now();
    tokio::time::advance(Duration::from_millis(100)).await;
    queue.speed.decided(load(1_000, 0), begin);
    assert_eq!([ErrorKind::Overloaded, ErrorKind::Untried, ErrorKind::Overloaded].map(pause), [200, 0, 400]);
    drop(small);
    assert_eq!(pause(ErrorKind::Overloaded), 700);
}

#[test]
fn what_is_sent_at_once_is_proposed_in_parts_of_bounded_bytes() {
    let requests = |bytes, count| (1..=count).map(|number| asked(number, bytes)).collect();
    assert_eq!(group_of(&requests(10, 5)), 5);
    assert_eq!(group_of(&requests(10, 10_000)), GROUP);
    assert_eq!(group_of(&requests(MAX_COMMAND_BYTES - 1_000, 5)), 2);
    assert_eq!(group_of(&requests(GROUP_BYTES + 1, 2)), 1);
}

#[test]
fn a_group_is_admitted_as_a_whole_or_not_at_all_by_number_and_by_bytes() {
    let (queue, _receiver) = queue();
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Arc::<str>::from);
    let taken = || {
        let taken = queue.taken.lock().expect("not poisoned");
        (taken.all.commands, taken.all.bytes)
    };
    let kind = |result: Result<Place, Error>| result.err().map(|error| error.kind);
    let (most, most_bytes) = (QUEUE / SHARE, QUEUE_BYTES / SHARE);
    let first = queue.admit(&alice, load(most - 10, 1 << 20)).expect("there is room");
    let second = queue.admit(&alice, load(10, 1 << 20)).expect("there is room");
    // One alone does not fill it.
    assert_eq!(kind(queue.admit(&alice, load(1, 1))), Some(ErrorKind::Overloaded));
    let third = queue.admit(&bob, load(most - 5, 1)).expect("there is room for others");
    assert_eq!(kind(queue.admit(&carol, load(6, 1))), Some(ErrorKind::Overloaded));
    assert_eq!(taken(), (QUEUE - 5, (2 << 20) + 1), "nothing of it was admitted");
    drop(second);
    assert_eq!(kind(queue.admit(&alice, load(11, 1))), Some(ErrorKind::Overloaded));
    assert_eq!(kind(queue.admit(&alice, load(1, most_bytes))), Some(ErrorKind::Overloaded));
    drop((first, third));
    assert_eq!(taken(), (0, 0), "room is given back");
    assert_eq!(kind(queue.admit(&alice, load(most, most_bytes))), None);
    assert_eq!(kind(queue.admit(&alice, load(most + 1, 1))), Some(ErrorKind::Invalid));
    assert_eq!(kind(queue.admit(&alice, load(1, most_bytes + 1))), Some(ErrorKind::Invalid));
}

#[tokio::test]
async fn who_waits_for_a_leader_keeps_the_place_in_the_queue() {
    let (queue, mut waiting) = queue();
    let requests: VecDeque<_> = (1..=3).map(|number| asked(number, 10)).collect();
    let taken = || queue.taken.lock().expect("not poisoned").all.commands;
    let place = queue.take_place(requests.iter()).expect("there is room");
    for _ in 0..2 {
        let proposed = queue.propose(requests.clone(), &place, Instant::now() + ATTEMPT, false);
        let refuse = async {
            let group = waiting.recv().await.expect("a group");
            group.answer(Some(Error::unavailable("there is no leader")));
        };
        let (decided, ()) = tokio::join!(proposed, refuse);
        assert_eq!(decided.error.map(|error| error.kind), Some(ErrorKind::Unavailable));
        assert_eq!(taken(), 3);
    }
    drop(place);
    assert_eq!(taken(), 0);
}

/// A group of so many commands of an actor, each of so much work; the first has this number.
fn group_by(actor: &str, first: u64, commands: u64, effort: usize) -> Pending {
    let asked = |number| {
        let request = Request { actor: actor.into(), ..request(number, 1) };
        Arc::new(Asked { prepared: Prepared { request, bytes: vec![0; 10] }, effort })
    };
    pending((first..first + commands).map(asked).collect()).0
}

/// The first command of each group in the next entry.
fn firsts(turns: &mut FairQueue) -> Vec<u64> {
    turns.next(Duration::ZERO).iter().map(|part| part.requests[0].prepared.request.id.time_ms()).collect()
}

#[test]
fn what_is_taken_at_a_time_is_bounded_in_bytes() {
    let mut turns = FairQueue::default();
    let (pending, _answers) = groups(&[(1, MAX_BYTES / 2); 3]);
    pending.into_iter().for_each(|pending| turns.push(pending));
    assert_eq!(firsts(&mut turns), [1, 2]);
    assert_eq!(firsts(&mut turns), [3]);
}

#[test]
fn who_sends_little_does_not_wait_for_who_sends_much() {
    let mut turns = FairQueue::default();
    // However it is sent: many at once, or each alone.
    turns.push(group_by("alice", 1, 3, MAX_COMMANDS));
    (4..1_000).for_each(|number| turns.push(group_by("alice", number, 1, MAX_COMMANDS)));
    let mut parts = turns.next(Duration::ZERO);
    let begun = parts.remove(0);
    assert_eq!((parts.len(), begun.requests.len()), (0, 1), "two have no room in one entry");
    turns.push(group_by("bob", 1_001, 2, 1));
    turns.push(group_by("bob", 1_003, 50, 1));
    turns.push(begun.group);
    // Bob is done before alice goes on, and each stays in order.
    assert_eq!(firsts(&mut turns), [1_001, 1_003]);
    assert_eq!(firsts(&mut turns), [2]);
    turns.push(group_by("carol", 2_001, 50, 1));
    assert_eq!(firsts(&mut turns), [2_001]);
    assert_eq!(firsts(&mut turns), [4]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_gets_short_entries_only_while_another_actor_sends_single_commands() {
    let mut turns = FairQueue::default();
    let mut entry_of = |actor, commands| {
        turns.push(group_by(actor, 1, commands, 1));
        turns.next(Duration::ZERO).iter().map(|part| part.requests.len()).sum::<usize>()
    };
    assert_eq!([entry_of("alice", 1), entry_of("alice", 5_000)], [1, MAX_COMMANDS]);
    assert_eq!([entry_of("bob", 1_000), entry_of("carol", 1), entry_of("alice", 1)], [SHORT_ENTRY, 1, 1]);
    assert_eq!(entry_of("alice", 5_000), SHORT_ENTRY);
    tokio::time::advance(STILL_ACTIVE).await;
    assert_eq!([entry_of("bob", 1_000), entry_of("alice", 5_000)], [1_000, MAX_COMMANDS]);
}

#[tokio::test(start_paused = true)]
async fn short_entries_hold_back_neither_single_commands_nor_a_batch_that_runs_out_of_time() {
    let mut turns = FairQueue::default();
    turns.push(group_by("bob", 1, 1, 1));
    (0..500).for_each(|number| turns.push(group_by("gateway", number, 1, 1)));
    assert_eq!(turns.next(Duration::ZERO).len(), 501);
    let batch = group_by("alice", 1, 1_000, 1);
    tokio::time::advance(ATTEMPT / 2).await;
    turns.push(group_by("bob", 1, 1, 1));
    turns.push(batch);
    assert_eq!(turns.next(Duration::ZERO)[1].requests.len(), 1_000);
}

#[test]
fn who_sends_much_at_once_has_a_turn_however_many_others_send_little() {
    let mut turns = FairQueue::default();
    (1..=2).for_each(|number| turns.push(group_by("alice", number, 1, MAX_COMMANDS)));
    let entries = (1_001..=1_004).map(|number| {
        turns.push(group_by("bob", number, 1, 1));
        firsts(&mut turns)
    });
    assert_eq!(entries.collect::<Vec<_>>(), [vec![1], vec![1_001, 1_002], vec![2], vec![1_003, 1_004]]);
}

#[test]
fn who_comes_beside_one_who_sends_much_is_next() {
    let mut turns = FairQueue::default();
    (1..=3).for_each(|number| turns.push(group_by("alice", number, 1, MAX_COMMANDS)));
    assert_eq!(firsts(&mut turns), [1]);
    turns.push(group_by("bob", 1_001, 1, 1));
    assert_eq!(firsts(&mut turns), [1_001]);
    // Even if others come for the first time again and again.
    let newcomers = (0..20).map(|number| {
        (0..2).for_each(|two| {
            let (name, number) = (format!("new-{number}-{two}"), 2_000 + 2 * number + two);
            turns.push(group_by(&name, number, 1, MAX_COMMANDS));
        });
        firsts(&mut turns)
    });
    assert!(newcomers.flatten().any(|first| first == 2));
}

#[test]
fn what_was_begun_first_goes_on_first() {
    let mut turns = FairQueue::default();
    [1, 101].into_iter().for_each(|first| turns.push(group_by("alice", first, 2, MAX_COMMANDS)));
    let begun: Vec<_> = (0..2).map(|_| turns.next(Duration::ZERO).remove(0).group).collect();
    begun.into_iter().for_each(|group| turns.push(group));
    assert_eq!([firsts(&mut turns), firsts(&mut turns)], [[2], [102]]);
}

#[test]
fn what_came_too_late_is_not_proposed_and_costs_no_turn() {
    let mut turns = FairQueue::default();
    let (mut late, answer) = pending((1..=100).map(|number| asked(number, 10)).collect());
    late.deadline = Instant::now();
    turns.push(late);
    turns.push(group_by("x", 101, 1, MAX_COMMANDS));
    turns.push(group_by("bob", 1_001, 1, MAX_COMMANDS));
    assert_eq!(firsts(&mut turns), [101]);
    assert_eq!(answer.told().error.map(|error| error.kind), Some(ErrorKind::Untried));
    assert_eq!((turns.commands(), firsts(&mut turns), turns.commands()), (1, vec![1_001], 0));
}

#[test]
fn nobody_pays_for_what_was_long_ago() {
    let mut turns = FairQueue::default();
    turns.push(group_by("alice", 1, 100, 1));
    assert_eq!(firsts(&mut turns), [1]);
    turns.push(group_by("alice", 101, 1, 1));
    turns.push(group_by("bob", 1_001, 1, 1));
    assert_eq!(firsts(&mut turns), [101, 1_001]);
}

#[test]
fn a_command_larger_than_a_log_entry_may_be_is_refused() {
    assert_eq!(check_size(&batch::encoded(&request(1, MAX_COMMAND_BYTES - 1_000))), Ok(()));
    let error = check_size(&batch::encoded(&request(1, MAX_COMMAND_BYTES))).expect_err("it is too large");
    assert_eq!(error.kind, ErrorKind::Invalid);
    assert!(error.problem.contains("4194304"), "{error}");
    // What is packed must be taken for one when it comes back.
    const { assert!(MAX_COMMAND_BYTES + MAX_BYTES <= batch::LARGEST) };
}

#[tokio::test(start_paused = true)]
async fn what_has_waited_until_its_answer_would_be_late_makes_room_for_what_has_not() {
    let kinds = async |waited: Duration, entry: Duration| {
        let (group, Answer(_, mut answer)) = pending([asked(1, 10)].into());
        let mut turns = FairQueue::default();
        turns.push(group);
        tokio::time::advance(waited).await;
        let parts = turns.next(entry);
        (parts.len(), answer.try_recv().ok().flatten().map(|error| error.kind))
    };
    assert_eq!(kinds(ATTEMPT * 3 / 4, ATTEMPT / 4).await, (1, None));
    assert_eq!(kinds(ATTEMPT * 3 / 4, ATTEMPT / 3).await, (0, Some(ErrorKind::Overloaded)));
    assert_eq!(kinds(ATTEMPT / 2, ATTEMPT * 100).await, (1, None), "it has half of its time");
    assert_eq!(kinds(ATTEMPT, Duration::ZERO).await, (0, Some(ErrorKind::Untried)));
}

/// How long one command is kept back, if an entry of two is answered at once and `later` more commands follow.
async fn lingering(is_in_flight: bool, later: u64) -> (Duration, usize) {
    let (slots, began) = (tokio::sync::Semaphore::new(1), Instant::now());
    let in_flight = is_in_flight.then(|| slots.try_acquire().expect("it is free"));
    let (mut turns, (sender, mut waiting)) = (FairQueue::default(), mpsc::unbounded_channel());
    turns.push(group_by("a", 1, 1, 1));
    let last = Some(batcher::Proposed { at: began, commands: 2 });
    let callers = async {
        drop(in_flight);
        for number in 0..later {
            yield_now().await;
            yield_now().await;
            assert!(sender.send(group_by("a", 2 + number, 1, 1)).is_ok());
        }
    };
    tokio::join!(batcher::gather(&mut turns, &mut waiting, &slots, last), callers);
    (began.elapsed(), turns.commands())
}

#[tokio::test(start_paused = true)]
async fn an_entry_lingers_only_behind_another_and_only_for_as_many_commands_as_that_had() {
    assert_eq!(lingering(false, 2).await, (Duration::ZERO, 1));
    assert_eq!(lingering(true, 2).await, (Duration::ZERO, 3));
    assert_eq!(lingering(true, 1).await, (batcher::LINGER, 2));
}

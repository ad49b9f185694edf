//! An abridged block against the events in full. The model does the same with random commands of all kinds.

use quorate_ledger as ledger;
use quorate_ledger::{RequestId, State};
use quorate_proto::v1;

use super::*;
use crate::batch::Prepared;
use crate::command::Message;
use crate::event::stored::Stored;
use crate::event::{Position, write_entry};
use crate::{batch, block, command};

const NOW: u64 = 1_767_225_600_000;

fn scope(path: &str) -> Message {
    Message::CreateScope(v1::CreateScopeRequest { path: path.into(), ..Default::default() })
}

fn request(lines: &[(&str, &str, &str)]) -> v1::ReserveRequest {
    let line = |&(scope, resource, amount): &(&str, &str, &str)| v1::Line {
        scope: scope.into(),
        resource: resource.into(),
        amount: amount.into(),
        ..Default::default()
    };
    v1::ReserveRequest { lines: lines.iter().map(line).collect(), ..Default::default() }
}

fn reserve(scope: &str, resource: &str, amount: &str) -> Message {
    Message::Reserve(request(&[(scope, resource, amount)]))
}

/// A tree with room for much of `whole` and of `cents`.
fn tree() -> State {
    let mut commands: Vec<_> = ["acme", "acme/ml", "acme/web", "acme/ml/anna"].map(scope).into();
    for (name, decimals) in [("whole", 0), ("cents", 2)] {
        let kind = v1::ResourceKind::Capacity.into();
        let resource = Some(v1::Resource { name: name.into(), unit: "units".into(), decimals, kind });
        commands
            .push(Message::RegisterResource(v1::RegisterResourceRequest { resource, ..Default::default() }));
        let limit = Some(v1::Limit { limit: Some(v1::limit::Limit::Amount("1000000000000000000".into())) });
        let policy = Some(v1::Policy { limit, ..Default::default() });
        let quota =
            v1::SetQuotaRequest { scope: "acme".into(), resource: name.into(), policy, ..Default::default() };
        commands.push(Message::SetQuota(Box::new(quota)));
    }
    let mut state = State::default();
    entry(&mut state, commands);
    state
}

/// The block of the next entry, abridged and in full. All of its commands are granted, and both say the same.
fn entry(state: &mut State, commands: Vec<Message>) -> (Vec<u8>, Vec<u8>) {
    let time = NOW + 1_000 * state.revision();
    let request = |(number, message): (u128, Message)| {
        // Ids mostly rise, and sometimes go back.
        let id = RequestId::made_at(time, number ^ 4);
        Prepared::new(id, "anna".into(), "why".into(), command::decode(message).expect("a command")).request
    };
    let requests: Vec<_> = (0..).zip(commands).map(request).collect();
    let (commands, position) = (batch::commands(&requests), Position { term: 2, index: 300 });
    let ledger::Applied { events, outcomes } = ledger::apply(state, time, &requests);
    assert_eq!(outcomes.iter().find(|outcome| outcome.verdict.is_err()), None);
    let mut entry = AbridgedEntry::new(requests.len(), position)
        .at_version(state.version())
        .with_hold_offset(state.epoch().hold_offset());
    entry.add(&events, &requests, &commands);
    let (abridged, full) =
        (entry.finish().expect("events"), write_entry(&events, &requests, &commands, position));
    assert!(block::in_full(&abridged).expect("a block") == full, "the events come back as others");
    let mut reader = Reader::of(&abridged).expect("a block").expect("it is abridged");
    for event in block::events(&full).expect("a block") {
        let (mut seen, mut told) = (Vec::new(), Vec::new());
        let gist = reader.read(&mut Vec::new(), &mut seen).expect("an event");
        let whole = Stored::new(event).and_then(|event| event.gist(&mut told)).expect("an event");
        // As text: numbers that are equal may have more or fewer zeros.
        assert_eq!(format!("{seen:?}"), format!("{told:?}"));
        assert_eq!(
            (gist.revision, gist.time, gist.happened()),
            (whole.revision, whole.time, whole.happened())
        );
    }
    (abridged, full)
}

#[test]
fn holds_after_a_restore_are_abridged_as_well() {
    let mut state = tree();
    let many = || vec![reserve("acme/ml", "whole", "1"); 100];
    let (before, _) = entry(&mut state, many());
    state.start_epoch(NOW, NOW, ledger::event::EpochCause::Restore);
    let (after, _) = entry(&mut state, many());
    assert!(after.len() < before.len() + 32, "{} bytes instead of {}", after.len(), before.len());
}

#[test]
fn keyed_events_are_abridged_only_from_version_15() {
    let mut state = tree();
    let [old, new] = [14, 15].map(|version| {
        entry(
            &mut state,
            vec![Message::UpgradeCluster(v1::UpgradeClusterRequest { version, ..Default::default() })],
        );
        let keyed = |number| v1::ReserveRequest {
            key: format!("{version}-{number}"),
            ..request(&[("acme/ml/anna", "cents", "1.5")])
        };
        entry(&mut state, (0..100).map(keyed).map(Message::Reserve).collect()).0
    });
    assert_eq!([old[0], new[0]], [ABRIDGED, WITH_TRAILERS]);
    assert!(new.len() < old.len() / 2, "{} of {} bytes", new.len(), old.len());
}

/// An entry with something of everything that the form has.
fn varied() -> (Vec<u8>, Vec<u8>) {
    let mut state = tree();
    let brief = v1::ReserveRequest { ttl_ms: Some(1), ..request(&[("acme/ml", "whole", "7")]) };
    entry(&mut state, vec![Message::Reserve(brief), reserve("acme/ml/anna", "cents", "1.50")]);
    let hold_id = state.revision();
    let two = request(&[("acme/web", "cents", "0.5"), ("acme/ml/anna", "whole", "300")]);
    let moved = v1::MoveScopeRequest {
        path: "acme/ml/anna".into(),
        to: "acme/web/anna".into(),
        ..Default::default()
    };
    let commands = vec![
        reserve("acme/ml/anna", "whole", "1"),
        Message::Reserve(v1::ReserveRequest { job: "train".into(), commit: true, ..two }),
        Message::Commit(v1::CommitRequest { hold_id, ..Default::default() }),
        Message::Release(v1::ReleaseRequest { hold_id, ..Default::default() }),
        // The same account under another name, and more units than 64 bits have.
        Message::MoveScope(moved),
        reserve("acme/web/anna", "whole", "1"),
        reserve("acme/web", "cents", "900000000000000000"),
        reserve("acme/web/anna", "whole", "2"),
    ];
    entry(&mut state, commands)
}

#[test]
fn a_block_that_was_stored_once_gives_the_same_events_for_ever() {
    let folder = std::path::Path::new("../../tests/fuzz/corpus/event_block");
    let kept = |name| std::fs::read(folder.join(name)).expect("a kept block");
    // Both are kept: what writes numbers is shared with whatever they could be compared with today.
    assert_eq!(block::in_full(&kept("abridged")).expect("a block"), kept("abridged-in-full"));
    assert_eq!(varied().1, kept("abridged-in-full"));
}

#[test]
fn reservations_take_less_than_a_third() {
    let (abridged, full) = entry(&mut tree(), vec![reserve("acme/ml/anna", "whole", "1"); 500]);
    assert!(abridged.len() < full.len() / 3, "{} of {} bytes", abridged.len(), full.len());
}

#[test]
fn more_accounts_than_a_writer_can_number_come_back_too() {
    let mut state = tree();
    let paths: Vec<_> = (0..66_000).map(|number| format!("acme/web/{number}")).collect();
    entry(&mut state, paths.iter().map(|path| scope(path)).collect());
    let lines: Vec<_> = paths.iter().map(|path| (path.as_str(), "whole", "1")).collect();
    entry(&mut state, lines.chunks(64).map(|lines| Message::Reserve(request(lines))).collect());
}

#[test]
fn a_damaged_block_is_corrupt_or_has_other_events() {
    let (abridged, full) = varied();
    let events = block::events(&full).expect("a block").len();
    // Between two events a cut cannot be seen here; the revisions that follow tell of it.
    let unseen = (1..abridged.len()).filter(|cut| block::in_full(&abridged[..*cut]).is_ok());
    assert_eq!(unseen.count(), events);
    for position in 0..abridged.len() {
        let mut damaged = abridged.clone();
        damaged[position] ^= 0xFF;
        assert!(!block::in_full(&damaged).is_ok_and(|block| block == full), "byte {position}");
    }
}

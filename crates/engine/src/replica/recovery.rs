//! From the state store back to the state: the rows of the last checkpoint, and the event blocks
//! since. The Raft log does the rest.

use std::ops::RangeBounds;

use quorate_codec::rows::loader::Rows;
use quorate_codec::{Corrupt, event, keys, local};
use quorate_ledger::{Event, LogTime, ResourceId, Revision, State};
use quorate_proto::storage::v1 as storage;
use quorate_store::{Read, Space, StateStore, StoreError};

use super::entry::{EntryId, LogPosition};
use super::events::visit_from;
use super::records;
use super::write_behind::Behind;

/// What a state store holds.
#[derive(Debug)]
pub struct AppliedState {
    /// The ledger.
    pub state: State,
    /// Rows of it that are to follow.
    pub(super) behind: Behind,
    pub(super) draft: Option<super::checkpoint::Draft>,
    /// No stored row is of this hold or a later one. The maximum while that is unknown.
    pub(super) first_unstored_hold: quorate_ledger::HoldId,
    /// Whether rows lie under the keys of an earlier program, until the next checkpoint.
    pub(super) has_outdated_keys: bool,
    /// The last log entry and the last membership that are in it.
    pub position: LogPosition,
    /// The log time of the last entry that is in it; never behind that of its last event.
    pub time: LogTime,
    /// What a restored or recovered cluster was made from.
    pub lineage: Option<storage::Lineage>,
    /// The former members, ascending.
    pub(super) removed_nodes: Vec<u64>,
}

/// Why the state cannot be recovered: a fault of this node.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The engine failed.
    #[error("recover the state: {0}")]
    Store(#[from] StoreError),
    /// What it holds cannot be understood.
    #[error("recover the state: {0}; this node's data is damaged: replace the node")]
    Corrupt(#[from] Corrupt),
}

/// Loads the rows and folds the events after them.
pub fn load(store: &dyn StateStore) -> Result<AppliedState, RecoveryError> {
    let (mut state, behind, has_outdated_keys) = load_rows(store)?;
    fold_events(store, &mut state)?;
    let Some(bytes) = store.get(Space::Meta, keys::APPLIED)? else {
        if state.revision() != 0 {
            return Err(Corrupt::new("the state", "it has events but does not say how far it came").into());
        }
        let position = LogPosition::default();
        return Ok(AppliedState {
            state,
            behind,
            draft: None,
            first_unstored_hold: u64::MAX,
            has_outdated_keys,
            position,
            time: 0,
            lineage: None,
            removed_nodes: Vec::new(),
        });
    };
    let applied: storage::Applied = local::message("the applied record", &bytes)?;
    if applied.revision != state.revision() {
        let problem =
            format!("it says revision {}, its events end at {}", applied.revision, state.revision());
        return Err(Corrupt::new("the applied record", problem).into());
    }
    Ok(AppliedState {
        draft: None,
        first_unstored_hold: u64::MAX,
        time: applied.log_time_ms.max(state.time()),
        lineage: applied.lineage,
        removed_nodes: applied.removed_nodes.clone(),
        state,
        behind,
        has_outdated_keys,
        position: position_of(applied)?,
    })
}

/// The last log entry and the last membership in a store.
pub(super) fn position(store: &dyn Read) -> Result<LogPosition, RecoveryError> {
    let Some(bytes) = store.get(Space::Meta, keys::APPLIED)? else { return Ok(LogPosition::default()) };
    Ok(position_of(local::message("the applied record", &bytes)?)?)
}

fn position_of(applied: storage::Applied) -> Result<LogPosition, Corrupt> {
    let last_applied = applied.log_id.map(EntryId::decode).transpose()?;
    Ok(LogPosition { last_applied, membership: applied.membership })
}

/// The revision of the rows of the last checkpoint; `None` when there was none yet.
pub(super) fn revision_of_rows(store: &dyn StateStore) -> Result<Option<Revision>, RecoveryError> {
    const WHAT: &str = "the checkpoint";
    let Some(bytes) = store.get(Space::Meta, keys::CHECKPOINT)? else {
        return Ok(None);
    };
    let revision = keys::number(local::payload(WHAT, &bytes)?);
    revision.map(Some).ok_or_else(|| Corrupt::new(WHAT, "it is no number").into())
}

/// The rows of the last checkpoint; the empty ledger when there was none yet. And whether any has an outdated key.
fn load_rows(store: &dyn StateStore) -> Result<(State, Behind, bool), RecoveryError> {
    let Some(revision) = revision_of_rows(store)? else {
        return Ok(Default::default());
    };
    let (behind, counted) = Behind::read(store)?;
    let mut rows = Rows::new(counted);
    let (mut has_outdated_keys, mut problem) = (false, None);
    records::scan(store, records::WITH_REQUESTS, keys::ROWS.0, keys::ROWS.1, &mut |key, value| {
        has_outdated_keys |= keys::is_outdated(key);
        problem = rows.add(value).err();
        problem.is_none()
    })?;
    if let Some(corrupt) = problem {
        return Err(corrupt.into());
    }
    let state = rows.finish_some(usize::MAX, revision)?;
    Ok((state.expect("there are not so many scopes"), behind, has_outdated_keys))
}

fn fold_events(store: &dyn StateStore, state: &mut State) -> Result<(), RecoveryError> {
    let mut problem = None;
    let from = keys::block(state.revision() + 1);
    visit_from(store, &from, &mut |block| {
        problem = fold_block(state, &block, &(..), State::evolve).err();
        problem.is_none()
    })?;
    problem.map_or(Ok(()), |corrupt| Err(corrupt.into()))
}

/// Folds those events of a block that are wanted: the next ones.
pub(super) fn fold_block(
    state: &mut State,
    value: &[u8],
    wanted: &impl RangeBounds<Revision>,
    fold: fn(&mut State, &Event),
) -> Result<(), Corrupt> {
    let block: storage::EventBlock = local::message("an event block", value)?;
    for message in block.events.into_iter().filter(|message| wanted.contains(&message.revision)) {
        let decimals =
            |id: ResourceId| state.resources().get(id.0 as usize).map(|resource| resource.decimals);
        let event = event::decode(message, &decimals)?;
        if event.revision != state.revision() + 1 {
            let problem = format!("{} follows {}", event.revision, state.revision());
            return Err(Corrupt::new("the event stream", problem));
        }
        fold(state, &event);
    }
    Ok(())
}

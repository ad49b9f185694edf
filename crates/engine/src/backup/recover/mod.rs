//! From the data directory of a survivor to a cluster of that node alone.

mod plan;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::Config;
use quorate_ledger::{LogTime, Revision};
use quorate_proto::v1;
use quorate_store::Opened;
use quorate_store::rocks::RocksStore;

pub use self::plan::Plan;
use super::{BackupError, restore};
use crate::backup::ownership::LedgerId;
use crate::projection::proofs::Tree;
use crate::raft::bootstrap::{Bootstrap, Stopped, Survey};
use crate::raft::identity::Identity;
use crate::raft::{Log, Member, NodeId, bootstrap};
use crate::replica::Replica;

/// Marks a directory until its recovery is complete.
const VERB: &str = "quorate recover";

/// A stopped node, locked against being started. Until [`Survivor::recover`] nothing is changed, but that a damaged
/// log is copied aside and cut at the damage.
pub struct Survivor {
    node: Stopped,
    stores: Opened,
    me: (NodeId, Member),
    others: BTreeMap<NodeId, Member>,
    voters: BTreeSet<NodeId>,
    time: LogTime,
    /// What its own disk has lost of the log.
    pub damage: Option<String>,
}

/// How far a survivor has come.
#[derive(Debug, Clone, Copy)]
pub struct Standing {
    pub revision: Revision,
    /// Of the last entry of its log.
    pub time: LogTime,
    pub epoch: u64,
    /// The term and the index of that entry.
    pub last_log: (u64, u64),
    /// Log entries that it has received and not applied.
    pub unapplied: u64,
}

impl Survivor {
    pub async fn open(config: &Config) -> Result<Self, BackupError> {
        let refused = |problem: &str| {
            BackupError::Refused(format!("the data directory {} {problem}", config.data_dir.display()))
        };
        // Opening would make one.
        if !config.data_dir.join("FORMAT").exists() {
            return Err(refused("holds no node's data; to begin from a backup, run: quorate backup restore"));
        }
        let (stores, damage) = RocksStore::new(config.data_dir.clone()).salvage()?;
        if bootstrap::unfinished(&*stores.log)?.is_some_and(|verb| verb == restore::VERB) {
            return Err(refused("holds an interrupted restore; empty it, and restore again"));
        }
        let identity = Identity { cluster: config.cluster.clone(), node_id: config.node_id };
        identity.owns(&*stores.log).map_err(|error| BackupError::Refused(error.to_string()))?;
        let node = Stopped {
            replica: Replica::open(stores.state.clone()).map_err(BackupError::failed)?,
            log: Log::open(stores.log.clone()).map_err(BackupError::failed)?,
        };
        let Survey { members: mut others, voters, time } =
            node.survey().await.map_err(BackupError::failed)?;
        if others.is_empty() {
            return Err(refused("never belonged to a cluster: there is nothing to recover"));
        }
        let recorded = others.remove(&config.node_id);
        let configured = config.members.iter().find(|member| member.node_id == config.node_id);
        // Where it was last: a changed entry in `members` moves it when it starts.
        let Some(me) = recorded.or_else(|| configured.map(super::member)) else {
            return Err(refused("does not record this node's addresses; name it in `members`"));
        };
        Ok(Self { node, stores, me: (config.node_id, me), others, voters, time, damage })
    }

    /// The other members, as far as it knows.
    pub fn others(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.others.iter().map(|(id, member)| (*id, member.client_address.as_str()))
    }

    /// Whether these nodes can elect a leader by themselves.
    pub fn is_quorum(&self, nodes: impl Iterator<Item = NodeId>) -> bool {
        nodes.filter(|id| self.voters.contains(id)).count() * 2 > self.voters.len()
    }

    /// Its place in the archive, once its epoch has begun.
    pub fn lineage(&self) -> Option<u64> {
        self.node.replica.epochs().get().folder()
    }

    /// `None` if its event tree is empty.
    pub fn ledger(&self) -> Result<Option<LedgerId>, BackupError> {
        let tree = Tree::open(&*self.stores.state).map_err(BackupError::failed)?;
        (tree.size() > 0).then(|| tree.root(1).map(LedgerId::of).map_err(BackupError::failed)).transpose()
    }

    pub fn standing(&self) -> Standing {
        let replica = &self.node.replica;
        let (time, unapplied) = (self.time.max(replica.log_time()), self.node.unapplied().count() as u64);
        let last_log = self.node.log.last_position();
        let state = replica.read();
        Standing { revision: state.revision(), time, epoch: state.epoch_count(), last_log, unapplied }
    }

    /// Returns where the old epoch ends. If it is interrupted, the node does not start until it is run again.
    pub async fn recover(self, plan: &Plan) -> Result<Standing, BackupError> {
        bootstrap::begin(&self.stores, VERB).await?;
        let after = self.node.apply(plan.kept.clone()).await.map_err(BackupError::failed)?;
        let standing = Standing { time: self.node.replica.log_time(), ..self.standing() };
        let Standing { revision, time, epoch, .. } = standing;
        // The members tell it from what another survivor would make.
        let (cause, history, members) = (v1::EpochCause::Recovery, Vec::new(), BTreeMap::from([self.me]));
        // The record is written together with the cut, so it does not depend on the release that starts the node.
        let record = plan.record();
        let missing_through =
            self.node.replica.epochs().get().lineage.map_or(0, |lineage| lineage.missing_through);
        Bootstrap { revision, time, after, epoch: epoch + 1, cause, history, members, missing_through }
            .write(&self.stores, record.as_deref().map(|reason| (&plan.epoch_started, reason)))
            .await?;
        Ok(standing)
    }
}

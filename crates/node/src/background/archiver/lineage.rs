//! This cluster's place in the archive.

use std::collections::BTreeMap;

use quorate_engine::archive::lineage::Lineage;
use quorate_engine::archive::{Archive, ArchiveError};
use quorate_ledger::Revision;

use super::{Archiver, deadline};
use crate::archive::fetch;
use crate::proofs::Claim;

impl Archiver {
    /// Restored members have no key until the leader has reached them.
    pub(super) fn awaited_members(&self) -> BTreeMap<u64, String> {
        let others = self.context.voters().into_iter().filter(|id| *id != self.context.id);
        let keyless = |id| {
            Some((id, self.context.member(id).filter(|member| member.verifier_key.is_empty())?.peer_address))
        };
        others.filter_map(keyless).collect()
    }

    /// Also says whether the archive has that manifest.
    pub(super) async fn lineage(&self, archive: &Archive, id: u64) -> Result<(Lineage, bool), ArchiveError> {
        if id == 0 {
            return Ok((Lineage::default(), true));
        }
        let stored = archive.manifest(id).await?;
        let inherits = match &stored {
            Some(stored) => stored.inherits.clone(),
            None => self.ancestors(archive).await?,
        };
        let lineage = Lineage { id, inherits, awaits: self.awaited_members() };
        let is_stored = stored.as_ref() == Some(&lineage);
        Ok((lineage, is_stored))
    }

    /// The epochs that an earlier release began have gone on in lineage 0, which their segments show by their roots.
    async fn ancestors(&self, archive: &Archive) -> Result<BTreeMap<u64, Revision>, ArchiveError> {
        let epochs = self.context.replica.epochs().get().begun.clone();
        let mut ancestors: BTreeMap<_, _> = epochs.iter().take(1).map(|epoch| (0, epoch.first - 1)).collect();
        let (top, revision) =
            (archive.list(&Lineage::default()).await?, self.context.progress.borrow().revision);
        // Waits for the event tree.
        self.prover.proof(Claim::Edge(0), Some(revision), deadline()).await?;
        for (epoch, next) in epochs.iter().zip(epochs.iter().skip(1)) {
            let is_at_top = match top.from(epoch.first).iter().rfind(|name| name.last < next.first) {
                Some(&name) => match self.tree.tree_head(name.last)? {
                    (size, root) if size == name.last => root == fetch(archive, name).await?.root,
                    // Its leaves are pruned, so it was archived somewhere.
                    _ => archive.manifest(epoch.id).await?.is_none(),
                },
                None => false,
            };
            ancestors.insert(if is_at_top { 0 } else { epoch.id }, next.first - 1);
        }
        Ok(ancestors)
    }
}

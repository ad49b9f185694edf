//! Keeps the nodes of different epochs apart: their logs have the same indexes and other content.
//!
//! The lineage travels as a suffix of the cluster's name.

use crate::replica::epoch::Epochs;

const SEPARATOR: char = '@';

/// `@EPOCH.FINGERPRINT.ID` after a restore or a recovery. The id is 0 until the epoch has begun on this node.
pub(super) fn suffix(epochs: &Epochs) -> Option<String> {
    let lineage = epochs.lineage?;
    Some(format!("{SEPARATOR}{}.{}.{}", lineage.epoch, lineage.fingerprint, epoch_id(epochs)))
}

/// The name alone, and its suffix.
pub(super) fn split(qualified: &str) -> (&str, &str) {
    qualified.split_once(SEPARATOR).unwrap_or((qualified, "0.0.0"))
}

/// Why this node does not talk to a caller with this suffix, if it does not.
pub(super) fn refusal(suffix: &str, epochs: &Epochs, me: u64, from: &str) -> Option<String> {
    let numbers = suffix.split('.').map(str::parse).collect::<Result<Vec<u64>, _>>();
    let Ok(&[epoch, fingerprint, id]) = numbers.as_deref() else {
        return Some(format!("node {from} names its epoch {suffix:?}, which is none"));
    };
    if !epochs.has_state {
        return None;
    }
    let (ours, our_id) = (epochs.lineage.unwrap_or_default(), epoch_id(epochs));
    if epoch != ours.epoch {
        return Some(format!(
            "node {from} is in epoch {epoch} and node {me} in epoch {}: one of them is left over from before a restore \
             or a recovery; stop that one, and add a node with a new id and an empty data directory",
            ours.epoch
        ));
    }
    let is_other_restore = id != 0 && our_id != 0 && id != our_id;
    (fingerprint != ours.fingerprint || is_other_restore).then(|| {
        format!(
            "nodes {from} and {me} come from different restores or recoveries; restore every member from the same \
             backup, to the same revision, with the same `members`"
        )
    })
}

fn epoch_id(epochs: &Epochs) -> u64 {
    if epochs.is_pending() { 0 } else { epochs.id_at(u64::MAX) }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::state::Epoch;
    use quorate_proto::storage::v1::Lineage;

    use super::*;

    fn restored(fingerprint: u64, id: Option<u64>) -> Epochs {
        let lineage = Some(Lineage { epoch: 1, fingerprint, ..Lineage::default() });
        Epochs { has_state: true, lineage, begun: Vec::from_iter(id.map(|id| Epoch { id, first: 5 })) }
    }

    fn refused(caller: &Epochs, callee: &Epochs) -> Option<String> {
        let name = format!("main{}", suffix(caller).unwrap_or_default());
        let (cluster, suffix) = split(&name);
        assert_eq!(cluster, "main");
        refusal(suffix, callee, 1, "2")
    }

    #[test]
    fn only_nodes_of_one_restore_talk_to_each_other() {
        let original = Epochs { has_state: true, ..Epochs::default() };
        let (pending, begun) = (restored(7, None), restored(7, Some(100)));
        assert_eq!(suffix(&original), None);
        for (caller, callee) in
            [(&original, &original), (&pending, &begun), (&begun, &pending), (&begun, &begun)]
        {
            assert_eq!(refused(caller, callee), None);
        }
        assert_eq!(refused(&begun, &Epochs::default()), None, "an empty node joins any");
        assert!(refused(&original, &begun).is_some_and(|why| why.contains("node 2 is in epoch 0")));
        assert!(refused(&pending, &original).is_some_and(|why| why.contains("node 1 in epoch 0")));
        for other in [restored(8, None), restored(7, Some(101))] {
            assert!(refused(&other, &begun).is_some_and(|why| why.contains("different restores")));
        }
        assert!(refusal("1.x", &begun, 1, "2").is_some());
    }
}

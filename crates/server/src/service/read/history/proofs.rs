//! Checkpoints and proofs: what shows to others what the ledger decided.

use quorate_ledger::Malformed;
use quorate_node::proofs::Claim;
use quorate_proto::v1;
use quorate_proto::v1::get_proof_request::Of;

use crate::service::{Caller, Failure, Service};

impl Service {
    pub(in crate::service) async fn get_checkpoint(
        &self,
        caller: &Caller,
        request: v1::GetCheckpointRequest,
    ) -> Result<v1::GetCheckpointResponse, Failure> {
        let (checkpoint, note) = match request.local {
            true => self.node.local_checkpoint(caller.deadline).await?,
            false => self.node.checkpoint(caller.deadline).await?,
        };
        Ok(v1::GetCheckpointResponse {
            note,
            size: checkpoint.size,
            root: checkpoint.root.0.to_vec(),
            log_time_ms: checkpoint.time,
            state_digest: checkpoint.state.to_string(),
            verifier_key: self.node.verifier_key(),
        })
    }

    pub(in crate::service) async fn get_proof(
        &self,
        caller: &Caller,
        request: v1::GetProofRequest,
    ) -> Result<v1::GetProofResponse, Failure> {
        let v1::GetProofRequest { of, size } = request;
        let claim = match of {
            Some(Of::Revision(revision)) => Claim::Includes(revision),
            Some(Of::OldSize(size)) => Claim::Extends(size),
            Some(Of::EdgeSize(size)) => Claim::Edge(size),
            None => {
                let problem = "is missing: say a revision, an old_size or an edge_size";
                return Err(Failure::from(Malformed::new("of", problem)));
            }
        };
        let size = (size > 0).then_some(size);
        let proof = self.node.proof(claim, size, caller.deadline).await?;
        let subject =
            |wanted: bool| proof.subject.filter(|_| wanted).map(|hash| hash.0.to_vec()).unwrap_or_default();
        Ok(v1::GetProofResponse {
            hashes: proof.hashes.iter().map(|hash| hash.0.to_vec()).collect(),
            size: proof.size,
            root: proof.root.0.to_vec(),
            leaf_hash: subject(matches!(claim, Claim::Includes(_))),
            old_root: subject(matches!(claim, Claim::Extends(_))),
        })
    }
}

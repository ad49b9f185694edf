//! Signed states, from which an audit begins instead of at the first event.

use std::sync::Arc;

use quorate_base::long_work::offload;
use quorate_base::read_pool::proceed;
use quorate_codec::digest::StateDigest;
use quorate_codec::proof::signed_note::{self, Checkpoint};
use quorate_codec::rows;
use quorate_engine::archive::{PARTIAL, StateWriter};
use quorate_ledger::{LogTime, State};
use quorate_proto::v1;
use tokio::time::Instant;

use super::proofs::Claim;
use super::{Error, ErrorKind, Node};

impl Node {
    /// The newest state from before a time that an event follows; no parts if there is none.
    pub async fn signed_state(
        &self,
        before: LogTime,
        deadline: Instant,
    ) -> Result<Vec<v1::StatePart>, Error> {
        self.linearize(deadline).await?;
        let before = before.min(self.state().time());
        match self.reads.state_before(before, deadline).await {
            Ok(state) if state.revision() == 0 => Ok(Vec::new()),
            Ok(state) => self.sign(&state, deadline).await,
            Err(Error { kind: ErrorKind::Compacted { .. }, .. }) => {
                let Some(archive) = &self.context.archive else { return Ok(Vec::new()) };
                let history = archive.history()?;
                let Some(name) = history.listing.continued_snapshots().rfind(|name| name.time < before)
                else {
                    return Ok(Vec::new());
                };
                // A download outlives its caller, and must still count.
                let turn = Arc::clone(&archive.download).lock_owned().await;
                offload(move || (history.state(name), turn).0).await.map_err(Error::refused)
            }
            Err(error) => Err(error),
        }
    }

    async fn sign(&self, state: &State, deadline: Instant) -> Result<Vec<v1::StatePart>, Error> {
        let (size, time) = (state.revision(), state.time());
        let root = self.proof(Claim::Edge(0), Some(size), deadline).await?.root;
        let (mut writer, mut digest) = (StateWriter::default(), StateDigest::begin());
        for row in state.rows() {
            if !proceed() {
                return Err(Error::unavailable("the read was cancelled"));
            }
            let record = rows::encode([&row]);
            digest.add(&record).map_err(Error::bug)?;
            writer.push(record);
        }
        let origin = signed_note::origin(self.cluster()) + PARTIAL;
        let note = self
            .prover
            .signer
            .sign(&Checkpoint { origin, size, root, time, state: digest.finish() }.to_string());
        Ok(writer.finish(size, note, self.verifier_key()))
    }
}

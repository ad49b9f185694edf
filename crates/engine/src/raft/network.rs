//! The calling side of Raft between nodes.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::ready;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};
use quorate_codec::sha256::Sha256;
use quorate_proto::peer::v1 as peer;
use quorate_proto::peer::v1::raft_client::RaftClient;
use quorate_store as store;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::acknowledged::Acknowledged;
use super::fault::Faults;
use super::liveness::{Liveness, NO_QUORUM};
use super::pace::with_next_entry;
use super::peers::{MAX_MESSAGE_BYTES, PeerChannel, Peers, Purpose, explain};
use super::purge::{KeptFrom, SentLog, Snapshots};
use super::snapshot::SnapshotData;
use super::types::{Member, NodeId, SnapshotMeta, TypeConfig, Vote};
use super::{Log, election, wire};

/// How much of a snapshot is sent at a time.
const CHUNK_BYTES: usize = 1 << 20;

type RpcResult<T> = Result<T, RPCError<TypeConfig>>;

/// Makes the clients of the consensus engine.
pub struct Factory {
    peers: Arc<Peers>,
    faults: Faults,
    acknowledged: Acknowledged,
    snapshots: Snapshots,
    log_end: watch::Receiver<Option<u64>>,
    kept_from: KeptFrom,
    liveness: Liveness,
}

impl Factory {
    /// On the connections of this node, which is told where its log ends and from where on it is kept, and
    /// notes whom it sends snapshots.
    pub(super) fn new(
        peers: Arc<Peers>,
        faults: Faults,
        log: &Log,
        snapshots: Snapshots,
        kept_from: KeptFrom,
    ) -> Self {
        let (acknowledged, log_end, liveness) = (Acknowledged::default(), log.end(), log.liveness.clone());
        Self { peers, faults, acknowledged, snapshots, log_end, kept_from, liveness }
    }

    fn client(&mut self, target: NodeId, node: &Member, purpose: Purpose) -> Network {
        Network {
            peers: Arc::clone(&self.peers),
            faults: self.faults.clone(),
            acknowledged: self.acknowledged.clone(),
            snapshots: self.snapshots.clone(),
            log_end: self.log_end.clone(),
            kept_from: self.kept_from.clone(),
            target,
            member: node.clone(),
            purpose,
            liveness: self.liveness.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Factory {
    type Network = Network;

    async fn new_client(&mut self, target: NodeId, node: &Member) -> Network {
        self.client(target, node, Purpose::Replication)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Member) -> Network {
        self.client(target, node, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Member) -> Network {
        self.client(target, node, Purpose::Snapshot)
    }
}

/// Calls one node.
pub struct Network {
    peers: Arc<Peers>,
    faults: Faults,
    acknowledged: Acknowledged,
    snapshots: Snapshots,
    log_end: watch::Receiver<Option<u64>>,
    kept_from: KeptFrom,
    target: NodeId,
    member: Member,
    purpose: Purpose,
    liveness: Liveness,
}

/// Whatever went wrong, the peer could not be reached: the engine then waits before it tries
/// again.
fn unreachable(status: &Status) -> Unreachable<TypeConfig> {
    Unreachable::from_string(format!("{:?}: {}", status.code(), status.message()))
}

fn nonsense(error: impl std::fmt::Display) -> Status {
    Status::internal(format!("the answer of the node makes no sense: {error}"))
}

impl Network {
    fn client(&self, purpose: Purpose) -> RpcResult<RaftClient<PeerChannel>> {
        let channel =
            self.peers.channel(self.target, &self.member, purpose).map_err(|status| unreachable(&status))?;
        Ok(RaftClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Returns the receiver's vote.
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig, SnapshotData>,
        timeout: Duration,
    ) -> RpcResult<Vote> {
        let SnapshotData::Made(files) = snapshot.snapshot else {
            let status = Status::internal("a received snapshot is installed, not sent on");
            return Err(unreachable(&status).into());
        };
        let mut client = self.client(self.purpose)?;
        let (meta, faults) = (snapshot.meta, self.faults.clone());
        let sending = self.snapshots.sending(self.target);
        // Local corruption must not spread to another node.
        if let Err(error) = files.verify().await {
            let status = Status::internal(format!("the snapshot is damaged: {error}"));
            faults.report(error);
            return Err(unreachable(&status).into());
        }
        let (took, taken) = watch::channel(Instant::now());
        let chunks = chunks(&vote, &meta, files, faults).inspect(move |_| {
            took.send_replace(Instant::now());
        });
        let reply = while_taken(taken, timeout, client.install_snapshot(chunks)).await?;
        let vote = wire::decode_vote(reply.vote).map_err(|error| unreachable(&nonsense(error)))?;
        sending.taken();
        Ok(vote)
    }

    /// Waits for longer than openraft suggests: it uses late answers too, and keepalive detects a dead peer sooner.
    async fn answer<T>(
        &self,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> RpcResult<T> {
        let limit = self.liveness.lock().lease + election::SLACK;
        let late = |_| Err(Status::deadline_exceeded(format!("no answer within {limit:?}")));
        self.note(tokio::time::timeout(limit, call).await.unwrap_or_else(late))
    }

    fn note<T>(&self, answer: Result<tonic::Response<T>, Status>) -> RpcResult<T> {
        let failures = &mut self.liveness.lock().failures;
        match &answer {
            Ok(_) => failures.remove(&self.target),
            Err(status) => failures.insert(self.target, explain(status)),
        };
        Ok(answer.map_err(|status| unreachable(&status))?.into_inner())
    }
}

impl RaftNetworkV2<TypeConfig> for Network {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<AppendResult<TypeConfig>> {
        let mut client = self.client(self.purpose)?;
        let mut message = tonic::Request::new(wire::encode_append(&request));
        self.acknowledged.tell(self.target, &request.vote, &mut message);
        // Entries go by stream: only heartbeats come here.
        if self.liveness.lock().lacks_quorum {
            message.metadata_mut().insert(NO_QUORUM, 1.into());
        }
        let reply = self.answer(client.append(message)).await?;
        let result = wire::decode_append_result(reply).map_err(|error| unreachable(&nonsense(error)))?;
        if let Ok(accepted) = &result {
            self.acknowledged.note(self.target, &request.vote, *accepted);
        }
        Ok(result.map_err(Into::into))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        if self.purpose == Purpose::Heartbeat {
            // One call per beat instead of one stream per beat.
            return stream_append_sequential(self, input, option);
        }
        let opened = async move {
            let mut input = Box::pin(with_next_entry(input, self.log_end.clone()));
            // The call's metadata depends on the vote of the first request.
            let Some(first) = input.next().await else {
                let nothing: BoxStream<'s, _> = Box::pin(stream::empty());
                return Ok(nothing);
            };
            let (target, vote, acknowledged) = (self.target, first.vote, self.acknowledged.clone());
            let sent = SentLog::new(target, first.prev_log_id, self.snapshots.clone());
            let requests =
                stream::once(ready(first)).chain(input).map(|request| wire::encode_append(&request));
            let mut requests = tonic::Request::new(requests);
            acknowledged.tell(target, &vote, &mut requests);
            let mut client = self.client(self.purpose)?;
            // No deadline: the call may queue behind the data of an earlier stream.
            let replies = self.note(client.stream_append(requests).await)?;
            let results = replies.map(move |reply| match reply {
                Ok(reply) => {
                    let result = wire::decode_append_result(reply);
                    if let Ok(Ok(accepted)) = &result {
                        acknowledged.note(target, &vote, *accepted);
                    }
                    Ok(result.map_err(|error| unreachable(&nonsense(error)))?.map_err(Into::into))
                }
                Err(status) => Err(unreachable(&status).into()),
            });
            let results: BoxStream<'s, _> = Box::pin(sent.while_kept(results, self.kept_from.clone()));
            Ok(results)
        };
        opened.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let mut client = self.client(Purpose::Heartbeat)?;
        self.liveness.note_election();
        let reply = self.answer(client.vote(wire::encode_vote_request(&request))).await?;
        wire::decode_vote_reply(reply).map_err(|error| unreachable(&nonsense(error)).into())
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<VoteResponse<TypeConfig>> {
        let mut client = self.client(Purpose::Heartbeat)?;
        let reply = self.answer(client.pre_vote(wire::encode_vote_request(&request))).await?;
        wire::decode_vote_reply(reply).map_err(|error| unreachable(&nonsense(error)).into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: openraft::alias::SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(closed.into()),
            reply = self.send_snapshot(vote, snapshot, option.soft_ttl()) => Ok(SnapshotResponse::new(reply?)),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<TypeConfig>> {
        let mut client = self.client(Purpose::Heartbeat)?;
        let reply = self.answer(client.transfer_leader(wire::encode_transfer(&request))).await?;
        wire::decode_transfer_reply(reply).map_err(|error| unreachable(&nonsense(error)).into())
    }
}

/// Bounds how long a call may take after the last part of it was taken: however large a snapshot is, it arrives.
async fn while_taken<T>(
    taken: watch::Receiver<Instant>,
    limit: Duration,
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> RpcResult<T> {
    let silence = async {
        loop {
            let until = *taken.borrow() + limit;
            if until <= Instant::now() {
                return;
            }
            sleep_until(until).await;
        }
    };
    tokio::select! {
        answer = call => match answer {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => Err(unreachable(&status).into()),
        },
        () = silence => {
            let problem = format!("nothing of the snapshot was taken for {limit:?}");
            Err(unreachable(&Status::deadline_exceeded(problem)).into())
        }
    }
}

/// Where sending a snapshot stands.
struct Sending {
    files: Arc<dyn store::Snapshot>,
    file: usize,
    offset: u64,
    hasher: Sha256,
}

/// A snapshot as messages. A file that cannot be read is a fault of this node; the stream ends
/// early then, and the receiver refuses what it has.
fn chunks(
    vote: &Vote,
    meta: &SnapshotMeta,
    files: Arc<dyn store::Snapshot>,
    faults: Faults,
) -> impl Stream<Item = peer::SnapshotChunk> + Send + 'static {
    let header = peer::SnapshotHeader {
        vote: Some(wire::encode_vote(vote)),
        last_log_id: meta.last_log_id.map(wire::encode_log_id),
        last_membership: Some(wire::encode_stored_membership(&meta.last_membership)),
        files: files
            .files()
            .iter()
            .map(|file| peer::SnapshotFile { name: file.name.clone(), size: file.size })
            .collect(),
    };
    let header = peer::SnapshotChunk { part: Some(peer::snapshot_chunk::Part::Header(header)) };
    let sending = Sending { files, file: 0, offset: 0, hasher: Sha256::default() };
    let contents = stream::unfold((sending, faults), |(mut sending, faults)| async move {
        match sending.next() {
            Ok(chunk) => {
                let part = peer::snapshot_chunk::Part::Chunk(chunk?);
                Some((peer::SnapshotChunk { part: Some(part) }, (sending, faults)))
            }
            Err(error) => {
                faults.report(error);
                None
            }
        }
    });
    stream::once(ready(header)).chain(contents)
}

impl Sending {
    fn next(&mut self) -> Result<Option<peer::FileChunk>, store::StoreError> {
        let Some(file) = self.files.files().get(self.file) else {
            return Ok(None);
        };
        let data = self.files.read(self.file, self.offset, CHUNK_BYTES)?;
        let (position, offset) = (self.file, self.offset);
        self.hasher.update(&data);
        self.offset += data.len() as u64;
        let mut digest = Vec::new();
        if self.offset >= file.size {
            digest = std::mem::take(&mut self.hasher).finish().to_vec();
            self.file += 1;
            self.offset = 0;
        } else if data.is_empty() {
            return Err(store::StoreError::new("read the snapshot", format!("{} ended early", file.name)));
        }
        let file = u32::try_from(position).expect("fewer than 2^32 files");
        Ok(Some(peer::FileChunk { file, offset, data, digest }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_may_take_long_as_long_as_it_is_taken() {
        let limit = Duration::from_secs(60);
        let (took, taken) = watch::channel(Instant::now());
        let call = async {
            for _ in 0..10 {
                tokio::time::sleep(limit / 2).await;
                took.send_replace(Instant::now());
            }
            Ok(tonic::Response::new(1))
        };
        assert_eq!(while_taken(taken.clone(), limit, call).await.expect("it arrives"), 1);
        let begin = Instant::now();
        let never = std::future::pending::<Result<tonic::Response<()>, Status>>();
        while_taken(taken, limit, never).await.expect_err("nobody takes it");
        assert_eq!(begin.elapsed(), limit);
    }
}

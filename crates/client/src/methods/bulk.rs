//! Many commands in one call, and commands for as long as a stream is open.

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _};
use prost::Message as _;
use quorate_proto::v1::*;
use tokio::sync::mpsc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Status, Streaming};
use uuid::Uuid;

use super::{call, encoded};
use crate::identity::number_commands;
use crate::retry::{Repeat, was_not_reached, words};
use crate::{Client, ClientError, rejection_of, version};

impl Client {
    /// Many commands in one call: all or nothing when the message is `atomic`, each on its own
    /// otherwise. What is atomic can be asked for with `validate_only`, and needs no id then.
    ///
    /// An atomic batch is identified by `request_id`. In an independent one it is the base of the
    /// ids of those commands that have none, by their position: the same message under the same id
    /// is the same batch, and each command takes effect once however often it is sent.
    pub async fn batch(
        &self,
        request_id: Uuid,
        mut message: BatchRequest,
    ) -> Result<BatchResponse, ClientError> {
        if message.atomic && message.validate_only {
            return call!(self, Repeat::Read, ledger.batch, message);
        }
        self.check_fields(&message).await?;
        if message.atomic {
            message.request_id = request_id.to_string();
        } else {
            number_commands(request_id, 0, &mut message.commands);
        }
        self.batch_encoded(request_id, message.encode_to_vec().into()).await
    }

    /// [`Client::batch`] for a message that is encoded already: a `BatchRequest` that is no question, with
    /// a request id wherever one belongs. `request_id` is the one that an unknown outcome is told with. Its
    /// fields are not checked against the cluster version.
    pub async fn batch_encoded(
        &self,
        request_id: Uuid,
        message: Bytes,
    ) -> Result<BatchResponse, ClientError> {
        // Thousands of commands are encoded once and not for each try.
        let path = PathAndQuery::from_static("/quorate.v1.Ledger/Batch");
        let send = |channel, request| encoded::unary(channel, path.clone(), request);
        self.call(Repeat::Command(request_id), message, send).await
    }

    /// Opens a stream of commands to one node. Each command carries its own request id.
    ///
    /// The stream is not repeated: when it ends early, open another and send every command again
    /// that has no result yet. Those that were decided before say so.
    pub async fn submit(
        &self,
        commands: impl Stream<Item = BatchCommand> + Send + 'static,
    ) -> Result<Submission, ClientError> {
        self.require(version::COMMANDS, self.deadline()).await?;
        let nodes = &self.inner.nodes;
        let node = self.node_to_ask();
        let (sender, checks) = mpsc::unbounded_channel();
        let request = self.request_without_deadline(checked(commands.boxed(), self.clone(), sender));
        match super::ledger(nodes.channel(node)).submit(request).await {
            Ok(response) => {
                Ok(Submission { results: response.into_inner(), checks, client: self.clone(), node })
            }
            Err(status) => Err(self.broken(node, status)),
        }
    }

    fn broken(&self, node: usize, status: Status) -> ClientError {
        if let Some(rejection) = rejection_of(&status) {
            return ClientError::Rejected { status, rejection: Some(Box::new(rejection)) };
        }
        let nodes = &self.inner.nodes;
        let last = format!("{}: {}", nodes.address(node), words(&status));
        nodes.turn_from(node);
        if was_not_reached(&status) {
            ClientError::Unavailable { last }
        } else {
            ClientError::Unknown { request_id: None, last }
        }
    }
}

type VersionCheck = Result<(), Box<ClientError>>;

/// The commands, each after its version check. The stream ends at the first check that gets no answer.
fn checked(
    commands: BoxStream<'static, BatchCommand>,
    client: Client,
    checks: mpsc::UnboundedSender<VersionCheck>,
) -> impl Stream<Item = BatchCommand> + Send + 'static {
    stream::unfold((commands, client, checks), |(mut commands, client, checks)| async move {
        let mut command = commands.next().await?;
        let check = client.check_fields(&command).await.map_err(Box::new);
        let is_outage = check.as_ref().is_err_and(|error| refusal(error).is_none());
        if check.is_err() {
            // The node refuses an empty command, which keeps the results in order.
            command.command = None;
        }
        checks.send(check).ok()?;
        (!is_outage).then_some((command, (commands, client, checks)))
    })
}

/// The results of a stream of commands, in the order of the commands.
#[derive(Debug)]
pub struct Submission {
    results: Streaming<BatchResult>,
    checks: mpsc::UnboundedReceiver<VersionCheck>,
    client: Client,
    node: usize,
}

impl Submission {
    /// The next result; none when the commands have ended and all results were given.
    ///
    /// # Errors
    ///
    /// [`ClientError::Unknown`] when the stream broke: what became of the commands without a result
    /// is learned by sending them again.
    pub async fn next(&mut self) -> Result<Option<BatchResult>, ClientError> {
        let result = self.results.message().await.map_err(|status| self.client.broken(self.node, status))?;
        let Ok(Err(error)) = self.checks.try_recv() else { return Ok(result) };
        match result.zip(refusal(&error)) {
            Some((result, refusal)) => Ok(Some(BatchResult { tag: result.tag, ..refusal })),
            None => Err(*error),
        }
    }
}

/// The result of a command that is too new for the cluster, as a node that knows its fields would give it.
fn refusal(error: &ClientError) -> Option<BatchResult> {
    let ClientError::Rejected { status, rejection: Some(rejection) } = error else { return None };
    let Some(rejection::Reason::PreconditionFailed(failed)) = &rejection.reason else { return None };
    Some(BatchResult {
        code: status.code().into(),
        message: status.message().to_owned(),
        reason: failed.reason.clone(),
        result: Some(batch_result::Result::Rejection(rejection.clone())),
        ..Default::default()
    })
}

//! One method per RPC: takes the message of a command and names the arguments of a read, and says
//! whether the call may be repeated.
//!
//! A command is given its request_id apart from its message, and whatever the message says in that
//! place is replaced: the id is the retry identity, and belongs to the call. A command with
//! `validate_only` changes nothing; it is repeated like a read and needs no id.
//!
//! Knows nothing of nodes, deadlines or failures.

mod archive;
mod backup;
mod bulk;
mod cluster;
mod encoded;
mod generated;
mod keys;
mod ledger;
mod plans;
mod reads;
mod reconcile;
mod watch;

use quorate_proto::v1::auth_client::AuthClient;
use quorate_proto::v1::automation_client::AutomationClient;
use quorate_proto::v1::cluster_client::ClusterClient;
use quorate_proto::v1::events_client::EventsClient;
use quorate_proto::v1::insight_client::InsightClient;
use quorate_proto::v1::ledger_client::LedgerClient;
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::quotas_client::QuotasClient;
use quorate_proto::v1::what_if_client::WhatIfClient;
use tonic::transport::Channel;

pub use self::backup::Backup;
pub use self::bulk::Submission;
pub use self::plans::Rollout;
pub use self::watch::Watcher;
use super::DECODE_LIMIT_BYTES;

fn ledger(channel: Channel) -> LedgerClient<Channel> {
    LedgerClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn quotas(channel: Channel) -> QuotasClient<Channel> {
    QuotasClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn query(channel: Channel) -> QueryClient<Channel> {
    QueryClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn events(channel: Channel) -> EventsClient<Channel> {
    EventsClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn insight(channel: Channel) -> InsightClient<Channel> {
    InsightClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn automation(channel: Channel) -> AutomationClient<Channel> {
    AutomationClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn auth(channel: Channel) -> AuthClient<Channel> {
    AuthClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn what_if(channel: Channel) -> WhatIfClient<Channel> {
    WhatIfClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

fn cluster(channel: Channel) -> ClusterClient<Channel> {
    ClusterClient::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES)
}

/// Sends a message with one method of one stub, unless the cluster would ignore one of its fields.
macro_rules! call {
    ($client:expr, $repeat:expr, $stub:ident.$method:ident, $message:expr) => {{
        let (client, message) = (&$client, $message);
        client.check_fields(&message).await?;
        client
            .call(
                $repeat,
                message,
                |channel, request| async move { super::$stub(channel).$method(request).await },
            )
            .await
    }};
}

/// Sends a command that takes effect once however often it is sent.
macro_rules! command {
    ($client:expr, $request_id:expr, $stub:ident.$method:ident, $message:ident) => {{
        $message.request_id = $request_id.to_string();
        $client.check_fields(&$message).await?;
        let send = |channel, request| async move { super::$stub(channel).$method(request).await };
        $client.command($request_id, $message, send).await
    }};
}

/// Sends a command that may also be meant as a question.
macro_rules! command_or_question {
    ($client:expr, $request_id:expr, $stub:ident.$method:ident, $message:ident) => {{
        if $message.validate_only {
            $message.request_id = String::new();
            call!($client, Repeat::Read, $stub.$method, $message)
        } else {
            command!($client, $request_id, $stub.$method, $message)
        }
    }};
}

use call;
use command;
use command_or_question;

//! The public gRPC services: decode, have the node do it, encode.
//!
//! | file | subject |
//! |---|---|
//! | `services` | which service answers a call, and what lies around all of them |
//! | `call` | one command on its way: decoded, decided or only looked at, answered |
//! | `answer` | what was done, as the response of its method |
//! | `ledger`, `batch` | reserving and giving back; many commands at once |
//! | `results` | what became of many commands, encoded |
//! | `quotas` | scopes, policies, templates and plans |
//! | `query`, `events`, `cluster` | reads, the event stream, the nodes |
//! | `usage`, `projections` | what is taken; what is made of the events besides |
//! | `proofs` | checkpoints and proofs of the event tree |
//! | `read` | how new an answer must be |
//! | `page`, `walk` | pages of lists; scopes in order, from any place on |
//! | `status` | the one map from rejections to statuses |
//! | `no_time` | commands that would be decided too late |
//! | `too_large` | messages that are refused before anybody reads them |
//! | `unfinished` | messages of which only a part has come |
//! | `unhurried` | calls that may take long, for which nobody waits |
//!
//! Bad input is refused here with the field named, before anything is proposed.

#[path = "../service/response.rs"]
mod answer;
#[path = "../service/batch.rs"]
mod batch;
#[path = "../service/command.rs"]
mod call;
#[path = "../service/cluster.rs"]
mod cluster;
#[path = "../service/events.rs"]
mod events;
#[path = "grpc/dispatch.rs"]
mod ledger;
#[path = "grpc/load_shed.rs"]
mod no_time;
#[path = "../service/page.rs"]
mod page;
#[path = "../service/projections.rs"]
mod projections;
#[path = "../service/proofs.rs"]
mod proofs;
#[path = "../service/query.rs"]
mod query;
#[path = "../service/quotas.rs"]
mod quotas;
#[path = "../service/read.rs"]
mod read;
#[path = "../service/results.rs"]
mod results;
#[path = "grpc/mod.rs"]
mod services;
#[path = "grpc/status.rs"]
mod status;
#[path = "grpc/size_limit.rs"]
mod too_large;
#[path = "grpc/body_limit.rs"]
mod unfinished;
#[path = "../service/offload.rs"]
mod unhurried;
#[path = "../service/usage.rs"]
mod usage;
#[path = "../service/walk.rs"]
mod walk;

use std::sync::Arc;
use std::time::Duration;

pub use self::services::Services;
use crate::codec::command::sent::SentBefore;
use crate::node::Node;

/// How long a call may take when its client does not say.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// Answers clients.
#[derive(Clone)]
struct Api {
    node: Arc<Node>,
    max_message_bytes: usize,
    sent_before: SentBefore,
}

//! A method of `Client` for every ledger command and query, which takes the request as it is.

use super::rpc::{Kind, Rpc};
use super::{lines, snake_case};

/// These have methods with another name or other arguments, in the client's `methods`.
const HAND_WRITTEN: [&str; 18] = [
    "Renew",
    "Resize",
    "GetScope",
    "ListResources",
    "GetTemplate",
    "ListTemplates",
    "GetDrift",
    "ExportPlan",
    "GetQuota",
    "ListQuotas",
    "GetHold",
    "ListProjections",
    "GetCheckpoint",
    "GetProof",
    "ExportEvents",
    "ListEvents",
    "Status",
    "GetTime",
];

pub fn generate(rpcs: &[Rpc]) -> String {
    let methods = rpcs.iter().filter(|rpc| !HAND_WRITTEN.contains(&rpc.name())).filter_map(method);
    format!("impl Client {{\n{}}}\n", lines(methods, |method| method))
}

fn method(rpc: &Rpc) -> Option<String> {
    let (function, request, response) = (rpc.function(), rpc.request(), rpc.response());
    let stub = format!("{}.{function}", snake_case(rpc.method.parent_service().name()));
    let client = if rpc.is_long_running() { "&self.without_try_timeout()" } else { "self" };
    let read = format!("let client = {client}; call!(client, Repeat::Read, {stub}, message)");
    let (arguments, body) = match rpc.kind {
        Kind::Ledger(_) => {
            let send = if rpc.has_field("validate_only") { "command_or_question" } else { "command" };
            ("request_id: Uuid, mut message", format!("{send}!(self, request_id, {stub}, message)"))
        }
        Kind::Query if rpc.has_field("read") => {
            ("mut message", format!("message.read = message.read.or(self.read()); {read}"))
        }
        Kind::Query => ("message", read),
        // Whether these may be retried is not in the protos.
        Kind::Admin | Kind::Bulk => return None,
    };
    let comment = rpc.comment().unwrap_or_else(|| panic!("the RPC {} has no comment", rpc.name()));
    Some(format!(
        "#[doc = {comment:?}]
        pub async fn {function}(&self, {arguments}: {request}) -> Result<{response}, ClientError> {{ {body} }}"
    ))
}

//! Keeps implementations of the released server traits compiling.
//!
//! Every method has a default body, so a new RPC is no new required method. tonic then boxes all response streams,
//! but the released traits name theirs as associated types: those are put back.

use std::error::Error;
use std::path::Path;

/// Package, trait, RPC and response of each released RPC with a response stream.
const RELEASED_STREAMS: [[&str; 4]; 4] = [
    ["quorate.v1", "Ledger", "Submit", "BatchResult"],
    ["quorate.v1", "Events", "Watch", "WatchResponse"],
    ["quorate.peer.v1", "Raft", "StreamAppend", "AppendReply"],
    ["quorate.peer.v1", "Relay", "Forward", "ForwardReply"],
];

pub fn restore_stream_types(out: &Path) -> Result<(), Box<dyn Error>> {
    for [package, service, rpc, response] in RELEASED_STREAMS {
        let path = out.join(format!("{package}.rs"));
        let opening = format!("pub trait {service}: std::marker::Send + std::marker::Sync + 'static {{");
        let declaration = format!(
            "{opening}
            type {rpc}Stream: tonic::codegen::tokio_stream::Stream<Item = std::result::Result<super::{response}, tonic::Status>>
                + std::marker::Send + 'static;"
        );
        let boxed = format!("BoxStream<super::{response}>");
        let edits = [
            (format!("type ResponseStream = {boxed}"), format!("type ResponseStream = T::{rpc}Stream")),
            (boxed, format!("Self::{rpc}Stream")),
            (opening, declaration),
        ];
        let mut code = std::fs::read_to_string(&path)?;
        for (from, to) in edits {
            if code.matches(&from).count() != 1 {
                return Err(format!("{} does not have `{from}` exactly once", path.display()).into());
            }
            code = code.replace(&from, &to);
        }
        std::fs::write(path, code)?;
    }
    Ok(())
}

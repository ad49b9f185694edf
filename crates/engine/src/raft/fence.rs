//! Fencing: Raft calls pass only between processes that the address book takes for the members.

use std::sync::Arc;

use tonic::service::Interceptor;
use tonic::{Request, Status};

use super::Peers;
use super::address_book::{AddressBook, Incarnation};
use super::types::NodeId;

/// The address that the caller dialed.
pub(super) const DIALED: &str = "quorate-dialed";
/// The caller's node id, incarnation and peer address. Absent from a caller that is no member.
pub(super) const CALLER: &str = "quorate-caller";

pub(super) fn waiting(me: NodeId) -> Status {
    Status::unavailable(format!(
        "node {me} is starting, or waits for the other members to accept its address"
    ))
}

/// The value of [`CALLER`] for this process.
pub(super) fn caller(book: &AddressBook, me: NodeId) -> Option<String> {
    Some(format!("{me} {} {}", book.incarnation(), book.own()?.peer_address))
}

fn parse_caller(text: &str) -> Option<(NodeId, Incarnation, &str)> {
    let mut words = text.splitn(3, ' ');
    Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?, words.next()?))
}

/// Stands behind `Recognize`, which has checked that the call is meant for this node.
#[derive(Clone)]
pub struct Fence {
    peers: Arc<Peers>,
    is_raft: bool,
}

impl Fence {
    pub fn for_raft(peers: &Arc<Peers>) -> Self {
        Self { peers: Arc::clone(peers), is_raft: true }
    }

    /// Refuses nothing: a relayed call neither votes nor acknowledges. It still shows where this process is reached.
    pub fn for_relay(peers: &Arc<Peers>) -> Self {
        Self { peers: Arc::clone(peers), is_raft: false }
    }
}

impl Interceptor for Fence {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let (book, me) = (self.peers.address_book(), self.peers.me());
        let said = |key| request.metadata().get(key).map(|value| value.to_str().unwrap_or_default());
        if let Some(dialed) = said(DIALED) {
            book.reached_at(dialed);
        }
        if !self.is_raft {
            return Ok(request);
        }
        if !book.may_act() {
            return Err(waiting(me));
        }
        if let Some(text) = said(CALLER) {
            let malformed = || Status::unavailable(format!("the header {CALLER} is malformed: {text:?}"));
            let (from, incarnation, address) = parse_caller(text).ok_or_else(malformed)?;
            book.accept(from, incarnation, address).map_err(|known| {
                Status::unavailable(format!(
                    "node {me} knows node {from} at {known}, and the call comes from a process at {address}"
                ))
            })?;
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::net::TcpNet;

    use super::*;
    use crate::raft::address_book::Route;

    #[test]
    fn after_a_move_the_process_at_the_old_address_is_refused() {
        let peers = Peers::new(Arc::new(TcpNet), "main", 1, Default::default());
        assert!(peers.address_book().reroute(2, None, Route { address: "new:1".into(), incarnation: 7 }));
        let call = |mut fence: Fence, caller: &str| {
            let mut request = Request::new(());
            request.metadata_mut().insert(CALLER, caller.parse().expect("ASCII"));
            fence.call(request).map(drop).map_err(|status| status.message().to_owned())
        };
        // The accepted process under its former name, and its successor after a restart.
        for caller in ["2 7 new:1", "2 7 old:1", "2 8 new:1"] {
            assert_eq!(call(Fence::for_raft(&peers), caller), Ok(()), "{caller}");
        }
        for (caller, says) in [("2 6 old:1", "knows node 2 at new:1"), ("2 old:1", "malformed")] {
            let refused = call(Fence::for_raft(&peers), caller);
            assert!(refused.as_ref().is_err_and(|problem| problem.contains(says)), "{refused:?}");
            assert_eq!(call(Fence::for_relay(&peers), caller), Ok(()));
        }
        let other = Route { address: "third:1".into(), incarnation: 9 };
        assert!(!peers.address_book().reroute(2, None, other), "the route has changed meanwhile");
    }
}

//! `stuck-13.tar.gz` is a node of commit f3a006c whose last log entry makes that release panic at every start.
//!
//! Its scope `t` holds 3 of 8 `vcpus`, and was refunded a spend of 10^11 `api_calls`. The last entry is
//! `resource update api_calls --decimals 18`.

use crate::fixture;
use crate::nodes::{unpack, with_nodes};

/// A minute after the last entry.
const STOPPED_MS: u64 = 1_798_464_350_000;

/// The event of each command in the log.
const EVENTS: [&str; 8] = [
    "cluster_upgraded",
    "scope_created",
    "quota_set",
    "reserved",
    "quota_set",
    "reserved",
    "refunded",
    "rejected",
];

#[test]
fn a_node_that_was_stuck_on_its_last_entry_rejects_it_and_loses_nothing() {
    let folder = unpack(&fixture("stuck-13.tar.gz"));
    with_nodes(folder.path(), STOPPED_MS, async |nodes| {
        let events = nodes.ask(0, &["events", "list", "--from", "1"]).await;
        assert_eq!(events.len(), EVENTS.len(), "{events:?}");
        for (event, kind) in events.iter().zip(EVENTS) {
            assert!(event[kind].is_object(), "{event} is not {kind}");
        }
        let rejected = &events[7]["rejected"];
        assert_eq!(rejected["command"], "UpdateResource");
        assert_eq!(rejected["rejection"]["precondition_failed"]["reason"], "DECIMALS_CONFLICT");
        let quota = nodes.ask(0, &["quota", "get", "t", "vcpus"]).await.remove(0);
        assert_eq!(quota["quota"]["counters"]["available"], "5");
        nodes.verify_export(0, &[]).await;
    });
    with_nodes(folder.path(), STOPPED_MS + 3_600_000, async |nodes| {
        nodes.upgrade_from(13).await;
        nodes.command("reserve t:vcpus=5", 0).await;
        nodes.command("reserve t:vcpus=1", 3).await;
        nodes.command("consume t:api_calls=1", 0).await;
        nodes.verify_export(0, &[]).await;
    });
}

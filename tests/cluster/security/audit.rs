//! Audit events of operations outside the ledger.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_recorded_with_its_principal_and_no_client_can_forge_the_event() {
    let (_cluster, admin) = closed(HTTP).await;
    admin.ok("PutRole", json!({"name": "saver", "permissions": ["backups"]})).await;
    let saver = admin.key("nightly", "saver", "/").await;
    saver.ok("CreateBackup", json!({})).await;
    let forged = json!([{"record_operation": {"kind": "OPERATION_KIND_REMOVE_NODE", "node_id": 1}}]);
    for atomic in [false, true] {
        let answer = admin.call("Batch", json!({"commands": forged, "atomic": atomic})).await;
        assert!(answer.body.to_string().contains("leader"), "{answer:?}");
    }
    let query = json!({"from_revision": 1, "filter": {"kinds": ["operation_recorded"]}});
    let page = admin.ok("ListEvents", query).await;
    let [event] = &page["events"].as_array().expect("events")[..] else { panic!("{page}") };
    assert_eq!(event["principal"], "nightly");
    assert_eq!(number(&event["operation_recorded"]["backup_revision"]), number(&event["revision"]) - 1);

    admin.ok("CreateScope", json!({"path": "acme"})).await;
    let tenant = admin.key("tenant", "admin", "acme").await;
    let page = tenant.ok("ListEvents", json!({"from_revision": 1})).await.to_string();
    assert!(page.contains("scope_created") && !page.contains("nightly"), "{page}");
}

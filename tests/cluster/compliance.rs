//! Compliance reports through the program.

use std::fs;

use serde_json::{Value, json};

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings};

/// A cluster in which a rule has given `acme/ml` 2 vCPUs.
async fn with_team() -> (Cluster, Shell) {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    shell.answer("scope update acme --default-template free").await;
    shell.answer("scope create acme/ml").await;
    (cluster, shell)
}

fn file(shell: &Shell, name: &str) -> String {
    shell.directory.path().join(name).to_str().expect("UTF-8").to_owned()
}

fn checks(report: &Value) -> impl Iterator<Item = &Value> {
    report["checks"].as_array().expect("checks").iter()
}

/// The ids of the checks that have a verdict.
fn with_verdict(report: &Value, verdict: &str) -> Value {
    checks(report).filter(|check| check["verdict"] == verdict).map(|check| check["id"].clone()).collect()
}

fn findings(report: &Value, id: &str) -> Vec<Value> {
    let check = checks(report).find(|check| check["id"] == id).expect("the check");
    check["findings"].as_array().expect("findings").clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_violation_fails_its_check_and_names_its_revisions() {
    let (_cluster, shell) = with_team().await;
    let report = shell.json("report compliance acme/ml --from 1d --until 2999-01-01").await;
    assert_eq!(
        [with_verdict(&report, "fail"), with_verdict(&report, "unknown")],
        [json!(["access"]), json!([])]
    );
    assert_eq!(report["window"]["ends_after_checkpoint"], true);
    let changes = findings(&report, "limit_changes");
    let assigned = changes.iter().find(|change| change["resource"] == "vcpus").expect("a change");
    assert_eq!(assigned["source"], "rule");
    assert!(
        assigned["reason"].to_string().contains("rule default of acme assigns template free"),
        "{assigned}"
    );

    let forced = shell.json("reserve acme/ml:vcpus=5 --force").await["hold_id"].take();
    let raised =
        shell.json("quota set acme/ml vcpus 8 --replace --enforcement off --why launch").await["revision"]
            .take();
    let report = shell.json("report compliance acme").await;
    assert_eq!(with_verdict(&report, "pass"), json!(["limit_changes", "retention"]));
    assert_eq!(findings(&report, "forced_grants")[0]["revisions"], json!([forced]));
    assert_eq!(findings(&report, "over_limit")[0]["revisions"], json!([forced, raised]));
    assert_eq!(findings(&report, "enforcement")[0]["revisions"], json!([raised]));
    let change = findings(&report, "limit_changes").pop().expect("a change");
    assert_eq!(json!([change["actor"], change["reason"]]), json!(["alice", "launch"]));
    assert!(change["detail"].to_string().contains("limit from 2 to 8"), "{change}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_export_gives_the_same_bytes_without_a_cluster_and_texts_stay_texts() {
    let (mut cluster, shell) = with_team().await;
    shell.answer("quota set acme/ml vcpus 8 --replace --why =1+<b>&").await;
    let formats = [("html", "=1+&lt;b&gt;&amp;"), ("csv", ",'=1+<b>&\n"), ("json", "\"=1+<b>&\"")];
    for (format, _) in formats {
        let out = file(&shell, &format!("report.{format}"));
        shell.answer(&format!("report compliance acme -o {out} --save-export {out}.export")).await;
    }
    cluster.nodes[0].kill();
    for (format, reason) in formats {
        let out = file(&shell, &format!("report.{format}"));
        let again =
            shell.answer(&format!("report compliance acme --export {out}.export --format {format}")).await;
        assert_eq!(again, fs::read_to_string(&out).expect("the report"));
        assert!(again.contains(reason) && again.contains("not a certification"), "{again}");
    }
    let export = file(&shell, "report.csv.export");
    let offline = format!("report compliance acme --export {export}");
    shell.failure(&format!("{offline} -o {export}"), 2, &["overwrite"]).await;
    let changed = fs::read_to_string(&export).expect("the export").replace("alice", "carol");
    fs::write(&export, changed).expect("written");
    shell.failure(&offline, 1, &["does not verify"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_leaves_no_pass_and_hides_no_violation_that_is_still_proven() {
    let (_cluster, shell) = with_team().await;
    let forced = shell.json("reserve acme/ml:vcpus=5 --force").await["hold_id"].take();
    shell.answer("quota set acme/ml vcpus 6 --replace").await;
    shell.answer(&format!("events compact --through {forced}")).await;
    let report = shell.json("report compliance acme/ml").await;
    assert!(checks(&report).all(|check| check["verdict"] == "unknown"), "{report}");
    assert_eq!(findings(&report, "retention")[0]["kind"], "events_compacted");
    shell.answer("reserve acme/ml:vcpus=5 --force").await;
    let report = shell.json("report compliance acme/ml").await;
    assert_eq!(with_verdict(&report, "fail"), json!(["over_limit", "forced_grants"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn grants_above_the_scope_count_and_a_tenant_gets_no_report() {
    let (_cluster, shell) = with_team().await;
    shell.answer("scope create acme/web").await;
    let flag = |key: Value| format!("--token {}", key["token"].as_str().expect("a token"));
    let admin = flag(shell.json("auth init").await);
    let lead = flag(shell.json(&format!("{admin} auth key create lead --role auditor --scope acme")).await);
    shell.json(&format!("{admin} auth key create neighbour --role viewer --scope acme/web")).await;
    let report = shell.json(&format!("{admin} report compliance acme/ml")).await;
    let grants = findings(&report, "access").into_iter().filter(|finding| finding["kind"] == "grant");
    let grants: Value = grants.map(|grant| json!([grant["scope"], grant["detail"]])).collect();
    assert_eq!(grants, json!([["/", "admin had the role admin"], ["acme", "lead had the role auditor"]]));
    assert!(!report.to_string().contains("neighbour"), "{report}");

    let export = file(&shell, "export");
    shell.failure(&format!("{lead} report compliance acme --save-export {export}"), 6, &["export"]).await;
    for name in ["export", "export.part"] {
        assert!(!shell.directory.path().join(name).exists(), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistyped_scope_or_window_or_a_partial_export_is_an_error() {
    let (_cluster, shell) = with_team().await;
    shell.failure("report compliance acme/m", 1, &["no scope acme/m"]).await;
    shell.failure("report compliance acme//ml", 2, &["acme//ml"]).await;
    shell.failure("report compliance acme --from 1h --until 2h", 2, &["window is empty"]).await;
    let part = file(&shell, "part");
    shell.answer(&format!("events export --to 2 -o {part}")).await;
    shell.failure(&format!("report compliance acme --export {part}"), 1, &["without --to"]).await;
}

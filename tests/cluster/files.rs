//! Files as people bring them: tables, manifests, other encodings; and what other programs make of ours.

use std::fs;

use quorate::proto::v1;
use quorate_cli::plan_to_document;

use crate::command_line::Shell;
use crate::harness::{Cluster, Directory};
use crate::imports::single;
use crate::tools;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");

pub fn save(shell: &Shell, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = shell.directory.path().join(name);
    fs::write(&path, content).expect("written");
    path.display().to_string()
}

/// As Windows PowerShell saves what a program prints.
fn utf16(text: &str) -> Vec<u8> {
    format!("\u{feff}{}", text.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Applies a file and returns the notes.
pub async fn apply(shell: &Shell, arguments: &str) -> String {
    let finished = shell.run(&format!("apply -f {arguments}")).await;
    assert_eq!(finished.code, Some(0), "{finished:?}");
    assert_eq!(shell.run(&format!("diff -f {arguments}")).await.code, Some(0), "it is applied");
    finished.stderr
}

pub async fn policy(shell: &Shell, quota: &str) -> serde_json::Value {
    shell.json(&format!("quota get {quota}")).await["quota"]["policy"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_changes_only_what_it_gives_and_refusals_name_their_line() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    assert_eq!(apply(&shell, &format!("{EXAMPLES}/quotas.csv")).await, "");
    let lab = "campus/physics/lab-1 memory_gb";
    let notes = apply(&shell, &save(&shell, "a", utf16("campus/physics/lab-1;memory_gb;600,5\n"))).await;
    assert!(notes.contains("campus/physics/lab-1:memory_gb keeps the settings"), "{notes}");
    let kept = policy(&shell, lab).await;
    assert_eq!((&kept["limit"]["amount"], &kept["soft"]), (&"600.5".into(), &"400".into()));
    let cleared = save(&shell, "b.csv", "scope,resource,limit,soft\nlab-1,memory_gb,8,none\n");
    apply(&shell, &format!("{cleared} --under campus/physics")).await;
    assert_eq!(policy(&shell, lab).await["soft"], "");

    let file = save(&shell, "c.csv", "campus,vcpus,1\n\ncampus/biology,memory_gb,3000\n");
    shell.failure(&format!("apply -f {file}"), 4, &["c.csv:3: "]).await;
    let plan = "scopes:\n- path: campus\n  quotas:\n  - resource: vcpus\n    policy:\n      limit: 1\n      soft: 2\n";
    let file = save(&shell, "d.yaml", plan);
    shell.failure(&format!("diff -f {file}"), 2, &["d.yaml:7: "]).await;
    let file = save(&shell, "e.yaml", "name: t\nquotas:\n- resource: vcpu\n  policy: {limit: 1}\n");
    shell.failure(&format!("template put -f {file}"), 1, &["e.yaml:3: "]).await;
    let file = save(
        &shell,
        "f",
        utf16("{\"create_scope\":{\"path\":\"a\"}}\n\n{\"create_scope\":{\"path\":\"..\"}}\n"),
    );
    for flag in ["", " --atomic"] {
        let finished = shell.run(&format!("batch -f {file}{flag}")).await;
        assert!(finished.code == Some(2) && finished.stderr.contains("f, line 3: "), "{finished:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn manifests_become_quotas_of_their_namespaces() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    let example = format!("{EXAMPLES}/kubernetes/quotas.yaml");
    shell.failure(&format!("apply -f {example}"), 2, &["quotas.yaml:2", "--under"]).await;
    let quota = |spec: &str| {
        format!(
            r#"{{"apiVersion":"v1","kind":"ResourceQuota","metadata":{{"namespace":"ml","managedFields":[{{"f:spec":{{}}}}]}},
                "spec":{spec},"status":{{"hard":{{"pods":"1"}}}}}}"#
        )
    };
    let items = [
        quota(r#"{"hard":{"cpu":"500m","pods":"1k","requests.storage":"1288490188800m"}}"#),
        quota(r#"{"hard":{"pods":"2"},"scopes":["BestEffort"]}"#),
        r#"{"kind":"LimitRange"}"#.to_owned(),
    ];
    let list =
        save(&shell, "list", format!(r#"{{"apiVersion":"v1","items":[{}],"kind":"List"}}"#, items.join(",")));
    let notes = apply(&shell, &format!("{example} -f {list} --under clusters/eu")).await;
    assert!(notes.contains("--count deployments.apps") && notes.contains("skipped a LimitRange"), "{notes}");
    for (quota, limit) in [
        ("ml vcpus", "0.5"),
        ("ml pods", "100"),
        ("ml pods@BestEffort", "2"),
        ("ml memory_gb", "274.877906944"),
        ("ml storage_gb", "1.288490189"),
        ("ml limits.memory", "549755813888"),
        ("ml concurrent_gpus", "8"),
        ("web vcpus", "7.5"),
        ("web count/deployments.apps", "20"),
    ] {
        assert_eq!(
            policy(&shell, &format!("clusters/eu/{quota}")).await["limit"]["amount"],
            limit,
            "{quota}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_verifies_in_another_encoding_and_a_change_is_still_found() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    let checkpoint = save(&shell, "checkpoint", utf16(&(shell.answer("events checkpoint").await + "\n")));
    let export = shell.run("events export").await.stdout;
    let verify =
        |name, bytes: Vec<u8>| format!("verify {} --checkpoint {checkpoint}", save(&shell, name, bytes));
    let report = shell.answer(&verify("plain", export.clone().into_bytes())).await;
    let spaced = format!("\n{}", export.replace('\n', "\n \n"));
    assert_eq!(shell.answer(&verify("saved", utf16(&spaced))).await, report);
    let indent = |line| format!("{:#}\n", serde_json::from_str::<serde_json::Value>(line).expect("JSON"));
    let indented: String = export.lines().map(indent).collect();
    assert_eq!(shell.answer(&verify("indented", indented.into_bytes())).await, report);
    shell.failure(&verify("changed", utf16(&spaced.replace("acme", "acmf"))), 1, &["it was changed"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_file_in_another_encoding_is_refused_with_the_cause() {
    let (_cluster, shell) = single().await;
    let export = save(&shell, "export", shell.run("events export").await.stdout);
    for (verb, code, name, text) in [
        ("apply -f", 2, "quotas.csv", "scope;resource;limit\nPlzeň;vcpus;8\n"),
        ("apply -f", 2, "plan.yaml", "scopes:\n- path: Plzeň\n"),
        ("template put -f", 2, "template.yaml", "name: t\ndescription: Plzeň\n"),
        ("batch -f", 2, "batch.json", "{\"create_scope\":\n{\"path\": \"Plzeň\"}}\n"),
        ("price import -f", 2, "prices.csv", "scope;resource;price\nPlzeň;vcpus;2\n"),
        ("insight forecast --csv", 1, "series.csv", "time;city;value\n2026-01-31;Plzeň;8\n"),
        ("verify", 1, "events.jsonl", "{\n\"header\": {\"origin\": \"Plzeň\"}\n}\n"),
        (&format!("verify {export} --checkpoint"), 2, "checkpoint", "quorate\nPlzeň\n"),
        ("start --config", 1, "node.toml", "node_id = 1\ncluster = \"Plzeň\"\n"),
    ] {
        let windows_1250 = text.chars().map(|c| if c == 'ň' { 0xF2 } else { c as u8 }).collect();
        for (bytes, cause) in [
            (windows_1250, "Windows-1250 or Windows-1252: save the file as UTF-8"),
            (utf16(text).split_off(2), "UTF-16 without a byte order mark"),
            (b"PK\x03\x04\x14\0\x06\0".to_vec(), "save the sheet as CSV UTF-8"),
        ] {
            shell.failure(&format!("{verb} {}", save(&shell, name, bytes)), code, &[cause]).await;
        }
    }
    apply(&shell, &save(&shell, "quotas.csv", utf16("scope;resource;limit\nPlzeň;vcpus;8\n"))).await;
    assert_eq!(policy(&shell, "Plzeň vcpus").await["limit"]["amount"], "8");
}

#[tokio::test]
#[ignore = "needs PyYAML; scripts/check.sh cluster runs it"]
async fn with_tools_pyyaml_reads_what_we_write_as_we_mean_it() {
    let texts = "no|NO|on|Off|y|null|~||1e3|1_000|0o7|0x1f|017|12:30|2026-01-01|<<|=|.inf|0.10|1.000000000000000000001|\
                 a: b|a #b|- a|it's| a|a |*a|4h|Müller|🦀|\u{85}|\u{2028}|a\n\"b\"\\";
    let texts = texts.split('|').map(str::to_owned).chain(["k".repeat(2_000)]);
    let labels = v1::Labels { labels: texts.map(|text| (text.clone(), text)).collect() };
    let scope = v1::PlannedScope { labels: Some(labels.clone()), ..Default::default() };
    let plan = v1::Plan { scopes: vec![scope], ..Default::default() };
    let (directory, text) = (Directory::new(), plan_to_document(&plan).expect("YAML"));
    assert_eq!(quorate_cli::plan_from_document(&text), Ok(plan));
    let file = directory.path().join("plan.yaml");
    fs::write(&file, text).expect("written");
    let script = "import json, sys, yaml; print(json.dumps(yaml.safe_load(open(sys.argv[1], 'rb'))))";
    let (is_done, json) =
        tools::run("python", &["-c".to_owned(), script.to_owned(), file.display().to_string()]).await;
    assert!(is_done, "{json}");
    let read: serde_json::Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(read["scopes"][0]["labels"], serde_json::json!(labels.labels));
}

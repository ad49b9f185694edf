//! Names as people bring them, through every door.

use std::assert_matches;
use std::fs;

use quorate::client::v1::batch_command::Command;
use quorate::client::{new_request_id, v1};

use crate::command_line::Shell;
use crate::harness::{Cluster, Finished, Settings, run};

const NFC: &str = "org/M\u{fc}ller";
const NFD: &str = "org/Mu\u{308}ller";

fn one_node() -> Settings {
    Settings { nodes: 1, ..Settings::default() }
}

/// Runs a verb against one node, with words that may contain spaces.
async fn run_at(cluster: &Cluster, node: usize, shell: &Shell, words: &[&str]) -> Finished {
    let address = cluster.nodes[node].client_address();
    run(&shell.directory, &[&["--endpoints", &address], words].concat()).await
}

fn reservation(scope: &str, job: &str) -> v1::ReserveRequest {
    let line =
        v1::Line { scope: scope.into(), resource: "vcpus".into(), amount: "1".into(), ..Default::default() };
    v1::ReserveRequest { lines: vec![line], job: job.into(), ..Default::default() }
}

fn batch(atomic: bool, commands: impl IntoIterator<Item = Command>) -> v1::BatchRequest {
    let commands = commands.into_iter().map(|command| v1::BatchCommand { tag: 0, command: Some(command) });
    v1::BatchRequest { atomic, commands: commands.collect(), ..Default::default() }
}

fn creation(path: &str) -> Command {
    Command::CreateScope(v1::CreateScopeRequest { path: path.into(), ..Default::default() })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_spelling_of_a_name_is_one_name_on_every_door() {
    let cluster = Cluster::of_three().await;
    let (shell, follower) = (Shell::new(&cluster), cluster.follower().await);
    let client = cluster.client(follower);
    shell.answer("scope create org/").await;
    shell.answer("quota set org vcpus 100").await;
    let words = ["scope", "create", NFD, "--actor", "Jose\u{301}", "--why", "budget — Q3"];
    assert_eq!(run_at(&cluster, follower, &shell, &words).await.code, Some(0));
    let event = shell.json(&format!("events list --scope {NFD}/ --by Jose\u{301}")).await;
    assert_eq!((&event["actor"], &event["reason"]), (&"Jos\u{e9}".into(), &"budget — Q3".into()));
    shell.failure(&format!("scope create {NFC}"), 4, &[NFC]).await;

    let spellings = [(NFD, "j\u{f6}b"), (NFC, "jo\u{308}b")];
    shell.failure(&format!("reserve {NFC}/:vcpus=1"), 2, &["ends with a slash"]).await;
    for atomic in [false, true] {
        let commands = spellings.map(|(scope, job)| Command::Reserve(reservation(scope, job)));
        let results = client.batch(new_request_id(), batch(atomic, commands)).await.expect("results").results;
        assert!(results.iter().all(|result| result.code == 0), "{results:?}");
        let bidi = [Command::Reserve(reservation(NFC, "a\u{202e}"))];
        let refusal = match client.batch(new_request_id(), batch(atomic, bidi)).await {
            Ok(response) => response.results[0].message.clone(),
            Err(error) => error.to_string(),
        };
        assert!(refusal.contains("commands[0].reserve.job has the bidirectional"), "{refusal}");
    }
    let holds = shell.json(&format!("hold list {NFD} --job jo\u{308}b")).await;
    assert_eq!(holds["holds"].as_array().map(Vec::len), Some(4), "{holds}");

    // The longest path, and colons where page tokens have theirs.
    shell.answer("resource register nvidia.com/gpu --unit GPU").await;
    shell.answer("quota set org nvidia.com/gpu 8").await;
    let mut paths = vec!["org/a:1".to_owned(), "org/a:1/cn=pat@example.org".to_owned()];
    paths.extend((1..16).map(|depth| format!("org{}", format!("/{}", "€".repeat(85)).repeat(depth))));
    client.batch(new_request_id(), batch(true, paths.iter().map(|path| creation(path)))).await.expect("made");
    for path in [&paths[1], &paths[16]] {
        shell.answer(&format!("reserve {path}:nvidia.com/gpu=1 --job {}", "j".repeat(255))).await;
        shell.failure(&format!("reserve {path}:nvidia.com/gpu=8"), 3, &["short by"]).await;
        assert!(
            shell.answer(&format!("history quota {path} nvidia.com/gpu")).await.contains("nvidia.com/gpu")
        );
    }
    let mut request =
        v1::GetUsageRequest { resource: "nvidia.com/gpu".into(), page_size: 1, ..Default::default() };
    let mut listed = Vec::new();
    while listed.is_empty() || !request.page_token.is_empty() {
        let page = client.get_usage(request.clone()).await.expect("a page");
        listed.extend(page.usages.into_iter().map(|usage| usage.scope));
        request.page_token = page.next_page_token;
    }
    assert_eq!(listed[1..], paths);
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_differs_only_in_letter_case_warns() {
    let cluster = Cluster::form(one_node()).await;
    let shell = Shell::new(&cluster);
    let plan = shell.directory.path().join("plan.yaml");
    fs::write(&plan, "scopes: [{path: acme}, {path: acme/Ä}, {path: acme/ä}]").expect("written");
    let apply = format!("apply -f {}", plan.display());
    for (words, other) in [
        ("scope create acme", None),
        ("scope create ACME --preview", Some("scope acme")),
        ("scope create ACME", Some("scope acme")),
        ("scope create acme/ml", None),
        ("scope move acme/ml acme/ML", None),
        ("scope create acme/web", None),
        ("scope move acme/web acme/Ml", Some("scope acme/ML")),
        ("resource register VCPUs --unit core", Some("resource vcpus")),
        (&apply, Some("scope acme/ä")),
        (&apply, None),
    ] {
        let answer = shell.answer(words).await;
        assert_eq!(answer.matches("warning").count(), usize::from(other.is_some()), "{words}: {answer}");
        assert!(answer.contains(other.unwrap_or_default()), "{words}: {answer}");
    }
    for (atomic, path) in [(false, "Acme"), (true, "aCme")] {
        let commands = batch(atomic, [creation(&format!("{path}2")), creation(path)]);
        let results = cluster.client(0).batch(new_request_id(), commands).await.expect("results").results;
        let Some(v1::batch_result::Result::Scope(made)) = &results[1].result else { panic!("{results:?}") };
        assert_matches!(&made.name_warnings[..], [one] if one.starts_with(&format!("{path} ")), "{made:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quoted_input_neither_reaches_the_terminal_raw_nor_forges_a_line() {
    let cluster = Cluster::form(one_node()).await;
    let shell = Shell::new(&cluster);
    let file = shell.directory.path().join("keys.json");
    fs::write(&file, r#"{"b\u001b[2J\u202e\nerror: second":1}"#).expect("written");
    let (file, word) = (file.to_str().expect("UTF-8"), "b\x1b[2J\u{202e}\nerror: second");
    let verbs: [&[&str]; 7] = [
        &["apply", "-f", file],
        &["batch", "-f", file, "--output", "json"],
        &["apply", "-f", word],
        &["scope", "get", word],
        &["scope", "get", "a", "--actor", word],
        &["reserve", word],
        &[word],
    ];
    for words in verbs {
        let Finished { code, stdout, stderr, .. } = run_at(&cluster, 0, &shell, words).await;
        let all = stdout + &stderr;
        assert_eq!(code, Some(2), "{all}");
        assert!(
            !all.contains(['\x1b', '\u{202e}']) && !all.contains("\nerror: second"),
            "{words:?}: {all:?}"
        );
    }
}

/// The name puts these tests into the step `compat-upgrade`.
mod upgrade {
    use quorate::proto::v1::ledger_client::LedgerClient;

    use super::*;
    use crate::released;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "needs a released program in QUORATE_RELEASED_BIN; run scripts/check.sh compat-upgrade"]
    async fn on_demand_the_text_of_version_12_survives_the_upgrade() {
        let mut cluster = released::single(12).await;
        let shell = Shell::released(&cluster);
        shell.answer("scope create org/ --label note=a\u{202e}b").await;
        shell.answer("quota set org vcpus 100").await;
        let (id, old) = (new_request_id(), reservation("org", "jo\u{308}b"));
        let sent = v1::ReserveRequest { request_id: id.to_string(), ..old.clone() };
        let granted = LedgerClient::new(cluster.nodes[0].channel()).reserve(sent).await;
        let hold = granted.expect("granted").into_inner().hold_id;

        released::replace_all(&mut cluster).await;
        let (shell, client) = (Shell::new(&cluster), cluster.client(0));
        assert_eq!(
            run_at(&cluster, 0, &shell, &["cluster", "upgrade", "--actor", "José"]).await.code,
            Some(0)
        );
        let refused = client.reserve(id, old).await.expect_err("its text is normalised now");
        assert!(refused.to_string().contains("used for another command"), "{refused}");
        assert_eq!(shell.json("hold list --job jo\u{308}b").await["holds"][0]["hold_id"], hold);
        shell.failure("scope create org/a --label note=a\u{202e}b", 2, &["bidirectional"]).await;
        for words in ["scope get org", "scope get org --output json", "export", "events export"] {
            let shown = shell.answer(words).await.to_lowercase();
            assert!(shown.contains(r"a\u202eb") && !shown.contains('\u{202e}'), "{words}: {shown}");
        }
    }
}

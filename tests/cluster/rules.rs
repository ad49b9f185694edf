//! Rules that reach beyond the ledger: what the command line, plans and projections make of them.

use crate::command_line::Shell;
use crate::harness::Cluster;

async fn run_all(shell: &Shell, lines: &[&str]) {
    for words in lines {
        shell.answer(words).await;
    }
}

async fn assert_says(shell: &Shell, words: &str, part: &str) {
    let answer = shell.answer(words).await;
    assert!(answer.contains(part), "{words}: {part:?} is not in {answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_root_keeps_its_holds_and_history() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    run_all(&shell, &["scope create acme", "scope create acme/ml", "quota set acme/ml vcpus 10"]).await;
    run_all(&shell, &["scope create acme-2", "quota set acme-2 vcpus 1"]).await;
    let hold = shell.json("reserve acme/ml:vcpus=7 --consumer trainer").await["hold_id"].clone();
    shell.failure("reserve acme-2:vcpus=4", 3, &[]).await;
    shell.failure("reserve acme/ml:vcpus=4", 3, &[]).await;
    // The read has this denial written; the next one is still in memory.
    assert_says(&shell, "usage denials acme", "acme/ml").await;
    shell.failure("reserve acme/ml:vcpus=4", 3, &[]).await;

    assert_says(&shell, "scope move acme hooli", "moved: scope acme to hooli").await;
    assert_says(&shell, "scope rename hooli initech", "renamed: scope hooli to initech").await;
    let denials = shell.json("usage denials").await["denials"].clone();
    let counts =
        denials.as_array().expect("a list").iter().map(|it| format!("{} {}", it["scope"], it["count"]));
    assert_eq!(counts.collect::<Vec<_>>(), [r#""initech/ml" 2"#, r#""acme-2" 1"#]);
    assert_says(&shell, "usage holders initech vcpus", "trainer").await;
    assert_says(&shell, "history quota initech/ml vcpus", "acme/ml:vcpus=7").await;
    assert_says(&shell, "usage series initech/ml vcpus", " 7").await;
    assert_says(&shell, "events list --scope initech/ml", "renamed root hooli to initech").await;
    assert_says(&shell, "scope rename initech/ml ai", "to initech/ai").await;
    shell.failure("scope rename initech/ai a/b", 2, &["scope move"]).await;
    shell.failure(&format!("commit {hold} initech/ai:vcpus=11"), 3, &["initech/ai"]).await;
    run_all(&shell, &[&format!("commit {hold} initech/ai:vcpus=5"), &format!("release {hold}")]).await;
    assert!(!shell.answer("usage holders initech vcpus").await.contains("trainer"));
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loans_and_corrections_are_shown_as_what_they_are() {
    let cluster = Cluster::of_three().await;
    let shell = Shell::new(&cluster);
    let plan = |name: &str, limit: u32| {
        let path = shell.directory.path().join(name);
        let text = format!(
            "scopes:
  - {{path: org, quotas: [{{resource: vcpus, policy: {{limit: 200, allow_transfer: true}}}}]}}
  - {{path: org/a, quotas: [{{resource: vcpus, policy: {{limit: {limit}}}}}]}}
  - {{path: org/b, quotas: [{{resource: vcpus, policy: {{limit: 50}}}}]}}"
        );
        std::fs::write(&path, text).expect("a writable directory");
        path.display().to_string()
    };
    let (same, more, less) = (plan("same.yaml", 100), plan("more.yaml", 120), plan("less.yaml", 20));
    shell.answer(&format!("apply -f {same}")).await;
    let exported = shell.answer("export org").await;
    shell.answer("quota transfer vcpus org/a org/b 30 --until +1h").await;
    assert_eq!(shell.answer("export org").await, exported);
    assert_says(&shell, &format!("diff -f {same}"), "no difference").await;
    assert_says(&shell, "quota get org/a vcpus", "100, once its loans have returned").await;
    let diff = shell.run(&format!("diff -f {more}")).await.stdout;
    assert!(diff.contains("lasting limit 120, before 100"), "{diff}");
    assert!(shell.run(&format!("diff -f {less}")).await.stdout.contains("went back"));
    shell.answer(&format!("apply -f {less}")).await;
    assert_eq!(shell.json("quota get org/b vcpus").await["quota"]["counters"]["effective_limit"], "50");

    shell.answer("quota set org cost_usd 100").await;
    let hold = shell.json("reserve org:cost_usd=76 --commit --consumer agent").await["hold_id"].clone();
    assert_says(&shell, &format!("resize {hold} org:cost_usd=0.01"), "resized").await;
    assert_says(&shell, &format!("resize {hold} org:cost_usd=0.01"), "nothing to change").await;
    assert_says(&shell, &format!("history hold {hold}"), "correcting its usage: org:cost_usd used -75.99")
        .await;
    for words in ["quota get org cost_usd", "usage holders org cost_usd", "usage series org cost_usd"] {
        assert_says(&shell, words, " 0.01").await;
    }
    shell.answer(&format!("resize {hold} org:cost_usd=0")).await;
    assert!(!shell.answer("usage holders org cost_usd").await.contains("agent"));
    let export = shell.directory.path().join("events.jsonl").display().to_string();
    shell.answer(&format!("events export -o {export}")).await;
    assert_eq!(shell.run(&format!("verify {export}")).await.code, Some(0));
}

//! `insight what-if` through the program.

use crate::command_line::Shell;
use crate::harness::{Cluster, Settings, eventually};

#[tokio::test(flavor = "multi_thread")]
async fn the_verb_names_who_would_have_been_denied_and_what_it_cannot_know() {
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let shell = Shell::new(&cluster);
    shell.answer("scope create acme").await;
    shell.answer("quota set acme memory_gb 10").await;
    shell.answer("quota set acme api_calls 1 --count-denials").await;
    shell.answer("reserve acme:memory_gb=4 --actor ann").await;
    let hold = shell.json("reserve acme:memory_gb=4 --actor bob").await["hold_id"].take();
    shell.failure("consume acme:api_calls=2", 3, &[]).await;
    let file = shell.directory.path().join("plan.yaml");
    let plan = "scopes:\n- {path: acme, quotas: [{resource: memory_gb, policy: {limit: 5Gi}}]}\n";
    std::fs::write(&file, plan).expect("the plan is written");
    let verb = format!("insight what-if -f {} --since 30d", file.display());

    let answer = shell.json(&verb).await;
    assert_eq!(answer["newly_denied"], 1, "{answer}");
    assert_eq!(answer["differences"][0]["actor"], "bob");
    assert_eq!(answer["differences"][0]["sample_revisions"][0], hold);
    let text = eventually("the denial is counted", async || {
        Some(shell.answer(&verb).await).filter(|text| text.contains("only counted"))
    })
    .await;
    assert!(text.contains("bob") && text.contains("retry"), "{text}");
    assert!(shell.answer(&format!("{verb} --until 20d")).await.contains("no events"));
}

//! What the command line says when something is wrong: the user's own words, and what to do.

use crate::harness::{Cluster, Directory, Finished, Node, Settings, eventually, run};

/// Words are split at spaces.
async fn at(address: &str, words: &str) -> Finished {
    let line: Vec<_> = ["--endpoints", address].into_iter().chain(words.split(' ')).collect();
    run(&Directory::new(), &line).await
}

async fn done(address: &str, words: &str) -> String {
    let finished = at(address, words).await;
    assert_eq!(finished.code, Some(0), "{words}: {finished:?}");
    finished.stdout
}

async fn says(address: &str, words: &str, code: i32, said: &str) {
    let finished = at(address, words).await;
    assert!(finished.code == Some(code) && finished.stderr.contains(said), "{words}: {finished:?}");
}

/// The revision in each line of events.
fn revisions(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.split_whitespace().next()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_cannot_decide_says_why_and_what_to_do() {
    let cluster = Cluster::start(Settings::default()).await;
    let first = cluster.nodes[0].client_address();
    let status = at(&first, "cluster status").await;
    assert!(status.stdout.contains("belongs to no cluster yet"), "{status:?}");
    assert!(
        status.stderr.contains("has not been formed; when all members run: quorate cluster init"),
        "{status:?}"
    );

    let mut cluster = cluster.formed().await;
    let peer = cluster.nodes[0].member().peer_address;
    says(
        &peer,
        "scope list",
        1,
        &format!("peer port of node 1, not a client port; clients connect to {first}"),
    )
    .await;
    assert!(at(&peer, "scope list --output json").await.stdout.contains("peer port"));

    let leader = cluster.leader().await;
    let all: Vec<_> = cluster.nodes.iter().map(Node::client_address).collect();
    (0..3).filter(|at| *at != leader).for_each(|at| cluster.nodes[at].kill());
    says(&all[leader], "cluster status", 0, "2 of 3 voters do not answer, so there is no quorum").await;
    for verb in ["scope create acme", "scope list"] {
        eventually("the missing quorum is named", async || {
            let stderr = at(&all.join(","), &format!("{verb} --timeout 700ms")).await.stderr;
            assert!(!stderr.contains("None"), "{stderr}");
            (stderr.contains("majority") && stderr.contains("quorate cluster status")).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_are_named_as_they_were_typed_and_denials_can_be_found() {
    let cluster = Cluster::of_three().await;
    let node = &cluster.nodes[0].client_address();
    for words in ["scope create acme --why budget", "scope create acme/ml", "quota set acme/ml vcpus 4"] {
        done(node, words).await;
    }
    says(node, "reserve acme/ml:vcpus=5", 3, "denied").await;
    done(node, "reserve acme/ml:vcpus=1").await;
    done(node, "scope move acme/ml acme/ai").await;
    says(node, "reserve acme/ai:vcpus=4", 3, "denied").await;
    done(node, "scope create acme/ml").await;
    done(node, "quota set acme/ml vcpus 1").await;

    let past = "quota override acme/ai vcpus 9 --until 2020-01-01T00:00:00Z";
    says(node, past, 2, "error: --until is in the past (the time is now 20").await;
    let ttl = "quota set acme vcpus 4 --default-ttl 2h --max-ttl 1h";
    says(node, ttl, 2, "--default-ttl is 2 h, over --max-ttl of 1 h").await;
    for verb in ["events list --scope", "usage denials", "events tail --until-caught-up --scope"] {
        says(node, &format!("{verb} acme/mll"), 0, "there is no scope acme/mll; did you mean acme/ml?").await;
    }
    says(node, "events list --resource vcpu", 0, "there is no resource vcpu; did you mean vcpus?").await;
    says(node, "quota list acmee", 1, "there is no scope acmee\ndid you mean acme?").await;
    says(node, "events list --kind dennied", 2, "--kind dennied is not a kind of event").await;

    assert!(done(node, "events list --kind created --limit 1").await.contains("why: budget"));
    assert_eq!(revisions(&done(node, "events list --kind Denied").await), ["5", "8"]);
    let history = async |words: &str| done(node, &format!("history quota {words}")).await;
    assert_eq!(revisions(&history("acme/ai vcpus").await), ["4", "6"]);
    assert_eq!(revisions(&history("acme/ai vcpus --denials").await), ["4", "5", "6", "8"]);
    assert_eq!(
        revisions(&history("acme/ai vcpus --denials --newest-first --limit 3").await),
        ["8", "6", "5"]
    );
    // Another scope has the path now.
    assert_eq!(revisions(&history("acme/ml vcpus --denials").await), ["10"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newcomer_gets_one_sentence_and_the_flag_that_helps() {
    let cluster = Cluster::of_three().await;
    let node = &cluster.nodes[0].client_address();
    says(node, "scope create acme/ml/ada", 1, "add --parents").await;
    done(node, "scope create --parents acme/ml/ada --label tier=pro").await;
    done(node, "scope create --parents acme/ml/bob").await;
    assert_eq!(done(node, "scope list --label tier=pro").await.lines().count(), 2);
    says(node, "scope create --parents acme/ml/ada", 4, "error: scope acme/ml/ada already exists").await;

    done(node, "quota set acme memory_gb 20").await;
    done(node, "reserve acme/ml/ada:memory_gb=16 --key first --name notebook").await;
    assert_eq!(
        at(node, "reserve acme/ml/bob:memory_gb=16").await.stderr,
        "denied: acme  memory_gb  hard limit 20, used 0, held 16, requested 16: short by 12; waiting can help\n  \
         to wait: add --wait DURATION\n  \
         to ask for more: quorate increase ask acme memory_gb 32 --reason TEXT\n"
    );
    says(node, "reserve acme:cpu=1", 1, "did you mean vcpus?").await;
    says(node, "release --key first", 2, "use --hold-key").await;
    says(
        node,
        "scope delete acme/ml/ada",
        4,
        "cannot delete acme/ml/ada: it has active holds (16 memory_gb)",
    )
    .await;
    assert!(done(node, "usage view acme").await.contains("used+held"));
    for words in ["events export -o -", "report compliance acme --format json -o -"] {
        assert!(done(node, words).await.starts_with('{'), "{words}");
    }

    done(node, "reserve acme/ml/bob:memory_gb=8 --name queued --wait 1h --no-block").await;
    for name in ["notebook", "queued"] {
        let listed = done(node, &format!("hold list --include-waiters --name {name}")).await;
        assert!(listed.lines().count() == 2 && listed.contains(name), "{listed}");
        assert_eq!(revisions(&done(node, &format!("history job {name}")).await).len(), 1, "{name}");
    }
}

//! Runs every command of the runbook in docs/operations/operations.md, in the situation that it is written for.

use std::collections::{BTreeMap, VecDeque};
use std::fs;

use super::*;
use crate::harness::{Directory, Process};
use crate::wal::Image;

struct Runbook {
    /// The blocks that were not run yet, by symptom.
    blocks: BTreeMap<String, VecDeque<String>>,
    directory: Directory,
}

impl Runbook {
    fn read() -> Self {
        let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/operations/operations.md"))
            .expect("the page");
        let runbook = page.split("\n## ").find(|section| section.starts_with("Runbook")).expect("a runbook");
        let symptom = |part: &str| {
            let block = |rest: &str| rest.split_once("```").expect("a block ends").0.to_owned();
            (
                part.lines().next().expect("a heading").to_owned(),
                part.split("```sh\n").skip(1).map(block).collect(),
            )
        };
        Self { blocks: runbook.split("\n### ").map(symptom).collect(), directory: Directory::new() }
    }

    /// Runs the next block of a symptom against the nodes that are up, and returns what it printed.
    async fn run(&mut self, symptom: &str, cluster: &Cluster, variables: &[(&str, &str)]) -> String {
        let block = self.blocks.get_mut(symptom).and_then(VecDeque::pop_front).expect(symptom);
        let up: Vec<_> = cluster.nodes.iter().filter(|node| node.is_up()).map(Node::client_address).collect();
        let programs = cluster.nodes[0].program().parent().expect("a folder");
        let mut script = format!("set -eu; cd {:?}; export PATH={programs:?}\n", self.directory.path());
        if !up.is_empty() {
            script.push_str(&format!("export QUORATE_ENDPOINTS={}\n", up.join(",")));
        }
        script.extend(variables.iter().map(|(name, value)| format!("{name}={value:?}\n")));
        let output = self.directory.path().join("output");
        drop(fs::remove_file(&output));
        let ended = Process::start(&["sh", "-c", &(script + &block)], &output, &output).end().await;
        let said = fs::read_to_string(&output).expect("the output");
        assert!(ended.success(), "{symptom}:\n{block}{said}");
        said
    }

    /// Starts an empty node, and runs the block that makes it a voter.
    async fn add(&mut self, symptom: &str, cluster: &mut Cluster, id: u64) {
        let mut node = cluster.node(id);
        node.write_config(&cluster.name, &[], &cluster.settings);
        node.start();
        node.told().await;
        let member = node.member();
        let variables =
            [("NEW", &*id.to_string()), ("CLIENT", &member.client_address), ("PEER", &member.peer_address)];
        self.run(symptom, cluster, &variables).await;
        cluster.nodes.push(node);
        cluster.converge().await;
        assert!(cluster.nodes.last().expect("added").told().await.voter);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_of_the_runbook_does_what_it_says() {
    let (mut book, mut cluster) = (Runbook::read(), Cluster::of_three().await);
    furnish(&Shell::new(&cluster)).await;
    reserve(&Shell::new(&cluster), 1).await;
    book.run("A scheduled backup fails", &cluster, &[]).await;

    let symptom = "One node has lost its data";
    drop(cluster.nodes.remove(2));
    cluster.leader().await;
    book.run(symptom, &cluster, &[("OLD", "3")]).await;
    book.add(symptom, &mut cluster, 4).await;
    reserve(&Shell::new(&cluster), 2).await;
    let archive = archive::section(text(&book.directory.path().join("archive")));
    let plain = fs::read(&cluster.nodes[0].config).expect("the configuration");
    archive::configure(&mut cluster, &archive).await;
    archive::archived(&cluster).await;
    fs::write(&cluster.nodes[0].config, plain).expect("written");

    cluster.nodes.truncate(1);
    assert!(book.run("There is no leader", &cluster, &[]).await.contains("unreachable"));
    let symptom = "A majority is gone for good";
    book.run(symptom, &cluster, &[("SURVIVOR", &cluster.nodes[0].client_address())]).await;
    cluster.nodes[0].stop("TERM").await;
    book.run(symptom, &cluster, &[("CONFIG", text(&cluster.nodes[0].config))]).await;
    cluster.start_node(0);
    settled(&cluster).await;
    book.add(symptom, &mut cluster, 5).await;
    assert_eq!(held(&Shell::new(&cluster)).await, "3");

    let symptom = "A change has to be undone";
    let good = cluster.converge().await.0.to_string();
    Shell::new(&cluster).answer("quota delete acme memory_gb").await;
    assert!(book.run(symptom, &cluster, &[]).await.contains("deleted"));
    drop(renew(&mut cluster, &[6]));
    book.run(symptom, &cluster, &[("CONFIG", text(&cluster.nodes[0].config)), ("REVISION", &good)]).await;
    cluster.start_node(0);
    assert_eq!(held(&settled(&cluster).await).await, "3");

    let symptom = "All nodes are lost";
    drop(renew(&mut cluster, &[7]));
    let config = fs::read_to_string(&cluster.nodes[0].config).expect("the configuration");
    fs::write(&cluster.nodes[0].config, format!("{config}\n{archive}")).expect("written");
    book.run(symptom, &cluster, &[("CONFIG", text(&cluster.nodes[0].config))]).await;
    // The archiver's records would disturb the log indexes below.
    fs::write(&cluster.nodes[0].config, config).expect("written");
    cluster.start_node(0);
    assert_eq!(held(&settled(&cluster).await).await, "3");
    assert!(
        book.run("A watch fails with POSITION_LOST", &cluster, &[("REVISION", "5")])
            .await
            .contains("began epoch 1")
    );

    cluster.nodes[0].stop("TERM").await;
    let copy = Image::of(&cluster.nodes[0].data_dir);
    cluster.start_node(0);
    let lost = reserve(&Shell::new(&cluster), 2).await;
    cluster.nodes[0].kill();
    copy.restore();
    book.run("Data directories went back in time", &cluster, &[("CONFIG", text(&cluster.nodes[0].config))])
        .await;
    cluster.start_node(0);
    let shell = Shell::new(&cluster);
    reserve(&shell, 4).await;
    shell.failure(&format!("release {lost}"), 1, &["no hold"]).await;

    // Forced, since this entry does not fail.
    let index = format!("{} --force", stop_with_an_unapplied_reservation(&mut cluster, 8).await);
    let variables = [("CONFIG", text(&cluster.nodes[0].config)), ("INDEX", index.as_str())];
    let symptom = "A log entry stops the nodes";
    assert!(book.run(symptom, &cluster, &variables).await.contains("recorded in event"));
    cluster.start_node(0);
    assert_eq!(held(&shell).await, "7");
    assert!(book.run(symptom, &cluster, &[]).await.contains("left out log entries"));

    book.blocks.retain(|_, blocks| !blocks.is_empty());
    assert!(book.blocks.is_empty(), "never run: {:?}", book.blocks);
}

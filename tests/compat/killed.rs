//! All three nodes of `killed-16/` were killed under load, so today's program decides their last log entries again.

use std::fs;

use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::Value;

use crate::Release;
use crate::data::{assert_extends, check};
use crate::nodes::{Nodes, unpack, with_nodes};

pub const KILLED_16: Release = Release {
    folder: "killed-16",
    format: 16,
    revision: 1_145,
    stopped_ms: 1_799_419_961_000,
    verifier_key: "quorate/released/1+3effbbd0+AQ5mLr9djBHpbHgaMFAIsdF+OJtwZpERX+ah4XNg/rbV",
};

const RETRIES_AT_ONCE: usize = 8;

/// A command with its request id, and the answer that it got before the kill.
#[derive(Deserialize)]
struct Acknowledged {
    args: Vec<String>,
    code: i32,
    stdout: Value,
}

/// A command that was lost would be decided again, and so not be marked as replayed.
async fn retry(nodes: &Nodes, node: usize, command: &Acknowledged) {
    let words: Vec<_> = command.args.iter().map(String::as_str).collect();
    let output = nodes.call(node, &words).await;
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    // A reservation whose hold a later command has ended fails, and names the hold of its first answer.
    let ended = format!("hold {} has ended", command.stdout["hold_id"]);
    if words.contains(&"reserve") && printed["error"]["message"].to_string().contains(&ended) {
        return;
    }
    assert_eq!(output.status.code(), Some(command.code), "{words:?}: {output:?}");
    let at = format!("{words:?}: ");
    if command.code == 0 {
        let mut expected = command.stdout.clone();
        expected["replayed"] = true.into();
        assert_extends(&printed, &expected, &at);
    } else {
        assert!(printed["error"]["message"].to_string().contains("replayed"), "{at}{printed}");
        assert_extends(&printed["error"]["rejection"], &command.stdout["error"]["rejection"], &at);
    }
}

async fn retry_all(nodes: &Nodes, commands: &[Acknowledged]) {
    for (chunk, node) in commands.chunks(RETRIES_AT_ONCE).zip((0..nodes.count()).cycle()) {
        join_all(chunk.iter().map(|command| retry(nodes, node, command))).await;
    }
}

#[test]
fn nodes_that_were_killed_under_load_repeat_every_acknowledged_answer_before_and_after_the_upgrade() {
    let lines = fs::read_to_string(KILLED_16.file("acknowledged.jsonl")).expect("the answers");
    let commands: Vec<_> = lines.lines().map(|line| serde_json::from_str(line).expect("an answer")).collect();
    let folder = unpack(&KILLED_16.file("cluster.tar.gz"));
    with_nodes(folder.path(), KILLED_16.stopped_ms, async |nodes| {
        retry_all(nodes, &commands).await;
        check(nodes, &KILLED_16).await;

        nodes.upgrade_from(KILLED_16.format).await;
        retry_all(nodes, &commands).await;
        check(nodes, &KILLED_16).await;
        nodes.command("scope create later", 0).await;
    });
}

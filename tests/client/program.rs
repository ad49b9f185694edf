//! The command line: what it sends, what it shows, and how it ends.

use std::process::{Child, Command, Output, Stdio};

use quorate::client::{DECODE_LIMIT_BYTES, new_request_id};
use tonic::Status;

use crate::node::{Act, End, HISTORY, MESSAGE_BYTES, Node, caught_up, denial, overloaded, watched};

#[tokio::test]
async fn the_program_tells_the_request_id_when_it_cannot_take_the_answer() {
    let node = Node::start(vec![Act::Large(DECODE_LIMIT_BYTES + 1)]).await;
    let done = quorate(&node, &["reserve", "acme/ml:memory_gb=16", "--output", "json"]).await;
    assert_eq!(done.status.code(), Some(1), "{done:?}");
    let json: serde_json::Value = serde_json::from_slice(&done.stdout).expect("one JSON object");
    assert_eq!(json["error"]["code"], "UNKNOWN_OUTCOME", "{json}");
    assert_eq!(json["error"]["request_id"], node.seen()[0].request_id, "{json}");
}

/// Runs the program against a node.
async fn quorate(node: &Node, arguments: &[&str]) -> Output {
    finished(command(node, arguments).spawn().expect("the program runs")).await
}

/// What became of the program. Waits aside, since the node answers it from this thread.
async fn finished(child: Child) -> Output {
    #[allow(clippy::disallowed_methods)] // A real process, waited for on a real thread.
    let waited = tokio::task::spawn_blocking(move || child.wait_with_output()).await;
    waited.expect("no panic").expect("the program ends")
}

fn command(node: &Node, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["--endpoints", &node.address]).args(arguments).env("USER", "bob");
    for name in ["QUORATE_ENDPOINTS", "QUORATE_OUTPUT", "QUORATE_ACTOR"] {
        command.env_remove(name);
    }
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).expect("UTF-8")
}

#[tokio::test]
async fn the_program_says_what_was_granted_and_names_its_user() {
    let node = Node::start(vec![]).await;
    let done = quorate(&node, &["reserve", "acme/ml:memory_gb=16"]).await;
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert_eq!(text(&done.stdout), "granted: hold 17 at revision 17\n");
    assert_eq!(node.seen()[0].actor.as_deref(), Some("bob"));
}

#[tokio::test]
async fn the_program_explains_a_denial_to_people_and_to_scripts() {
    let node = Node::start(vec![Act::Refuse(denial().0)]).await;
    let done = quorate(&node, &["reserve", "acme/ml:memory_gb=16", "--output", "json"]).await;
    assert_eq!(done.status.code(), Some(3), "{done:?}");
    assert!(text(&done.stderr).contains("used 0, held 16, requested 16: short by 12"), "{done:?}");
    let json: serde_json::Value = serde_json::from_slice(&done.stdout).expect("one JSON object");
    assert_eq!(json["error"]["rejection"]["denied"]["blocking"][0]["scope"], "acme/ml");
}

#[tokio::test]
async fn the_program_refuses_malformed_lines_without_asking_anybody() {
    let node = Node::start(vec![]).await;
    let done = quorate(&node, &["reserve", "acme/ml=16"]).await;
    assert_eq!(done.status.code(), Some(2), "{done:?}");
    assert!(text(&done.stderr).contains("SCOPE:RESOURCE=AMOUNT[@SEQUENCE]"), "{done:?}");
    assert!(node.seen().is_empty());
}

#[tokio::test]
async fn the_program_says_how_to_repeat_a_command_of_unknown_outcome() {
    let node = Node::start(vec![Act::Silence]).await;
    let lost = quorate(&node, &["reserve", "acme/ml:memory_gb=16", "--timeout", "500ms"]).await;
    assert_eq!(lost.status.code(), Some(1), "{lost:?}");
    let first = node.seen().remove(0).request_id;
    let hint = format!("--request-id {first} --endpoints {} reserve", node.address);
    assert!(text(&lost.stderr).contains(&hint), "{lost:?}");

    let again = quorate(&node, &["--request-id", &first, "reserve", "acme/ml:memory_gb=16"]).await;
    assert_eq!(again.status.code(), Some(0), "{again:?}");
    assert_eq!(node.seen()[0].request_id, first);
}

#[tokio::test]
async fn the_program_shows_each_result_of_a_batch_and_exits_with_the_worst() {
    let node = Node::start(vec![]).await;
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("commands.jsonl");
    let lines = "{\"release\": {\"hold_id\": 3}}\n{\"reserve\": {}}\n";
    std::fs::write(&file, lines).expect("written");
    let file = file.to_str().expect("UTF-8");
    let done = quorate(&node, &["batch", "-f", file]).await;
    assert_eq!(done.status.code(), Some(3), "{done:?}");
    let shown = text(&done.stdout);
    assert!(shown.starts_with("     0  done at revision 9\n     1  denied: acme/ml  memory_gb"), "{done:?}");
    let done = quorate(&node, &["batch", "-f", file, "--output", "json"]).await;
    let objects = text(&done.stdout).lines().map(serde_json::from_str::<serde_json::Value>);
    let objects: Vec<_> = objects.collect::<Result<_, _>>().expect("one JSON object per line");
    assert_eq!(objects.len(), 2, "{done:?}");
    assert_eq!(objects[1]["reason"], "DENIED");
}

#[tokio::test]
async fn the_program_sends_a_batch_in_parts_that_the_server_takes_and_names_a_line_that_it_does_not() {
    let node = Node::start(vec![]).await;
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("commands.jsonl");
    let line = |bytes: usize| format!("{{\"reserve\": {{\"job\": \"{}\"}}}}\n", "x".repeat(bytes));
    // Four lines of a quarter of what the node takes each, and one of more.
    let lines = line(MESSAGE_BYTES / 4).repeat(4) + "\n" + &line(MESSAGE_BYTES);
    std::fs::write(&file, lines).expect("written");
    let done = quorate(&node, &["batch", "-f", file.to_str().expect("UTF-8")]).await;
    assert_eq!(done.status.code(), Some(2), "{done:?}");
    assert_eq!(text(&done.stdout).lines().count(), 4, "{done:?}");
    let said = text(&done.stderr);
    assert!(said.contains("line 6: ") && said.contains("the 4 commands before it"), "{done:?}");
    let ids: std::collections::BTreeSet<_> = node.seen().into_iter().map(|seen| seen.request_id).collect();
    assert_eq!(ids.len(), 4, "each under its own id, however often it is sent");
}

#[tokio::test]
async fn the_program_sends_no_more_of_a_batch_when_an_outcome_is_unknown() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("commands.jsonl");
    std::fs::write(&file, "{\"release\": {\"hold_id\": 7}}\n".repeat(2_500)).expect("written");
    let arguments = ["batch", "-f", file.to_str().expect("UTF-8"), "--timeout", "2s"];
    let node = Node::start(vec![Act::Unknown]).await;
    let done = quorate(&node, &arguments).await;
    assert_eq!(done.status.code(), Some(1), "{done:?}");
    let sent = node.seen().len();
    assert!(sent < 2_500, "all of {sent} were sent");
    let said = text(&done.stderr);
    assert!(said.contains(&format!("{} more were not sent", 2_500 - sent)), "{said}");
    assert!(said.contains("--request-id"), "{said}");
    // A later part that finds no node: what was decided before has an id, too.
    let node = Node::start(vec![Act::Grant, Act::Refuse(Status::invalid_argument("no"))]).await;
    let done = quorate(&node, &arguments).await;
    let said = text(&done.stderr);
    assert!(said.contains("--request-id") && said.contains("the first 1000 commands"), "{said}");
}

#[tokio::test]
async fn the_program_says_how_to_go_on_with_a_batch_of_which_a_later_part_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("commands.jsonl");
    std::fs::write(&file, "{\"release\": {\"hold_id\": 7}}\n".repeat(2_500)).expect("written");
    let refusals = std::iter::repeat_with(overloaded).take(100);
    let node = Node::start(std::iter::once(Act::Grant).chain(refusals).collect()).await;
    let done = quorate(&node, &["batch", "-f", file.to_str().expect("UTF-8"), "--timeout", "2s"]).await;
    assert_eq!(done.status.code(), Some(1), "{done:?}");
    let said = text(&done.stderr);
    assert!(said.contains("the first 1000 commands") && said.contains("to have the rest done"), "{said}");
}

#[tokio::test]
async fn the_program_names_the_line_of_a_document_that_it_does_not_understand() {
    let node = Node::start(vec![]).await;
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("plan.yaml");
    std::fs::write(&file, "scopes:\n  - path: acme\n    knd: team\n").expect("written");
    let done = quorate(&node, &["apply", "-f", file.to_str().expect("UTF-8")]).await;
    assert_eq!(done.status.code(), Some(2), "{done:?}");
    assert!(text(&done.stderr).contains("knd") && text(&done.stderr).contains("scopes[0]"), "{done:?}");
    let done = quorate(&node, &["apply", "-f", "nowhere.yaml"]).await;
    assert_eq!(done.status.code(), Some(2), "{done:?}");
}

#[tokio::test]
async fn a_request_id_is_refused_where_it_would_say_nothing() {
    let node = Node::start(vec![]).await;
    let id = new_request_id().to_string();
    let done = quorate(&node, &["events", "list", "--request-id", &id]).await;
    assert_eq!(done.status.code(), Some(2), "{done:?}");
}

/// Those of the events that the program has printed, each as a line of JSON.
fn revisions(done: &Output) -> Vec<u64> {
    text(&done.stdout)
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).expect("one JSON object"))
        .map(|event| event["revision"].as_u64().expect("a number"))
        .collect()
}

#[tokio::test]
async fn events_are_one_json_object_per_line() {
    let node = Node::start(vec![]).await;
    let done =
        quorate(&node, &["events", "list", "--from", "7", "--limit", "1500", "--output", "json"]).await;
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert_eq!(revisions(&done), (7..1507).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_reader_that_has_seen_enough_ends_the_program_in_peace() {
    let node = Node::start(vec![]).await;
    let limit = HISTORY.to_string();
    let mut child = command(&node, &["events", "list", "--limit", &limit]).spawn().expect("the program runs");
    // Fifty thousand lines do not fit a pipe: the program must run into the closed end.
    drop(child.stdout.take());
    let done = finished(child).await;
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert_eq!(text(&done.stderr), "");
}

#[tokio::test]
async fn the_program_shows_what_a_watch_brings_until_it_has_caught_up() {
    let node = Node::start(vec![]).await;
    node.will_say(vec![watched(7..=8), watched(9..=9), caught_up(9)], End::Silence);
    let arguments = ["events", "tail", "--from", "7", "--until-caught-up", "--output", "json"];
    let done = quorate(&node, &arguments).await;
    assert_eq!(done.status.code(), Some(0), "{done:?}");
    assert_eq!(revisions(&done), [7, 8, 9]);
    assert_eq!(node.watched_from(), [7]);
}

#[tokio::test]
async fn the_program_begins_where_the_time_that_was_given_may_be_or_with_what_comes() {
    let node = Node::start(vec![]).await;
    for (words, from) in [(&["--since", "2h"][..], 1), (&["--since-start"][..], 1), (&[][..], 0)] {
        node.will_say(vec![caught_up(0)], End::Silence);
        let done = quorate(&node, &[&["events", "tail", "--until-caught-up"], words].concat()).await;
        assert_eq!(done.status.code(), Some(0), "{done:?}");
        assert_eq!(node.watched_from(), [from], "{words:?}");
    }
}

//! What comes to the ports of a node and is no call, or a call without a message: it does no harm.

use quorate::client::channel_settings;
use quorate_ledger::value::version::NEWEST;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt as _;

use crate::harness::{Cluster, Node, PATIENCE};
use crate::history::{History, line, reserve};
use crate::load;

/// By how much a node may grow over it, for however short a time.
const MOST_GROWTH_KB: u64 = 32 << 10;

/// What a connection begins with: that it is HTTP/2, and settings, of which there are none.
const BEGINNING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// Kinds of frames.
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;

/// The largest frame that nobody has to allow.
const FRAME_BYTES: usize = 16 << 10;

/// Does something to the leader, on which all depend: it must go on as before.
async fn does_no_harm(harm: impl AsyncFnOnce(&Cluster, &Node)) {
    let mut cluster = Cluster::of_three().await;
    let history = History::default();
    load::plant(&history, &cluster.client(0)).await;
    let leader = cluster.leader().await;
    let before = cluster.nodes[leader].process().peak_kb();
    harm(&cluster, &cluster.nodes[leader]).await;
    assert_eq!(cluster.nodes[leader].ended(), None, "the node ended");
    let grown = cluster.nodes[leader].process().peak_kb() - before;
    assert!(grown < MOST_GROWTH_KB, "the node grew by {grown} kB");
    let client = cluster.nodes[leader].client();
    history.held(&client, reserve(vec![line("acme/ml", load::RESOURCE, 1)])).await;
    let end = cluster.converge().await;
    history.check(&client, &end).await;
}

fn noise(random: &mut StdRng, bytes: usize) -> Vec<u8> {
    (0..bytes).map(|_| random.random()).collect()
}

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let [_, length @ ..] = u32::try_from(payload.len()).expect("a short frame").to_be_bytes();
    [&length[..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Frames of any kind, with anything in them.
fn any_frames(random: &mut StdRng) -> Vec<u8> {
    let mut bytes = BEGINNING.to_vec();
    for _ in 0..8 {
        let (kind, flags, stream) = (random.random_range(0..12), random.random(), random.random_range(0..8));
        let length = random.random_range(0..200);
        let payload = noise(random, length);
        bytes.extend(frame(kind, flags, stream, &payload));
    }
    bytes
}

/// Headers of one request that do not end. Each byte stands for a whole one, which is in a table that
/// everybody has: "accept-encoding: gzip, deflate".
fn endless_headers() -> Vec<u8> {
    let headers = [0x90; FRAME_BYTES];
    let more = frame(CONTINUATION, 0, 1, &headers).repeat(256);
    [BEGINNING, &frame(HEADERS, 0, 1, &headers), &more].concat()
}

/// The beginning of a frame of 16 MiB, which was never allowed.
fn giant_frame() -> Vec<u8> {
    let beginning = [0xff, 0xff, 0xff, HEADERS, 0, 0, 0, 0, 1];
    [BEGINNING, &beginning, &[0; FRAME_BYTES]].concat()
}

/// Says something that is no call, and waits until the node has hung up.
async fn say(address: &str, bytes: &[u8]) {
    let mut connection = TcpStream::connect(address).await.expect("the node takes connections");
    let until_the_end = async {
        // It may hang up before it has heard all, and without a word.
        drop(connection.write_all(bytes).await);
        drop(connection.shutdown().await);
        drop(connection.read_to_end(&mut Vec::new()).await);
    };
    timeout(PATIENCE, until_the_end).await.expect("the node hangs up");
}

#[tokio::test(flavor = "multi_thread")]
async fn bytes_that_are_no_calls_do_no_harm_to_a_node() {
    does_no_harm(async |_, node| {
        let mut random = StdRng::seed_from_u64(71);
        for address in [node.client_address(), node.member().peer_address] {
            for _ in 0..32 {
                say(&address, &noise(&mut random, 4_096)).await;
                say(&address, &any_frames(&mut random)).await;
            }
            for _ in 0..4 {
                say(&address, &endless_headers()).await;
                say(&address, &giant_frame()).await;
            }
        }
    })
    .await;
}

/// Calls a method as another node would, with this body; returns how that is refused.
async fn refusal(channel: &Channel, [cluster, to]: [&str; 2], method: &str, body: &'static str) -> Status {
    let request = http::Request::builder()
        .method(http::Method::POST)
        .version(http::Version::HTTP_2)
        .uri(method)
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("quorate-cluster", cluster)
        .header("quorate-from", "9")
        .header("quorate-to", to)
        .header("quorate-format", NEWEST)
        .header("quorate-max-version", NEWEST)
        .body(Body::new(body.to_owned()))
        .expect("a request");
    let response = channel.clone().oneshot(request).await.expect("an answer");
    let status = Status::from_header_map(response.headers());
    status.unwrap_or_else(|| panic!("{method} takes {body:?}: {response:?}"))
}

/// Bodies without a message. Before a message stand a byte that says whether it is compressed, and four
/// with its length.
const NO_MESSAGES: [&str; 4] = [
    // No field begins with this letter.
    "\0\0\0\0\u{8}nonsense",
    // Less than was announced, and less than an announcement.
    "\0\0\0\0\u{8}non",
    "\0\0",
    // Compressed, and nobody said how.
    "\u{1}\0\0\0\u{8}nonsense",
];

/// Announces 3.8 GiB, the greatest length that four bytes of text can say.
const GIANT: &str = "\0\u{10ffff}nonsense";

#[tokio::test(flavor = "multi_thread")]
async fn calls_without_a_message_are_refused_and_do_no_harm_to_a_node() {
    does_no_harm(async |cluster, node| {
        let of_clients = ["quorate.v1.Ledger/Reserve", "quorate.v1.Ledger/Batch", "quorate.v1.Events/Watch"];
        let of_peers = [
            "quorate.peer.v1.Raft/Append",
            "quorate.peer.v1.Raft/InstallSnapshot",
            "quorate.peer.v1.Relay/Forward",
        ];
        let id = node.id.to_string();
        for (address, methods, too_large) in [
            (node.client_address(), of_clients, Code::InvalidArgument),
            (node.member().peer_address, of_peers, Code::OutOfRange),
        ] {
            let channel = channel_settings(&address).expect("an address").connect_lazy();
            for method in methods.map(|method| format!("/{method}")) {
                for body in NO_MESSAGES {
                    let status = refusal(&channel, [&cluster.name, &id], &method, body).await;
                    assert_eq!(status.code(), Code::Internal, "{method} with {body:?}: {status:?}");
                }
                let status = refusal(&channel, [&cluster.name, &id], &method, GIANT).await;
                assert_eq!(status.code(), too_large, "{method}: {status:?}");
            }
        }
        let channel = channel_settings(&node.client_address()).expect("an address").connect_lazy();
        let methods = include_str!("../../proto/quorate/v1/ledger.proto").lines();
        for (method, _) in methods.filter_map(|line| line.strip_prefix("  rpc ")?.split_once('(')) {
            let call = http::Request::post(format!("/quorate.v1.Ledger/{method}")).body(Body::empty());
            let answer = channel.clone().oneshot(call.expect("a request")).await.expect("an answer");
            let code = Status::from_header_map(answer.headers()).map(|status| status.code());
            assert_ne!(code, Some(Code::Unimplemented), "{method} is not answered");
        }
        // A batch with such bytes for a command, and a method that there is not.
        for (method, code) in [("Batch", Code::Internal), ("Borrow", Code::Unimplemented)] {
            let (method, body) = (format!("/quorate.v1.Ledger/{method}"), "\0\0\0\0\u{a}\u{1a}\u{8}nonsense");
            assert_eq!(refusal(&channel, [&cluster.name, &id], &method, body).await.code(), code, "{method}");
        }
    })
    .await;
}

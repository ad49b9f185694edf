//! Idle connections do not shut out a probe, and a fast stream is slowed and not cut.

use bytes::Bytes;
use futures_util::stream;
use hyper::body::Frame;
use prost::Message as _;
use quorate::client::{channel_settings, v1};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http;
use tower::ServiceExt as _;

use crate::harness::{Cluster, PATIENCE, Port, Settings};

const PROBE: &[u8] = b"GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n";

/// The node's timeouts would free a place for so many only after minutes, far beyond the patience of the test.
const IDLE_CONNECTIONS: usize = 24;

#[tokio::test(flavor = "multi_thread")]
async fn a_probe_is_answered_while_idle_connections_fill_the_http_port() {
    let address = Port::find().address();
    let sections = format!("[http]\nlisten = {address:?}\nmax_connections = 2\n").leak();
    let _cluster = Cluster::form(Settings { nodes: 1, sections, ..Settings::default() }).await;
    let mut idle = Vec::new();
    // Some say nothing, some stop within their request, and some are kept alive after it.
    for said in [0, 30, PROBE.len()].into_iter().cycle().take(IDLE_CONNECTIONS) {
        idle.push(TcpStream::connect(&address).await.unwrap());
        idle.last_mut().unwrap().write_all(&PROBE[..said]).await.unwrap();
    }
    let mut probe = TcpStream::connect(&address).await.unwrap();
    probe.write_all(PROBE).await.unwrap();
    let mut answer = [0; 12];
    timeout(PATIENCE, probe.read_exact(&mut answer)).await.expect("the probe is answered").unwrap();
    assert_eq!(&answer, b"HTTP/1.1 200");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_one_small_command_in_each_frame_is_answered_to_its_end() {
    const COMMANDS: u64 = 120_000;
    let cluster = Cluster::form(Settings { nodes: 1, ..Settings::default() }).await;
    let frame = |tag| {
        let release = v1::ReleaseRequest { hold_id: 1, ..Default::default() };
        let command = v1::BatchCommand { tag, command: Some(v1::batch_command::Command::Release(release)) };
        let message = command.encode_to_vec();
        let framed = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), &message].concat();
        Ok::<_, tonic::Status>(Frame::data(Bytes::from(framed)))
    };
    let request = http::Request::post("/quorate.v1.Ledger/Submit").header("content-type", "application/grpc");
    let body = Body::new(http_body_util::StreamBody::new(stream::iter((0..COMMANDS).map(frame))));
    let channel = channel_settings(&cluster.nodes[0].client_address()).unwrap().connect_lazy();
    let response = channel.oneshot(request.body(body).unwrap()).await.unwrap();
    let answers = http_body_util::BodyExt::collect(response.into_body()).await.unwrap();
    assert_eq!(answers.trailers().unwrap()["grpc-status"], "0");
}

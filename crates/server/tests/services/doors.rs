//! Every kind of command gets the same answer through every door. Each door has a node of its own for `doors.txt`.

use std::collections::BTreeSet;

use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use serde_json::{Value, json};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::*;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Door {
    Single,
    Batch,
    /// A batch with other commands, which are malformed and so take no revision.
    Crowded,
    Stream,
    Atomic,
}

/// Encodes and decodes the messages of any RPC.
#[derive(Clone)]
struct Rpc(MethodDescriptor);

impl Codec for Rpc {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        self.clone()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for Rpc {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, item: DynamicMessage, bytes: &mut EncodeBuf<'_>) -> Result<(), Status> {
        item.encode(bytes).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for Rpc {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        Ok(Some(DynamicMessage::decode(self.0.output(), bytes).expect("a response")))
    }
}

struct Client {
    pool: DescriptorPool,
    grpc: tonic::client::Grpc<Channel>,
    token: Option<String>,
}

impl Client {
    /// The response or the rejection, as JSON. A stream of one message is a unary call on the wire.
    async fn call(&mut self, name: &str, request: &Value) -> Result<Value, Value> {
        let method =
            self.pool.services().find_map(|it| it.methods().find(|it| it.name() == name)).expect(name);
        let path = format!("/{}/{name}", method.parent_service().full_name()).parse().expect("a path");
        let mut request =
            tonic::Request::new(DynamicMessage::deserialize(method.input(), request).expect(name));
        if let Some(token) = &self.token {
            request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("ASCII"));
        }
        self.grpc.ready().await.expect("a connection");
        let response = self.grpc.unary(request, path, Rpc(method)).await;
        response.map(|response| json!(response.into_inner())).map_err(|status| {
            let descriptor = self.pool.get_message_by_name("quorate.v1.Rejection").expect("a message");
            json!(DynamicMessage::decode(descriptor, &*rejection(&status).encode_to_vec()).expect("valid"))
        })
    }

    async fn send(
        &mut self,
        door: Door,
        name: &str,
        mut request: Value,
        is_dry: bool,
    ) -> Result<Value, Value> {
        let field = name[..1].to_lowercase() + &name[1..];
        let result = match door {
            Door::Single if is_dry && name == "Reserve" => return self.call("Check", &request).await,
            Door::Single => {
                if is_dry {
                    request["validate_only"] = true.into();
                }
                return self.call(name, &request).await;
            }
            Door::Stream => self.call("Submit", &json!({field: request})).await?,
            Door::Batch => {
                self.call("Batch", &json!({"commands": [{field: request}]})).await?["results"][0].take()
            }
            Door::Crowded => {
                let other = json!({"createScope": {"path": "//"}});
                let batch = json!({"commands": [other, {field: request}, other]});
                self.call("Batch", &batch).await?["results"][1].take()
            }
            Door::Atomic => {
                let [id, key] = ["request_id", "key"].map(|name| request.as_object_mut()?.remove(name));
                let mut batch =
                    json!({"atomic": true, "validate_only": is_dry, "commands": [{field: request}]});
                (batch["request_id"], batch["key"]) = (json!(id), json!(key));
                self.call("Batch", &batch).await?["results"][0].take()
            }
        };
        let answer = result.as_object().and_then(|result| result.values().find(|it| it.is_object()));
        let answer = answer.unwrap_or_else(|| panic!("{name} has no answer: {result}")).clone();
        if result["rejection"].is_null() { Ok(answer) } else { Err(answer) }
    }
}

/// Times and tokens differ between nodes, so only their presence counts.
fn comparable(value: &Value, ignored: &[&str]) -> Value {
    match value {
        Value::Array(items) => items.iter().map(|item| comparable(item, ignored)).collect(),
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(name, _)| !ignored.contains(&name.as_str()));
            kept.map(|(name, value)| match name.ends_with("Ms") || name == "token" {
                true => (name.clone(), json!("set")),
                false => (name.clone(), comparable(value, ignored)),
            })
            .collect()
        }
        other => other.clone(),
    }
}

/// A dry run has no revision of its own, makes no id or token, and shows more.
const UNLIKE_IN_DRY_RUNS: [&str; 10] = [
    "revision",
    "holdId",
    "chargeId",
    "bookingId",
    "increaseId",
    "scheduleId",
    "token",
    "wouldWrite",
    "quota",
    "displaced",
];

fn script() -> impl Iterator<Item = &'static str> {
    include_str!("doors.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// The answers to each line of the script and to its retry.
async fn answers(door: Door) -> Vec<Value> {
    let config = config(4 << 20);
    let endpoint = Channel::from_shared(format!("http://{}", config.client.listen)).expect("an address");
    // 2030-01-15 12:00 UTC, far from the end of any period.
    let clock = SinceStart(1_894_708_800_000, Instant::now());
    let mut bench =
        Bench::of_config(config, Arc::new(clock), Box::new(SimulatedStore::new(Disk::new(1)))).await;
    bench.cluster.initialize(v1::InitializeRequest::default()).await.expect("a cluster");
    let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
    let mut client = Client { pool, grpc: tonic::client::Grpc::new(endpoint.connect_lazy()), token: None };
    let (mut answers, mut last_id, mut token) = (Vec::new(), String::new(), None);
    for (number, line) in (1_u128..).zip(script()) {
        let (command, expected) = line.split_once(" => ").unwrap_or((line, ""));
        let (words, fields) = command.split_once(':').expect("an RPC");
        let name = words.split(' ').next().expect("a first word");
        let fields = fields.replace("$id", &last_id).replace("$quota", "scope='a/x', resource='gpus'");
        let fields = fields.replace("$hash", &format!("token_hash='{number:064}'"));
        let table: toml::Table = format!("request = {{{fields}}}").parse().expect(line);
        let mut request = json!(table["request"]);
        let is_single = words.contains(" single") || door == Door::Atomic && words.contains(" alone");
        let door = if is_single { Door::Single } else { door };
        client.token = token.clone().filter(|_| words.contains(" tenant"));

        let dry_door = if door == Door::Atomic { door } else { Door::Single };
        let dry = json!(client.send(dry_door, name, request.clone(), true).await);
        request["request_id"] = quorate_ledger::RequestId::made_at(clock.now_ms(), number).to_string().into();
        let first = json!(client.send(door, name, request.clone(), false).await);
        let retry = json!(client.send(door, name, request, false).await);

        let is_expected =
            first.to_string().contains(expected) && first["Ok"].is_null() == words.contains(" fails");
        assert!(is_expected, "{door:?}: {line}: {first}");
        let [dry, real] = [&dry, &first].map(|answer| comparable(answer, &UNLIKE_IN_DRY_RUNS));
        assert_eq!(dry, real, "{door:?}: the dry run of {line}");
        let text = |field: &str| first["Ok"][field].as_str().map(str::to_owned);
        // A request for which the node makes a token cannot be repeated.
        let is_repeatable = first["Ok"].is_object() && text("token").is_none();
        assert!(!is_repeatable || retry["Ok"]["replayed"] == true, "{door:?}: the retry of {line}: {retry}");
        last_id = ["holdId", "bookingId", "increaseId"].into_iter().find_map(text).unwrap_or(last_id);
        token = text("token").or(token);
        answers.push(comparable(&json!([first, retry]), &["requestId"]));
    }
    answers
}

#[derive(Clone, Copy)]
struct SinceStart(u64, Instant);

impl Clock for SinceStart {
    fn now_ms(&self) -> u64 {
        self.0 + u64::try_from(self.1.elapsed().as_millis()).expect("a short time")
    }
}

#[tokio::test]
async fn every_door_gives_the_same_answer() {
    let alone = answers(Door::Single).await;
    for door in [Door::Batch, Door::Crowded, Door::Stream, Door::Atomic] {
        for ((answer, alone), line) in answers(door).await.iter().zip(&alone).zip(script()) {
            assert_eq!(answer, alone, "{door:?}: {line}");
        }
    }
}

#[tokio::test]
async fn a_batch_makes_no_token() {
    let mut bench = Bench::new().await;
    let commands = vec![command(0, Command::InitAuth(Default::default()))];
    let batch = bench.ledger.batch(v1::BatchRequest { commands, ..Default::default() }).await;
    assert!(batch.expect("results").into_inner().results[0].message.contains("token_hash"));
}

#[test]
fn the_script_has_every_command_of_a_client() {
    let pool = DescriptorPool::decode(v1::DESCRIPTORS).expect("descriptors");
    let names: BTreeSet<_> = script().filter_map(|line| line.split([' ', ':']).next()).collect();
    let commands = pool.get_message_by_name("quorate.v1.BatchCommand").expect("a message");
    for request in commands.fields().filter_map(|field| field.kind().as_message().cloned()) {
        let name = request.name().trim_end_matches("Request");
        assert_eq!(names.contains(name), request.get_field_by_name("request_id").is_some(), "{name}");
    }
}

#[tokio::test]
async fn a_report_and_its_retry_keep_the_unit_of_their_lease_when_its_name_is_reused() {
    let mut bench = Bench::new().await;
    for (name, unit) in [("fine", "MB"), ("coarse", "GB")] {
        let kind = v1::ResourceKind::Budget.into();
        let resource =
            Some(v1::Resource { name: name.into(), unit: unit.into(), kind, ..Default::default() });
        let request = v1::RegisterResourceRequest { request_id: id(), resource, ..Default::default() };
        bench.quotas.register_resource(request).await.expect("a resource");
        let quota = set_quota("acme", v1::Policy { limit: limit("9000"), ..Default::default() });
        bench
            .quotas
            .set_quota(v1::SetQuotaRequest { resource: name.into(), ..quota })
            .await
            .expect("a quota");
    }
    let lease = |resource: &str| {
        let mut request =
            v1::ReserveRequest { lease: true, ttl_ms: Some(600_000), name: "edge".into(), ..reserve("5000") };
        request.lines[0].resource = resource.into();
        request
    };
    let report = || v1::ReportLeaseRequest {
        request_id: id(),
        hold_scope: "acme/ml".into(),
        hold_name: "edge".into(),
        used: "2GB".into(),
        close: true,
        ..Default::default()
    };
    bench.ledger.reserve(lease("fine")).await.expect("a lease");
    let first = report();
    let commands = [
        Command::ReportLease(first.clone()),
        Command::Reserve(lease("coarse")),
        Command::ReportLease(report()),
    ];
    let batch = v1::BatchRequest { commands: commands.map(|it| command(0, it)).into(), ..Default::default() };
    let results = bench.ledger.batch(batch).await.expect("results").into_inner().results;
    assert_eq!(Vec::from_iter(results.iter().map(|it| it.reason.as_str())), ["", "", "MALFORMED"]);
    assert!(bench.ledger.report_lease(first).await.expect("a replay").into_inner().replayed);
}

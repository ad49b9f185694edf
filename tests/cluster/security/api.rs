//! Calls any RPC and any route by its descriptor. Requests are JSON as the HTTP port takes it; nothing is retried.

use std::sync::LazyLock;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor, SerializeOptions};
use quorate::client::{rejection_of, v1};
use quorate::proto::Undecoded;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use super::*;
use crate::harness::{Node, PATIENCE};

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut pool = DescriptorPool::decode(v1::DESCRIPTORS).unwrap();
    pool.decode_file_descriptor_set(quorate::proto::rest::v1::DESCRIPTORS).unwrap();
    pool
});

/// Those of the public services and of the REST service.
pub static RPCS: LazyLock<Vec<MethodDescriptor>> =
    LazyLock::new(|| POOL.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect());

/// One way to call an operation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    Grpc(String),
    /// The path has `{field}` for each variable.
    Http(&'static str, String),
}

impl Way {
    pub fn all_of(rpc: &MethodDescriptor) -> Vec<Self> {
        let is_served = rpc.parent_service().name() != "Rest";
        let mut ways = Vec::from_iter(is_served.then(|| Self::Grpc(rpc.name().to_owned())));
        let (options, option) = (rpc.options(), POOL.get_extension_by_name("google.api.http").unwrap());
        let rule = json_of(options.get_extension(&option).as_message().unwrap());
        for rule in [&rule].into_iter().chain(rule["additional_bindings"].as_array().into_iter().flatten()) {
            let route = |method| Some(Self::Http(method, rule[method].as_str()?.to_owned()));
            ways.extend(["get", "put", "post", "delete", "patch"].into_iter().filter_map(route));
        }
        ways
    }

    /// Whether a request has what its path needs.
    pub fn takes(&self, request: &Value) -> bool {
        let Self::Http(_, path) = self else { return true };
        path.split('/').filter_map(variable).all(|field| request.get(field).is_some())
    }
}

fn variable(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

fn json_of(message: &DynamicMessage) -> Value {
    let options = SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
    message.serialize_with_options(serde_json::value::Serializer, &options).unwrap()
}

/// A limit is a text for the HTTP port, and a message in the protos.
fn spell_out_limits(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(spell_out_limits),
        Value::Object(fields) => {
            fields.values_mut().for_each(spell_out_limits);
            if let Some(limit) = fields.get_mut("limit").filter(|limit| limit.is_string()) {
                *limit = json!({"amount": limit.take()});
            }
        }
        _ => {}
    }
}

fn escaped(value: &Value) -> String {
    let plain = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    form_urlencoded::byte_serialize(plain.as_bytes()).collect()
}

fn parameters(request: &Value) -> Vec<String> {
    let each = |(name, value): (&String, &Value)| match value {
        Value::Object(_) => parameters(value),
        _ => vec![format!("{name}={}", escaped(value))],
    };
    request.as_object().unwrap().iter().flat_map(each).collect()
}

#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// Of HTTP only 2xx, 401, 403 and 404 are told apart.
    pub code: Code,
    pub body: Value,
}

impl From<Status> for Answer {
    fn from(status: Status) -> Self {
        let descriptor = POOL.get_message_by_name("quorate.v1.Rejection").unwrap();
        let rejection = rejection_of(&status).map(|rejection| {
            json_of(&DynamicMessage::decode(descriptor, &*rejection.encode_to_vec()).unwrap())
        });
        Self { code: status.code(), body: json!({"message": status.message(), "rejection": rejection}) }
    }
}

/// The responses of one call.
pub struct Responses(Streaming<Bytes>, MethodDescriptor);

impl Responses {
    pub async fn next(&mut self) -> Result<Option<Value>, Answer> {
        let bytes = tokio::time::timeout(PATIENCE, self.0.message()).await.expect("a response comes")?;
        Ok(bytes.map(|bytes| json_of(&DynamicMessage::decode(self.1.output(), bytes).unwrap())))
    }
}

/// One node, as one caller.
#[derive(Clone)]
pub struct Api {
    channel: Channel,
    http: reqwest::Client,
    url: String,
    token: Option<String>,
}

/// Trusts only the authorities that it is given.
#[expect(deprecated, reason = "the program uses ring")]
pub fn http_client(authorities: Vec<reqwest::Certificate>) -> reqwest::ClientBuilder {
    // An error means that it is installed already.
    drop(rustls::crypto::ring::default_provider().install_default());
    reqwest::Client::builder().no_proxy().timeout(PATIENCE).tls_certs_only(authorities)
}

/// Of a node that answers; it logs the address before that.
pub fn http_address(node: &Node) -> String {
    let log = node.log();
    let (_, rest) = log.rsplit_once("http=\"").unwrap_or_else(|| panic!("no HTTP port in {log}"));
    rest.split('"').next().unwrap().to_owned()
}

impl Api {
    pub fn token(&self) -> &str {
        self.token.as_deref().unwrap_or_default()
    }

    /// In plaintext, without a token.
    pub fn of(node: &Node) -> Self {
        let (http, url) =
            (http_client(Vec::new()).build().unwrap(), format!("http://{}", http_address(node)));
        Self { channel: node.channel(), http, url, token: None }
    }

    pub fn with(&self, token: &str) -> Self {
        Self { token: Some(token.to_owned()), ..self.clone() }
    }

    pub fn over(self, channel: Channel) -> Self {
        Self { channel, ..self }
    }

    /// Makes a key, and returns its holder.
    pub async fn key(&self, name: &str, role: &str, scope: &str) -> Self {
        let made = self.ok("CreateApiKey", json!({"name": name, "role": role, "scope": scope})).await;
        self.with(text(&made["token"]))
    }

    pub async fn stream(&self, name: &str, request: Value) -> Result<Responses, Answer> {
        self.stream_and(name, request, futures_util::stream::empty()).await
    }

    /// With more to come after the request.
    pub async fn stream_and(
        &self,
        name: &str,
        mut request: Value,
        more: impl Stream<Item = Bytes> + Send + 'static,
    ) -> Result<Responses, Answer> {
        let rpc =
            RPCS.iter().find(|rpc| rpc.name() == name).unwrap_or_else(|| panic!("there is no RPC {name}"));
        spell_out_limits(&mut request);
        let message = DynamicMessage::deserialize(rpc.input(), &request)
            .unwrap_or_else(|error| panic!("{name}: {error} in {request}"));
        let mut call = tonic::Request::new(
            futures_util::stream::iter([Bytes::from(message.encode_to_vec())]).chain(more),
        );
        call.set_timeout(PATIENCE);
        if let Some(token) = &self.token {
            call.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
        }
        let path = format!("/{}/{name}", rpc.parent_service().full_name()).parse().unwrap();
        let mut grpc = tonic::client::Grpc::new(self.channel.clone());
        grpc.ready().await.unwrap();
        Ok(Responses(grpc.streaming(call, path, Undecoded).await?.into_inner(), rpc.clone()))
    }

    /// The first response.
    pub async fn call(&self, name: &str, request: Value) -> Answer {
        let first = async {
            let mut responses = self.stream(name, request).await?;
            let body = responses.next().await?.unwrap_or_default();
            while name != "Watch" && responses.next().await?.is_some() {}
            Ok(Answer { code: Code::Ok, body })
        };
        first.await.unwrap_or_else(|refusal| refusal)
    }

    pub async fn ok(&self, name: &str, request: Value) -> Value {
        let answer = self.call(name, request.clone()).await;
        assert_eq!(answer.code, Code::Ok, "{name} {request}: {}", answer.body);
        answer.body
    }

    /// Commands that must all succeed.
    pub async fn batch(&self, commands: Value) {
        let response = self.ok("Batch", json!({"commands": commands})).await;
        let results = response["results"].as_array().unwrap();
        assert!(results.iter().all(|result| result["code"].is_null()), "{response}");
    }

    /// Returns once the head of the response has come.
    pub async fn open(&self, method: &str, path: &str, mut request: Value) -> reqwest::Response {
        let fields = request.as_object_mut().unwrap();
        let segment = |segment: &str| {
            variable(segment).map_or(segment.to_owned(), |field| escaped(&fields.remove(field).unwrap()))
        };
        let url = self.url.clone() + &path.split('/').map(segment).collect::<Vec<_>>().join("/");
        let verb = method.to_uppercase().parse().unwrap();
        let call = match method {
            "get" | "delete" => self.http.request(verb, format!("{url}?{}", parameters(&request).join("&"))),
            _ => self
                .http
                .request(verb, url)
                .header("content-type", "application/json")
                .body(request.to_string()),
        };
        let call = self.token.iter().fold(call, reqwest::RequestBuilder::bearer_auth);
        call.header("quorate-timeout", "1m").send().await.unwrap()
    }

    pub async fn send(&self, way: &Way, request: Value) -> Answer {
        let (method, path) = match way {
            Way::Grpc(name) => return self.call(name, request).await,
            Way::Http(method, path) => (method, path),
        };
        let response = self.open(method, path, request).await;
        let code = match response.status().as_u16() {
            200..300 => Code::Ok,
            401 => Code::Unauthenticated,
            403 => Code::PermissionDenied,
            404 => Code::NotFound,
            _ => Code::Unknown,
        };
        let challenge = response.headers().get("www-authenticate");
        assert_eq!(challenge.is_some(), code == Code::Unauthenticated, "{way:?}: {response:?}");
        if code == Code::Ok && (path.ends_with("/watch") || path.ends_with("/live")) {
            return Answer { code, body: Value::Null };
        }
        Answer { code, body: serde_json::from_slice(&response.bytes().await.unwrap()).unwrap_or_default() }
    }

    pub async fn scrape(&self) -> String {
        self.open("get", "/metrics", json!({})).await.error_for_status().unwrap().text().await.unwrap()
    }

    /// What the node says of itself.
    pub async fn status(&self) -> Value {
        self.ok("Status", json!({"local": true})).await["nodes"][0].take()
    }
}

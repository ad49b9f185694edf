//! Dispatch on the server: from a gRPC path or an HTTP route to an operation, and from a request to its handler.

use protox::prost_reflect::{DescriptorPool, FieldDescriptor};

use super::rpc::{Kind, Rpc};
use super::{camel_case, lines, oneof_fields, type_of};

/// Envoy's RPC is an operation too, but no part of the public protos: it has no HTTP route and no client method.
const ENVOY: &str = "ShouldRateLimit";

/// The enum `Operation`, and `Command` or `Query` for each request. A ledger command needs no handler; any other
/// RPC needs a method of `Service` with its name.
pub fn operations(rpcs: &[Rpc]) -> String {
    let names: Vec<&str> = rpcs.iter().map(Rpc::name).chain([ENVOY]).collect();
    let variants = lines(&names, |name| format!("{name},"));
    let handlers = lines(rpcs, |rpc| {
        let by_name = format!("service.{}(caller, self)", rpc.function());
        let (name, function, body) = match &rpc.kind {
            Kind::Ledger(field) => {
                let message = format!("Message::{}(self.into())", camel_case(field.name()));
                ("Command", "execute", format!("service.run(caller, {message})"))
            }
            Kind::Admin => ("Command", "execute", by_name),
            Kind::Query => ("Query", "answer", by_name),
            Kind::Bulk => return String::new(),
        };
        format!(
            "#[allow(clippy::useless_conversion)]
            impl {name} for {request} {{
                const OPERATION: Operation = Operation::{operation};
                type Response = {response};
                {scope}
                fn {function}(self, service: &Service, caller: &Caller)
                    -> impl Future<Output = Result<Self::Response, Failure>> + Send {{ {body} }}
                {is_empty_page}
            }}",
            operation = rpc.name(),
            request = rpc.request(),
            response = rpc.response(),
            is_empty_page = is_empty_page(rpc),
            scope = scope(rpc),
        )
    });
    let ledger = rpcs.iter().filter(|rpc| matches!(rpc.kind, Kind::Ledger(_)));
    let ledger = lines(ledger, |rpc| format!("| Operation::{}", rpc.name()));
    let queries = rpcs.iter().filter(|rpc| matches!(rpc.kind, Kind::Query));
    let queries = lines(queries, |rpc| format!("| Self::{}", rpc.name()));
    let long =
        lines(rpcs.iter().filter(|rpc| rpc.is_long_running()), |rpc| format!("| Self::{}", rpc.name()));
    let count = names.len();
    format!(
        "/// One per public RPC.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Operation {{\n{variants}}}
        impl Operation {{
            pub(crate) const COUNT: usize = {count};
            pub(crate) fn name(self) -> &'static str {{ {names:?}[self as usize] }}
            fn is_query(self) -> bool {{ matches!(self, {queries}) }}
            pub(super) const fn is_long_running(self) -> bool {{ matches!(self, {long}) }}
        }}
        /// A pattern for the commands that the ledger decides.
        macro_rules! ledger_commands {{ () => {{ {ledger} }} }}
        pub(super) use ledger_commands;\n{handlers}"
    )
}

/// `Query::scope_mut`, for a request that names the subtree which it reads.
fn scope(rpc: &Rpc) -> String {
    let fields = [("scope", "scope"), ("path", "path"), ("filter", "filter.get_or_insert_default().scope")];
    match fields.iter().find(|(field, _)| matches!(rpc.kind, Kind::Query) && rpc.has_field(field)) {
        Some((_, place)) => {
            format!("fn scope_mut(&mut self) -> Option<&mut String> {{ Some(&mut self.{place}) }}")
        }
        None => String::new(),
    }
}

/// `Query::is_empty_page`, for a response with pagination.
fn is_empty_page(rpc: &Rpc) -> String {
    let response = rpc.method.output();
    if !matches!(rpc.kind, Kind::Query) || response.get_field_by_name("next_page_token").is_none() {
        return String::new();
    }
    let lists = response.fields().filter(FieldDescriptor::is_list);
    let tests = lines(lists, |field| format!("&& page.r#{}.is_empty()", field.name()));
    format!(
        "#[allow(unused_variables, clippy::all)]
        fn is_empty_page(page: &Self::Response) -> bool {{ true {tests} }}"
    )
}

/// Within a batch a command is answered by the field of `BatchResult` that has the response type of its RPC.
pub fn shapes(pool: &DescriptorPool, rpcs: &[Rpc]) -> String {
    let results = oneof_fields(pool, "BatchResult", "result");
    let arms = lines(oneof_fields(pool, "BatchCommand", "command"), |command| {
        let variant = camel_case(command.name());
        let rpc = rpcs.iter().find(|rpc| matches!(&rpc.kind, Kind::Ledger(field) if *field == command));
        let Some(rpc) = rpc else {
            let has_id = type_of(&command).get_field_by_name("request_id").is_some();
            assert!(!has_id, "the command {variant} has no RPC");
            return format!("{variant:?} => unreachable!(\"clients cannot send it\"),");
        };
        let result = results.iter().find(|result| type_of(result) == rpc.method.output());
        let result =
            result.unwrap_or_else(|| panic!("BatchResult has no field for the response of {variant}"));
        let (result, response) = (camel_case(result.name()), rpc.response());
        format!("{variant:?} => |result| Answer::{result}({response}::from(result).into()),")
    });
    format!(
        "/// How a command of a batch is answered.
        #[allow(clippy::useless_conversion)]
        pub(super) fn shape(command: &Command) -> Shape {{ match command.action.verb() {{
            {arms}_ => unreachable!(\"a batch is no part of a batch\"),
        }} }}\n"
    )
}

pub fn grpc_routes(rpcs: &[Rpc]) -> String {
    let paths = lines(rpcs, |rpc| {
        let (service, name) = (rpc.method.parent_service(), rpc.name());
        format!("\"/{}/{name}\" => Operation::{name},", service.full_name())
    });
    let arms = lines(rpcs, |rpc| {
        let method = match rpc.kind {
            Kind::Ledger(_) | Kind::Admin => format!("execute::<{}>", rpc.request()),
            Kind::Query if rpc.has_field("request_id") => format!("dry_run::<{}>", rpc.request()),
            Kind::Query => format!("query::<{}>", rpc.request()),
            Kind::Bulk => rpc.function(),
        };
        format!("Operation::{} => self.{method}(call),", rpc.name())
    });
    format!(
        "pub(super) fn operation_at(path: &str) -> Option<Operation> {{
            Some(match path {{\n{paths}quorate_proto::envoy::PATH => Operation::{ENVOY}, _ => return None }})
        }}
        impl Adapter {{
            pub(super) fn dispatch(self, operation: Operation, call: Call) -> Answer {{
                match operation {{\n{arms}Operation::{ENVOY} => self.should_rate_limit(call), }}
            }}
        }}\n"
    )
}

/// A stream or a batch needs a function with its name in `api::http::rpc`.
pub fn http_handlers(rpcs: &[Rpc]) -> String {
    let arms = lines(rpcs.iter().filter(|rpc| !matches!(rpc.name(), "Submit" | "Multiplex")), |rpc| {
        let function = match rpc.kind {
            Kind::Ledger(_) | Kind::Admin => format!("execute::<{}>", rpc.request()),
            Kind::Query => format!("query::<{}>", rpc.request()),
            Kind::Bulk => rpc.function(),
        };
        format!("{0:?} => (Operation::{0}, |call| Box::pin({function}(call))),", rpc.name())
    });
    format!(
        "pub(super) fn handler(rpc: &str) -> Option<(Operation, Handler)> {{
            Some(match rpc {{\n{arms}_ => return None }})
        }}\n"
    )
}

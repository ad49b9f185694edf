//! The routes, as the option `google.api.http` declares them in the protos.

use std::sync::LazyLock;

use axum::http::Uri;
use axum::routing::MethodFilter;
use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, MethodDescriptor};
use quorate_proto as proto;

use super::call::Handler;
use super::{rest, rpc};
use crate::service::Operation;

const COMPILED: &str = "the descriptors were compiled with the program";

/// The public messages, and those of the REST service.
pub(super) static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut pool = DescriptorPool::decode(proto::v1::DESCRIPTORS).expect(COMPILED);
    pool.decode_file_descriptor_set(proto::rest::v1::DESCRIPTORS).expect(COMPILED);
    pool
});

/// Those of the REST service first.
pub(super) static ALL: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let rpcs = POOL.services().flat_map(|service| service.methods().collect::<Vec<_>>());
    let mut routes: Vec<_> = rpcs.flat_map(|rpc| routes_of(&rpc)).collect();
    routes.sort_by_key(|route| !route.is_rest());
    routes
});

const METHODS: [(&str, MethodFilter); 5] = [
    ("get", MethodFilter::GET),
    ("put", MethodFilter::PUT),
    ("post", MethodFilter::POST),
    ("delete", MethodFilter::DELETE),
    ("patch", MethodFilter::PATCH),
];

pub(super) struct Route {
    pub rpc: MethodDescriptor,
    /// In lower case.
    pub method: &'static str,
    /// With `{field}` for each variable.
    pub path: String,
    /// The fields that the path sets, in its order.
    pub variables: Vec<FieldDescriptor>,
    pub has_body: bool,
    /// Whether the RPC has an earlier route.
    pub is_additional: bool,
    /// As which it is admitted and scheduled.
    pub operation: Operation,
    pub handler: Handler,
}

fn routes_of(rpc: &MethodDescriptor) -> Vec<Route> {
    let option = POOL.get_extension_by_name("google.api.http").expect(COMPILED);
    let options = rpc.options();
    if !options.has_extension(&option) {
        return Vec::new();
    }
    let rule = options.get_extension(&option);
    let rule = rule.as_message().expect(COMPILED);
    let more = rule.get_field_by_name("additional_bindings").expect(COMPILED);
    let more = more.as_list().expect(COMPILED).iter().filter_map(|rule| rule.as_message());
    [rule].into_iter().chain(more).enumerate().map(|(at, rule)| Route::new(rpc, rule, at > 0)).collect()
}

fn variable(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}

impl Route {
    /// # Panics
    ///
    /// When the protos declare what cannot be served; every test of the adapter then fails.
    fn new(rpc: &MethodDescriptor, rule: &DynamicMessage, is_additional: bool) -> Self {
        let name = rpc.full_name();
        let found = METHODS.into_iter().find(|(method, _)| rule.has_field_by_name(method));
        let (method, _) = found.unwrap_or_else(|| panic!("the route of {name} has no method"));
        let path =
            rule.get_field_by_name(method).and_then(|path| Some(path.as_str()?.to_owned())).expect(COMPILED);
        let field =
            |field| rpc.input().get_field_by_name(field).unwrap_or_else(|| panic!("{name} has no {field}"));
        let variables = path.split('/').filter_map(variable).map(field).collect();
        let handler = match rpc.name() {
            name if is_rest(rpc) => rest::handler(name),
            "Reserve" => Some((Operation::Reserve, rpc::RESERVE)),
            "UpdateScope" => Some((Operation::UpdateScope, rpc::UPDATE_SCOPE)),
            name => rpc::handler(name),
        };
        let (operation, handler) = handler.unwrap_or_else(|| panic!("{name} has no handler"));
        let has_body = rule.has_field_by_name("body");
        Self { rpc: rpc.clone(), method, path, variables, has_body, is_additional, operation, handler }
    }

    pub(super) fn is_rest(&self) -> bool {
        is_rest(&self.rpc)
    }

    /// Whether it needs no token.
    pub(super) fn is_public(&self) -> bool {
        self.is_rest() && matches!(self.rpc.name(), "Health" | "Ready" | "ReadSignIn" | "ExchangeCode")
    }

    /// Whether it may change something.
    pub(super) fn is_command(&self) -> bool {
        use Operation::*;
        self.method != "get"
            && !self.is_public()
            && !matches!(
                self.operation,
                Check | CheckAllocation | CheckPlacement | PreparePlan | CreateBackup | GetStandingLink
            )
    }

    pub(super) fn filter(&self) -> MethodFilter {
        METHODS.into_iter().find(|(method, _)| *method == self.method).expect("it is one of them").1
    }

    /// The path for the router, which wants the variables at one place to have one name.
    pub(super) fn pattern(&self) -> String {
        let segment = |(at, segment): (usize, &str)| {
            variable(segment).map_or(segment.to_owned(), |_| format!("{{{at}}}"))
        };
        self.path.split('/').enumerate().map(segment).collect::<Vec<_>>().join("/")
    }
}

fn is_rest(rpc: &MethodDescriptor) -> bool {
    rpc.parent_service().name() == "Rest"
}

/// The usage history and the analytics take a scope with its slashes as they are: there it cannot be mistaken for another
/// route.
pub(super) fn escape_scope(uri: &mut Uri) {
    escape_between(uri, "/api/v1/quotas/usage/", "/history");
    escape_between(uri, "/api/v1/quotas/analytics/", "");
}

fn escape_between(uri: &mut Uri, prefix: &str, suffix: &str) {
    let scope = uri.path().strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    if let Some(scope) = scope.filter(|scope| scope.contains('/'))
        && let Ok(escaped) =
            format!("{prefix}{}{suffix}?{}", scope.replace('/', "%2F"), uri.query().unwrap_or("")).parse()
    {
        *uri = escaped;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rpc_but_the_command_streams_has_a_route() {
        let rpcs = POOL.services().flat_map(|service| service.methods().collect::<Vec<_>>());
        let without: Vec<_> = rpcs.filter(|rpc| !ALL.iter().any(|route| route.rpc == *rpc)).collect();
        assert_eq!(without.iter().map(MethodDescriptor::name).collect::<Vec<_>>(), ["Submit", "Multiplex"]);
    }
}

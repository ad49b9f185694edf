//! The OpenAPI document, from the descriptors that the routes and the JSON form are made from.
//!
//! | file | subject |
//! |---|---|
//! | `schemas` | messages and fields as JSON Schema |
//! | `comments` | descriptions and examples, from the comments in the protos |

mod comments;
mod schemas;

use prost_reflect::FieldDescriptor;
use serde_json::{Map, Value, json};

use self::schemas::{Direction, Schemas};
use super::json::{Shape, names};
use super::routes::{POOL, Route};
use super::{parameters, rate_limit, routes};
use crate::service::Operation;

const DESCRIPTION: &str = "\
A replicated quota ledger. Any node answers every route.

- Amounts leave as strings. They come as strings or numbers, are read exactly, and may have a unit: `\"3Gi\"`, `\"750m\"`.
- Times are RFC 3339. A duration `ttl_ms` is milliseconds; input may say `\"ttl\": \"10m\"` instead.
- Write the slashes of a scope in a path as `%2F`.
- A read is linearizable unless it gives `max_lag`, `at_least`, `at_revision` or `at_time`.
- The headers `Quorate-Actor` and `Quorate-Reason` are recorded with a command. `Quorate-Timeout` (`2s`) replaces the \
timeout of 10 seconds.";

/// The errors of every route, and then those that only routes with other methods than GET have.
const ERRORS: [(u16, &str); 14] = [
    (400, "Malformed: the problem names the field."),
    (401, "The token is missing, unknown, expired or revoked."),
    (403, "The principal lacks a permission, or the Host or the Origin is not allowed."),
    (404, "Not found."),
    (409, "In conflict with what is there."),
    (410, "Those events were compacted or lost; see resume_from."),
    (503, "No leader, or overloaded. With the reason OUTCOME_UNKNOWN a command may have taken effect."),
    (408, "The body came too slowly."),
    (412, "If-Match is stale."),
    (413, "The body is too large."),
    (415, "The body is not application/json."),
    (422, "The idempotency key was used for another request."),
    (423, "A quota is locked."),
    (429, "Denied: it does not fit a quota. Retry-After says when it will, if that is known."),
];
const ERRORS_OF_READS: usize = 7;

const RATE_LIMIT: &str =
    "Of each rate on the paths: the tokens that are left, and the seconds until it is full.";
const RATE_LIMIT_POLICY: &str = "Of each rate on the paths: its amount, and its window in seconds.";

pub(super) fn document() -> Value {
    let mut schemas = Schemas::default();
    let mut paths = Map::new();
    let mut tags = Vec::new();
    // OpenAPI wants paths that differ only in the names of their variables to be one.
    let mut first_of_pattern = Vec::<&Route>::new();
    for route in routes::ALL.iter() {
        let first = first_of_pattern
            .iter()
            .copied()
            .find(|first| first.pattern() == route.pattern())
            .unwrap_or(route);
        first_of_pattern.push(first);
        paths.entry(&first.path).or_insert(json!({}))[route.method] = operation(route, first, &mut schemas);
        let service = route.rpc.parent_service();
        let description = comments::of(&service.parent_file(), service.path());
        let tag = json!({"name": service.name(), "description": description.split("\n\n").next()});
        tags.extend((!tags.contains(&tag)).then_some(tag));
    }
    let problem = POOL.get_message_by_name("quorate.rest.v1.Problem").expect("it is in the protos");
    let problem = schemas.reference(&problem, Direction::Output);
    let error = |(status, description): (u16, &str)| {
        let mut error =
            json!({"description": description, "content": {"application/problem+json": {"schema": problem}}});
        if matches!(status, 429 | 503) {
            error["headers"] =
                json!({"Retry-After": {"description": "Seconds.", "schema": {"type": "integer"}}});
        }
        if status == 429 {
            error["headers"]["RateLimit"] = text(RATE_LIMIT);
            error["headers"]["RateLimit-Policy"] = text(RATE_LIMIT_POLICY);
        }
        (format!("Error{status}"), error)
    };
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Quorate",
            "version": env!("CARGO_PKG_VERSION"),
            "description": DESCRIPTION,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "tags": tags,
        "paths": paths,
        // An open cluster needs no token.
        "security": [{"bearer": []}, {}],
        "components": {
            "securitySchemes": {"bearer": {"type": "http", "scheme": "bearer"}},
            "responses": Map::from_iter(ERRORS.map(error)),
            "schemas": schemas.into_json(),
        },
    })
}

/// The variables are named as in `first`.
fn operation(route: &Route, first: &Route, schemas: &mut Schemas) -> Value {
    let (rpc, request) = (&route.rpc, route.rpc.input());
    let (description, example) = comments::of_rpc(rpc);
    let suffix =
        route.variables.last().filter(|_| route.is_additional).map(|field| format!("By_{}", field.name()));
    let mut all: Vec<_> = route
        .variables
        .iter()
        .zip(&first.variables)
        .map(|(field, named)| {
            let mut variable = parameter(field, "path", schemas);
            (variable["name"], variable["required"]) = (named.name().into(), true.into());
            variable
        })
        .collect();
    if !route.has_body {
        let is_query = |field: &FieldDescriptor| {
            !route.variables.contains(field) && !matches!(field.name(), "key" | "if_version")
        };
        all.extend(
            parameters::all(&request)
                .into_iter()
                .filter(is_query)
                .map(|field| parameter(&field, "query", schemas)),
        );
    }
    let headers = [
        (
            "key",
            "Idempotency-Key",
            "A repeat under this key gets the first outcome, unless that was a denial. 1 to 255 bytes.",
        ),
        ("if_version", "If-Match", "The version that it must have, in quotes: the ETag of a GET."),
    ];
    for (field, name, description) in headers {
        if route.is_command() && request.get_field_by_name(field).is_some() {
            all.push(json!({"name": name, "in": "header", "description": description, "schema": {"type": "string", "minLength": 1}}));
        }
    }
    let mut operation = json!({
        "operationId": format!("{}{}", rpc.name(), suffix.unwrap_or_default()),
        "tags": [rpc.parent_service().name()],
        "summary": comments::summary(&description),
        "description": description,
        "parameters": all,
        "responses": responses(route, schemas),
    });
    if route.is_public() {
        operation["security"] = json!([]);
    }
    if route.has_body {
        let mut schema = schemas.object(&request, Direction::Input, &route.variables);
        schema["title"] = request.name().into();
        operation["requestBody"] =
            json!({"content": {"application/json": {"schema": schema, "example": example}}});
    }
    operation
}

fn parameter(field: &FieldDescriptor, place: &str, schemas: &mut Schemas) -> Value {
    let mut parameter = json!({
        "name": names::spelled(field),
        "in": place,
        "description": comments::of_field(field),
        "schema": schemas.field(field, Direction::Parameter),
    });
    if matches!(Shape::of(field), Shape::Map) {
        parameter["style"] = "deepObject".into();
    }
    if let Some(example) = schemas::example(field).filter(|_| place == "path") {
        parameter["example"] = example;
    }
    parameter
}

/// A header whose value is text.
fn text(description: &str) -> Value {
    json!({"description": description, "schema": {"type": "string"}})
}

fn responses(route: &Route, schemas: &mut Schemas) -> Value {
    let name = route.rpc.name();
    let mut schema = || json!({"schema": schemas.reference(&route.rpc.output(), Direction::Output)});
    let (description, content) = match name {
        "CreateBackup" => {
            ("The backup. A failure aborts the response.", json!({"application/octet-stream": {}}))
        }
        "Live" => ("Each event's data is one message.", json!({"text/event-stream": schema()})),
        "ReadUsageHistory" => {
            ("Done.", json!({"application/json": schema(), "text/csv": {"schema": {"type": "string"}}}))
        }
        _ if route.rpc.is_server_streaming() => (
            "A message on each line; a failure is a last line with `error`.",
            json!({"application/x-ndjson": schema()}),
        ),
        _ => ("Done.", json!({"application/json": schema()})),
    };
    let mut done = json!({"description": description, "content": content});
    if route.is_rest() && route.rpc.output().name() == "Quota" {
        done["headers"]["ETag"] = text("The version, in quotes; not of a dry run.");
    }
    if rate_limit::is_sent_for(route.operation) {
        done["headers"]["RateLimit"] = text(RATE_LIMIT);
        done["headers"]["RateLimit-Policy"] = text(RATE_LIMIT_POLICY);
    }
    let mut responses = Map::new();
    if route.operation == Operation::Reserve {
        let mut queued = done.clone();
        queued["description"] = "Queued: nothing is granted yet.".into();
        queued["headers"]["Location"] = text("The path at which to read its state.");
        responses.insert("202".to_owned(), queued);
    }
    if route.is_rest() && name.starts_with("Create") {
        let mut created = done.clone();
        (created["description"], done["description"]) = ("Created.".into(), "A dry run.".into());
        created["headers"]["Location"] = text("Its path.");
        responses.insert("201".to_owned(), created);
    }
    if name != "CreateAllocation" {
        responses.insert("200".to_owned(), done);
    }
    let errors = match name {
        "Health" | "Ready" => vec![ERRORS[0], ERRORS[ERRORS_OF_READS - 1]],
        _ if route.method == "get" => ERRORS[..ERRORS_OF_READS].to_vec(),
        _ => ERRORS.to_vec(),
    };
    for (status, _) in errors {
        responses
            .insert(status.to_string(), json!({"$ref": format!("#/components/responses/Error{status}")}));
    }
    responses.sort_keys();
    responses.into()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost_reflect::DynamicMessage;

    use super::*;
    use crate::api::http::json::read;

    #[test]
    fn every_route_is_described_under_an_id_of_its_own_and_its_example_can_be_read() {
        let document = document();
        let operations = document["paths"]
            .as_object()
            .unwrap()
            .values()
            .flat_map(|path| path.as_object().unwrap().values());
        let described = operations.filter(|operation| operation["summary"] != "");
        let ids: BTreeSet<_> = described.map(|operation| operation["operationId"].to_string()).collect();
        assert_eq!(ids.len(), routes::ALL.len());
        for route in routes::ALL.iter() {
            let example = comments::of_rpc(&route.rpc).1.to_string();
            let read = read::body(&mut DynamicMessage::new(route.rpc.input()), example.as_bytes(), None);
            assert!(read.is_ok(), "{}: {read:?}", route.rpc.name());
        }
    }
}

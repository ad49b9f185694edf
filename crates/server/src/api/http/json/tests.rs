use std::collections::BTreeSet;

use prost_reflect::DynamicMessage;
use quorate_proto::v1;
use serde_json::json;

use super::*;
use crate::api::http::routes::POOL;
use crate::api::http::{parameters, routes};

fn read<M: prost::Name + Default>(body: &str, query: &str) -> Result<M, String> {
    let mut message = DynamicMessage::new(POOL.get_message_by_name(&M::full_name()).unwrap());
    let read = read::body(&mut message, body.as_bytes(), None);
    let read = read.and_then(|mut given| parameters::read(&mut message, query, &mut given));
    read.map_err(|error| format!("{}: {}", error.field, error.problem))?;
    Ok(message.transcode_to().unwrap())
}

fn ours() -> impl Iterator<Item = MessageDescriptor> {
    POOL.all_messages().filter(|message| message.package_name().starts_with("quorate."))
}

#[test]
fn a_number_is_read_exactly_and_other_words_are_accepted() {
    let body = r#"{"lines": [{"entity_id": "acme", "resource_type": "x", "amount": 123456789012345678.000000001}],
        "job_id": 7, "ttl": 1.5, "mode": "partial", "labels": {"a": "b"}, "consumer": null}"#;
    let request: v1::ReserveRequest = read(body, "").unwrap();
    let line = &request.lines[0];
    assert_eq!([&line.scope, &line.resource, &line.amount], ["acme", "x", "123456789012345678.000000001"]);
    assert_eq!((request.job.as_str(), request.ttl_ms, request.mode()), ("7", Some(1_500), v1::Mode::Partial));
    assert_eq!(request.labels["a"], "b");
}

#[test]
fn an_error_names_its_field_and_what_to_give() {
    let cases = [
        (r#"{"lines": [{}, {"amuont": 1}]}"#, "lines[1].amuont: is an unknown field; did you mean amount?"),
        (r#"{"lines": {}}"#, "lines: is {}; give an array"),
        (r#"{"lines": [{"amount": true}]}"#, "lines[0].amount: is true; give a string or a number"),
        (r#"{"job": "a", "job_id": "b"}"#, "job: is given twice"),
        (r#"{"ttl": "5m", "ttl_ms": 5}"#, "ttl_ms: is given twice"),
        (r#"{"largest_holders": 4294967296}"#, "largest_holders: is 4294967296; give a smaller number"),
        (r#"{"labels": {"a": 1}}"#, "labels[\"a\"]: is 1; give a string"),
        (r#"{"mode": "all"}"#, "mode: is \"all\"; give one of strict, partial, check, force, overdraft"),
        ("[]", "body: is []; give an object"),
        ("{\"job\": \"a\"} x", "body: is not JSON: trailing characters at line 1 column 14"),
    ];
    for (body, error) in cases {
        assert_eq!(read::<v1::ReserveRequest>(body, "").unwrap_err(), error);
    }
    let deep = format!(r#"{{"job": {}{}}}"#, "[".repeat(100_000), "]".repeat(100_000));
    assert!(read::<v1::ReserveRequest>(&deep, "").unwrap_err().starts_with("job: is [[["));
    let many = format!(r#"{{"lines": [{}{{}}]}}"#, "{},".repeat(MAX_VALUES));
    assert!(read::<v1::ReserveRequest>(&many, "").unwrap_err().contains("250000 values"));
}

#[test]
fn parameters_reach_nested_fields_lists_and_maps() {
    let query = "scope=a%2Fb&kinds=x,y&filter.kinds=z&from=2026-03-01T09:00:00+09:00&to=&max_lag=2s&omit_commands=True";
    let request: v1::ListEventsRequest = read("", query).unwrap();
    let filter = request.filter.unwrap();
    assert_eq!((filter.scope.as_str(), filter.kinds.join("")), ("a/b", "xyz".to_owned()));
    assert_eq!((filter.from_ms, filter.to_ms, request.omit_commands), (1_772_323_200_000, 0, true));
    assert_eq!(request.read.unwrap().kind, Some(v1::read::Kind::MaxLagMs(2_000)));
    assert_eq!(read::<v1::ListHoldsRequest>("", "labels[a]=b").unwrap().labels["a"], "b");

    let error = |query| read::<v1::ListHoldsRequest>("", query).unwrap_err();
    assert_eq!(error("at_least=1&max_lag=1s"), "max_lag: is given together with at_least; give one of them");
    assert_eq!(error("job=a&job=b"), "job: is given twice");
    assert_eq!(error("scpoe=a"), "scpoe: is an unknown parameter; did you mean scope?");
}

#[test]
fn what_is_written_is_plain_and_reads_back() {
    let request: v1::OverrideQuotaRequest =
        read(r#"{"limit": "Unlimited", "end": "2026-03-01T00:00:00.25Z", "if_version": 0}"#, "").unwrap();
    let text = write::text(&request);
    let written: serde_json::Value = serde_json::from_str(&text).unwrap();
    let picked = ["limit", "end", "start", "if_version", "scope"].map(|name| written[name].clone());
    assert_eq!(json!(picked), json!(["unlimited", "2026-03-01T00:00:00.250Z", null, 0, ""]));
    assert_eq!(read(&text, ""), Ok(request));
}

/// A new field that ends in `_ms` is taken for a time unless `DURATIONS` has it.
#[test]
fn these_are_the_points_in_time() {
    let fields = ours().flat_map(|message| message.fields().collect::<Vec<_>>());
    let times = fields.filter(|field| matches!(Shape::of(field), Shape::Time));
    let names: BTreeSet<_> = times.map(|field| names::spelled(&field).to_owned()).collect();
    let expected = "acknowledge_by approximate_until asked_at at at_time before booked_at certificate_expires_at changed_at \
         clock closed_at created_at deadline due_at earliest_end earliest_start effective_at end end_time ends_at \
         estimated_start expires_at fits_at from full_at labels_expired_until last last_backup lifts_at \
         link_expires_at log_time may_run_out_at migrated_until moved_at notice_at notice_ends_at notice_starts_at \
         oldest oldest_accepted period_ends_at previous_end previous_expires_at queued_at reopened_from request_time \
         resets_at retry_at runs_out_at silenced_until since spent_at start start_time through time time_of_day to \
         until used_at";
    assert_eq!(Vec::from_iter(names).join(" "), expected);
}

#[test]
fn no_two_fields_or_parameters_share_a_name() {
    let messages = ours().map(|message| message.fields().collect::<Vec<_>>());
    let queries =
        routes::ALL.iter().filter(|route| !route.has_body).map(|route| parameters::all(&route.rpc.input()));
    for fields in messages.chain(queries) {
        let names: BTreeSet<_> = fields.iter().map(names::spelled).collect();
        assert_eq!(names.len(), fields.len(), "{}", fields[0].full_name());
    }
}

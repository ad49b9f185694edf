//! A node ignores a field that it does not know, so each addition to a released request states its cluster version.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind};
use prost_types::FileDescriptorSet;
use quorate::proto::v1;
use quorate_ledger::value::version::NEWEST;

use crate::BASELINE_PROTOS;

/// By message or enum, its fields or values with their versions.
type Requests = BTreeMap<String, BTreeMap<String, Option<u32>>>;

fn since(options: &DynamicMessage) -> Option<u32> {
    options.extensions().find(|(option, _)| matches!(option.name(), "since" | "value_since"))?.1.as_u32()
}

fn requests(descriptors: &[u8]) -> Requests {
    let pool = DescriptorPool::decode(descriptors).expect("descriptors");
    let mut next = Vec::new();
    for service in pool.services() {
        next.extend(service.methods().map(|method| Kind::Message(method.input())));
    }
    let mut found = Requests::new();
    while let Some(kind) = next.pop() {
        match kind {
            Kind::Message(message) if !found.contains_key(message.full_name()) => {
                next.extend(message.fields().map(|field| field.kind()));
                // A node refuses a command of a kind that it does not know.
                let fields = message
                    .fields()
                    .filter(|field| {
                        message.name() != "BatchCommand"
                            || field.containing_oneof().is_none_or(|it| it.name() != "command")
                    })
                    .map(|field| (field.name().to_owned(), since(&field.options())));
                found.insert(message.full_name().to_owned(), fields.collect());
            }
            Kind::Enum(of) => {
                let values = of.values().map(|value| (value.name().to_owned(), since(&value.options())));
                found.insert(of.full_name().to_owned(), values.collect());
            }
            _ => {}
        }
    }
    found
}

/// The fields that a client would send although the release ignores them, or refuse although the release has them.
fn misdeclared(descriptors: &[u8], released: &[u8]) -> Vec<String> {
    let now = requests(descriptors);
    let mut wrong = Vec::new();
    for (parent, released) in requests(released) {
        for (name, since) in &now[&parent] {
            let is_new = !released.contains_key(name);
            if is_new != (*since == Some(NEWEST)) {
                wrong.push(format!("{parent}.{name}"));
            }
        }
    }
    wrong
}

#[test]
fn every_addition_to_a_request_states_its_cluster_version() {
    let wrong = misdeclared(v1::DESCRIPTORS, BASELINE_PROTOS);
    assert!(wrong.is_empty(), "`since` is missing or wrong; see options.proto: {wrong:#?}");
}

#[test]
fn a_new_field_and_a_new_enum_value_without_the_newest_version_are_found() {
    let mut older = FileDescriptorSet::decode(BASELINE_PROTOS).expect("descriptors");
    for file in &mut older.file {
        for message in &mut file.message_type {
            message.field.retain(|field| field.name() != "per_million");
        }
        for of in &mut file.enum_type {
            of.value.retain(|value| value.name() != "ALERT_KIND_BALANCE");
        }
    }
    let wrong = misdeclared(BASELINE_PROTOS, &older.encode_to_vec());
    for name in ["SetPriceRequest.per_million", "AlertKind.ALERT_KIND_BALANCE"] {
        assert!(wrong.contains(&format!("quorate.v1.{name}")), "{name} is not in {wrong:?}");
    }
}

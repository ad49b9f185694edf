//! A node ignores a field that it does not know, so each addition to a released request states its cluster version.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind};
use prost_types::FileDescriptorSet;
use quorate::ledger::version::{NEWEST, OLDEST};
use quorate::proto::v1;

use crate::{FORMAT_13, RELEASES, Release};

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

/// The fields that a client would send although this release ignores them, or refuse although it has them.
fn misdeclared(descriptors: &[u8], release: &Release) -> Vec<String> {
    let now = requests(descriptors);
    let mut wrong = Vec::new();
    for (parent, released) in requests(&release.descriptors()) {
        for (name, since) in &now[&parent] {
            let is_right = match released.contains_key(name) {
                true => since.is_none_or(|since| since <= release.format),
                // An older node decides the same, and only leaves something out of its answer.
                false
                    if ["report_budget", "has_waited", "closed_since_revision"].contains(&name.as_str()) =>
                {
                    *since == Some(OLDEST)
                }
                // Released clients sent some fields unchecked, and such calls must keep working.
                false if *since == Some(OLDEST) => release.format < 14,
                false => since.is_some_and(|since| (release.format + 1..=NEWEST).contains(&since)),
            };
            wrong.extend((!is_right).then(|| format!("{parent}.{name}")));
        }
    }
    wrong
}

#[test]
fn every_addition_to_a_request_states_its_cluster_version() {
    for release in RELEASES {
        let wrong = misdeclared(v1::DESCRIPTORS, &release);
        assert!(
            wrong.is_empty(),
            "`since` is missing or wrong for version {}; see options.proto: {wrong:#?}",
            release.format
        );
    }
}

#[test]
fn a_field_and_an_enum_value_without_the_option_are_found() {
    // `prost_types` drops all custom options.
    let bare = FileDescriptorSet::decode(v1::DESCRIPTORS).expect("descriptors").encode_to_vec();
    let wrong = misdeclared(&bare, &FORMAT_13);
    for name in ["SetPriceRequest.per_million", "Policy.caps", "AlertKind.ALERT_KIND_BALANCE"] {
        assert!(wrong.contains(&format!("quorate.v1.{name}")), "{name} is not in {wrong:?}");
    }
}

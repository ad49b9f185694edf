//! The public protos have only grown: on the wire, in JSON and in generated code, everything released is as it was.

use prost::Message as _;
use prost_reflect::DescriptorPool;
use prost_types::FileDescriptorSet;
use quorate::proto::v1;

use crate::BASELINE_PROTOS;

/// These files differ between protobuf compilers.
const WELL_KNOWN: &str = "google.protobuf";

/// One line for each thing that a client may depend on.
fn promises(descriptors: &[u8]) -> Vec<String> {
    let pool = DescriptorPool::decode(descriptors).expect("descriptors");
    let mut lines = Vec::new();
    for message in pool.all_messages().filter(|message| message.package_name() != WELL_KNOWN) {
        lines.push(format!("message {} in {}", message.full_name(), message.parent_file().name()));
        lines.extend(message.fields().map(|field| {
            let proto = field.field_descriptor_proto();
            let oneof = field.containing_oneof().map(|oneof| oneof.name().to_owned());
            format!(
                "field {} = {}: {:?} {:?} {}, JSON {}, oneof {oneof:?}",
                field.full_name(),
                field.number(),
                proto.label(),
                proto.r#type(),
                proto.type_name(),
                field.json_name(),
            )
        }));
    }
    for of in pool.all_enums().filter(|of| of.package_name() != WELL_KNOWN) {
        lines.push(format!("enum {} in {}", of.full_name(), of.parent_file().name()));
        lines.extend(
            of.values().map(|value| format!("{}: {} = {}", of.full_name(), value.name(), value.number())),
        );
    }
    for service in pool.services() {
        lines.extend(service.methods().map(|method| {
            let streams = (method.is_client_streaming(), method.is_server_streaming());
            let (input, output) = (method.input(), method.output());
            format!(
                "rpc {}({}) {}, streams {streams:?}",
                method.full_name(),
                input.full_name(),
                output.full_name()
            )
        }));
    }
    lines
}

fn broken_by(descriptors: &[u8]) -> Vec<String> {
    let now = promises(descriptors);
    let then = promises(BASELINE_PROTOS);
    then.into_iter().filter(|promise| !now.contains(promise)).collect()
}

#[test]
fn the_public_protos_have_no_breaking_change() {
    assert_eq!(broken_by(v1::DESCRIPTORS), [""; 0]);
}

#[test]
fn a_renumbered_field_and_a_removed_rpc_are_breaking_changes() {
    let mut set = FileDescriptorSet::decode(v1::DESCRIPTORS).expect("descriptors");
    let file = set.file.iter_mut().find(|file| file.name() == "quorate/v1/ledger.proto").expect("a file");
    file.message_type[0].field[0].number = Some(99);
    file.service[0].method.remove(0);
    let broken = broken_by(&set.encode_to_vec());
    let [field, rpc] = &broken[..] else { panic!("{broken:?}") };
    assert!(field.contains("ReserveResponse.hold_id = 1") && rpc.contains("Ledger.Reserve("), "{broken:?}");
}

#[test]
fn every_public_proto_names_the_same_go_and_java_package() {
    let set = FileDescriptorSet::decode(v1::DESCRIPTORS).expect("descriptors");
    let public: Vec<_> = set.file.iter().filter(|file| file.package() == "quorate.v1").collect();
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/proto/quorate/v1");
    assert_eq!(public.len(), std::fs::read_dir(folder).expect("the protos").count());
    for file in public {
        let options = file.options.clone().unwrap_or_default();
        // Java's is the one that protoc chose before there was an option, so generated code keeps its imports.
        let packages = (options.go_package(), options.java_package());
        assert_eq!(packages, ("quorate/v1;quoratev1", "quorate.v1"), "{}", file.name());
    }
}

//! Compiles the protobuf definitions with protox, so that no `protoc` has to be installed.

mod codegen;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::path::PathBuf;

use prost_types::{DescriptorProto, FileDescriptorSet};

const INCLUDE: &str = "../../proto";

const PROTOS: &[&str] = &[
    "quorate/v1/types.proto",
    "quorate/v1/access.proto",
    "quorate/v1/policy.proto",
    "quorate/v1/rejection.proto",
    "quorate/v1/cost.proto",
    "quorate/v1/booking.proto",
    "quorate/v1/command.proto",
    "quorate/v1/read.proto",
    "quorate/v1/reconcile.proto",
    "quorate/v1/placement.proto",
    "quorate/v1/ledger.proto",
    "quorate/v1/quotas.proto",
    "quorate/v1/query.proto",
    "quorate/v1/events.proto",
    "quorate/v1/cluster.proto",
    "quorate/v1/auth.proto",
    "quorate/v1/what_if.proto",
    "quorate/v1/insight.proto",
    "quorate/v1/assignment.proto",
    "quorate/v1/alert.proto",
    "quorate/v1/automation.proto",
    "quorate/rest/v1/rest.proto",
    "quorate/storage/v1/log.proto",
    "quorate/storage/v1/automation.proto",
    "quorate/storage/v1/raft.proto",
    "quorate/storage/v1/view.proto",
    "quorate/storage/v1/backup.proto",
    "quorate/peer/v1/peer.proto",
    "envoy/rate_limit.proto",
];

const REST: &str = "quorate.rest.v1";

const ENVOY: &str = "envoy.service.ratelimit.v3";

const GRPC_ONLY: &str = "#[cfg(feature = \"grpc\")]";

const FIELD_MASK: &str = ".google.protobuf.FieldMask";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={INCLUDE}");
    let mut compiler = protox::Compiler::new([INCLUDE])?;
    compiler.include_source_info(true).include_imports(true).open_files(PROTOS)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);

    // Reflection shows what clients can call, not how nodes talk to each other.
    let pool = compiler.descriptor_pool();
    let public = codegen::descriptors::encode(&pool, &["google.protobuf", "google.api", "quorate.v1"]);
    std::fs::write(out.join("public_descriptors.bin"), &public)?;
    std::fs::write(out.join("rest_descriptors.bin"), codegen::descriptors::encode(&pool, &[REST]))?;
    codegen::generate(&public, &out)?;

    // Routes are read from the descriptors: they need no Rust types, and the REST and Envoy services no gRPC code.
    let mut descriptors = compiler.file_descriptor_set();
    descriptors
        .file
        .retain(|file| file.package() != "google.api" && !file.name().ends_with("descriptor.proto"));
    descriptors
        .file
        .iter_mut()
        .filter(|file| [REST, ENVOY].contains(&file.package()))
        .for_each(|file| file.service.clear());

    // JSON as protobuf defines it, with the names of the proto files: for what is exported.
    pbjson_build::Builder::new()
        .register_descriptors(&prost::Message::encode_to_vec(&descriptors))?
        .btree_map(["."])
        .preserve_proto_field_names()
        .extern_path(FIELD_MASK, "crate::FieldMask")
        .build(&reachable(&descriptors, ".quorate.v1.ExportRecord").into_iter().collect::<Vec<_>>())?;

    let mut messages = tonic_prost_build::Config::new();
    messages.enable_type_names();
    tonic_prost_build::configure()
        // The one well-known type that needs a JSON form.
        .compile_well_known_types(true)
        .generate_default_stubs(true)
        .client_mod_attribute(".", GRPC_ONLY)
        .server_mod_attribute(".", GRPC_ONLY)
        .codec_path("crate::Codec")
        .extern_path(FIELD_MASK, "crate::FieldMask")
        // Sorted: equal messages have equal bytes, on every node.
        .btree_map(".")
        // Large and rare in what comes by the thousand.
        .boxed(".quorate.v1.BatchCommand.command.set_quota")
        .boxed(".quorate.v1.BatchCommand.command.put_rule")
        .boxed(".quorate.v1.BatchCommand.command.put_alert")
        .boxed(".quorate.v1.ReserveRequest.if_unchanged")
        .boxed(".quorate.v1.ReleaseRequest.if_unchanged")
        .boxed(".quorate.v1.ResizeRequest.if_unchanged")
        .boxed(".quorate.v1.StartCostRequest.if_unchanged")
        .boxed(".quorate.v1.ReserveResponse.overdraft")
        .boxed(".quorate.v1.Reserved.overdraft")
        .boxed(".quorate.v1.Queued.overdraft")
        .boxed(".quorate.v1.Hold.overdraft")
        .boxed(".quorate.v1.RefundRequest.charge")
        .boxed(".quorate.v1.Itemization.receipt")
        .boxed(".quorate.v1.Itemization.refund")
        .boxed(".quorate.storage.v1.Verdict.returned")
        .boxed(".quorate.storage.v1.Verdict.overdraft")
        .boxed(".quorate.v1.Policy.autoscale")
        .boxed(".quorate.v1.QuotaSet.exceptions")
        .boxed(".quorate.v1.Policy.auto_approve")
        .boxed(".quorate.v1.IncreaseChanged.increase")
        .boxed(".quorate.v1.BatchResult.result.quota")
        .boxed(".quorate.v1.BatchResult.result.rejection")
        // Payloads pass through the log untouched; zero-copy where that pays.
        .bytes(".quorate.storage.v1.Entry.batch")
        .bytes(".quorate.peer.v1.FileChunk.data")
        .bytes(".quorate.v1.ExportEventsResponse.block")
        .bytes(".quorate.v1.BackupChunk.data")
        .compile_fds_with_config(descriptors, messages)?;
    Ok(())
}

/// A message, and all messages and enums that it has fields of, and they in turn.
fn reachable(descriptors: &FileDescriptorSet, message: &str) -> BTreeSet<String> {
    let mut types = BTreeMap::new();
    for file in &descriptors.file {
        let package = format!(".{}", file.package());
        file.message_type.iter().for_each(|message| collect(&package, message, &mut types));
    }
    let mut found = BTreeSet::new();
    let mut next = vec![message.to_owned()];
    while let Some(name) = next.pop() {
        if found.insert(name.clone()) {
            let fields = types.get(&name).into_iter().flat_map(|message| &message.field);
            next.extend(fields.filter_map(|field| field.type_name.clone()));
        }
    }
    found
}

/// The messages in a message, itself included, by their full names.
fn collect<'a>(scope: &str, message: &'a DescriptorProto, types: &mut BTreeMap<String, &'a DescriptorProto>) {
    let name = format!("{scope}.{}", message.name());
    message.nested_type.iter().for_each(|nested| collect(&name, nested, types));
    types.insert(name, message);
}

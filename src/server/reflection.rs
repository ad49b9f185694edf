//! Server reflection, in both versions of its protocol: Python's client speaks only `v1alpha`.

use prost::Message as _;
use prost_types::FileDescriptorSet;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;
use tonic_reflection::server::Builder;

use super::QUESTION_BYTES;
use crate::proto::v1;

const COMPILED: &str = "the descriptors were compiled with the program";

/// The other services on the client port, and the types in the details of a status.
const STANDARD: [&[u8]; 4] = [
    tonic_health::pb::FILE_DESCRIPTOR_SET,
    tonic_types::pb::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
    tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
];

/// tonic's files have no directory. A client that has `google/rpc/status.proto` itself would find its types defined
/// twice.
fn with_standard_paths(descriptors: &[u8]) -> FileDescriptorSet {
    let mut set = FileDescriptorSet::decode(descriptors).expect(COMPILED);
    for file in set.file.iter_mut().filter(|file| !file.name().contains('/')) {
        file.name = Some(format!("{}/{}", file.package().replace('.', "/"), file.name()));
    }
    set
}

/// Adds both services.
pub(super) fn add_to(routes: Routes) -> Routes {
    let builder = || {
        let ours = Builder::configure()
            .include_reflection_service(false)
            .register_encoded_file_descriptor_set(v1::DESCRIPTORS);
        STANDARD.into_iter().map(with_standard_paths).fold(ours, Builder::register_file_descriptor_set)
    };
    let (v1, v1alpha) = (builder().build_v1().expect(COMPILED), builder().build_v1alpha().expect(COMPILED));
    routes
        .add_service(v1.accept_compressed(Gzip).max_decoding_message_size(QUESTION_BYTES))
        .add_service(v1alpha.accept_compressed(Gzip).max_decoding_message_size(QUESTION_BYTES))
}

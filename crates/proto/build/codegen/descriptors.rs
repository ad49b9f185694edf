//! Encoded descriptor sets. `prost_types` would drop the option that declares a route.

use prost::Message as _;
use protox::prost_reflect::DescriptorPool;

/// A `FileDescriptorSet` with the files of some packages.
pub fn encode(pool: &DescriptorPool, packages: &[&str]) -> Vec<u8> {
    let mut set = Vec::new();
    for file in pool.files().filter(|file| packages.contains(&file.package_name())) {
        let encoded = if file.package_name() == "google.protobuf" {
            // Their comments are larger than all of ours.
            let mut bare = file.file_descriptor_proto().clone();
            bare.source_code_info = None;
            bare.encode_to_vec()
        } else {
            file.encode_to_vec()
        };
        prost::encoding::bytes::encode(1, &encoded, &mut set);
    }
    set
}

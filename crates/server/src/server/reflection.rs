//! Server reflection, in both versions of its protocol: Python's client speaks only `v1alpha`.

use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};

use prost::Message as _;
use prost_types::FileDescriptorSet;
use quorate_proto::v1;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic_reflection::server::Builder;
use tower::Service;
use tower::util::Oneshot;

use super::QUESTION_BYTES;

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
    let v1 = Lazy::new(|| {
        builder()
            .build_v1()
            .expect(COMPILED)
            .accept_compressed(Gzip)
            .max_decoding_message_size(QUESTION_BYTES)
    });
    let v1alpha = Lazy::new(|| {
        builder()
            .build_v1alpha()
            .expect(COMPILED)
            .accept_compressed(Gzip)
            .max_decoding_message_size(QUESTION_BYTES)
    });
    routes.add_service(v1).add_service(v1alpha)
}

fn builder() -> Builder<'static> {
    let ours = Builder::configure()
        .include_reflection_service(false)
        .register_encoded_file_descriptor_set(v1::DESCRIPTORS);
    STANDARD.into_iter().map(with_standard_paths).fold(ours, Builder::register_file_descriptor_set)
}

/// Built at its first call: the decoded descriptors take megabytes, and most nodes are never asked.
struct Lazy<S>(Arc<LazyLock<S>>);

impl<S> Lazy<S> {
    fn new(build: fn() -> S) -> Self {
        Self(Arc::new(LazyLock::new(build)))
    }
}

impl<S> Clone for Lazy<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: NamedService> NamedService for Lazy<S> {
    const NAME: &'static str = S::NAME;
}

impl<R, S: Service<R> + Clone> Service<R> for Lazy<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = Oneshot<S, R>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: R) -> Self::Future {
        Oneshot::new(S::clone(&self.0), request)
    }
}

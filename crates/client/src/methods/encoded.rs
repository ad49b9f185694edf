//! Calls whose message was encoded by the caller: what is large is encoded once, however often it is
//! sent.

use std::marker::PhantomData;

use bytes::Bytes;
use prost::Message;
use quorate_proto::{Decoder, Undecoded};
use tonic::client::Grpc;
use tonic::codec::Codec;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::DECODE_LIMIT_BYTES;

/// Sends an encoded message, as the stubs send theirs.
pub(super) async fn unary<A: Message + Default + Send + 'static>(
    channel: Channel,
    path: PathAndQuery,
    request: Request<Bytes>,
) -> Result<Response<A>, Status> {
    let mut grpc = Grpc::new(channel).max_decoding_message_size(DECODE_LIMIT_BYTES);
    grpc.ready().await.map_err(|error| Status::unknown(format!("Service was not ready: {error}")))?;
    grpc.unary(request, path, Encoded(PhantomData)).await
}

/// Bytes as they are on the way out, a message on the way in.
struct Encoded<A>(PhantomData<A>);

impl<A: Message + Default + Send + 'static> Codec for Encoded<A> {
    type Encode = Bytes;
    type Decode = A;
    type Encoder = Undecoded;
    type Decoder = Decoder<A>;

    fn encoder(&mut self) -> Undecoded {
        Undecoded
    }

    fn decoder(&mut self) -> Decoder<A> {
        Decoder::default()
    }
}

//! Reserving and giving back.
//!
//! Calls find their method here and not by the server that is generated: that would make a message of every command of a
//! batch or a stream, which takes as long as to decide it.

use std::convert::Infallible;

use bytes::Bytes;
use prost::Message as Protobuf;
use tonic::Request;
use tonic::Response;
use tonic::Status;
use tonic::Streaming;
use tonic::body::Body;
use tonic::codec;
use tonic::codegen::BoxFuture;
use tonic::codegen::http;
use tonic::server::Grpc;
use tower::service_fn;

use super::Api;
use super::batch::Streamed;
use super::call::Caller;
use super::call::Done;
use super::status;
use super::unfinished::Bounded;
use crate::codec::command::Message;
use crate::proto::Codec;
use crate::proto::Undecoded;
use crate::proto::v1;

type Call = http::Request<Bounded>;

/// The answer to a call of any service.
pub(super) type Answer = BoxFuture<http::Response<Body>, Infallible>;

impl Api {
    /// Answers a call of the service `Ledger`.
    pub(super) fn ledger(self, call: Call) -> Answer {
        match call.uri().path().strip_prefix("/quorate.v1.Ledger/") {
            Some("Reserve") => self.unary(call, Codec::default(), Self::reserve),
            Some("Check") => self.unary(call, Codec::default(), Self::check),
            Some("Commit") => self.command::<_, v1::CommitResponse>(call, Message::Commit),
            Some("Release") => self.command::<_, v1::ReleaseResponse>(call, Message::Release),
            Some("Renew") => self.command::<_, v1::RenewResponse>(call, Message::Renew),
            Some("Resize") => self.command::<_, v1::ResizeResponse>(call, Message::Resize),
            Some("Batch") => self.unary(call, Undecoded, Self::batch),
            Some("Submit") => Box::pin(async move {
                let mut grpc = self.grpc(Undecoded);
                let submit = service_fn(move |request| std::future::ready(self.submit(request)));
                Ok(grpc.streaming(submit, call).await)
            }),
            _ => Box::pin(async { Ok(Status::unimplemented("Ledger has no such method").into_http()) }),
        }
    }

    fn grpc<C: codec::Codec>(&self, codec: C) -> Grpc<C> {
        Grpc::new(codec).max_decoding_message_size(self.max_message_bytes)
    }

    fn unary<C, F>(
        self,
        call: Call,
        codec: C,
        method: impl Fn(Self, Request<C::Decode>) -> F + Send + 'static,
    ) -> Answer
    where
        C: codec::Codec + Send + 'static,
        F: Future<Output = Result<Response<C::Encode>, Status>> + Send,
    {
        let mut grpc = self.grpc(codec);
        let method = service_fn(move |request| method(self.clone(), request));
        Box::pin(async move { Ok(grpc.unary(method, call).await) })
    }

    fn command<T, R>(self, call: Call, message: fn(T) -> Message) -> Answer
    where
        T: Protobuf + Default + 'static,
        R: Protobuf + From<Done> + 'static,
    {
        self.unary(call, Codec::<R, T>::default(), move |api, request| async move {
            api.run(request, message).await
        })
    }

    async fn reserve(
        self,
        request: Request<v1::ReserveRequest>,
    ) -> Result<Response<v1::ReserveResponse>, Status> {
        if request.get_ref().mode == i32::from(v1::Mode::Check) {
            return Box::pin(self.check(request)).await;
        }
        self.run(request, Message::Reserve).await
    }

    async fn check(
        self,
        request: Request<v1::ReserveRequest>,
    ) -> Result<Response<v1::ReserveResponse>, Status> {
        let caller = Caller::of(&request)?;
        let mut message = request.into_inner();
        if message.mode == i32::from(v1::Mode::Check) {
            message.set_mode(v1::Mode::Strict);
        }
        let done = self.preview(&caller, Message::Reserve(message)).await;
        done.map(|done| Response::new(done.into())).map_err(|failure| status::of(&failure))
    }

    async fn batch(self, request: Request<Bytes>) -> Result<Response<Bytes>, Status> {
        let caller = Caller::of(&request)?;
        self.run_batch(&caller, request.into_inner()).await.map(Response::new)
    }

    fn submit(&self, request: Request<Streaming<Bytes>>) -> Result<Response<Streamed>, Status> {
        let caller = Caller::of(&request)?;
        Ok(Response::new(self.run_stream(caller, request.into_inner())))
    }
}

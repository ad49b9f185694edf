//! Decodes a call, hands it to the service, and encodes the result. The routes are generated from the protos by
//! `proto/build/codegen/server.rs`.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::{FutureExt as _, TryStreamExt as _};
use prost::Message;
use quorate_node::deadline::deadline;
use quorate_proto::{Codec, Undecoded, envoy, v1};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, http};
use tonic::server::Grpc;
use tonic::{Request, Response, Status, Streaming, codec};
use tower::service_fn;

use super::body_limit::Bounded;
use super::{multiplex, size_limit};
use crate::api::metadata;
use crate::service::{
    Caller, Command, DEFAULT_TIMEOUT, EncodedBatch, Failure, Operation, Query, Service, Session,
};

type Call = http::Request<Bounded>;

pub(super) type Answer = BoxFuture<http::Response<Body>, Infallible>;

#[derive(Clone)]
pub(super) struct Adapter {
    pub service: Service,
    pub max_message_bytes: usize,
}

quorate_proto::grpc_routes!();

impl Adapter {
    fn execute<C>(self, call: Call) -> Answer
    where
        C: Command<Response: Message + 'static> + Message + Default + 'static,
    {
        self.unary(call, Codec::<C::Response, C>::default(), |service, request| async move {
            service.execute(&actor_of(&request)?, request.into_inner()).await
        })
    }

    fn query<Q>(self, call: Call) -> Answer
    where
        Q: Query<Response: Message + 'static> + Message + Default + 'static,
    {
        self.unary(call, Codec::<Q::Response, Q>::default(), |service, request| async move {
            service.query(&reader_of(&request), request.into_inner()).await
        })
    }

    /// A query that takes the request of a command, and so its actor.
    fn dry_run<Q>(self, call: Call) -> Answer
    where
        Q: Query<Response: Message + 'static> + Message + Default + 'static,
    {
        self.unary(call, Codec::<Q::Response, Q>::default(), |service, request| async move {
            service.query(&actor_of(&request)?, request.into_inner()).await
        })
    }

    fn should_rate_limit(self, call: Call) -> Answer {
        let codec = Codec::<envoy::RateLimitResponse, envoy::RateLimitRequest>::default();
        self.unary(call, codec, |service, request| async move {
            service.should_rate_limit(&actor_of(&request)?, &request.into_inner()).await
        })
    }

    fn batch(self, call: Call) -> Answer {
        self.unary(call, Undecoded, |service, request| async move {
            service.execute(&actor_of(&request)?, EncodedBatch(request.into_inner())).await
        })
    }

    fn submit(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Undecoded);
        let Self { service, max_message_bytes } = self;
        let submit = move |request: Request<Streaming<Bytes>>| {
            let (service, caller) = (service.clone(), actor_of(&request));
            async move {
                let explain = move |status| size_limit::explained_status(status, max_message_bytes);
                Ok(Response::new(
                    service.execute_stream(caller?, request.into_inner().map_err(explain)).await?,
                ))
            }
        };
        Box::pin(async move { Ok(grpc.streaming(service_fn(submit), call).await) })
    }

    fn multiplex(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Codec::<v1::MultiplexResponse, v1::MultiplexRequest>::default());
        let start = service_fn(move |request: Request<v1::MultiplexRequest>| {
            let service = self.service.clone();
            async move { Ok(Response::new(multiplex::start(service, actor_of(&request)?, request)?)) }
        });
        Box::pin(async move { Ok(grpc.server_streaming(start, call).await) })
    }

    fn prepare_plan(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Codec::<v1::PreparePlanResponse, v1::PreparePlanRequest>::default());
        let max_message_bytes = self.max_message_bytes;
        let prepare = service_fn(move |request: Request<Streaming<v1::PreparePlanRequest>>| {
            let service = self.service.clone();
            async move {
                let caller = reader_of(&request);
                let explain = move |status| size_limit::explained_status(status, max_message_bytes);
                let pieces = request.into_inner().map_err(explain);
                let responses = service.prepare_plan(&caller, pieces, max_message_bytes).await?;
                Ok(Response::new(responses.map_err(Status::from)))
            }
        });
        Box::pin(async move { Ok(grpc.streaming(prepare, call).await) })
    }

    fn watch(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Codec::<v1::WatchResponse, v1::WatchRequest>::default());
        let watch = service_fn(move |request: Request<v1::WatchRequest>| {
            let service = self.service.clone();
            async move {
                let messages = service.watch(&reader_of(&request), request.into_inner()).await?;
                Ok(Response::new(messages.map_err(Status::from)))
            }
        });
        Box::pin(async move { Ok(grpc.server_streaming(watch, call).await) })
    }

    fn create_backup(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Codec::<v1::BackupChunk, v1::CreateBackupRequest>::default());
        let create = service_fn(move |request: Request<v1::CreateBackupRequest>| {
            let service = self.service.clone();
            async move {
                let chunks = service.create_backup(&reader_of(&request), request.into_inner()).await?;
                Ok(Response::new(chunks.map_err(Status::from)))
            }
        });
        Box::pin(async move { Ok(grpc.server_streaming(create, call).await) })
    }

    fn export_state(self, call: Call) -> Answer {
        let mut grpc = self.grpc(Codec::<v1::StatePart, v1::ExportStateRequest>::default());
        let export = service_fn(move |request: Request<v1::ExportStateRequest>| {
            let service = self.service.clone();
            async move {
                let parts = service.export_state(&reader_of(&request), request.into_inner()).await?;
                Ok(Response::new(parts.map_err(Status::from)))
            }
        });
        Box::pin(async move { Ok(grpc.server_streaming(export, call).await) })
    }

    fn unary<C, F>(
        self,
        call: Call,
        codec: C,
        handle: impl Fn(Service, Request<C::Decode>) -> F + Send + 'static,
    ) -> Answer
    where
        C: codec::Codec + Send + 'static,
        F: Future<Output = Result<C::Encode, Failure>> + Send,
    {
        let mut grpc = self.grpc(codec);
        let method = service_fn(move |request| {
            handle(self.service.clone(), request).map(|result| Ok(Response::new(result?)))
        });
        Box::pin(async move { Ok(grpc.unary(method, call).await) })
    }

    fn grpc<C: codec::Codec>(&self, codec: C) -> Grpc<C> {
        Grpc::new(codec)
            .accept_compressed(codec::CompressionEncoding::Gzip)
            .max_decoding_message_size(self.max_message_bytes)
    }
}

/// The caller of a command.
fn actor_of<T>(request: &Request<T>) -> Result<Caller, Failure> {
    let headers = request.metadata().as_ref();
    Ok(Caller::new(
        session_of(request),
        &metadata::actor(headers)?,
        &metadata::reason(headers)?,
        deadline(request, DEFAULT_TIMEOUT),
    )?
    .traced(metadata::trace(headers)))
}

/// The caller of a read, whose actor is neither recorded nor validated.
fn reader_of<T>(request: &Request<T>) -> Caller {
    Caller::until(session_of(request), deadline(request, DEFAULT_TIMEOUT))
}

fn session_of<T>(request: &Request<T>) -> Arc<Session> {
    Arc::clone(request.extensions().get().expect("a call is authenticated before it is dispatched"))
}

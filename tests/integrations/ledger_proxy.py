"""A gRPC proxy on loopback in front of a node, with which a test orders the reservations of several callers."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext

import grpc

RESERVE = "/quorate.v1.Ledger/Reserve"
LIST_MEMBERS = "/quorate.v1.Cluster/ListMembers"
Around = Callable[[], AbstractContextManager[None]]


class Forwarder(grpc.GenericRpcHandler):
    """Passes on the bytes of every call. On the wire, a unary call is a stream of one message."""

    def __init__(self, upstream: grpc.Channel, around_reserve: Around) -> None:
        self.upstream, self.around_reserve = upstream, around_reserve

    def service(self, details: grpc.HandlerCallDetails) -> grpc.RpcMethodHandler:
        def forward(requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
            if details.method == LIST_MEMBERS:
                context.abort(grpc.StatusCode.UNIMPLEMENTED, "a client that learns the members could avoid the proxy")
            messages = list(requests)
            with self.around_reserve() if details.method == RESERVE else nullcontext():
                call = self.upstream.stream_stream(details.method)(iter(messages), metadata=details.invocation_metadata)
                context.add_callback(call.cancel)
                try:
                    yield from call
                except grpc.RpcError:
                    context.set_code(call.code())
                    context.set_details(call.details())
                context.set_trailing_metadata(call.trailing_metadata())

        return grpc.stream_stream_rpc_method_handler(forward)


@contextmanager
def start_ledger_proxy(address: str, around_reserve: Around) -> Iterator[str]:
    """Yields its HOST:PORT. Each `Reserve` is passed on within `around_reserve()`."""
    with grpc.insecure_channel(address) as upstream, ThreadPoolExecutor(32) as threads:
        server = grpc.server(threads, handlers=[Forwarder(upstream, around_reserve)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            yield f"127.0.0.1:{port}"
        finally:
            server.stop(None).wait()

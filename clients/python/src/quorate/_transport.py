"""Connections to the nodes, with TLS and metadata. Knows nothing of retries."""

import asyncio
import copy
import os
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from ipaddress import ip_address
from pathlib import Path
from typing import Self, TypedDict
from weakref import WeakSet

import grpc

from ._breaker import CircuitBreaker
from ._errors import Fault
from ._status import AttemptError, Kind, classify, unavailable
from ._token import TokenFile, checked

ENDPOINT = re.compile(r"(?:(https?)://)?((?:[\w.-]+|\[[0-9a-f:.]+\]):\d+)/?")
# gRPC tells a bad certificate from an unreachable node by its message alone.
CERTIFICATE_ERROR = re.compile(r"certificate|verification|unknown_ca", re.IGNORECASE)
CHANNEL_OPTIONS = [
    # The default backoff would shun a restarted node for up to two minutes.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 500),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
    # A long-running read has no attempt timeout, so only keepalive moves it from a hung node.
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 5000),
    ("grpc.http2.ping_timeout_ms", 5000),
    ("grpc.http2.max_pings_without_data", 0),
    # Events and exported plans are never cut to the default of 4 MiB.
    ("grpc.max_receive_message_length", -1),
]

_connected: WeakSet["Transport"] = WeakSet()
_forked_while_connected = False


def _note_fork() -> None:
    """gRPC's polling thread runs while any channel is open. A child lacks it, so even a new channel would hang."""
    global _forked_while_connected
    _forked_while_connected |= any(transport._channels for transport in _connected)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_note_fork)


class Options(TypedDict, total=False):
    """The keyword arguments of both clients. Times are in seconds."""

    token: str | Callable[[], str] | None
    token_file: str | Path | None
    ca: str | Path | None
    client_certificate: tuple[str | Path, str | Path] | None
    actor: str
    timeout: float
    attempt_timeout: float
    coalesce: bool
    breaker: CircuitBreaker


def _parse(endpoint: str) -> tuple[str | None, str]:
    if match := ENDPOINT.fullmatch(endpoint.strip().lower()):
        return match[1], match[2]
    # Not quoted, since a URL may contain a secret.
    raise ValueError("an endpoint must be HOST:PORT or https://HOST:PORT")


def _is_loopback(address: str) -> bool:
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _credentials(endpoints: list[tuple[str | None, str]], options: Options) -> grpc.ChannelCredentials | None:
    paths = (options.get("ca"), *(options.get("client_certificate") or (None, None)))
    schemes = {scheme for scheme, _ in endpoints}
    has_token = bool(options.get("token") or options.get("token_file"))
    would_leak_token = has_token and any(not scheme and not _is_loopback(address) for scheme, address in endpoints)
    if "https" not in schemes and not any(paths) and not would_leak_token:
        return None
    if "http" in schemes:
        raise ValueError("an endpoint is plaintext, and the client uses TLS: write https://")
    ca, certificate, key = (Path(path).read_bytes() if path else None for path in paths)
    return grpc.ssl_channel_credentials(ca, key, certificate)


@contextmanager
def translate_errors(address: str) -> Iterator[None]:
    """Turns whatever ends a call that was sent into an `AttemptError`."""
    task = asyncio.current_task()
    assert task is not None
    cancellations = task.cancelling()
    try:
        yield
    except grpc.aio.AioRpcError as status:
        raise classify(address, status) from None
    except asyncio.CancelledError:
        if task.cancelling() > cancellations:
            raise
        # gRPC raises this in a task that nobody cancelled when the channel or the stream is closed.
        raise unavailable(Kind.AMBIGUOUS, f"{address}: the call was cancelled") from None


class Transport:
    def __init__(self, endpoints: str | Sequence[str], options: Options) -> None:
        if unknown := options.keys() - Options.__optional_keys__:
            raise TypeError(f"unknown options: {', '.join(sorted(unknown))}")
        parsed = [_parse(text) for text in (endpoints.split(",") if isinstance(endpoints, str) else endpoints)]
        if not parsed:
            raise ValueError("at least one endpoint is needed")
        self.timeout = options.get("timeout", 10)
        self.attempt_timeout = options.get("attempt_timeout", 3)
        if not (self.timeout > 0 and self.attempt_timeout > 0):
            raise ValueError("timeout and attempt_timeout must be positive")
        self.coalesces = options.get("coalesce", True)
        # The highest that a node has reported, or 0.
        self.cluster_version = 0
        # The first is the one to ask.
        self.addresses = [address for _, address in parsed]
        self._credentials = _credentials(parsed, options)
        self._token = options.get("token")
        if (path := options.get("token_file")) is not None:
            if self._token is not None:
                raise ValueError("give token or token_file, not both")
            self._token = TokenFile(path)
        self.token_may_change = callable(self._token)
        self._actor = options.get("actor")
        self._channels: dict[str, grpc.aio.Channel] = {}
        self._is_closed = False

    def detached(self) -> Self:
        """A copy for another event loop, which needs its own channels."""
        other = copy.copy(self)
        other._channels = {}
        return other

    def fail_over(self, address: str) -> None:
        """Moves on by one node, however many concurrent calls fail at `address`."""
        if self.addresses[0] == address:
            self.addresses.append(self.addresses.pop(0))

    def metadata(self) -> grpc.aio.Metadata:
        metadata = grpc.aio.Metadata()
        if self._token is not None:
            token = checked(self._token() if callable(self._token) else self._token)
            metadata.add("authorization", f"Bearer {token}")
        if self._actor:
            metadata.add("quorate-actor-bin", self._actor.encode())
        return metadata

    def refreshed(self, metadata: grpc.aio.Metadata) -> grpc.aio.Metadata:
        """For each attempt. A token function is not asked again: its exception would hide an unknown outcome."""
        return self.metadata() if isinstance(self._token, TokenFile) else metadata

    async def connect(self, address: str, timeout: float) -> grpc.aio.Channel:
        """gRPC does not tell whether a failed call was sent, so a harmless one makes the connection."""
        channel = self.channel(address)
        if channel.get_state() != grpc.ChannelConnectivity.READY:
            check: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/grpc.health.v1.Health/Check")
            try:
                with translate_errors(address):
                    await check(b"", timeout=timeout)
            except AttemptError as failure:
                message = str(failure.error)
                if CERTIFICATE_ERROR.search(message.removeprefix(address)):
                    raise AttemptError(Kind.NOT_TRIED, Fault(message, "TLS")) from None
                if failure.kind == Kind.AMBIGUOUS:
                    raise unavailable(Kind.NOT_TRIED, message) from None
        # Looked up again, since the client may have been closed meanwhile.
        return self.channel(address)

    async def send(self, address: str, path: str, request: bytes, metadata: grpc.aio.Metadata, timeout: float) -> bytes:
        call: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self.channel(address).unary_unary(path)
        return await call(request, timeout=timeout, metadata=metadata)

    def channel(self, address: str) -> grpc.aio.Channel:
        if self._is_closed:
            raise AttemptError(Kind.REFUSED, Fault("the client is closed", "CLOSED"))
        if _forked_while_connected:
            raise RuntimeError(
                "gRPC does not survive a fork while a client is open: fork before the first call, or spawn"
            )
        if address not in self._channels:
            _connected.add(self)
            target = f"dns:///{address}"
            self._channels[address] = (
                grpc.aio.secure_channel(target, self._credentials, CHANNEL_OPTIONS)
                if self._credentials
                else grpc.aio.insecure_channel(target, CHANNEL_OPTIONS)
            )
        return self._channels[address]

    async def close(self) -> None:
        self._is_closed = True
        while self._channels:
            await self._channels.popitem()[1].close(None)

"""Request coalescing: attempts of one turn of the event loop share a `Multiplex` call. Knows nothing of retries."""

import asyncio
import time
from dataclasses import dataclass, field

import grpc
from google.protobuf.message import DecodeError
from grpc import StatusCode
from grpc.aio import AioRpcError, Channel, Metadata

from . import v1
from ._transport import Transport

LEDGER = "/quorate.v1.Ledger/"
METHODS = {
    LEDGER + name: name for name in ("Reserve", "Commit", "Release", "Renew", "Resize", "ReportLease", "Consume")
}
# So many concurrent attempts are sent alone, and at once.
DIRECT_CALLS = 4
MAX_CALLS = 256
MAX_REQUEST_BYTES = 4 << 10
MAX_TIMEOUT_MS = 2**32 - 1
# From a node with a small message limit, or a proxy with a list of methods.
REFUSALS = {StatusCode.UNIMPLEMENTED, StatusCode.INVALID_ARGUMENT, StatusCode.PERMISSION_DENIED}
SUSPENSION_SECONDS = 60
CODES = {code.value[0]: code for code in StatusCode}

# None tells an attempt to go alone.
Answer = bytes | Exception | None


def _status(code: StatusCode, message: str, details: bytes = b"") -> AioRpcError:
    return AioRpcError(code, Metadata(), Metadata(("grpc-status-details-bin", details)), message)


@dataclass
class _Call:
    method: str
    request: bytes
    deadline: float
    answer: asyncio.Future[Answer] = field(default_factory=asyncio.Future)

    def settle(self, answer: Answer) -> None:
        if not self.answer.done():
            self.answer.set_result(answer)


class _Group:
    """Sent by a task of its own, so that no caller's cancellation ends the others."""

    def __init__(self, channel: Channel, metadata: Metadata) -> None:
        self.calls: list[_Call] = []
        self.is_open = True
        self.is_refused = False
        self.task = asyncio.create_task(self._run(channel, metadata))
        # Also if it is cancelled before it starts.
        self.task.add_done_callback(
            lambda _: self._settle_rest(_status(StatusCode.UNAVAILABLE, "the stream ended without an answer"))
        )

    def cancel_if_abandoned(self) -> None:
        """Lets the node withdraw cancelled calls once no other is left."""
        answers = [call.answer for call in self.calls]
        if not self.is_open and all(it.done() for it in answers) and any(it.cancelled() for it in answers):
            self.task.cancel()

    async def _run(self, channel: Channel, metadata: Metadata) -> None:
        self.is_open, now = False, time.monotonic()
        live = {tag: call for tag, call in enumerate(self.calls) if not call.answer.done() and call.deadline > now}
        if len(live) <= 1:
            self._settle_rest(None)
            return
        request = v1.MultiplexRequest()
        for tag, call in live.items():
            timeout_ms = int(min(max((call.deadline - now) * 1000, 1), MAX_TIMEOUT_MS))
            request.calls.add(tag=tag, method=call.method, request=call.request, timeout_ms=timeout_ms)
        timeout = max(call.deadline for call in live.values()) - now
        has_started = False
        try:
            multiplex: grpc.aio.UnaryStreamMultiCallable[bytes, bytes] = channel.unary_stream(LEDGER + "Multiplex")
            async for response in multiplex(request.SerializeToString(), timeout=timeout, metadata=metadata):
                has_started = True
                for result in v1.MultiplexResponse.FromString(response).results:
                    if answered := live.get(result.tag):
                        code = CODES.get(result.code, StatusCode.UNKNOWN)
                        answered.settle(
                            _status(code, result.message, result.details) if result.code else result.response
                        )
                self.cancel_if_abandoned()
        except AioRpcError as status:
            if has_started and status.code() in REFUSALS:
                # The outcome of the other calls is unknown.
                self._settle_rest(_status(StatusCode.UNAVAILABLE, status.details() or "", b""))
                return
            self.is_refused = status.code() in REFUSALS
            self._settle_rest(None if self.is_refused else status)
        except DecodeError as error:
            self._settle_rest(error)
        except grpc.aio.UsageError:
            # The client was closed before anything was sent.
            self._settle_rest(None)

    def _settle_rest(self, answer: Answer) -> None:
        self.is_open = False
        for call in self.calls:
            call.settle(answer)


class Coalescer:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._in_flight = 0
        self._suspended_until = float("-inf")
        self._newest: dict[object, _Group] = {}
        # The event loop holds tasks only weakly.
        self._running: set[_Group] = set()

    async def send(self, address: str, path: str, request: bytes, metadata: Metadata, timeout: float) -> bytes:
        """Makes one attempt of one of `METHODS`, which ends as it would alone."""
        now = time.monotonic()
        self._in_flight += 1
        try:
            if self._in_flight > DIRECT_CALLS and len(request) <= MAX_REQUEST_BYTES and now >= self._suspended_until:
                answer = await self._join(address, metadata, _Call(METHODS[path], request, now + timeout))
                if isinstance(answer, Exception):
                    raise answer
                if answer is not None:
                    return answer
                timeout -= time.monotonic() - now
            return await self._transport.send(address, path, request, metadata, timeout)
        finally:
            self._in_flight -= 1

    async def _join(self, address: str, metadata: Metadata, call: _Call) -> Answer:
        key = (address, *metadata)
        group = self._newest.get(key)
        if group is None or not group.is_open or len(group.calls) == MAX_CALLS:
            group = self._newest[key] = _Group(self._transport.channel(address), metadata)
            self._running.add(group)
            group.task.add_done_callback(lambda _: self._forget(key, group))
        group.calls.append(call)
        try:
            async with asyncio.timeout(call.deadline - time.monotonic()):
                return await call.answer
        except TimeoutError:
            return _status(StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded")
        finally:
            if call.answer.cancelled():
                group.cancel_if_abandoned()

    def _forget(self, key: object, group: _Group) -> None:
        self._running.remove(group)
        if self._newest.get(key) is group:
            del self._newest[key]
        if group.is_refused:
            self._suspended_until = time.monotonic() + SUSPENSION_SECONDS

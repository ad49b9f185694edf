"""Sends unary calls, and gives each command the id that all its attempts share."""

import asyncio
import copy
import secrets
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from typing import Any, Self

import grpc
from google.protobuf.message import DecodeError

from . import rpc, v1
from ._coalesce import METHODS, Coalescer
from ._errors import Fault, OutcomeUnknown, Rejected
from ._method import Method, Request, Response
from ._retry import retry
from ._status import AttemptError, Kind
from ._transport import Transport
from ._version import OLDEST, newer_fields, upgrade_required


def uuid7(time_ms: int) -> str:
    return str(uuid.UUID(int=time_ms << 80 | 7 << 76 | secrets.randbits(12) << 64 | 2 << 62 | secrets.randbits(62)))


def _is_read(method: Method[Request, Response], request: Request) -> bool:
    only_lists = isinstance(request, v1.ReconcileRequest) and not request.apply
    return method.is_read or only_lists or getattr(request, "validate_only", False)


class Caller:
    _may_coalesce = True

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._coalescer = Coalescer(transport) if self._may_coalesce and transport.coalesces else None
        self._clock_offset_ms = 0
        self._asking: asyncio.Task[int] | None = None

    @cached_property
    def uncancellable(self) -> "UncancellableCaller":
        return UncancellableCaller(self._transport)

    async def call(
        self,
        method: Method[Request, Response],
        request: Request,
        attempt_timeout: float = float("inf"),
        on_unknown: Callable[[Request], object] | None = None,
    ) -> Response:
        """`on_unknown` gets the request with its id if it may have taken effect unseen, as after a cancellation."""
        if not isinstance(request, method.request):
            raise TypeError(f"{method.path} takes a {method.request.__name__}")
        has_asked = await self._check_version(method, request)
        # The caller's message gets no id, so that sending it again is a new command.
        message: Any = copy.deepcopy(request)
        if isinstance(message, v1.BatchRequest) and not message.atomic:
            # Its commands are decided one by one, so no id can be replaced afterwards.
            if not has_asked:
                await self._synchronize()
            for command in message.commands:
                if name := command.WhichOneof("command"):
                    self._identify(getattr(command, name))
        elif method.is_command and self._identify(message):
            try:
                return await self._send(method, message, attempt_timeout, on_unknown)
            except Rejected as error:
                if error.reason != "REQUEST_ID_EXPIRED" and error.rejection.malformed.field != "request_id":
                    raise
            # A new id is safe: had any attempt been ambiguous, the error would have been OutcomeUnknown.
            await self._synchronize()
            message.request_id = ""
            self._identify(message)
        return await self._send(method, message, attempt_timeout, on_unknown)

    def _identify(self, command: Any) -> bool:
        """Whether it got an id. A command with a key needs none."""
        if command.request_id or getattr(command, "key", ""):
            return False
        command.request_id = uuid7(time.time_ns() // 1_000_000 + self._clock_offset_ms)
        return True

    async def _check_version(self, method: Method[Request, Response], request: Request) -> bool:
        """Refuses a request that the cluster is too old for. Returns whether it had to ask the cluster."""
        known = self._transport.cluster_version
        needs = list(newer_fields(request, known))
        # An older cluster still answers reads, and must be reachable for its upgrade.
        if known < OLDEST and not (_is_read(method, request) or method.path.startswith("/quorate.v1.Cluster/")):
            needs.append((OLDEST, "this client"))
        if not needs:
            return False
        needed, subject = max(needs)
        version = await self._ask_version()
        if version < needed:
            raise upgrade_required(subject, needed, version)
        return True

    async def _ask_version(self) -> int:
        """Concurrent calls share one question, which none of them can cancel."""
        if self._asking is None or self._asking.done():
            self._asking = asyncio.create_task(self._synchronize())
            # Otherwise asyncio would log a failure for which no caller waits any more.
            self._asking.add_done_callback(lambda task: task.cancelled() or task.exception())
        asking = self._asking
        await asyncio.wait([asking])
        try:
            return asking.result()
        except Fault as error:
            if error.reason != "UNIMPLEMENTED":
                raise
            return 0

    async def _synchronize(self) -> int:
        """Learns the cluster's time and version, and returns the version."""
        answer = await self.call(rpc.Cluster.GetTime, v1.GetTimeRequest())
        self._clock_offset_ms = answer.request_time_ms - time.time_ns() // 1_000_000
        self._transport.cluster_version = max(self._transport.cluster_version, answer.cluster_version)
        return self._transport.cluster_version

    async def _send(
        self,
        method: Method[Request, Response],
        request: Request,
        attempt_timeout: float,
        on_unknown: Callable[[Request], object] | None,
    ) -> Response:
        was_sent = False
        payload, metadata = request.SerializeToString(), self._transport.metadata()
        sender = self._coalescer if self._coalescer and method.path in METHODS else self._transport

        async def attempt(address: str, _: grpc.aio.Channel, timeout: float) -> Response:
            nonlocal was_sent
            was_sent = True
            try:
                answer = await sender.send(address, method.path, payload, self._transport.refreshed(metadata), timeout)
                return method.response.FromString(answer)
            except DecodeError as error:
                raise AttemptError(Kind.FOREIGN, Fault(f"{address}: {error}", "UNREADABLE")) from None

        try:
            return await retry(
                self._transport,
                attempt,
                change=None if _is_read(method, request) else request,
                is_repeatable=method.is_command,
                is_long_running=method.is_long_running,
                attempt_timeout=attempt_timeout,
            )
        except (OutcomeUnknown, asyncio.CancelledError):
            if on_unknown and was_sent:
                on_unknown(request)
            raise


class UncancellableCaller(Caller):
    """Repeats a cancelled command under the same id. Its user must check `Task.cancelling`.

    `asyncio.shield` is not enough: the end of `asyncio.run` cancels every task, including gRPC's own.
    """

    # The task of a group could outlive the event loop.
    _may_coalesce = False

    def detached(self) -> Self:
        return type(self)(self._transport.detached())

    async def _send(self, method: Method[Request, Response], *arguments: Any) -> Response:
        while True:
            with suppress(asyncio.CancelledError):
                return await super()._send(method, *arguments)

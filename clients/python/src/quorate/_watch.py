"""A stream of events that resumes on another node, without duplicates or gaps."""

import asyncio
from collections import deque
from typing import Self

import grpc

from . import v1
from ._retry import FIRST_PAUSE_SECONDS, retry
from ._status import AttemptError, Kind, unavailable
from ._transport import Transport, translate_errors

BOOKMARK_INTERVAL_MS = 1000
LONGEST_SILENCE_SECONDS = 2 * BOOKMARK_INTERVAL_MS / 1000 + 1


class AsyncWatch:
    """An iterator of events, for one reader. It has begun once it is entered, and can be read on after a `Fault`."""

    def __init__(self, transport: Transport, request: v1.WatchRequest) -> None:
        self._transport = transport
        self._request = request
        self._request.bookmark_interval_ms = BOOKMARK_INTERVAL_MS
        self._stream: grpc.aio.UnaryStreamCall[v1.WatchRequest, v1.WatchResponse] | None = None
        self._address = ""
        self._events: deque[v1.Event] = deque()
        self._is_closed = False

    @property
    def position(self) -> tuple[int, int]:
        """The `from_revision` and `epoch_id` with which another watch continues this one."""
        return self._events[0].revision if self._events else self._request.from_revision, self._request.epoch_id

    async def __aenter__(self) -> Self:
        await self._receive()
        return self

    async def __aexit__(self, *_: object) -> None:
        self._is_closed = True
        self._disconnect()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> v1.Event:
        while not self._is_closed:
            if self._events:
                return self._events.popleft()
            await self._receive()
        self._disconnect()
        raise StopAsyncIteration

    async def next(self, timeout: float | None = None) -> v1.Event | None:
        """The next event; None after `timeout` seconds, or when the watch is closed."""
        try:
            async with asyncio.timeout(timeout):
                return await anext(self, None)
        except TimeoutError:
            return None

    async def _receive(self) -> None:
        if self._stream is None:
            await retry(self._transport, self._connect)
            return
        try:
            with translate_errors(self._address):
                await self._read(LONGEST_SILENCE_SECONDS)
        except AttemptError as failure:
            if failure.error.is_outage or failure.kind == Kind.NOT_TRIED:
                self._transport.fail_over(self._address)
            # A stream ends with its token. If the current token is no better, reconnecting raises.
            elif not (failure.error.reason == "UNAUTHENTICATED" and self._transport.token_may_change):
                raise failure.error from None
            await asyncio.sleep(FIRST_PAUSE_SECONDS)

    async def _connect(self, address: str, channel: grpc.aio.Channel, timeout: float) -> None:
        watch: grpc.aio.UnaryStreamMultiCallable[v1.WatchRequest, v1.WatchResponse] = channel.unary_stream(
            "/quorate.v1.Events/Watch", v1.WatchRequest.SerializeToString, v1.WatchResponse.FromString
        )
        self._address, self._stream = address, watch(self._request, metadata=self._transport.metadata())
        await self._read(timeout)

    async def _read(self, timeout: float) -> None:
        assert self._stream is not None
        try:
            async with asyncio.timeout(timeout):
                message = await self._stream.read()
            self._accept(message)
        except BaseException as error:
            # A cancelled read ends the stream too.
            self._disconnect()
            if isinstance(error, TimeoutError):
                raise unavailable(Kind.AMBIGUOUS, f"{self._address}: silent for {timeout:.1f} s") from None
            raise

    def _accept(self, message: object) -> None:
        if not isinstance(message, v1.WatchResponse):
            raise unavailable(Kind.AMBIGUOUS, f"{self._address}: it ended the watch")
        events = message.events.events
        if (events[0].revision if events else message.revision + 1) < self._request.from_revision:
            raise unavailable(Kind.AMBIGUOUS, f"{self._address}: it went back to an earlier revision")
        self._events.extend(events)
        self._request.from_revision = message.revision + 1
        self._request.epoch_id = message.epoch_id

    def _disconnect(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None

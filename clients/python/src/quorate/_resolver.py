"""Finishes in the background what the caller of a hold cannot. It bypasses the circuit breaker."""

import asyncio
import atexit
import logging
import os
import random
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from . import rpc, v1
from ._caller import Caller
from ._errors import Denied, OutcomeUnknown, QuorateError
from ._method import Method, Request, Response

GONE = ("HOLD_CLOSED", "UNKNOWN_HOLD")
# The cluster remembers a request id for no longer.
REQUEST_ID_SECONDS = 3600
PAUSE_SECONDS = 1.0
DRAIN_SECONDS = 5.0

# The event loop holds tasks only weakly.
_running: dict[asyncio.Task[None], "Resolver"] = {}
if hasattr(os, "register_at_fork"):
    # A forked child must leave its parent's holds alone.
    os.register_at_fork(after_in_child=_running.clear)


@atexit.register
def _drain_all() -> None:
    """A blocking client's event loop still runs, even if the client was never closed."""
    loops = {resolver: task.get_loop() for task, resolver in _running.copy().items()}
    drains = [asyncio.run_coroutine_threadsafe(each.drain(), loop) for each, loop in loops.items() if loop.is_running()]
    for drain in drains:
        with suppress(TimeoutError):
            drain.result(DRAIN_SECONDS)


def is_transient(error: QuorateError) -> bool:
    """Whether an outage or backpressure ended the call."""
    return error.is_outage or "OVERLOADED" in (error.reason, getattr(error.__cause__, "reason", ""))


def _is_ours(reservation: v1.ReserveRequest) -> bool:
    """A caller may come back for a reservation under its own key or request id. A committed one is never released."""
    return not (reservation.key or reservation.request_id or reservation.commit)


def _lifetime(reservation: v1.ReserveRequest) -> float:
    return (reservation.wait_ms + reservation.ttl_ms) / 1000 if reservation.ttl_ms else REQUEST_ID_SECONDS


class Resolver:
    def __init__(self, caller: Caller) -> None:
        self._caller = caller
        self._by_request_id: dict[str, asyncio.Task[None]] = {}
        self._pending = 0
        self._idle = asyncio.Event()
        self._idle.set()

    async def reserve(self, request: v1.ReserveRequest) -> v1.ReserveResponse:
        """If it is cancelled or its outcome is unknown, the reservation is repeated and released."""

        async def resolve(sent: v1.ReserveRequest) -> None:
            with suppress(Denied):
                response = await self._repeat(rpc.Ledger.Reserve, sent, _lifetime(sent))
                if not response.hold_ended:
                    await self._release(response.hold_id, sent)

        def start(sent: v1.ReserveRequest) -> None:
            task = self._by_request_id[sent.request_id] = self._start(resolve(sent))
            task.add_done_callback(lambda _: self._by_request_id.pop(sent.request_id))

        self.hand_back(request)
        return await self._call(rpc.Ledger.Reserve, request, start if _is_ours(request) else None)

    def hand_back(self, request: object) -> None:
        """A caller that repeats an unknown reservation itself owns the hold."""
        if isinstance(request, v1.ReserveRequest) and (task := self._by_request_id.get(request.request_id)):
            task.cancel()

    async def commit(
        self, request: v1.CommitRequest, reservation: v1.ReserveRequest, lock: asyncio.Lock
    ) -> v1.CommitResponse:
        """If it is cancelled, even before it was sent, or its outcome is unknown, the commit is repeated."""
        # Actual use can be charged to an expired hold.
        seconds, sent = REQUEST_ID_SECONDS if request.actual else _lifetime(reservation), [request]
        try:
            async with lock:
                return await self._call(rpc.Ledger.Commit, request, sent.append)
        except (OutcomeUnknown, asyncio.CancelledError):
            self._start(self._repeat(rpc.Ledger.Commit, sent[-1], seconds))
            raise

    async def release(self, hold_id: int, reservation: v1.ReserveRequest) -> None:
        """If it is cancelled or meets an outage, the release is repeated."""
        try:
            await self._call(rpc.Ledger.Release, v1.ReleaseRequest(hold_id=hold_id), None)
        except (QuorateError, asyncio.CancelledError) as error:
            if not isinstance(error, QuorateError) or is_transient(error):
                self.abandon(hold_id, reservation)
            raise

    def abandon(self, hold_id: int, reservation: v1.ReserveRequest) -> None:
        """Releases a hold or a waiter in the background."""
        if _is_ours(reservation):
            self._start(self._release(hold_id, reservation))

    async def drain(self) -> None:
        """Waits briefly for the background work, and gives up the rest."""
        with suppress(TimeoutError):
            async with asyncio.timeout(min(DRAIN_SECONDS, self._caller._transport.timeout)):
                # A call that ends may hand its work over to a task.
                while self._pending:
                    await self._idle.wait()
        if tasks := [task for task, owner in _running.copy().items() if owner is self]:
            logging.getLogger("quorate").warning("unsettled holds are left to expire: %d", len(tasks))
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    def _count(self, change: int) -> None:
        self._pending += change
        if self._pending:
            self._idle.clear()
        else:
            self._idle.set()

    async def _call(
        self, method: Method[Request, Response], request: Request, on_unknown: Callable[[Request], object] | None
    ) -> Response:
        # The drain waits for it, since its task may have been cancelled without having run since.
        self._count(1)
        try:
            return await self._caller.call(method, request, on_unknown=on_unknown)
        finally:
            self._count(-1)

    async def _repeat(self, method: Method[Request, Response], request: Request, seconds: float) -> Response:
        deadline = time.monotonic() + min(seconds, REQUEST_ID_SECONDS)
        while True:
            try:
                return await self._caller.call(method, request)
            except QuorateError as error:
                if not is_transient(error) or time.monotonic() >= deadline:
                    raise
                if isinstance(error, OutcomeUnknown):
                    # It has its request id now.
                    request = error.request or request
            await asyncio.sleep(PAUSE_SECONDS * random.uniform(0.5, 1))

    async def _release(self, hold_id: int, reservation: v1.ReserveRequest) -> None:
        try:
            await self._repeat(rpc.Ledger.Release, v1.ReleaseRequest(hold_id=hold_id), _lifetime(reservation))
        except QuorateError as error:
            if error.reason not in GONE:
                raise

    def _start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[None]:
        task = asyncio.create_task(work)
        task.add_done_callback(self._finish)
        _running[task] = self
        self._count(1)
        return task

    def _finish(self, task: asyncio.Task[None]) -> None:
        _running.pop(task, None)
        self._count(-1)
        if not task.cancelled() and (error := task.exception()):
            logging.getLogger("quorate").warning("a hold was not settled in the background: %r", error)

"""Spends a budget locally, from a lease. Reports bypass the circuit breaker: an open one must not forfeit a lease."""

import asyncio
import atexit
import logging
import os
import threading
import time
from contextlib import suppress
from decimal import Decimal
from typing import Self
from weakref import WeakSet

from . import rpc, v1
from ._balance import Balance, Close, Grant, Open, Report
from ._breaker import CircuitBreaker
from ._caller import Caller
from ._errors import Denied, QuorateError

# The running tasks that own a lease.
_owners: dict[asyncio.Task[Exception | None], "AsyncLimiter"] = {}


@atexit.register
def _close_all() -> None:
    async def close() -> None:
        await asyncio.gather(*closes)

    # A forked child must leave its parent's leases alone.
    if closes := [
        each._close_at_exit(task.get_loop()) for task, each in _owners.copy().items() if each._pid == os.getpid()
    ]:
        asyncio.run(close())


def _is_cancelling() -> bool:
    task = asyncio.current_task()
    return task is not None and task.cancelling() > 0


class AsyncLimiter:
    """Spends whole amounts of one budget without a round trip, from a lease of about a second's demand.

    The limiters of a budget never admit more than it has. No cancellation or normal exit forfeits the lease.
    `last_error` says why the last command of a lease failed, unless one has succeeded since.
    """

    def __init__(
        self, caller: Caller, breaker: CircuitBreaker, request: v1.ReserveRequest, leasing: WeakSet["AsyncLimiter"]
    ) -> None:
        self.last_error: Exception | None = None
        self._caller = caller
        self._lease_caller = caller.uncancellable
        self._breaker = breaker
        self._request = request
        self._leasing = leasing
        self._balance = Balance(request.ttl_ms / 1000)
        self._is_awake = self._is_returning = self._is_closed = False
        # Guards the balance and `_is_awake`, since the blocking limiter spends on its callers' threads.
        self._lock = threading.Lock()
        self._wake = asyncio.Event()
        # Clear while a command of the lease is in flight.
        self._answered = asyncio.Event()
        self._answered.set()
        # The first spend sets the process, so that an unused limiter survives a fork.
        self._pid: int | None = None
        self._task: asyncio.Task[Exception | None] | None = None

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        try:
            await self.close()
        except QuorateError as error:
            if raised is None:
                raise
            raised.add_note(f"the lease was not closed: {error}")

    async def spend(self, amount: int = 1) -> None:
        """Spends from the lease, or else as `consume` does. `Denied` can come while leases have some of the budget."""
        if not self._take(amount):
            await self._spend_singly(amount)

    async def close(self) -> None:
        """Reports the use, and returns the rest of the lease. Later spends go singly."""
        self._check_process()
        self._is_closed = True
        if error := await self._return_lease():
            raise error

    async def _close_at_exit(self, loop: asyncio.AbstractEventLoop) -> None:
        try:
            if loop.is_running():
                closing = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(self.close(), loop))
                await asyncio.wait_for(closing, self._request.ttl_ms / 1000)
            else:
                # Running that loop again would resume the application's tasks too.
                self._lease_caller = self._lease_caller.detached()
                await self._close_lease()
        except Exception as error:  # noqa: BLE001 - a token callback may raise anything
            logging.getLogger("quorate").warning("a lease was not closed: %r", error)

    def _check_process(self) -> None:
        if self._pid not in (None, os.getpid()):
            raise RuntimeError("a limiter does not survive a fork: fork before its first spend, or spawn")

    def _take(self, amount: int) -> bool:
        if isinstance(amount, bool) or not isinstance(amount, int):
            raise TypeError(f"amount {amount!r} is not whole: give an int")
        if amount < 0:
            raise ValueError(f"amount {amount} is negative")
        if amount == 0:
            return True
        # Before the lock, which a forked child may have inherited locked.
        self._check_process()
        with self._lock:
            now = time.monotonic()
            if is_taken := self._balance.take(amount, now):
                self._count_admitted(amount, now)
        return is_taken

    def _count_admitted(self, amount: int, now: float) -> None:
        """Needs the lock."""
        self._balance.count_demand(amount, now)
        if self._task and not self._is_awake and self._balance.wants_more(now):
            self._is_awake = True
            self._task.get_loop().call_soon_threadsafe(self._wake.set)

    async def _spend_singly(self, amount: int) -> None:
        self._pid = os.getpid()
        terms, line = self._request, self._request.lines[0]
        lines = [v1.HoldAmount(scope=line.scope, resource=line.resource, amount=str(amount))]
        request = v1.ConsumeRequest(lines=lines, job=terms.job, consumer=terms.consumer, labels=terms.labels)
        try:
            with self._breaker.guard():
                await self._caller.call(rpc.Ledger.Consume, request)
        except Denied:
            # The room may be in this limiter's own lease, or in its top-up.
            had_owner = self._task in _owners
            await self._answered.wait()
            if self._take(amount):
                return
            if not had_owner:
                raise
            await self._return_lease()
            with self._breaker.guard():
                await self._caller.call(rpc.Ledger.Consume, request)
        with self._lock:
            self._count_admitted(amount, time.monotonic())
        # `asyncio.run` does not wait for a task that starts while it cancels the others.
        if not (self._task in _owners or self._is_closed or _is_cancelling()):
            self._is_returning = False
            self._task = asyncio.create_task(self._own_lease())
            self._task.add_done_callback(_owners.pop)
            _owners[self._task] = self
            self._leasing.add(self)

    async def _return_lease(self) -> Exception | None:
        task = self._task
        if not task or task.done():
            return None
        self._is_returning = True
        self._wake.set()
        # Unlike a plain await, this does not pass a cancellation on.
        await asyncio.wait([task])
        return None if task.cancelled() else task.result()

    async def _own_lease(self) -> Exception | None:
        """Sends every command of a lease, and closes it even if cancelled. Returns the error of that close."""
        try:
            await self._maintain_lease()
        except Exception as error:  # noqa: BLE001 - a token callback may raise anything
            self.last_error = error
            with self._lock:
                self._balance.back_off(time.monotonic())
        try:
            # No lock or limit refuses a close.
            await self._close_lease()
        except Exception as error:  # noqa: BLE001
            self.last_error = self.last_error or error
            return error
        return None

    async def _maintain_lease(self) -> None:
        while not (self._is_returning or _is_cancelling()):
            self._wake.clear()
            with self._lock:
                action, due_at = self._balance.next(time.monotonic()), self._balance.due_at
                self._is_awake = action is not None
            if action:
                self._answered.clear()
                try:
                    await self._carry_out(action)
                finally:
                    self._answered.set()
                self.last_error = None
            elif due_at is None:
                return
            else:
                with suppress(TimeoutError, asyncio.CancelledError):
                    async with asyncio.timeout(due_at - time.monotonic()):
                        await self._wake.wait()

    async def _close_lease(self) -> None:
        with self._lock:
            action = self._balance.reset() if self._is_returning else self._balance.close()
        if action:
            await self._carry_out(action)

    async def _carry_out(self, action: Open | Report | Close) -> None:
        sent_at = time.monotonic()
        if isinstance(action, Open):
            self._request.lines[0].amount = str(action.amount)
            with self._breaker.guard():
                opened = await self._lease_caller.call(rpc.Ledger.Reserve, self._request)
            asked, hold_id, ttl_ms = action.amount, opened.hold_id, opened.ttl_ms
            total = opened.granted[0] if opened.granted else str(asked)
        else:
            request = v1.ReportLeaseRequest(hold_id=action.hold_id, used=str(action.used))
            if isinstance(action, Close):
                request.close = True
                await self._lease_caller.call(rpc.Ledger.ReportLease, request)
                return
            request.top_up, request.ttl_ms = str(action.top_up), self._request.ttl_ms
            reported = await self._lease_caller.call(rpc.Ledger.ReportLease, request)
            if reported.closed:
                with self._lock:
                    self._balance.close()
                    self._balance.back_off(time.monotonic())
                return
            asked, hold_id, ttl_ms, total = action.top_up, action.hold_id, reported.ttl_ms, reported.total
        with self._lock:
            self._balance.granted(asked, Grant(hold_id, int(Decimal(total)), ttl_ms / 1000, sent_at), time.monotonic())

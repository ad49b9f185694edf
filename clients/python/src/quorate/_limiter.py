"""Spends a budget locally, from a lease. Reports bypass the circuit breaker: an open one must not forfeit a lease."""

import asyncio
import math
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


class AsyncLimiter:
    """Spends whole amounts of one budget without a round trip, from a lease of about a second's demand.

    The limiters of a budget never admit more than it has. Close it: a lease that expires counts as spent.
    `last_error` says why the last command of a lease failed, unless one has succeeded since.
    """

    def __init__(
        self, caller: Caller, breaker: CircuitBreaker, request: v1.ReserveRequest, leasing: WeakSet["AsyncLimiter"]
    ) -> None:
        self.last_error: Exception | None = None
        self._caller = caller
        self._breaker = breaker
        self._request = request
        self._leasing = leasing
        self._balance = Balance(request.ttl_ms / 1000)
        self._is_awake = False
        # Guards the balance and `_is_awake`, since the blocking limiter spends on its callers' threads.
        self._lock = threading.Lock()
        self._in_flight = asyncio.Lock()
        # The first spend sets the process and the loop, so that an unused limiter survives a fork.
        self._pid: int | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None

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
        async with self._in_flight:
            self._cancel_timer()
            await self._close_lease(backoff_from=math.inf)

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
            self._balance.count_demand(amount, now)
            is_taken = self._balance.take(amount, now)
            wants_more = not self._is_awake and self._balance.wants_more(now)
        if wants_more:
            self._wake()
        return is_taken

    async def _spend_singly(self, amount: int) -> None:
        self._pid, self._loop = os.getpid(), asyncio.get_running_loop()
        terms, line = self._request, self._request.lines[0]
        lines = [v1.HoldAmount(scope=line.scope, resource=line.resource, amount=str(amount))]
        request = v1.ConsumeRequest(lines=lines, job=terms.job, consumer=terms.consumer, labels=terms.labels)
        try:
            with self._breaker.guard():
                await self._caller.call(rpc.Ledger.Consume, request)
        except Denied:
            # The room may be in this limiter's own lease, or in its top-up.
            async with self._in_flight:
                with self._lock:
                    if self._balance.take(amount, time.monotonic()):
                        return
                    close = self._balance.reset()
                if not close:
                    raise
                await self._carry_out(close)
            with self._breaker.guard():
                await self._caller.call(rpc.Ledger.Consume, request)

    def _wake(self) -> None:
        with self._lock:
            if self._loop and not self._is_awake:
                self._loop.call_soon_threadsafe(self._start_task)
                self._is_awake = True

    def _start_task(self) -> None:
        self._cancel_timer()
        self._task = asyncio.create_task(self._manage_lease())

    def _cancel_timer(self) -> None:
        if self._timer:
            self._timer.cancel()

    async def _manage_lease(self) -> None:
        while True:
            async with self._in_flight:
                with self._lock:
                    action, due_at = self._balance.next(time.monotonic()), self._balance.due_at
                    self._is_awake = action is not None
                if action is None:
                    break
                try:
                    await self._carry_out(action)
                    self.last_error = None
                except Exception as error:  # noqa: BLE001 - a token callback may raise anything
                    self.last_error = error
                    # No lock or limit refuses a close.
                    with suppress(Exception):
                        await self._close_lease(backoff_from=time.monotonic())
        if due_at is not None:
            self._timer = asyncio.get_running_loop().call_later(due_at - time.monotonic(), self._wake)

    async def _close_lease(self, *, backoff_from: float) -> None:
        with self._lock:
            self._balance.back_off(backoff_from)
            action = self._balance.close()
        if action:
            await self._carry_out(action)

    async def _carry_out(self, action: Open | Report | Close) -> None:
        sent_at = time.monotonic()
        if isinstance(action, Open):
            self._leasing.add(self)
            self._request.lines[0].amount = str(action.amount)
            with self._breaker.guard():
                opened = await self._caller.call(rpc.Ledger.Reserve, self._request)
            asked, hold_id, ttl_ms = action.amount, opened.hold_id, opened.ttl_ms
            total = opened.granted[0] if opened.granted else str(asked)
        else:
            request = v1.ReportLeaseRequest(hold_id=action.hold_id, used=str(action.used))
            if isinstance(action, Close):
                request.close = True
                await self._caller.call(rpc.Ledger.ReportLease, request)
                return
            request.top_up, request.ttl_ms = str(action.top_up), self._request.ttl_ms
            reported = await self._caller.call(rpc.Ledger.ReportLease, request)
            if reported.closed:
                with self._lock:
                    self._balance.close()
                    self._balance.back_off(time.monotonic())
                return
            asked, hold_id, ttl_ms, total = action.top_up, action.hold_id, reported.ttl_ms, reported.total
        with self._lock:
            self._balance.granted(asked, Grant(hold_id, int(Decimal(total)), ttl_ms / 1000, sent_at), time.monotonic())

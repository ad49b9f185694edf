"""Follows holds through the queue and a preemption, by a watch or else by polling. Changes nothing."""

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress

from . import rpc, v1
from ._caller import Caller
from ._errors import Denied, Fault, QuorateError, Rejected
from ._method import Method, Request, Response
from ._transport import Transport
from ._watch import AsyncWatch

KINDS = ["reserved", "dequeued", "preempted", "notice_withdrawn", "released", "expired"]
# A node bounds the watches of a principal, and the streams of the connection that renewals need too.
MAX_WATCHES = 64
POLL_SECONDS = 1.0

Condition = Callable[[v1.Hold], bool]


def is_closed(hold: v1.Hold) -> bool:
    return hold.state in (v1.HOLD_STATE_RELEASED, v1.HOLD_STATE_EXPIRED)


def _copy_overdraft(grant: v1.Hold | v1.Reserved, hold: v1.Hold) -> None:
    """A waiter learns its terms and its held cost only from the grant."""
    if grant.HasField("overdraft"):
        hold.overdraft.CopyFrom(grant.overdraft)
        del hold.lines[:]
        hold.lines.extend(v1.HoldLine(scope=line.scope, resource=line.resource, held=line.held) for line in grant.lines)


def _rejected_in_queue(hold_id: int, rejection: v1.Rejection) -> Rejected:
    if rejection.HasField("denied"):
        why = "; ".join(map(_describe, rejection.denied.blocking))
        return Denied(f"hold {hold_id} was denied in the queue: {why}", "DENIED", rejection)
    why = "; ".join(rejection.precondition_failed.violations) or str(rejection.WhichOneof("reason"))
    return Rejected(f"hold {hold_id} was rejected in the queue: {why}", "WAIT_REJECTED", rejection)


def _describe(blocking: v1.Blocking) -> str:
    """A tenant does not see the figures of a quota above its subtree."""
    problem = f"is short by {blocking.shortfall}" if blocking.shortfall else "has too little capacity"
    return f"{blocking.scope} {blocking.resource} {problem}".lstrip()


def _apply(event: v1.Event, hold: v1.Hold) -> None:
    hold.revision = event.revision
    match event.WhichOneof("body"):
        case "reserved":
            hold.state, hold.expires_at_ms = v1.HOLD_STATE_HELD, event.reserved.expires_at_ms
            hold.alternative = event.reserved.terms.alternative
            _copy_overdraft(event.reserved, hold)
        case "dequeued":
            is_cancelled = event.dequeued.cause == v1.WAIT_END_CANCELLED
            hold.state = v1.HOLD_STATE_RELEASED if is_cancelled else v1.HOLD_STATE_EXPIRED
        case "preempted":
            hold.notice_ends_at_ms = event.preempted.notice_ends_at_ms
            if event.preempted.cause == v1.NOTICE_CAUSE_RUN_TIME:
                hold.ends_at_ms = hold.notice_ends_at_ms
        case "notice_withdrawn":
            hold.notice_ends_at_ms = 0
        case "released" if not event.released.HasField("after"):
            hold.state = v1.HOLD_STATE_RELEASED
        case "expired" if not event.expired.HasField("after"):
            hold.state = v1.HOLD_STATE_EXPIRED


class Tracker:
    def __init__(self, transport: Transport, caller: Caller) -> None:
        self.timeout = transport.timeout
        self._transport = transport
        self._caller = caller
        self._watches = asyncio.Semaphore(MAX_WATCHES)

    async def follow(self, hold: v1.Hold, until: Condition, interval: float) -> None:
        """Updates the state and notice of `hold` until it meets the condition. Without a revision it is read first."""
        if not hold.revision:
            await self._refresh(hold)
        if not until(hold) and not self._watches.locked():
            event = await self._watch(hold, until, interval)
            if event and event.dequeued.HasField("rejection"):
                raise _rejected_in_queue(hold.hold_id, event.dequeued.rejection)
        while not until(hold):
            await self._refresh(hold)
            if not until(hold):
                await asyncio.sleep(min(interval, POLL_SECONDS))

    async def has_run_time(self, hold_id: int) -> bool:
        """True also if it has expired, which hides its run time. False if the caller may not read it."""
        with suppress(QuorateError):
            _, response = await self._read(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold_id))
            return response.hold.ends_at_ms > 0 or response.hold.state == v1.HOLD_STATE_EXPIRED
        return False

    async def run_end(self, hold_id: int) -> float | None:
        """In the time of the event loop. None without a run time, or if the caller may not read it."""
        with suppress(QuorateError):
            _, response = await self._read(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold_id))
            if response.hold.ends_at_ms:
                return await self.local_time(response.hold.ends_at_ms)
        return None

    async def local_time(self, log_time_ms: int) -> float:
        """The time of the event loop, erring early. The local time of day may be wrong."""
        sent_at, time = await self._read(rpc.Cluster.GetTime, v1.GetTimeRequest())
        return sent_at + (log_time_ms - time.log_time_ms) / 1000

    async def _watch(self, hold: v1.Hold, until: Condition, interval: float) -> v1.Event | None:
        """The event that met the condition, or None if the watch failed."""
        wanted = v1.EventFilter(hold_id=hold.hold_id, kinds=KINDS)
        watch = AsyncWatch(self._transport, v1.WatchRequest(filter=wanted, from_revision=hold.revision + 1))
        with suppress(QuorateError, TimeoutError):
            async with self._watches, AsyncExitStack() as stack:
                # A node without a free watch would be retried while a grant expires.
                async with asyncio.timeout(min(interval, self._transport.attempt_timeout)):
                    await stack.enter_async_context(watch)
                async for event in watch:
                    _apply(event, hold)
                    if until(hold):
                        return event
        return None

    async def _refresh(self, hold: v1.Hold) -> None:
        _, response = await self._read(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold.hold_id))
        hold.state, hold.notice_ends_at_ms = response.hold.state, response.hold.notice_ends_at_ms
        hold.revision, hold.expires_at_ms = response.revision, response.hold.expires_at_ms
        hold.alternative, hold.ends_at_ms = response.hold.alternative, response.hold.ends_at_ms
        _copy_overdraft(response.hold, hold)

    async def _read(self, method: Method[Request, Response], request: Request) -> tuple[float, Response]:
        """Outlasts outages, as a waiter does. Also returns when the successful call began."""
        while True:
            try:
                return asyncio.get_running_loop().time(), await self._caller.call(method, request)
            except Fault as error:
                if not error.is_outage and error.reason != "OVERLOADED":
                    raise

"""A hold that renews itself. Only its reservation passes the circuit breaker: an open one must not cost a hold."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any, Self

from . import rpc, v1
from ._amounts import Amount, Line, encode, encode_cost, encode_optional, milliseconds
from ._breaker import CircuitBreaker
from ._caller import Caller
from ._errors import Denied, Fault, HoldLost, OutcomeUnknown, QuorateError, Rejected
from ._notice import Notice, OnNotice, deliver
from ._resolver import GONE, Resolver, is_transient
from ._tracker import POLL_SECONDS, Tracker, is_closed

RENEWALS_PER_TTL = 3


class AsyncHold:
    """Reserves on entry, renews meanwhile, and releases on exit unless it was committed.

    `id` is None and `outage` says why if the client failed open. `lost` is set once the hold cannot be relied on.
    `notice` is set from a notice until its withdrawal. `alternative` is 0 for the first lines of the request.

    `held_cost` is the `cost_usd` that is held for the reported cost, or None if the call does not pay one. In the
    overdraft mode, `pricing` says what the call pays, and `covered` has the amount that the quotas cover of each
    resource whose worst case they do not.
    """

    def __init__(
        self,
        caller: Caller,
        breaker: CircuitBreaker,
        request: v1.ReserveRequest,
        tracker: Tracker,
        on_notice: OnNotice | None,
        choices: Sequence[Sequence[Line]],
        resolver: Resolver,
    ) -> None:
        self.id: int | None = None
        self.outage: QuorateError | None = None
        self.lost: HoldLost | None = None
        self.notice: Notice | None = None
        self.alternative = 0
        self.covered: Mapping[str, Decimal] = {}
        self.held_cost: Decimal | None = None
        self.pricing: v1.Pricing = v1.PRICING_UNSPECIFIED
        self._choices = [tuple(lines) for lines in choices]
        self._extended = asyncio.Event()
        self._caller = caller
        self._tracker = tracker
        self._resolver = resolver
        self._on_notice = on_notice
        self._breaker = breaker
        self._request = request
        self._ttl = request.ttl_ms / 1000
        self._interval = self._ttl / RENEWALS_PER_TTL
        self._renewed_at = 0.0
        self._tasks: list[asyncio.Task[None]] = []
        self._deliveries: list[asyncio.Task[None]] = []
        self._ended = asyncio.Event()
        self._entered_by: asyncio.Task[Any] | None = None
        self._skip_release = False
        # A renewal that raced with the commit would report a loss.
        self._lock = asyncio.Lock()

    @property
    def granted(self) -> bool:
        """Whether the ledger granted it; False if the client failed open."""
        return self.id is not None

    @property
    def lines(self) -> tuple[Line, ...]:
        """The lines of the granted alternative, as they were requested."""
        return self._choices[self.alternative]

    async def extend(self, run_time: float) -> None:
        """Lets it end `run_time` seconds from now. It is rejected after a notice or a commit."""
        hold_id = self._granted_id()
        request = v1.UpdateHoldRequest(hold_id=hold_id, run_ms=milliseconds(run_time, "run_time"))
        self._extended.set()
        await self._caller.call(rpc.Ledger.UpdateHold, request)
        # The old end may have cut its time to live. The regular renewals report a failure.
        with suppress(QuorateError):
            await self._renew(hold_id)

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until it is lost, committed or left, or for `timeout` seconds. Returns whether it is lost."""
        try:
            await asyncio.wait_for(self._ended.wait(), timeout)
        except TimeoutError:
            pass
        return self.lost is not None

    async def commit(
        self,
        *lines: Line,
        close: bool = False,
        force: bool = False,
        actual: bool = False,
        estimated: bool = False,
        cost: Amount | None = None,
        labels: Mapping[str, str] | None = None,
        optional_resources: Sequence[str] | None = None,
    ) -> v1.CommitResponse:
        """Commits `lines`, or everything, and gives back the rest. What is committed outlives the block.

        With `actual`, the lines and `labels` are the real use of the held call. They are charged above limits too, and
        after the hold has expired. `estimated` marks them as an estimate on the statement. Under a markup, the
        reported `cost` replaces the prices. `optional_resources` are by default those of the hold. A commit with an
        unknown outcome is repeated in the background.
        """
        hold_id = self._granted_id()
        request = v1.CommitRequest(
            hold_id=hold_id, lines=encode(v1.HoldAmount, lines), close=close, force=force, actual=actual, labels=labels
        )
        request.estimated, request.cost = estimated, encode_cost(cost)
        if optional_resources is not None:
            request.optional_resources.extend(encode_optional(optional_resources))
        # The ledger refuses a commit whose lines are all optional.
        elif actual and any(line.resource not in self._request.optional_resources for line in lines):
            request.optional_resources.extend(self._request.optional_resources)
        # If this commit fails, actual use can still be charged to an expired hold, but not to a released one.
        self._skip_release |= actual
        try:
            response = await self._resolver.commit(request, self._request, self._lock)
        except (OutcomeUnknown, asyncio.CancelledError):
            # A release could undo the commit, which is repeated in the background.
            self._skip_release = True
            raise
        self._skip_release = True
        await self._stop_renewing()
        return response

    async def __aenter__(self) -> Self:
        if self._entered_by:
            raise RuntimeError("a hold can be entered only once")
        self._entered_by = asyncio.current_task()
        try:
            with self._breaker.guard():
                hold = await self._reserve()
        except QuorateError as error:
            if not (error.is_outage and self._breaker.fail_open):
                raise
            self.outage = error
            return self
        # The ledger has said that there is no room, so a waiter never fails open.
        if hold.state == v1.HOLD_STATE_WAITING:
            await self._wait(hold)
        self.id, self.alternative = hold.hold_id, hold.alternative
        self._note_overdraft(hold)
        self._tasks.append(asyncio.create_task(self._keep_alive(self.id)))
        self._tasks.append(asyncio.create_task(self._follow_notices(hold)))
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        self._end()
        try:
            if self.id is None or self._skip_release:
                return
            # Nothing is awaited before the release, so no cancellation can skip it.
            error = self.lost or await self._release(self.id)
        finally:
            await self._stop_renewing()
        if error and raised is None:
            raise error
        if error and raised is not None and raised is not error:
            raised.add_note(f"hold {self.id} was not released: {error}")

    def _granted_id(self) -> int:
        if self.id is None:
            raise Fault("the ledger has not granted this hold", "NOT_GRANTED") from self.outage
        return self.id

    def _note_overdraft(self, hold: v1.Hold) -> None:
        self.covered = {resource: Decimal(amount) for resource, amount in hold.overdraft.covered.items()}
        self.pricing = hold.overdraft.pricing
        if self.held_cost is None and self.pricing == v1.PRICING_REPORTED_COST:
            self.held_cost = Decimal(next((line.held for line in hold.lines if line.resource == "cost_usd"), 0))

    async def _abandon(self, raised: BaseException) -> None:
        """For a blocking caller whose entry was interrupted: waits for its cleanup, or undoes its success."""
        if self._entered_by:
            await asyncio.wait([self._entered_by])
        await self.__aexit__(None, raised, None)

    async def _reserve(self) -> v1.Hold:
        now = asyncio.get_running_loop().time
        self._renewed_at = now()
        response = await self._send()
        revision = 0 if response.replayed else response.revision
        hold = v1.Hold(hold_id=response.hold_id, revision=revision, alternative=response.alternative)
        if response.outcome == v1.OUTCOME_WAITING:
            hold.state = v1.HOLD_STATE_WAITING
            return hold
        try:
            # A replayed or late grant may be about to expire, or closed already.
            if response.replayed or now() > self._renewed_at + self._interval:
                await self._renew(hold.hold_id)
            # A node replays an answer without its terms if it lacks the event.
            if self._request.mode == v1.MODE_OVERDRAFT and not response.overdraft.pricing:
                return await self._read_grant(hold.hold_id)
        except (Exception, asyncio.CancelledError):
            self._resolver.abandon(hold.hold_id, self._request)
            raise
        hold.state = v1.HOLD_STATE_HELD
        hold.overdraft.CopyFrom(response.overdraft)
        self.held_cost = Decimal(response.held_cost) if response.held_cost else None
        return hold

    async def _read_grant(self, hold_id: int) -> v1.Hold:
        response = await self._caller.call(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold_id))
        if response.hold.state != v1.HOLD_STATE_HELD:
            raise Rejected(f"hold {hold_id} ended before it could be used", "HOLD_CLOSED")
        return response.hold

    async def _send(self) -> v1.ReserveResponse:
        call = self._resolver.reserve(self._request)
        if not self._request.wait_ms:
            return await call
        # Only the answer names the waiter to cancel.
        answer = asyncio.create_task(call)
        try:
            await asyncio.wait([answer])
        except asyncio.CancelledError as cancelled:
            try:
                await self._cancel((await answer).hold_id)
            except QuorateError as error:
                cancelled.add_note(str(error))
            raise
        return answer.result()

    async def _wait(self, hold: v1.Hold) -> None:
        try:
            await self._await_grant(hold)
        except BaseException as raised:
            try:
                if hold.state in (v1.HOLD_STATE_WAITING, v1.HOLD_STATE_HELD):
                    await self._cancel(hold.hold_id)
            except OutcomeUnknown as error:
                if isinstance(raised, QuorateError):
                    raise
                raised.add_note(str(error))
            raise

    async def _await_grant(self, hold: v1.Hold) -> None:
        try:
            async with asyncio.timeout(self._request.wait_ms / 1000 + self._tracker.timeout):
                await self._tracker.follow(hold, lambda _: hold.state != v1.HOLD_STATE_WAITING, self._interval)
        except TimeoutError:
            raise Fault(
                f"no node told how the wait of hold {hold.hold_id} ended", "UNAVAILABLE", is_outage=True
            ) from None
        if hold.state == v1.HOLD_STATE_EXPIRED:
            if self._request.mode == v1.MODE_OVERDRAFT:
                await self._raise_if_denied()
            raise Denied(f"hold {hold.hold_id} expired before it could be used", "WAIT_EXPIRED")
        if hold.state != v1.HOLD_STATE_HELD:
            raise Rejected(f"hold {hold.hold_id} was released or committed by another call", "HOLD_CLOSED")
        # Its time to live began at the grant.
        try:
            await self._renew(hold.hold_id)
        except Denied:
            # A booking or a budget denies more time, but the grant stands.
            with suppress(TimeoutError):
                async with asyncio.timeout(self._ttl):
                    self._renewed_at = await self._tracker.local_time(hold.expires_at_ms) - self._ttl
                    return
            raise

    async def _raise_if_denied(self) -> None:
        """Polling cannot tell a denied waiter from an expired one, but a dry run of its request can."""
        request = v1.ReserveRequest()
        request.CopyFrom(self._request)
        request.key = request.request_id = request.name = ""
        try:
            await self._caller.call(rpc.Ledger.Check, request)
        except Denied:
            raise
        except QuorateError:
            # The wait has ended in any case, and the caller reports that.
            return

    async def _cancel(self, hold_id: int) -> None:
        """Also releases a grant that came first."""
        try:
            await self._resolver.release(hold_id, self._request)
        except QuorateError as error:
            if error.reason not in GONE:
                message = f"hold {hold_id} was not cancelled, and may be granted: {error}"
                raise OutcomeUnknown(message, v1.ReleaseRequest(hold_id=hold_id), is_outage=error.is_outage) from error

    async def _renew(self, hold_id: int) -> None:
        # Counted from before the call, the hold ends here no later than in the ledger.
        sent_at = asyncio.get_running_loop().time()
        request = v1.RenewRequest(hold_id=hold_id, ttl_ms=self._request.ttl_ms)
        await self._caller.call(rpc.Ledger.Renew, request, attempt_timeout=self._interval)
        self._renewed_at = sent_at

    async def _renew_by(self, hold_id: int, deadline: float) -> None:
        while True:
            try:
                async with asyncio.timeout_at(deadline), self._lock:
                    return await self._renew(hold_id)
            except (Fault, OutcomeUnknown) as error:
                if not is_transient(error):
                    raise

    async def _keep_alive(self, hold_id: int) -> None:
        try:
            while True:
                await asyncio.sleep(self._renewed_at + self._interval - asyncio.get_running_loop().time())
                await self._renew_by(hold_id, self._renewed_at + self._ttl)
        except TimeoutError as error:
            self._lose("it could not be renewed within its time to live", error)
        except Exception as error:  # noqa: BLE001 - a token callback may raise anything, and the user must hear of it
            self._lose(str(error), error)

    async def _follow_notices(self, hold: v1.Hold) -> None:
        why = "it was closed"
        try:
            if not (self._request.preemptible or self._request.run_ms):
                await self._await_run_time(hold)
            with suppress(TimeoutError):
                while not is_closed(hold):
                    if hold.notice_ends_at_ms:
                        why = "its run time ended" if hold.notice_ends_at_ms == hold.ends_at_ms else "it was preempted"
                        await self._outlast_notice(hold)
                    else:
                        self.notice, why = None, "it was closed"
                        await self._await_change(hold)
            async with self._lock:
                self._lose(why)
        except Exception as error:  # noqa: BLE001 - as in _keep_alive
            self._lose(str(error), error)

    async def _await_run_time(self, hold: v1.Hold) -> None:
        """A grant does not tell of the run time that a quota gave it. Brief holds are spared the read."""
        with suppress(TimeoutError):
            async with asyncio.timeout(0 if self._on_notice else POLL_SECONDS):
                await self._extended.wait()
        if not await self._tracker.has_run_time(hold.hold_id):
            await self._extended.wait()

    async def _await_change(self, hold: v1.Hold) -> None:
        known = hold.notice_ends_at_ms
        await self._tracker.follow(hold, lambda _: is_closed(hold) or hold.notice_ends_at_ms != known, self._interval)

    async def _outlast_notice(self, hold: v1.Hold) -> None:
        """Raises `TimeoutError` if the notice ends before it is withdrawn or replaced."""
        ends_at = await self._announce(hold)
        if self._request.confirm_release:
            # Its renewals outlast the notice, but not its run time.
            is_run_end = hold.notice_ends_at_ms == hold.ends_at_ms
            async with asyncio.timeout_at(ends_at if is_run_end else await self._tracker.run_end(hold.hold_id)):
                return await self._await_change(hold)
        async with asyncio.timeout_at(ends_at):
            await self._await_change(hold)
        # A renewal during the notice did not outlast it.
        if not is_closed(hold):
            await self._renew_by(hold.hold_id, ends_at)

    async def _announce(self, hold: v1.Hold) -> float:
        ends_at = await self._tracker.local_time(hold.notice_ends_at_ms)
        deadline = time.monotonic() + ends_at - asyncio.get_running_loop().time()
        self.notice = Notice(hold.hold_id, hold.notice_ends_at_ms, deadline)
        if self._on_notice:
            self._deliveries.append(asyncio.create_task(deliver(self.notice, self._on_notice)))
        return ends_at

    async def _stop_renewing(self) -> None:
        self._end()
        if self._tasks:
            await asyncio.wait(self._tasks)

    def _end(self) -> None:
        self._ended.set()
        for task in self._tasks:
            task.cancel()

    async def _release(self, hold_id: int) -> QuorateError | None:
        try:
            await self._resolver.release(hold_id, self._request)
        except QuorateError as error:
            if isinstance(error, Rejected) and error.reason in GONE:
                self._lose(str(error), error)
            return self.lost or error
        return None

    def _lose(self, why: str, cause: Exception | None = None) -> None:
        self.lost = HoldLost(f"hold {self.id} is lost: {why}", "HOLD_LOST")
        self.lost.__cause__ = cause
        self._end()

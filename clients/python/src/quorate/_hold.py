"""A hold that renews itself. Only its reservation passes the circuit breaker: an open one must not cost a hold."""

import asyncio
from collections.abc import Mapping
from typing import Self

from . import rpc, v1
from ._amounts import Line, encode
from ._breaker import CircuitBreaker
from ._caller import Caller
from ._errors import Fault, HoldLost, OutcomeUnknown, QuorateError, Rejected

RENEWALS_PER_TTL = 3


class AsyncHold:
    """Reserves on entry, renews meanwhile, and releases on exit unless it was committed.

    `id` is None and `outage` says why if the client failed open. `lost` is set once the hold cannot be relied on.
    """

    def __init__(self, caller: Caller, breaker: CircuitBreaker, request: v1.ReserveRequest) -> None:
        self.id: int | None = None
        self.outage: QuorateError | None = None
        self.lost: HoldLost | None = None
        self._caller = caller
        self._breaker = breaker
        self._request = request
        self._ttl = request.ttl_ms / 1000
        self._interval = self._ttl / RENEWALS_PER_TTL
        self._renewed_at = 0.0
        self._renewer: asyncio.Task[None] | None = None
        self._ended = asyncio.Event()
        self._is_entered = False
        self._skip_release = False
        # A renewal that raced with the commit would report a loss.
        self._lock = asyncio.Lock()

    @property
    def granted(self) -> bool:
        """Whether the ledger granted it; False if the client failed open."""
        return self.id is not None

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
        labels: Mapping[str, str] | None = None,
    ) -> v1.CommitResponse:
        """Commits `lines`, or everything, and gives back the rest. What is committed outlives the block.

        With `actual`, the lines and `labels` are the real use of the held call. They are charged above limits too, and
        after the hold has expired.
        """
        if not self.granted:
            raise Fault("the ledger has not granted this hold", "NOT_GRANTED") from self.outage
        request = v1.CommitRequest(
            hold_id=self.id, lines=encode(v1.HoldAmount, lines), close=close, force=force, actual=actual, labels=labels
        )
        # If this commit fails, actual use can still be charged to an expired hold, but not to a released one.
        self._skip_release |= actual
        async with self._lock:
            try:
                response = await self._caller.call(rpc.Ledger.Commit, request)
            except (OutcomeUnknown, asyncio.CancelledError):
                # A release could undo it. If it did not happen, the hold expires.
                self._skip_release = True
                raise
            self._skip_release = True
            await self._stop_renewing()
        return response

    async def __aenter__(self) -> Self:
        if self._is_entered:
            raise RuntimeError("a hold can be entered only once")
        self._is_entered = True
        try:
            with self._breaker.guard():
                self.id = await self._reserve()
        except QuorateError as error:
            if not (error.is_outage and self._breaker.fail_open):
                raise
            self.outage = error
        else:
            self._renewer = asyncio.create_task(self._keep_alive(self.id))
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        await self._stop_renewing()
        if not self.granted or self._skip_release:
            return
        error = self.lost or await self._release()
        if error and raised is None:
            raise error
        if error and raised is not None and raised is not error:
            raised.add_note(f"hold {self.id} was not released: {error}")

    async def _reserve(self) -> int:
        now = asyncio.get_running_loop().time
        self._renewed_at = now()
        response = await self._caller.call(rpc.Ledger.Reserve, self._request)
        # A replayed or late grant may be about to expire, or closed already.
        if response.replayed or now() > self._renewed_at + self._interval:
            await self._renew(response.hold_id)
        return response.hold_id

    async def _renew(self, hold_id: int) -> None:
        # Counted from before the call, the hold ends here no later than in the ledger.
        sent_at = asyncio.get_running_loop().time()
        request = v1.RenewRequest(hold_id=hold_id, ttl_ms=self._request.ttl_ms)
        await self._caller.call(rpc.Ledger.Renew, request, attempt_timeout=self._interval)
        self._renewed_at = sent_at

    async def _keep_alive(self, hold_id: int) -> None:
        try:
            while True:
                await asyncio.sleep(self._renewed_at + self._interval - asyncio.get_running_loop().time())
                try:
                    async with asyncio.timeout_at(self._renewed_at + self._ttl), self._lock:
                        await self._renew(hold_id)
                except (Fault, OutcomeUnknown) as error:
                    is_backpressure = "OVERLOADED" in (error.reason, getattr(error.__cause__, "reason", ""))
                    if not error.is_outage and not is_backpressure:
                        raise
        except TimeoutError as error:
            self._lose("it could not be renewed within its time to live", error)
        except Exception as error:  # noqa: BLE001 - a token callback may raise anything, and the user must hear of it
            self._lose(str(error), error)

    async def _stop_renewing(self) -> None:
        self._ended.set()
        if self._renewer:
            self._renewer.cancel()
            await asyncio.wait([self._renewer])

    async def _release(self) -> QuorateError | None:
        try:
            await self._caller.call(rpc.Ledger.Release, v1.ReleaseRequest(hold_id=self.id))
        except QuorateError as error:
            if isinstance(error, Rejected) and error.reason in ("HOLD_CLOSED", "UNKNOWN_HOLD"):
                self._lose(str(error), error)
            return self.lost or error
        return None

    def _lose(self, why: str, cause: Exception) -> None:
        self.lost = HoldLost(f"hold {self.id} is lost: {why}", "HOLD_LOST")
        self.lost.__cause__ = cause
        self._ended.set()

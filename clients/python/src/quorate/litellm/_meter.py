"""Keeps the holds of running calls alive, and charges each call once. Knows nothing of LiteLLM's hooks."""

import asyncio
from collections.abc import Coroutine, Mapping
from contextlib import suppress
from contextvars import Context
from decimal import Decimal
from typing import Any, NamedTuple, Self, TypeVar

from .. import AsyncClient, Fault, OutcomeUnknown, QuorateError, Rejected, rpc, v1
from .._amounts import encode_cost
from .._hold import RENEWALS_PER_TTL
from .._resolver import GONE
from ._spool import Spool, logger
from ._tokens import Tokens

# These count only under a quota.
OPTIONAL = ("api_calls", "connections", "tokens")
RETRY_SECONDS, RETRIES_AT_ONCE = 1, 16
# A late charge can meet a lock, a full table of keys, or a ledger whose clock has not reached its time yet.
PASSING, PASSING_SECONDS = ("LOCKED", "KEY_TABLE_FULL", "MALFORMED"), 60
# After the end of a stream, LiteLLM has so long to report the use.
REPORT_WAIT_SECONDS = 3

Result = TypeVar("Result")
# The event loop keeps only weak references to tasks.
_tasks: set[asyncio.Task[Any]] = set()


def spawn(work: Coroutine[Any, Any, Result]) -> asyncio.Task[Result]:
    task = asyncio.create_task(work)
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    return task


class Use(NamedTuple):
    """`cost` is None where LiteLLM does not know it."""

    tokens: Tokens = Tokens()
    cost: Decimal | None = Decimal(0)
    estimated: bool = False

    @classmethod
    def decode(cls, tokens: list[int], cost: str | None, estimated: bool) -> Self:
        return cls(Tokens(*tokens), None if cost is None else Decimal(cost), estimated)


class Hold(NamedTuple):
    """With `has_cost`, the reported cost is charged, and not the prices."""

    id: int
    scope: str
    has_cost: bool


class Pass(NamedTuple):
    """Stands in for the hold of a call that passed during an outage. Its `id` is the idempotency key of its charge."""

    id: str
    scope: str
    has_cost: bool
    labels: Mapping[str, str]
    call_id: str
    time_ms: int


def amounts(tokens: Tokens) -> dict[str, int]:
    """Of one call, by resource."""
    return {**tokens._asdict(), "tokens": sum(tokens), "api_calls": 1}


def _lines(scope: str, tokens: Tokens) -> list[v1.HoldAmount]:
    used = [(name, amount) for name, amount in amounts(tokens).items() if amount or not any(tokens)]
    return [v1.HoldAmount(scope=scope, resource=name, amount=str(amount)) for name, amount in used]


class Meter:
    def __init__(self, client: AsyncClient, spool: Spool) -> None:
        self._client = client
        self._spool = spool
        self._renewals: dict[int | str, asyncio.TimerHandle] = {}
        # A long outage may leave many thousands of charges.
        self._retries = asyncio.Semaphore(RETRIES_AT_ONCE)

    def resume(self) -> None:
        self._spool.replay("*.charge", self._replay)

    def _replay(self, row: Any, has_waited: bool = False) -> None:
        hold, use = Pass(*row[0]) if isinstance(row[0][0], str) else Hold(*row[0][:3]), Use.decode(*row[1])
        if has_waited or not use.estimated:
            spawn(self._settle(hold, use, True))
        else:
            # Another worker may still replace its estimate with LiteLLM's report.
            asyncio.get_running_loop().call_later(
                2 * REPORT_WAIT_SECONDS, self._spool.replay, f"{hold.id}.charge", lambda it: self._replay(it, True)
            )

    def keep_alive(self, hold_id: int, ttl: float, within: float) -> None:
        """Renews a hold until it is settled, since a call that outlived its hold would no longer count."""

        async def renew() -> None:
            # An expired hold can still be charged.
            with suppress(QuorateError):
                await self._client.renew(hold_id, ttl)

        def tick() -> None:
            self.keep_alive(hold_id, ttl, ttl)
            spawn(renew())

        delay = min(ttl / RENEWALS_PER_TTL, within)
        self._renewals[hold_id] = asyncio.get_running_loop().call_later(delay, tick, context=Context())

    def settle(
        self, hold: Hold | Pass, use: Use, is_repeat: bool = False, labels: Mapping[str, str] | None = None
    ) -> asyncio.Task[str]:
        """In a task of its own, which outlasts a cancelled request and an outage. It gives the remaining budget."""
        self.spool(hold, use)
        if renewal := self._renewals.pop(hold.id, None):
            renewal.cancel()
        return Context().run(spawn, self._settle(hold, use, is_repeat, labels))

    def spool(self, hold: Hold | Pass, use: Use) -> None:
        """The next start charges `use`, unless the hold is settled or unspooled before."""
        self._spool.write(f"{hold.id}.charge", [hold, use])

    def unspool(self, hold: Hold | Pass) -> None:
        self._spool.remove(f"{hold.id}.charge")

    async def _settle(
        self, hold: Hold | Pass, use: Use, is_repeat: bool, labels: Mapping[str, str] | None = None
    ) -> str:
        """A hold closes once and a key is used once, so a retry needs no request id, which an outage could outlast."""
        budget = ""
        try:
            if isinstance(hold, Hold):
                with suppress(Fault, OutcomeUnknown):
                    budget = await self._close(hold, use, labels)
                    self.unspool(hold)
                    return budget
                is_repeat = True
            await self._spool.sync(f"{hold.id}.charge")
            await self._retry(hold, use)
        except Rejected as error:
            if not (use == Use() or (is_repeat and error.reason == "HOLD_CLOSED") or error.reason == "KEY_REUSED"):
                lines = " ".join(f"{hold.scope}:{name}={count}" for name, count in use.tokens._asdict().items())
                logger.error("hold %s may not have been charged for %s cost=%s: %r", hold.id, lines, use.cost, error)
                if isinstance(hold, Pass) and error.reason in PASSING:
                    asyncio.get_running_loop().call_later(PASSING_SECONDS, self.settle, hold, use)
                if error.reason not in GONE:
                    # The next start tries again, perhaps with a better key.
                    return budget
        self.unspool(hold)
        return budget

    async def _retry(self, hold: Hold | Pass, use: Use) -> None:
        async with self._retries:
            while True:
                try:
                    await self._close(hold, use, None)
                    return
                except (Fault, OutcomeUnknown) as error:
                    if error.reason != "CIRCUIT_OPEN":
                        logger.warning("hold %s is not settled yet: %s", hold.id, error)
                await asyncio.sleep(RETRY_SECONDS)

    async def _close(self, hold: Hold | Pass, use: Use, labels: Mapping[str, str] | None) -> str:
        if use == Use():
            if isinstance(hold, Hold):
                await self._client.release(hold.id)
            return ""
        terms: dict[str, Any] = {"estimated": use.estimated, "optional_resources": OPTIONAL}
        terms["cost"] = encode_cost(use.cost if hold.has_cost else None)
        if isinstance(hold, Pass):
            # Unlike a commit, a spend has no lines of 0.
            terms["lines"] = _lines(hold.scope, use.tokens if any(use.tokens) else Tokens(1))
            spend = v1.ConsumeRequest(key=hold.id, job=hold.call_id, labels=hold.labels, force=True, **terms)
            spend.used_at_ms = hold.time_ms
            await self._client.call(rpc.Ledger.Consume, spend)
            return ""
        request = v1.CommitRequest(hold_id=hold.id, lines=_lines(hold.scope, use.tokens), labels=labels, **terms)
        request.actual, request.report_budget = True, labels is not None
        answer = await self._client.call(rpc.Ledger.Commit, request)
        for note in answer.notes:
            logger.warning("hold %d: %s", hold.id, note)
        return answer.remaining_budget

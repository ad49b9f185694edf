"""Holds an estimate for each attempt at a model, and settles it. Knows nothing of LiteLLM's hooks."""

import asyncio
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NamedTuple, Self, TypeVar

from .. import AsyncClient, Fault, Line, OutcomeUnknown, QuorateError, Rejected, rpc, v1
from .._amounts import encode, encode_cost, milliseconds
from .._hold import RENEWALS_PER_TTL
from .._resolver import GONE
from ._spool import Spool, logger
from ._tokens import Tokens

RETRY_SECONDS = 1
# A response waits so long for the ledger, so that the user's next call finds the unused estimate returned.
WAIT_SECONDS = 2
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
    """With `has_cost`, the reported cost is charged, and not the prices. `guards` are its holds in scopes above."""

    id: int
    scope: str
    has_cost: bool
    guards: Sequence[int] = ()


@dataclass
class Order:
    """The terms of an attempt's holds. `by_token` says whether prices of tokens can stand in for the reported cost."""

    scope: str
    labels: Mapping[str, str]
    ttl: float
    by_token: bool
    is_job: bool
    on_budget: Callable[[str], object]


def _lines(scope: str, tokens: Tokens) -> list[Line]:
    lines = [Line(scope, resource, amount) for resource, amount in tokens._asdict().items()]
    return [line for line in lines if line.amount] or lines[:1]


class Meter:
    def __init__(self, client: AsyncClient, spool: Spool) -> None:
        self._client = client
        self._spool = spool
        self._can_commit = False
        self._renewals: dict[int, asyncio.Task[None]] = {}

    def resume(self) -> None:
        self._spool.replay("*.charge", self._replay)

    def _replay(self, row: Any, has_waited: bool = False) -> None:
        hold, use = Hold(*row[0]), Use.decode(*row[1])
        if has_waited or not use.estimated:
            spawn(self._settle(hold, use, True))
        else:
            # Another worker may still replace its estimate with LiteLLM's report.
            asyncio.get_running_loop().call_later(
                2 * REPORT_WAIT_SECONDS, self._spool.replay, f"{hold.id}.charge", lambda it: self._replay(it, True)
            )

    async def check(self, order: Order, use: Use, name: str = "", scope: str = "") -> v1.ReserveResponse:
        return await self.reserve(order, use, name, scope, is_dry_run=True)

    async def reserve(
        self, order: Order, use: Use, name: str = "", scope: str = "", is_dry_run: bool = False
    ) -> v1.ReserveResponse:
        # One cached token makes the ledger demand its price. Embeddings have neither output nor a cache.
        tokens, scope = use.tokens, scope or order.scope
        lines = _lines(scope, tokens._replace(cached_tokens=tokens.cached_tokens or min(tokens.output_tokens, 1)))
        if not any(tokens):
            lines, use = [Line(scope, "cost_usd", encode_cost(use.cost))], Use(cost=None)
        request = v1.ReserveRequest(lines=encode(v1.Line, lines), labels=order.labels, name=name, report_budget=True)
        request.ttl_ms, request.cost = milliseconds(order.ttl), encode_cost(use.cost)
        if is_dry_run:
            return await self._client.call(rpc.Ledger.Check, request)
        return await self._client._reserve_or_release(request)

    async def admit(self, order: Order, estimate: Use, name: str = "", guards: Sequence[int] = ()) -> Hold:
        """Reserves, makes sure that the call can be charged, and renews the hold until it is settled."""
        unpriced = Rejected("neither LiteLLM nor the ledger prices this call", "PRICE_REQUIRED")
        # Only a request with a cost learns whether the ledger charges that cost.
        answer = await self.reserve(order, estimate._replace(cost=estimate.cost or Decimal(0)), name)
        hold = Hold(answer.hold_id, order.scope, bool(answer.held_cost), guards)
        try:
            if needs_price := hold.has_cost and estimate.cost is None:
                await self._client.release(hold.id)
                answer = await self.reserve(order, estimate, name)
                hold = Hold(answer.hold_id, order.scope, False, guards)
            if not (hold.has_cost or order.by_token):
                raise unpriced
            if needs_price or not self._can_commit:
                charged = await self._check_commit(hold)
                if needs_price and not charged:
                    raise unpriced
        except BaseException:
            self.settle(hold, Use())
            raise
        order.on_budget(answer.remaining_budget)
        if not order.is_job:
            self._renewals[hold.id] = Context().run(spawn, self._renew(hold, order.ttl))
        return hold

    async def _renew(self, hold: Hold, ttl: float) -> None:
        """A call that outlived its hold would no longer count."""
        while True:
            await asyncio.sleep(ttl / RENEWALS_PER_TTL)
            for hold_id in (hold.id, *hold.guards):
                # An expired hold can still be charged.
                with suppress(QuorateError):
                    await self._client.renew(hold_id, ttl)

    def settle(
        self, hold: Hold, use: Use, is_repeat: bool = False, labels: Mapping[str, str] | None = None
    ) -> asyncio.Task[str]:
        """In a task of its own, which outlasts a cancelled request and an outage. It gives the remaining budget."""
        self.spool(hold, use)
        if renewal := self._renewals.pop(hold.id, None):
            renewal.cancel()
        return spawn(self._settle(hold, use, is_repeat, labels))

    def spool(self, hold: Hold, use: Use) -> None:
        """The next start charges `use`, unless the hold is settled or unspooled before."""
        self._spool.write(f"{hold.id}.charge", [hold, use])

    def unspool(self, hold: Hold) -> None:
        self._spool.remove(f"{hold.id}.charge")

    async def _check_commit(self, hold: Hold) -> Decimal:
        """A dry run. With a wrong role or a missing resource, calls would pass and cost nothing."""
        lines, cost = encode(v1.HoldAmount, _lines(hold.scope, Tokens(1, 1, 1))), "0" if hold.has_cost else ""
        request = v1.CommitRequest(hold_id=hold.id, lines=lines, cost=cost, actual=True, validate_only=True)
        answer = await self._client.call(rpc.Ledger.Commit, request)
        self._can_commit = True
        return Decimal(answer.charged or 0)

    async def _settle(self, hold: Hold, use: Use, is_repeat: bool, labels: Mapping[str, str] | None = None) -> str:
        """A hold closes once, so a retry needs no request id, which a long outage would outlast."""
        name, is_synced, is_done, budget = f"{hold.id}.charge", False, True, ""
        while True:
            try:
                budget = await self._close(hold, use, labels)
                break
            except Rejected as error:
                if use == Use() or (is_repeat and error.reason == "HOLD_CLOSED"):
                    break
                self._can_commit = False
                amounts = " ".join(f"{hold.scope}:{name}={count}" for name, count in use.tokens._asdict().items())
                logger.error("hold %d may not have been charged for %s cost=%s: %r", hold.id, amounts, use.cost, error)
                # Otherwise the next start tries again, perhaps with a better key.
                is_done = error.reason in GONE
                break
            except (Fault, OutcomeUnknown) as error:
                is_repeat = True
                if error.reason != "CIRCUIT_OPEN":
                    logger.warning("hold %d is not settled yet: %s", hold.id, error)
            if not is_synced:
                await self._spool.sync(name)
                is_synced = True
            await asyncio.sleep(RETRY_SECONDS)
        for guard in hold.guards:
            await self._settle(Hold(guard, hold.scope, False), Use(), True)
        if is_done:
            self.unspool(hold)
        return budget

    async def _close(self, hold: Hold, use: Use, labels: Mapping[str, str] | None) -> str:
        if use == Use():
            await self._client.release(hold.id)
            return ""
        lines, cost = encode(v1.HoldAmount, _lines(hold.scope, use.tokens)), use.cost if hold.has_cost else None
        request = v1.CommitRequest(hold_id=hold.id, lines=lines, cost=encode_cost(cost), labels=labels, actual=True)
        request.estimated, request.report_budget = use.estimated, labels is not None
        answer = await self._client.call(rpc.Ledger.Commit, request)
        for note in answer.notes:
            logger.warning("hold %d: %s", hold.id, note)
        return answer.remaining_budget

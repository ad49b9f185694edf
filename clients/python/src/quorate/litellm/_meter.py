"""Holds an estimate for each attempt at a model, and settles it. Knows nothing of LiteLLM's hooks."""

import asyncio
from collections.abc import Coroutine, Mapping
from contextlib import suppress
from decimal import Decimal
from typing import Any, NamedTuple, Self

from .. import AsyncClient, Fault, Line, OutcomeUnknown, QuorateError, Rejected, rpc, v1
from .._amounts import encode
from .._hold import GONE
from ._spool import Spool, logger
from ._tokens import Tokens

RETRY_SECONDS = 1
# A response waits so long for the ledger, so that the user's next call finds the unused estimate returned.
WAIT_SECONDS = 2
# After a hang-up or an error, LiteLLM has so long to report the use.
REPORT_WAIT_SECONDS = 10

# The event loop keeps only weak references to tasks.
_tasks: set[asyncio.Task[None]] = set()


def spawn(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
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
    """With `has_cost`, the reported cost is charged. Otherwise the ledger prices the tokens."""

    id: int
    scope: str
    has_cost: bool


def _lines(scope: str, tokens: Tokens) -> list[Line]:
    lines = [Line(scope, resource, amount) for resource, amount in tokens._asdict().items()]
    return [line for line in lines if line.amount] or lines[:1]


class Meter:
    def __init__(self, client: AsyncClient, spool: Spool) -> None:
        self._client = client
        self._spool = spool
        self._can_commit = False
        self._revision = 0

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

    async def admit(self, scope: str, labels: Mapping[str, str], estimate: Use, ttl: float, by_token: bool) -> Hold:
        """`by_token` says whether prices of tokens can stand in for the reported cost."""
        unpriced = Rejected("neither LiteLLM nor the ledger prices this call", "PRICE_REQUIRED")
        # One cached token makes the ledger demand its price. Embeddings have neither output nor a cache.
        lines = _lines(scope, estimate.tokens._replace(cached_tokens=min(estimate.tokens.output_tokens, 1)))

        async def reserve(cost: Decimal | None) -> Hold:
            answer = await self._client.reserve(*lines, ttl=ttl, labels=labels, cost=cost)
            self._revision = answer.revision
            return Hold(answer.hold_id, scope, bool(answer.held_cost))

        try:
            # Only a request with a cost learns whether a markup applies.
            hold = await reserve(estimate.cost or Decimal(0))
        except Rejected as error:
            if error.reason != "UPGRADE_REQUIRED":
                raise
            hold = await reserve(None)
        if needs_price := hold.has_cost and estimate.cost is None:
            await self._client.release(hold.id)
            hold = await reserve(None)
        try:
            if not (hold.has_cost or by_token):
                raise unpriced
            if needs_price or not self._can_commit:
                charged = await self._check_commit(hold)
                if needs_price and not charged:
                    raise unpriced
        except QuorateError:
            self.settle(hold, Use())
            raise
        return hold

    def settle(self, hold: Hold, use: Use, is_repeat: bool = False) -> asyncio.Task[None]:
        """In a task of its own, which outlasts a cancelled request and an outage."""
        self.spool(hold, use)
        return spawn(self._settle(hold, use, is_repeat))

    def spool(self, hold: Hold, use: Use) -> None:
        """The next start charges `use`, unless the hold is settled or unspooled before."""
        self._spool.write(f"{hold.id}.charge", [hold, use])

    def unspool(self, hold: Hold) -> None:
        self._spool.remove(f"{hold.id}.charge")

    async def remaining(self, scope: str, labels: Mapping[str, str]) -> str:
        """The budget that is left for such calls. Empty if it is unlimited or unknown."""
        request = v1.CheckAllocationRequest(scope=scope, resource="cost_usd", amount="1", labels=labels)
        request.read.at_least = self._revision
        with suppress(QuorateError, TimeoutError):
            async with asyncio.timeout(WAIT_SECONDS):
                return (await self._client.call(rpc.Ledger.CheckAllocation, request)).available
        return ""

    async def _check_commit(self, hold: Hold) -> Decimal:
        """A dry run. With a wrong role, a missing resource or an old cluster, calls would pass and cost nothing."""
        lines, cost = encode(v1.HoldAmount, _lines(hold.scope, Tokens(1, 1, 1))), "0" if hold.has_cost else ""
        request = v1.CommitRequest(hold_id=hold.id, lines=lines, cost=cost, actual=True, validate_only=True)
        answer = await self._client.call(rpc.Ledger.Commit, request)
        self._can_commit = True
        return Decimal(answer.charged or 0)

    async def _settle(self, hold: Hold, use: Use, is_repeat: bool) -> None:
        """A hold closes once, so a retry needs no request id, which a long outage would outlast."""
        name, is_synced = f"{hold.id}.charge", False
        while True:
            try:
                await self._close(hold, use)
                break
            except Rejected as error:
                if use == Use() or (is_repeat and error.reason == "HOLD_CLOSED"):
                    break
                if use.estimated and not hold.has_cost:
                    # Before cluster version 15 an estimate is charged without its mark.
                    use = use._replace(estimated=False)
                    continue
                self._can_commit = False
                amounts = " ".join(f"{hold.scope}:{name}={count}" for name, count in use.tokens._asdict().items())
                logger.error("hold %d may not have been charged for %s cost=%s: %r", hold.id, amounts, use.cost, error)
                if error.reason in GONE:
                    break
                # The next start tries again, perhaps with a better key.
                return
            except (Fault, OutcomeUnknown) as error:
                is_repeat = True
                if error.reason != "CIRCUIT_OPEN":
                    logger.warning("hold %d is not settled yet: %s", hold.id, error)
            if not is_synced:
                await self._spool.sync(name)
                is_synced = True
            await asyncio.sleep(RETRY_SECONDS)
        self.unspool(hold)

    async def _close(self, hold: Hold, use: Use) -> None:
        if use == Use():
            self._revision = (await self._client.release(hold.id)).revision
            return
        lines, cost = _lines(hold.scope, use.tokens), use.cost if hold.has_cost else None
        answer = await self._client.commit(hold.id, *lines, actual=True, estimated=use.estimated, cost=cost)
        self._revision = answer.revision
        for note in answer.notes:
            logger.warning("hold %d: %s", hold.id, note)

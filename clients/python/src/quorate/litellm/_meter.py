"""Holds an estimate for each attempt at a model, and settles it. Knows nothing of LiteLLM's hooks."""

import asyncio
import logging
from dataclasses import dataclass

from .. import AsyncClient, Fault, Line, OutcomeUnknown, QuorateError, Rejected, rpc, v1
from .._amounts import encode
from ._tokens import Estimate, Tokens

RETRY_SECONDS = 1

logger = logging.getLogger("quorate.litellm")


@dataclass(frozen=True)
class Attempt:
    hold_id: int
    scope: str
    estimate: Tokens


def _lines(scope: str, tokens: Tokens) -> list[Line]:
    return [Line(scope, resource, amount) for resource, amount in tokens._asdict().items() if amount]


class Meter:
    def __init__(self, client: AsyncClient, ttl: float) -> None:
        self._client = client
        self._ttl = ttl
        self._can_commit = False
        # The event loop keeps only weak references to tasks.
        self._settlements: set[asyncio.Task[None]] = set()

    async def admit(self, scope: str, model: str, estimate: Tokens) -> Attempt:
        # One cached token makes the ledger demand its price. Embeddings have neither output nor a cache.
        held = estimate._replace(cached_tokens=min(estimate.output_tokens, 1))
        hold = await self._client.reserve(*_lines(scope, held), ttl=self._ttl, labels={"model": model})
        attempt = Attempt(hold.hold_id, scope, estimate)
        if not self._can_commit:
            await self._check_commit(attempt)
        return attempt

    def settle(self, attempt: Attempt, used: Tokens) -> asyncio.Task[None]:
        """In a task of its own, which outlasts a cancelled request and an outage."""
        lines = _lines(attempt.scope, used)
        task = asyncio.create_task(self._settle(attempt.hold_id, lines, isinstance(used, Estimate)))
        self._settlements.add(task)
        task.add_done_callback(self._settlements.discard)
        return task

    async def _check_commit(self, attempt: Attempt) -> None:
        """A dry run. With a wrong role, a missing resource or an old cluster, calls would pass and cost nothing."""
        lines = encode(v1.HoldAmount, _lines(attempt.scope, Tokens(1, 1, 1)))
        request = v1.CommitRequest(hold_id=attempt.hold_id, lines=lines, actual=True, validate_only=True)
        try:
            await self._client.call(rpc.Ledger.Commit, request)
        except QuorateError:
            self.settle(attempt, Tokens())
            raise
        self._can_commit = True

    async def _settle(self, hold_id: int, lines: list[Line], estimated: bool) -> None:
        try:
            await self._close(hold_id, lines, estimated)
        except (Rejected, asyncio.CancelledError) as error:
            if lines:
                self._can_commit = False
                amounts = " ".join(f"{line.scope}:{line.resource}={line.amount}" for line in lines)
                logger.error("hold %d may not have been charged for %s: %r", hold_id, amounts, error)

    async def _close(self, hold_id: int, lines: list[Line], estimated: bool) -> None:
        """A hold closes once, so a retry needs no request id, which a long outage would outlast."""
        maybe_closed = False
        while True:
            try:
                if lines:
                    for note in (await self._client.commit(hold_id, *lines, actual=True, estimated=estimated)).notes:
                        logger.warning("hold %d: %s", hold_id, note)
                else:
                    await self._client.release(hold_id)
                return
            except Rejected as error:
                if maybe_closed and error.reason == "HOLD_CLOSED":
                    return
                if not estimated:
                    raise
                # Before cluster version 15 an estimate is charged without its mark.
                estimated = False
                continue
            except (Fault, OutcomeUnknown) as error:
                maybe_closed |= isinstance(error, OutcomeUnknown)
                if error.reason != "CIRCUIT_OPEN":
                    logger.warning("hold %d is not settled yet: %s", hold_id, error)
            await asyncio.sleep(RETRY_SECONDS)

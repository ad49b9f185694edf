"""Finds room for a call: for its worst case, or else as the one call that may overdraw, or else later."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal

from .. import Denied, Rejected, v1
from ._estimate import Estimate
from ._meter import Hold, Meter, Order, Use
from ._tokens import Tokens

# The ledger allows one live hold of a name in a scope, across all workers.
OVERDRAFT = "litellm-overdraft"
# For the settlements of other workers, and for a refill.
POLL_SECONDS = 0.5
LEAST_COST = Decimal("1e-9")


class Busy(Denied):
    """The call lacks room only because of running calls, or until a rate has refilled."""


@dataclass
class Admission:
    """`limit` is the output limit that the provider must get. A batch is many calls, so it may not overdraw."""

    meter: Meter
    order: Order
    estimate: Estimate
    batch: Use | None
    deadline: float
    limit: int | None = None

    async def run(self, check_caller: Callable[[], Awaitable[None]]) -> Hold:
        """The waiters of a scope take turns, so that only the first polls."""
        turn, scope, queues = asyncio.Event(), self.order.scope, self.meter.waiters
        try:
            while True:
                turn.clear()
                try:
                    return await self._try()
                except Busy:
                    if (left := self.deadline - time.time()) <= 0:
                        raise
                if not self.order.checks_first:
                    self.order.checks_first = True
                    queues.setdefault(scope, []).append(turn)
                with suppress(TimeoutError):
                    await asyncio.wait_for(turn.wait(), min(left, POLL_SECONDS) if queues[scope][0] is turn else left)
                await check_caller()
        finally:
            if self.order.checks_first:
                queues[scope].remove(turn)
                self.meter.wake(scope)

    async def _try(self) -> Hold:
        self.limit = None
        try:
            return await self.meter.admit(self.order, self.batch or self.estimate.worst())
        except Denied as error:
            denial = error
        try:
            if self.batch:
                raise denial
            self.limit = await self._output_limit()
            if self.limit and not self.estimate.model.max_output:
                with suppress(Denied):
                    return await self.meter.admit(self.order, self.estimate.worst(self.limit))
            return await self._overdraw()
        except Denied as error:
            if not all(map(self._will_fit, error.rejection.denied.blocking)):
                raise
            denial = error
        except Rejected as error:
            if error.reason == "UPGRADE_REQUIRED":
                # Before cluster version 15 a hold has no name, so a call must fit whole.
                self.limit = self.limit and self.limit // 2
                return await self.meter.admit(self.order, self.estimate.worst(self.limit))
            if error.reason != "HOLD_NAME_TAKEN":
                raise
        raise Busy(str(denial), denial.reason, denial.rejection)

    async def _output_limit(self) -> int | None:
        """All that the quotas cover when no other call runs, if that is less than the model's maximum."""
        estimate = self.estimate
        try:
            if estimate.can_limit:
                await self.meter.reserve(self.order, estimate.least(estimate.output), mode=v1.MODE_CHECK)
        except Denied as denial:
            covered = (
                estimate.output * _idle_room(quota) / Decimal(quota.requested)
                for quota in denial.rejection.denied.blocking
                if quota.resource in ("cost_usd", "output_tokens") and quota.shortfall
            )
            return estimate.lowered(int(min(covered, default=estimate.output)))
        return None

    async def _overdraw(self) -> Hold:
        """A scope above holds the worst case, or else has this call as its one overdraft too."""
        hold = await self.meter.admit(self.order, self.estimate.least(), OVERDRAFT)
        scope, worst, guards = hold.scope, self.estimate.worst(self.limit), list[int]()
        try:
            while scope := scope.rpartition("/")[0]:
                try:
                    guards.append(await self._guard(scope, worst))
                    break
                except Denied:
                    guards.append(await self._guard(scope, Use(Tokens(1), worst.cost and LEAST_COST), OVERDRAFT))
                except Rejected:
                    # The key has no grant there, or nothing limits it.
                    break
        except BaseException:
            self.meter.settle(hold._replace(guards=guards), Use(), wakes=False)
            raise
        return hold._replace(guards=guards)

    async def _guard(self, scope: str, use: Use, name: str = "") -> int:
        try:
            return (await self.meter.reserve(self.order, use, name, scope)).hold_id
        except Rejected as error:
            if error.reason != "PRICE_REQUIRED" or not use.cost:
                raise
        # The markup begins below this scope, which therefore cannot price the tokens.
        return (await self.meter.reserve(self.order, Use(Tokens(), use.cost), name, scope)).hold_id

    def _will_fit(self, quota: v1.Blocking) -> bool:
        """A hidden limit has no figures."""
        if quota.rule in (v1.RULE_RATE, v1.RULE_HIDDEN):
            return quota.waiting_can_help and quota.fits_at_ms / 1000 < self.deadline
        return _idle_room(quota) >= Decimal(quota.requested)


def _idle_room(quota: v1.Blocking) -> Decimal:
    if quota.rule == v1.RULE_RATE:
        return Decimal(quota.limit)
    return Decimal(quota.requested) - Decimal(quota.shortfall) + Decimal(quota.held)

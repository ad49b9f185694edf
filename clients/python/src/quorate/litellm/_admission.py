"""Finds room for a call: for its worst case, or else as the one call that may overdraw, or else later."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, replace
from decimal import Decimal

from .. import Denied, Rejected, v1
from ._estimate import SAFE_OUTPUT, Estimate
from ._meter import Hold, Meter, Order, Use
from ._tokens import Tokens

# The ledger allows one live hold of a name in a scope, across all workers.
OVERDRAFT, NEXT = "litellm-overdraft", "litellm-next"
TAKEN = "HOLD_NAME_TAKEN"
FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.05, 1.0
# Others wait for an overdraft, so that of a killed proxy must expire soon.
OVERDRAFT_TTL_SECONDS = 30
LEAST_COST = Decimal("1e-9")
# A hold in a scope above: its amounts, its name and that scope.
Guard = tuple[Use, str, str]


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
    pause: float = 0
    ticket: Hold | None = None

    async def run(self, check_caller: Callable[[], Awaitable[None]], waiting: AbstractContextManager[None]) -> Hold:
        """A waiter polls, since the running calls may be another worker's."""
        with ExitStack() as stack:
            stack.callback(self._return_ticket)
            while True:
                try:
                    return await self._try()
                except Busy:
                    if (left := self.deadline - time.time()) <= 0:
                        raise
                if not self.pause:
                    stack.enter_context(waiting)
                self.pause = min(1.5 * self.pause or FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS)
                await asyncio.sleep(min(left, self.pause * random.uniform(0.5, 1)))
                await check_caller()

    async def _admit(self, use: Use) -> Hold:
        if self.pause:
            # The ledger would record each denial, but no dry run.
            await self.meter.check(self.order, use)
        return await self.meter.admit(self.order, use)

    async def _try(self) -> Hold:
        self.limit = None
        try:
            return await self._admit(self.batch or self.estimate.worst())
        except Denied as error:
            denial = error
        try:
            if self.batch:
                raise denial
            self.limit = await self._output_limit()
            return await self._overdraw()
        except Denied as error:
            self._return_ticket()
            if not all(map(self._will_fit, error.rejection.denied.blocking)):
                raise
            denial = error
        except Rejected as error:
            if error.reason == "UPGRADE_REQUIRED":
                # Before cluster version 15 a hold has no name, so a call must fit whole.
                self.limit = (self.limit or 2 * SAFE_OUTPUT) // 2 if self.estimate.can_limit else None
                return await self._admit(self.estimate.worst(self.limit))
            if error.reason != TAKEN:
                raise
        raise Busy(str(denial), denial.reason, denial.rejection)

    async def _output_limit(self) -> int | None:
        """All that the quotas cover when no other call runs, if that is less than the model's maximum."""
        estimate = self.estimate
        try:
            if estimate.can_limit:
                await self.meter.check(self.order, estimate.least(estimate.output))
        except Denied as denial:
            covered = (
                estimate.output * _idle_room(quota) / Decimal(quota.requested)
                for quota in denial.rejection.denied.blocking
                if quota.resource in ("cost_usd", "output_tokens") and quota.shortfall
            )
            return estimate.lowered(int(min(covered, default=estimate.output)))
        return None

    async def _overdraw(self) -> Hold:
        least = self.estimate.least()
        plan, guards = await self._plan_guards(await self._check_turn(least)), list[int]()
        order = self.order if self.order.is_job else self._brief()
        # The hold shares this list, so each guard is renewed and released with it.
        hold = await self.meter.admit(order, least, OVERDRAFT, guards)
        try:
            for guard in plan:
                guards += [(await self.meter.reserve(order, *guard)).hold_id]
        except BaseException:
            self.meter.settle(hold, Use())
            raise
        return hold

    async def _check_turn(self, least: Use) -> bool:
        """Whether a markup applies. The ticket keeps an agent's next call from overtaking the waiters each time."""
        if not self.ticket:
            await self.meter.check(self.order, least, NEXT)
        try:
            return bool((await self.meter.check(self.order, least, OVERDRAFT)).held_cost)
        except Rejected as error:
            if error.reason == TAKEN and self.pause and not self.ticket:
                self.ticket = await self.meter.admit(self._brief(), _token(least), NEXT)
            raise

    def _return_ticket(self) -> None:
        if self.ticket:
            self.meter.settle(self.ticket, Use())
            self.ticket = None

    def _brief(self) -> Order:
        return replace(self.order, ttl=min(self.order.ttl, OVERDRAFT_TTL_SECONDS), is_job=False)

    async def _plan_guards(self, has_cost: bool) -> list[Guard]:
        """The scope above holds the worst case. If it cannot, this call is its one overdraft too, and so on upward."""
        scope, worst, plan = self.order.scope, self.estimate.worst(self.limit), list[Guard]()
        while scope := scope.rpartition("/")[0]:
            try:
                return plan + await self._guard(worst, "", scope, has_cost)
            except Denied:
                plan += await self._guard(_token(worst), OVERDRAFT, scope, has_cost)
        return plan

    async def _guard(self, use: Use, name: str, scope: str, has_cost: bool) -> list[Guard]:
        """It holds only money where the markup or the quotas of tokens begin below the scope."""
        for form in (use, Use(Tokens(), use.cost)) if use.cost else (use,):
            try:
                answer = await self.meter.check(self.order, form, name, scope)
                if form is not use or bool(answer.held_cost) == has_cost:
                    return [(form, name, scope)]
            except Rejected as error:
                if isinstance(error, Denied) or error.reason == TAKEN:
                    raise
        # The key has no grant there, or nothing limits it.
        return []

    def _will_fit(self, quota: v1.Blocking) -> bool:
        if quota.rule == v1.RULE_RATE:
            return quota.waiting_can_help and quota.fits_at_ms / 1000 < self.deadline
        if quota.rule == v1.RULE_HIDDEN:
            # It has no figures, but running calls hold their room for one TTL at most.
            return quota.waiting_can_help and quota.fits_at_ms / 1000 <= time.time() + self.order.ttl
        return _idle_room(quota) >= Decimal(quota.requested)


def _token(use: Use) -> Use:
    """The least that a name can be held with."""
    return Use(Tokens(1), use.cost and LEAST_COST)


def _idle_room(quota: v1.Blocking) -> Decimal:
    if quota.rule == v1.RULE_RATE:
        return Decimal(quota.limit)
    return Decimal(quota.requested) - Decimal(quota.shortfall) + Decimal(quota.held)

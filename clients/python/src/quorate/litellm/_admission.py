"""Finds room for a call: for its worst case, or else as the one call that may overdraw, or else later."""

import asyncio
import hashlib
import math
import random
import time
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass, replace
from decimal import Decimal

from .. import Denied, Rejected, v1
from ._estimate import Estimate
from ._meter import WAIT_SECONDS, Hold, Meter, Order, Use
from ._model import exact
from ._settings import LABELS
from ._tokens import Tokens

# The ledger allows one live hold of a name in a scope, across all workers.
OVERDRAFT, NEXT = "litellm-overdraft", "litellm-next"
TAKEN = "HOLD_NAME_TAKEN"
FIRST_PAUSE_SECONDS, LONGEST_PAUSE_SECONDS = 0.05, 1.0
# Others wait for an overdraft, so that of a killed proxy must expire soon.
OVERDRAFT_TTL_SECONDS = 30
LEAST_COST = Decimal("1e-9")
# A worst case that needs more guards overdraws the whole scope.
MOST_PARTS = 16
# A further hold of an overdraft: its terms, its amounts, its name and its scope.
Guard = tuple[Order, Use, str, str]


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
    ticket_suffix: str = ""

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
            return await self._overdraw(denial)
        except Denied as error:
            self._return_ticket()
            if not all(map(self._will_fit, error.rejection.denied.blocking)):
                raise
            denial = error
        except Rejected as error:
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

    async def _overdraw(self, denial: Denied) -> Hold:
        """The overdraft of one label value if that suffices, or else that of the scope. Each excludes the other."""
        least = self.estimate.least()
        with suppress(Denied):
            if hold := await self._overdraw_label(least, denial):
                return hold
        has_cost = await self._check_turn(least)
        rivals = [OVERDRAFT + self._suffix(label) for label in LABELS if label in self.order.labels]
        return await self._take(least, OVERDRAFT, await self._plan_guards(has_cost), rivals)

    async def _overdraw_label(self, least: Use, denial: Denied) -> Hold | None:
        """If only the caps on one label lack room, the other limits can hold the worst case under unused values."""
        blocking, worst, count = denial.rejection.denied.blocking, self.estimate.worst(self.limit), 1
        if not any(map(self._label, blocking)):
            return None
        try:
            await self.meter.check(self.order, worst)
        except Denied as error:
            blocking = error.rejection.denied.blocking
            count += max(map(_whole_caps, blocking))
        label, *others = set(map(self._label, blocking))
        if not label or others or count > MOST_PARTS or not await self._is_free(least, OVERDRAFT):
            return None
        suffix, order = self._suffix(label), self._terms()
        has_cost = await self._check_turn(least, suffix)
        tokens = Tokens(*(math.ceil(amount / count) for amount in worst.tokens))
        part = Use(tokens, worst.cost and exact(float(worst.cost) / count))
        orders = [replace(order, labels={**order.labels, label: uuid.uuid4().hex}) for _ in range(count)]
        plan = [(terms, part, "", order.scope) for terms in orders] + await self._plan_guards(has_cost)
        return await self._take(least, OVERDRAFT + suffix, plan, [OVERDRAFT])

    def _label(self, quota: v1.Blocking) -> str:
        """Of a cap on the scope itself. Prices can depend on the labels of the model, so a guard must keep those."""
        label = quota.selector.partition("=")[0]
        return label if label in LABELS and label in self.order.labels and quota.scope == self.order.scope else ""

    def _suffix(self, label: str) -> str:
        """A value can be as long as a whole name."""
        return f"-{label}-{hashlib.sha256(self.order.labels[label].encode()).hexdigest()[:16]}"

    async def _take(self, least: Use, name: str, plan: list[Guard], rivals: Sequence[str]) -> Hold:
        guards = list[int]()
        await self._check_names(least, rivals)
        # The hold shares this list, so each guard is renewed and released with it.
        hold = await self.meter.admit(self._terms(), least, name, guards)
        try:
            # Of two rivals that race, at least one sees the other.
            await self._check_names(least, rivals)
            for guard in plan:
                guards += [(await self.meter.reserve(*guard)).hold_id]
        except BaseException:
            # The next try needs this room.
            await asyncio.wait([self.meter.settle(hold, Use())], timeout=WAIT_SECONDS)
            raise
        return hold

    async def _check_names(self, least: Use, names: Sequence[str]) -> None:
        """The ledger rejects a taken name before it looks for room."""
        for name in names:
            with suppress(Denied):
                await self.meter.check(self.order, least, name)

    async def _is_free(self, least: Use, name: str) -> bool:
        try:
            await self._check_names(least, [name])
        except Rejected as error:
            if error.reason != TAKEN:
                raise
            return False
        return True

    async def _check_turn(self, least: Use, suffix: str = "") -> bool:
        """Whether its cost is charged. The ticket keeps an agent's next call from overtaking the waiters each time."""
        if suffix != self.ticket_suffix:
            self._return_ticket()
        if not self.ticket:
            await self.meter.check(self.order, least, NEXT + suffix)
        try:
            return bool((await self.meter.check(self.order, least, OVERDRAFT + suffix)).held_cost)
        except Rejected as error:
            if error.reason == TAKEN and self.pause and not self.ticket:
                self.ticket = await self.meter.admit(self._brief(), _token(least), NEXT + suffix)
                self.ticket_suffix = suffix
            raise

    def _return_ticket(self) -> None:
        if self.ticket:
            self.meter.settle(self.ticket, Use())
            self.ticket = None

    def _terms(self) -> Order:
        return self.order if self.order.is_job else self._brief()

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
                    return [(self._terms(), form, name, scope)]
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


def _whole_caps(quota: v1.Blocking) -> int:
    """How often the request fills the cap of an unused value."""
    is_capped = quota.selector.endswith("=*") and Decimal(quota.limit or 0)
    return int(Decimal(quota.requested) / Decimal(quota.limit)) if is_capped else 0


def _idle_room(quota: v1.Blocking) -> Decimal:
    if quota.rule == v1.RULE_RATE:
        return Decimal(quota.limit)
    return Decimal(quota.requested) - Decimal(quota.shortfall) + Decimal(quota.held)

"""Admits a call by one reservation in the overdraft mode. The ledger decides who may overdraw, and who waits."""

import time
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, NamedTuple

from .. import AsyncClient, Denied, QuorateError, Rejected, rpc, v1
from .._amounts import encode_cost, milliseconds
from ._meter import OPTIONAL, Hold, Meter, Pass, Use, amounts
from ._queue import Queue
from ._spool import logger

LEAST_COST = Decimal("1e-9")
# A grant from the queue expires unless it is renewed within this time, so the waiters of a killed proxy block nobody.
ACKNOWLEDGE_SECONDS, FIRST_RENEWAL_SECONDS = 15, 3

Waited = tuple[v1.Hold, list[v1.Blocking]]
WhileConnected = Callable[[Coroutine[Any, Any, Waited]], Coroutine[Any, Any, Waited]]


@dataclass
class Order:
    """The terms of one attempt. `by_token` says whether prices of tokens can stand in for the reported cost."""

    scope: str
    labels: Mapping[str, str]
    call_id: str
    least: Use
    worst: Use
    ttl: float
    wait: float
    by_token: bool
    is_job: bool
    is_batch: bool
    may_fail_open: bool


class Grant(NamedTuple):
    """`covered` has the amounts that the quotas cover, if they are less than the worst case. Its cost is LiteLLM's."""

    hold: Hold | Pass
    covered: Mapping[str, Decimal] = {}
    warnings: Sequence[v1.Blocking] = ()
    budget: str = ""


def _reservation(order: Order) -> v1.ReserveRequest:
    least, worst = amounts(order.least.tokens), amounts(order.worst.tokens)
    # One cached token makes the ledger demand its price. Embeddings have neither output nor a cache.
    worst["cached_tokens"] = max(least["cached_tokens"], min(worst["output_tokens"], 1))
    worst["connections"] = int(not order.is_batch)
    request = v1.ReserveRequest(mode=v1.MODE_OVERDRAFT, optional_resources=OPTIONAL, report_budget=True)
    for name, amount in worst.items():
        if amount:
            minimum = min(least.get(name) or 1, amount)
            request.lines.add(scope=order.scope, resource=name, amount=str(amount), minimum=str(minimum))
    request.labels.update(order.labels)
    request.job, request.ttl_ms, request.cost = order.call_id, milliseconds(order.ttl), encode_cost(order.worst.cost)
    if order.worst.cost:
        request.minimum_cost = encode_cost(min(order.least.cost or LEAST_COST, order.worst.cost))
    if order.wait >= 0.001:
        request.wait_ms = milliseconds(order.wait)
        if not order.is_job:
            request.acknowledge_within_ms = milliseconds(ACKNOWLEDGE_SECONDS)
    return request


def _unpriced() -> Rejected:
    return Rejected("neither LiteLLM nor the ledger prices this call", "PRICE_REQUIRED")


class Admission:
    def __init__(self, client: AsyncClient, meter: Meter) -> None:
        self._client, self._meter, self._queue = client, meter, Queue(client)

    async def admit(self, order: Order, while_connected: WhileConnected) -> Grant:
        """The hold is renewed until the meter settles it. `while_connected` runs a wait, and may end it."""
        has_cost = order.worst.cost is not None
        if not (has_cost or order.by_token):
            raise _unpriced()
        try:
            return await self._reserve(order, while_connected)
        except QuorateError as error:
            if not (error.is_outage and order.may_fail_open):
                raise
            if error.reason != "CIRCUIT_OPEN":
                logger.warning("calls pass without admission, and are charged later: %s", error)
        key = f"litellm-{uuid.uuid4().hex}"
        return Grant(Pass(key, order.scope, has_cost, order.labels, order.call_id, int(time.time() * 1000)))

    async def _reserve(self, order: Order, while_connected: WhileConnected) -> Grant:
        request = _reservation(order)
        answer = await self._client._reserve_or_release(request)
        terms, held_cost, warnings = answer.overdraft, answer.held_cost, list(answer.warnings)
        if has_waited := answer.hold_ended or not terms.pricing:
            try:
                held, warnings = await while_connected(self._queue.wait(answer.hold_id, answer.revision))
            except BaseException:
                self._client._resolver.abandon(answer.hold_id, request)
                raise
            if held.state != v1.HOLD_STATE_HELD:
                raise await self._denial(request)
            terms, held_cost = held.overdraft, next((it.held for it in held.lines if it.resource == "cost_usd"), "")
        has_cost = terms.pricing == v1.PRICING_REPORTED_COST
        if not (has_cost or (order.by_token and terms.pricing == v1.PRICING_LIST_PRICES)):
            self._client._resolver.abandon(answer.hold_id, request)
            raise _unpriced()
        if not order.is_job:
            self._meter.keep_alive(answer.hold_id, order.ttl, FIRST_RENEWAL_SECONDS if has_waited else order.ttl)
        covered = {name: Decimal(amount) for name, amount in terms.covered.items()}
        if "cost_usd" in covered and order.worst.cost:
            # The ledger's amounts include the markup.
            covered["cost_usd"] *= order.worst.cost / Decimal(held_cost)
        budget = "" if has_waited else answer.remaining_budget
        return Grant(Hold(answer.hold_id, order.scope, has_cost), covered, warnings, budget)

    async def _denial(self, request: v1.ReserveRequest) -> Denied:
        """Why a wait has ended without a grant. A dry run raises a denial with the windows and times of its limits."""
        request.ClearField("wait_ms")
        request.ClearField("acknowledge_within_ms")
        await self._client.call(rpc.Ledger.Check, request)
        return Denied("the wait has ended", "WAIT_EXPIRED")

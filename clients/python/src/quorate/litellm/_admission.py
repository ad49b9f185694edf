"""Admits a call by one reservation in the overdraft mode. The ledger decides who may overdraw, and who waits."""

import time
import uuid
from decimal import Decimal
from typing import Any

from fastapi import HTTPException

from .. import Denied, QuorateError, Rejected, v1
from .._amounts import encode_cost, milliseconds
from ._attempt import Attempt
from ._batch import estimate_batch
from ._call_types import BY_TOKEN
from ._deployments import deployment_id, deployment_labels, without_slot
from ._estimate import Estimate
from ._internals import BACKGROUND, BATCH, GEMINI, MESSAGES
from ._jobs import JOB_SECONDS, Deployment, find_deployment, parameters
from ._meter import OPTIONAL, Hold, Meter, Pass, Use, amounts
from ._model import Model
from ._queue import Queue
from ._refusal import Refusal, answer_to, check_request, warning
from ._request import Request
from ._settings import Settings, label_value
from ._spool import logger
from ._tokens import get

LEAST_COST = Decimal("1e-9")
# A grant from the queue expires unless it is renewed within this time, and the ledger then drops the waiters of a
# killed proxy.
ACKNOWLEDGE_SECONDS, FIRST_RENEWAL_SECONDS = 15, 3
# These read the provider's answer. By then it is too late to refuse the call, so admission loads them.
ANSWER_HELPERS = {"agenerate_content": GEMINI, "anthropic_messages": MESSAGES}
UNPRICED = "neither LiteLLM nor the ledger prices this call", "PRICE_REQUIRED"


class Admission:
    def __init__(self, settings: Settings, meter: Meter) -> None:
        self._settings, self._client, self._meter = settings, settings.client, meter
        self._queue = Queue(settings.client)

    async def admit(self, request: Request, call: dict[str, Any], call_type: str, wait: float) -> Attempt:
        """Raises `Refusal`. Adds an output limit to `call` if the quotas cannot cover the model's maximum."""
        await request.settled()
        request.budget = ""
        request.headers.clear()
        try:
            model = Model(call)
            check_request(call)
            if helpers := ANSWER_HELPERS.get(call_type):
                helpers.load()
            estimate = Estimate(call, call_type, model, self._settings.output_tokens)
            deployment = _job_deployment(call, call_type)
            labels = deployment_labels(deployment[0] if deployment else deployment_id(call), model.label)
            log = call["litellm_logging_obj"]
            attempt = Attempt(request, log, call_type, estimate, labels | request.labels, deployment)
            attempt.start(await self._hold_or_pass(attempt, call, wait))
        except HTTPException as error:
            raise Refusal(error) from None
        except (ValueError, TypeError) as error:
            raise Refusal(HTTPException(400, str(error))) from None
        except QuorateError as error:
            answer = answer_to(error, model.label, request.scope)
            request.headers.update(answer.headers or {})
            raise Refusal(answer, fall_back=self._settings.fallback and isinstance(error, Denied)) from None
        return attempt

    async def _hold_or_pass(self, attempt: Attempt, call: dict[str, Any], wait: float) -> Hold | Pass:
        settings, scope = self._settings, attempt.request.scope
        if attempt.deployment and attempt.call_type == "acreate_batch":
            deployment = parameters(attempt.deployment)
            worst, attempt.batch_input = await estimate_batch(call, deployment, settings.output_tokens)
            # A batch is many calls, so its minimum is its worst case.
            least = worst
        else:
            least, worst = attempt.estimate.bounds()
        if worst.cost is None and attempt.call_type not in BY_TOKEN:
            raise Rejected(*UNPRICED)
        try:
            # A wait without a grant is followed by another reservation, which waits on or gets the reason for a denial.
            while True:
                left = round(wait - attempt.request.waited)
                reservation = _reservation(attempt, least, worst, settings.ttl, left)
                if hold := await self._reserve(attempt, call, reservation):
                    return hold
        except QuorateError as error:
            if attempt.deployment or not (error.is_outage and settings.fails_open(scope)):
                raise
            if error.reason != "CIRCUIT_OPEN":
                logger.warning("calls pass without admission, and are charged later: %s", error)
        key, now_ms = f"litellm-{uuid.uuid4().hex}", int(time.time() * 1000)
        return Pass(key, scope, worst.cost is not None, attempt.labels, reservation.job, now_ms)

    async def _reserve(self, attempt: Attempt, call: dict[str, Any], reservation: v1.ReserveRequest) -> Hold | None:
        """The hold is renewed until the meter settles it. None if the ledger has ended its wait without a grant."""
        request, ttl = attempt.request, self._settings.ttl
        answer = await self._client._reserve_or_release(reservation)
        terms, held_cost, warnings = answer.overdraft, answer.held_cost, list(answer.warnings)
        if has_waited := answer.hold_ended or not terms.pricing:
            try:
                with without_slot(deployment_id(call)):
                    held, warnings = await request.while_connected(self._queue.wait(answer.hold_id, answer.revision))
            except BaseException:
                self._client._resolver.abandon(answer.hold_id, reservation)
                raise
            if held.state == v1.HOLD_STATE_EXPIRED:
                return None
            if held.state != v1.HOLD_STATE_HELD:
                raise Rejected(f"hold {answer.hold_id} was ended by another call", "HOLD_CLOSED")
            terms, held_cost = held.overdraft, next((it.held for it in held.lines if it.resource == "cost_usd"), "")
        has_cost = terms.pricing == v1.PRICING_REPORTED_COST
        if not (has_cost or (attempt.call_type in BY_TOKEN and terms.pricing == v1.PRICING_LIST_PRICES)):
            self._client._resolver.abandon(answer.hold_id, reservation)
            raise Rejected(*UNPRICED)
        request.budget = "" if has_waited else answer.remaining_budget
        if text := warning(warnings, request.scope):
            request.headers["x-quorate-warning"] = text
        covered = {name: Decimal(amount) for name, amount in terms.covered.items()}
        if has_cost and "cost_usd" in covered:
            # The ledger's amounts include the markup.
            covered["cost_usd"] *= Decimal(reservation.cost) / Decimal(held_cost)
        if covered and (limit := attempt.estimate.lowered(covered)):
            call.update(attempt.estimate.limit(limit))
            request.headers["x-quorate-max-tokens"] = str(limit)
        if not attempt.deployment:
            self._meter.keep_alive(answer.hold_id, ttl, FIRST_RENEWAL_SECONDS if has_waited else ttl)
        return Hold(answer.hold_id, request.scope, has_cost)


def _reservation(attempt: Attempt, least: Use, worst: Use, ttl: float, wait: float) -> v1.ReserveRequest:
    minimums, maximums = amounts(least.tokens), amounts(worst.tokens)
    # One cached token makes the ledger demand its price. Embeddings have neither output nor a cache.
    maximums["cached_tokens"] = max(minimums["cached_tokens"], min(maximums["output_tokens"], 1))
    maximums["connections"] = int(not attempt.batch_input)
    request = v1.ReserveRequest(mode=v1.MODE_OVERDRAFT, optional_resources=OPTIONAL, labels=attempt.labels)
    for name, amount in maximums.items():
        if amount:
            minimum = min(minimums.get(name) or 1, amount)
            request.lines.add(scope=attempt.request.scope, resource=name, amount=str(amount), minimum=str(minimum))
    request.job, request.report_budget = label_value(str(attempt.log.litellm_call_id or "")), True
    request.ttl_ms, request.cost = milliseconds(JOB_SECONDS if attempt.deployment else ttl), encode_cost(worst.cost)
    if worst.cost:
        request.minimum_cost = encode_cost(min(least.cost or LEAST_COST, worst.cost))
    if wait > 0:
        request.wait_ms = milliseconds(wait)
        if not attempt.deployment:
            request.acknowledge_within_ms = milliseconds(ACKNOWLEDGE_SECONDS)
    return request


def _job_deployment(call: dict[str, Any], call_type: str) -> Deployment | None:
    is_background = call_type in BY_TOKEN and (call.get("background") or get(call, "extra_body", "background"))
    if is_background and call_type != "aresponses":
        raise ValueError("background calls can be metered only on /v1/responses")
    if not is_background and call_type != "acreate_batch":
        return None
    # A job that could not be polled must not start.
    (BACKGROUND if is_background else BATCH).load()
    return find_deployment(call)

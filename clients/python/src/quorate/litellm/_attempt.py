"""One attempt at a model: its admission, and what it has used."""

import time
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from fastapi import HTTPException

from .. import Denied, QuorateError
from ._batch import estimate_batch
from ._call_types import BY_TOKEN
from ._deployments import deployment_id, model_group
from ._estimate import Estimate
from ._jobs import JOB_SECONDS, Deployment, Job, find_deployment, parameters
from ._meter import Hold, Meter, Use
from ._model import Model
from ._refusal import Refusal, answer_to, check_request
from ._request import Request
from ._settings import Settings
from ._tokens import Tokens, get, reported, streamed


@dataclass
class Attempt:
    """`log` is LiteLLM's logging object. Only a job has a `deployment`."""

    request: Request
    log: Any
    call_type: str
    estimate: Estimate
    held: Use
    hold: Hold
    deployment: Deployment | None

    def __post_init__(self) -> None:
        self._first_event = len(self.request.events)

    def use(self, response: object, cost: float | None) -> Use:
        tokens, known = reported(response), self.estimate.model.known(cost)
        if self.log.model_call_details.get("cache_hit") is True:
            known = Decimal(0)
        if tokens is None and self.call_type in BY_TOKEN:
            return self.guess(self.streamed() or None)
        if known is None and self.hold.has_cost:
            return self.guess(tokens and tokens.output_tokens)
        return Use(tokens or Tokens(), known)

    def partial(self, usage: object = None) -> Use:
        """The use of a stream that has failed. `usage` is LiteLLM's count; plain JSON would be the caller's."""
        if not (output := self.streamed()):
            return Use()
        tokens = None if isinstance(usage, dict) else reported({"usage": usage})
        # Anthropic reports one token until the stream ends.
        if not tokens or tokens.output_tokens <= 1:
            return self.guess(output)
        return self.use({"usage": usage}, self.log.model_call_details.get("response_cost"))._replace(estimated=True)

    def unreported(self) -> Use:
        return self.partial() if self.request.has_error_event else self.guess(self.streamed())

    def guess(self, output_tokens: int | None) -> Use:
        use = self.estimate.charge(output_tokens)
        return use._replace(cost=self.held.cost) if use.cost is None else use

    def streamed(self) -> int:
        return streamed(b"".join(self.request.events[self._first_event :]))

    def job(self, job_id: str) -> Job:
        assert self.deployment
        estimate = self.held if self.call_type == "acreate_batch" else self.guess(None)
        return Job(self.hold, estimate, self.call_type, job_id, self.deployment, time.time() + JOB_SECONDS)


async def admit(meter: Meter, settings: Settings, request: Request, call: dict[str, Any], call_type: str) -> Attempt:
    """Raises `Refusal`. Adds an output limit to `call` if the quotas cannot cover the model's maximum."""
    model = Model(call)
    request.labels["model"], request.shows_budget = model.label, True
    request.headers.clear()
    try:
        return await _admit(meter, settings, request, call, call_type, model)
    except HTTPException as error:
        raise Refusal(error) from None
    except (ValueError, TypeError) as error:
        raise Refusal(HTTPException(400, str(error))) from None
    except QuorateError as error:
        answer, request.shows_budget = answer_to(error, model.label), isinstance(error, Denied)
        request.headers.update(answer.headers or {})
        is_capped = isinstance(error, Denied) and any(quota.window or quota.selector for quota in error.blocking)
        raise Refusal(answer, fall_back=settings.fallback and is_capped) from None


async def _admit(
    meter: Meter, settings: Settings, request: Request, call: dict[str, Any], call_type: str, model: Model
) -> Attempt:
    check_request(call)
    estimate = Estimate(call, call_type, model, settings.output_tokens)
    is_batch = call_type == "acreate_batch"
    is_background = call_type in BY_TOKEN and (call.get("background") or get(call, "extra_body", "background"))
    if is_background and call_type != "aresponses":
        raise ValueError("background calls can be metered only on /v1/responses")
    deployment = find_deployment(call) if is_batch or is_background else None
    ttl = JOB_SECONDS if deployment else settings.ttl
    request.labels.pop("model_group", None)
    if group := model_group(deployment[0] if deployment else deployment_id(call), model.label):
        request.labels["model_group"] = group
    labels = dict(request.labels)
    while True:
        if deployment and is_batch:
            held = await estimate_batch(call, parameters(deployment), settings.output_tokens)
        else:
            held = estimate.hold()
        try:
            hold = await meter.admit(request.scope, labels, held, ttl, call_type in BY_TOKEN)
            return Attempt(request, call["litellm_logging_obj"], call_type, estimate, held, hold, deployment)
        except Denied as denial:
            # The other half stays for parallel calls.
            if not estimate.shrink(_share_that_fits(denial) / 2):
                request.headers.clear()
                raise
        call.update(estimate.limit())
        request.headers["x-quorate-max-tokens"] = str(estimate.output)


def _share_that_fits(denial: Denied) -> Decimal:
    """A hidden limit has no figures."""
    shares = (1 - quota.shortfall / quota.requested for quota in denial.blocking if quota.shortfall and quota.requested)
    return min(shares, default=Decimal(1))

"""The answers to calls that are not admitted. They go to end users, so they name no scopes, costs or nodes."""

import math
import time
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from fastapi import HTTPException

from .. import Denied, QuorateError, Rejected
from .._amounts import Shortage
from ._admission import Busy
from ._internals import find, versions
from ._prompt import OUTPUT_LIMITS, PROMPT_FIELDS
from ._spool import logger

METERED_FIELDS = {"model", "n", "best_of", "stream", "stream_options", *OUTPUT_LIMITS, *PROMPT_FIELDS}
NO_COOLDOWN = {"litellm.router_utils.cooldown_handlers": "mark_advisor_orchestration_failure"}


class Refusal(HTTPException):
    """Carries `answer` through the router under a status that it does not retry. A 400 also skips its fallbacks."""

    def __init__(self, answer: HTTPException, fall_back: bool = False) -> None:
        super().__init__(402 if fall_back else 400, answer.detail)
        self._answer = answer
        # One user's empty budget must not cool a deployment down for all.
        try:
            [prevent_cooldown] = find(NO_COOLDOWN).values()
        except ImportError as error:
            logger.error("a refusal may start a cooldown, because %s; %s", error, versions())
        else:
            prevent_cooldown(self)

    def reveal(self) -> None:
        """In place, since some routes ignore the exception that a failure hook returns."""
        self.status_code, self.headers = self._answer.status_code, self._answer.headers

    def __str__(self) -> str:
        return str(self.detail)


def check_request(request: Mapping[str, Any]) -> None:
    """Refuses the options with which a call would differ from the one that the hooks see."""
    if "," in str(request.get("model")):
        raise HTTPException(400, "several models in one request cannot be metered")
    if isinstance(extra := request.get("extra_body"), dict) and (fields := METERED_FIELDS & extra.keys()):
        raise HTTPException(400, f"extra_body must not set {', '.join(sorted(fields))}")


def answer_to(error: QuorateError, model: str) -> HTTPException:
    if isinstance(error, Denied):
        return (not isinstance(error, Busy) and _too_large(error)) or _too_many_requests(error)
    if error.reason == "PRICE_REQUIRED":
        return HTTPException(403, f"the model {model} has no price")
    logger.warning("a call to %s was not admitted: %s", model, error)
    if isinstance(error, Rejected):
        return HTTPException(403, f"the quota ledger refused this call: {error.reason}")
    return HTTPException(503, "the quota ledger is unavailable")


def _name(quota: Shortage) -> str:
    name = f"{quota.resource} per {quota.window}" if quota.window else quota.resource
    return f"{name} for {quota.selector}" if quota.selector else name


def _too_large(denial: Denied) -> HTTPException | None:
    """Clients retry a 429, which is of no use to a call that exceeds a whole limit."""
    for quota in denial.blocking:
        if quota.limit is None or quota.requested is None or quota.requested <= quota.limit or quota.fits_at_ms:
            continue
        is_cap = quota.window or quota.selector
        if quota.resource == "cost_usd" and not is_cap:
            # A credit would raise it.
            continue
        if quota.limit:
            figures = "" if quota.resource == "cost_usd" else f" ({quota.requested} > {quota.limit})"
            return HTTPException(400, f"this call can never fit: it exceeds the whole limit on {_name(quota)}{figures}")
        # A budget of 0 is a prepaid one that awaits credit.
        if is_cap:
            return HTTPException(403, f"this call can never fit: the cap on {_name(quota)} is 0")
    return None


def _too_many_requests(denial: Denied) -> HTTPException:
    limits = {_name(quota) for quota in denial.blocking}
    times = [quota.fits_at_ms or math.inf for quota in denial.blocking]
    # A running call mostly ends long before its hold would expire.
    wait = 1 if isinstance(denial, Busy) else max(times, default=math.inf) / 1000 - time.time()
    headers = {"retry-after": str(max(math.ceil(wait), 1))} if wait < math.inf else {}
    rooms = [
        it.requested - it.shortfall
        for it in denial.blocking
        if it.resource == "cost_usd" and it.shortfall and it.requested
    ]
    if rooms:
        headers["x-quorate-remaining-budget"] = f"{max(min(rooms), Decimal(0)).normalize():f}"
    return HTTPException(429, f"quota exceeded: {', '.join(sorted(limits))}", headers)

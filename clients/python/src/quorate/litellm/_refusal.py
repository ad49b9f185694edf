"""The answers to calls that are not admitted. They go to end users, so they name no costs or nodes."""

import math
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from fastapi import HTTPException

from .. import Denied, QuorateError, Rejected, v1
from .._amounts import Shortage
from ._internals import find, versions
from ._prompt import OUTPUT_LIMITS, PROMPT_FIELDS
from ._spool import logger

METERED_FIELDS = {"model", "n", "best_of", "stream", "stream_options", *OUTPUT_LIMITS, *PROMPT_FIELDS}
KINDS: dict[int, str] = {v1.RULE_RATE: "rate of", v1.RULE_SOFT_LIMIT: "soft limit on"}
KINDS |= {v1.RULE_CAP: "cap on", v1.RULE_LABEL_CAP: "cap on"}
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


def answer_to(error: QuorateError, model: str, scope: str) -> HTTPException:
    """`scope` pays for the call."""
    if isinstance(error, Denied):
        return _too_large(error) or _too_many_requests(error.rejection.denied.blocking, scope)
    if error.reason == "TOO_MANY_WAITERS":
        logger.warning("a call could not wait: %s", error)
        return _too_many_requests([], scope)
    if error.reason == "LOCKED":
        return HTTPException(403, "your quota is locked; ask its administrator")
    if error.reason == "PRICE_REQUIRED":
        return HTTPException(403, f"the model {model} has no price")
    logger.warning("a call to %s was not admitted: %s", model, error)
    if isinstance(error, Rejected):
        return HTTPException(403, f"the quota ledger refused this call: {error.reason}")
    return HTTPException(503, "the quota ledger is unavailable")


def warning(warnings: Sequence[v1.Blocking], scope: str) -> str:
    """For a header. The worst cases of running calls are no reason for a warning."""
    exceeded = [f"{_title(quota, scope)} is exceeded" for quota in warnings if not _is_busy(quota)]
    return "; ".join(exceeded).encode("unicode_escape").decode()


def _name(quota: Shortage | v1.Blocking) -> str:
    name = f"{quota.resource} per {quota.window}" if quota.window else quota.resource
    return f"{name} for {quota.selector}" if quota.selector else name


def _title(quota: v1.Blocking, scope: str) -> str:
    """Says whose limit it is. The caller belongs to every scope above its own, and so may know their names."""
    if quota.rule == v1.RULE_HIDDEN:
        return "a limit that you share with others"
    is_balance = quota.rule == v1.RULE_HARD_LIMIT and quota.resource == "cost_usd"
    limit = f"{'balance of' if is_balance else KINDS.get(quota.rule, 'limit on')} {_name(quota)}"
    if quota.selector.startswith("team="):
        return f"your team's {limit}"
    return f"your {limit}" if quota.scope == scope else f"the {limit} that you share in {quota.scope.split('/')[-1]}"


def _is_busy(quota: v1.Blocking) -> bool:
    """Whether only running calls are in the way."""
    return bool(quota.shortfall) and Decimal(quota.shortfall) <= Decimal(quota.held)


def _state(quota: v1.Blocking) -> str:
    if _is_busy(quota):
        return "is taken by running calls"
    if quota.fits_at_ms:
        reset = datetime.fromtimestamp(math.ceil(quota.fits_at_ms / 1000), UTC)
        return f"is used up until {reset:%Y-%m-%d %H:%M:%S} UTC"
    return "is used up, and does not reset" if quota.rule == v1.RULE_HARD_LIMIT else "is used up"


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


def _too_many_requests(blocking: Sequence[v1.Blocking], scope: str) -> HTTPException:
    # A running call mostly ends long before its hold would expire.
    waits = [1 if _is_busy(quota) else (quota.fits_at_ms or math.inf) / 1000 - time.time() for quota in blocking]
    wait = max(waits, default=1)
    headers = {"retry-after": str(max(math.ceil(wait), 1))} if wait < math.inf else {}
    costs = [quota for quota in blocking if quota.resource == "cost_usd" and quota.shortfall]
    if rooms := [Decimal(quota.requested) - Decimal(quota.shortfall) for quota in costs]:
        headers["x-quorate-remaining-budget"] = f"{max(min(rooms), Decimal(0)).normalize():f}"
    reasons = dict.fromkeys(f"{_title(quota, scope)} {_state(quota)}" for quota in blocking)
    return HTTPException(429, f"quota exceeded: {'; '.join(reasons) or 'too many calls are running'}", headers)

"""Warns of the label caps whose label or value no call of this proxy has."""

import time
from contextvars import Context
from difflib import get_close_matches

from .. import QuorateError, rpc, v1
from ._deployments import deployments, serves
from ._meter import OPTIONAL, spawn
from ._model import LISTED_AS_FREE
from ._settings import LABELS, Settings
from ._spool import logger
from ._tokens import Tokens

INTERVAL_SECONDS = 600
MODEL_LABELS = ("model", "model_group")
KNOWN_LABELS = (*LABELS, *MODEL_LABELS, "team")
RESOURCES = ("cost_usd", *OPTIONAL, *Tokens._fields)


class CapCheck:
    """In each interval, it reads the caps of a calling scope once, and warns once of each selector."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._interval_end = 0.0
        self._checked: set[str] = set()
        self._warned: set[str] = set()

    def on_admission(self, scope: str) -> None:
        """Only then is it certain that an assignment rule has created the scope, and given it its caps."""
        if (now := time.monotonic()) >= self._interval_end:
            self._interval_end, self._checked, self._warned = now + INTERVAL_SECONDS, set(), set()
        if scope not in self._checked:
            self._checked.add(scope)
            Context().run(spawn, self._check(scope))

    async def _check(self, scope: str) -> None:
        request = v1.GetStandingRequest(scope=scope, quotas_only=True)
        try:
            standing = await self._settings.client.call(rpc.Query.GetStanding, request)
        except QuorateError as error:
            return self._warn(error.reason, f"the caps of {scope} could not be compared with the models: {error}")
        for cap in (cap for quota in standing.quotas if quota.resource in RESOURCES for cap in quota.constraints):
            if cap.selector not in self._warned and (advice := self._advice(cap.selector)):
                effect = "is shared by all calls" if cap.selector.endswith("=*") else "binds no call"
                self._warn(cap.selector, f"{cap.description} {effect} of this proxy: {advice}")

    def _advice(self, selector: str) -> str | None:
        label, _, value = selector.partition("=")
        if label in LABELS and label not in self._settings.label_names:
            return f"add {label} to QUORATE_LITELLM_LABELS"
        if label not in KNOWN_LABELS:
            # An unrelated label may come from another client.
            similar = get_close_matches(label.lower(), KNOWN_LABELS, n=1, cutoff=0.8)
            return f"its label is spelled {similar[0]}" if similar else None
        if label not in MODEL_LABELS or value == "*":
            return None
        known = deployments()
        groups = {group for group, _ in known}
        meant = {group for group, model in known if value in (group, model) or value.endswith(f"/{model}")}
        # A wildcard matches any name, even one that is plainly meant for another deployment.
        by_wildcard = not meant or value in LISTED_AS_FREE
        if serves(value, by_wildcard) if label == "model" else value in groups:
            return None
        choices = " or ".join(f"model_group={group}" for group in sorted(meant or groups)) or "the label model"
        return f"no deployment has that {label}; in the quota or its template, cap {choices} instead"

    def _warn(self, subject: str, message: str) -> None:
        if subject not in self._warned:
            self._warned.add(subject)
            logger.warning(message)

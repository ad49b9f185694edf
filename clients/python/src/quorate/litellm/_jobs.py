"""Polls batches and background responses until they end, since their callers may never fetch them."""

import asyncio
import time
from collections.abc import Mapping
from contextvars import Context
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from litellm.proxy import proxy_server

from ._batch import batch_use
from ._internals import BACKGROUND
from ._meter import Hold, Meter, Use, spawn
from ._model import Model
from ._spool import Spool, logger
from ._tokens import Tokens, get, reported

# Providers give a batch one day.
JOB_SECONDS = 2 * 86_400
LONGEST_PAUSE_SECONDS = 60
RUNNING = ("queued", "in_progress")
# Its id, its model group, and the model, which a wildcard leaves to the request.
Deployment = tuple[str, str, str]


class Job(NamedTuple):
    """Names its deployment, so that the spool has no credentials."""

    hold: Hold
    estimate: Use
    call_type: str
    id: str
    deployment: Deployment
    deadline: float


def find_deployment(request: Mapping[str, Any]) -> Deployment:
    """The routes for batches pass on only its model and credentials."""
    wanted, router = get(request.get("model_info"), "id"), proxy_server.llm_router
    model = request.get("model") or ""
    for entry in sorted(router.model_list, key=lambda entry: "*" in entry["model_name"]):
        names = entry["model_info"]["id"], entry["model_name"], model
        known = router.get_deployment_credentials_with_provider(names[0]) or {}
        is_same = all(known.get(field) == request.get(field) for field in ("api_base", "api_key"))
        is_same &= bool(model) and fnmatchcase(model, known.get("model", ""))
        if names[0] == wanted if wanted else is_same:
            return names
    raise ValueError("name a model of this proxy, so that the job can be metered")


def parameters(deployment: Deployment) -> dict[str, Any]:
    router = proxy_server.llm_router
    # A new API key changes the id of a deployment.
    entry = router.get_credential_deployment(deployment[0]) or router.get_credential_deployment(deployment[1])
    credentials = router.get_deployment_credentials_with_provider(entry.model_info.id)
    configured = entry.litellm_params.model_dump(exclude_none=True)
    prices = {name: value for name, value in configured.items() if "cost_per" in name or name == "base_model"}
    return {
        **credentials,
        "model": deployment[2],
        "model_info": entry.model_info.model_dump(exclude_none=True) | prices,
    }


async def _response_use(response_id: str, deployment: dict[str, Any]) -> Use | None:
    response = await BACKGROUND.aget_responses(response_id=response_id, **deployment)
    if response.status in RUNNING:
        return None
    if tokens := reported(response):
        return Use(tokens, Model(deployment).cost(response, call_type="aresponses"))
    return Use() if response.status == "failed" else Use(Tokens(), None)


class Jobs:
    def __init__(self, meter: Meter, spool: Spool) -> None:
        self._meter = meter
        self._spool = spool
        self._running: dict[int, Job] = {}

    def resume(self, scope: str | None = None) -> None:
        def adopt(row: list[Any]) -> None:
            job = Job(Hold(*row[0][:3]), Use.decode(*row[1]), *row[2:])
            if job.hold.id not in self._running and scope in (None, job.hold.scope):
                self.follow(job)

        self._spool.replay("*.job", adopt)

    def follow(self, job: Job) -> None:
        self._spool.write(f"{job.hold.id}.job", job)
        self._running[job.hold.id] = job
        # The request's context would keep the request in memory.
        Context().run(spawn, self._follow(job))

    async def poll(self, scope: str) -> None:
        # Another worker may have started them.
        self.resume(scope)
        await asyncio.gather(*(self._poll(job) for job in self._running.values() if job.hold.scope == scope))

    async def _follow(self, job: Job) -> None:
        await self._spool.sync(f"{job.hold.id}.job")
        pause = 0.5
        while job.hold.id in self._running:
            await asyncio.sleep(pause)
            await self._poll(job)
            pause = min(pause * 1.5, LONGEST_PAUSE_SECONDS)

    async def _poll(self, job: Job) -> None:
        use, fetch = None, batch_use if job.call_type == "acreate_batch" else _response_use
        try:
            use = await fetch(job.id, parameters(job.deployment))
        except Exception as error:  # noqa: BLE001 - each provider's SDK has its own errors
            logger.warning("the job of hold %d could not be polled: %r", job.hold.id, error)
        if use is None and time.time() < job.deadline:
            return
        if use is None or (use.cost is None and (job.hold.has_cost or not any(use.tokens))):
            use = job.estimate
        if self._running.pop(job.hold.id, None):
            # Every worker that has found the job in the spool settles it.
            self._meter.settle(job.hold, use, is_repeat=True)
            self._spool.remove(f"{job.hold.id}.job")

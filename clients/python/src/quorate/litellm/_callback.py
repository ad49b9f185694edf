"""LiteLLM's hooks. Callers control a request's metadata and call id, so neither carries the scope or the hold."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from fastapi import HTTPException
from httpx import ReadTimeout
from litellm.integrations.custom_guardrail import is_guardrail_intervention
from litellm.integrations.custom_logger import CustomLogger
from litellm.proxy.proxy_server import app

from ._admission import Admission
from ._attempt import Attempt
from ._call_types import ALLOWED, DEFAULT_MODERATION, GENERATIVE, GOOGLE, INTERACTION, METERED
from ._caps import CapCheck
from ._internals import GEMINI, MESSAGES
from ._jobs import RUNNING, Jobs
from ._meter import REPORT_WAIT_SECONDS, Hold, Meter, Use, spawn
from ._prompt import remember
from ._refusal import Refusal, check_request
from ._request import Middleware, Request, current, not_metered
from ._settings import Settings
from ._tokens import Tokens, get, reported

# These routes try the loggers with a mock call, which reaches no model.
LOGGER_TESTS = ("/key/health", "/health/services")
# How long a call may take to report its use if it runs on after its request was answered.
RUN_ON_SECONDS = 600


class QuorateCallback(CustomLogger):
    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self._settings = settings
        self._meter = Meter(settings.client, settings.spool)
        self._admission = Admission(settings, self._meter)
        self._jobs = Jobs(self._meter, settings.spool)
        self._caps = CapCheck(settings)
        # By the id of the logging object, which a call shares with its retries and fallbacks.
        self._open: dict[int, Attempt] = {}
        self._has_resumed = False
        # The proxy loads callbacks while it starts, which is too late for `add_middleware`.
        router = app.router
        router.middleware_stack = Middleware(router.middleware_stack, settings.unmetered, self._resume)
        with suppress(RuntimeError):
            asyncio.get_running_loop().call_soon(self._resume)

    async def async_pre_call_hook(
        self, user_api_key_dict: object, cache: object, data: dict[str, Any], call_type: str
    ) -> None:
        if not (request := current.get()):
            current.set(request := Request({}, has_ended=True))
        if call_type in self._settings.unmetered:
            request.is_unmetered = not request.scope
            return
        if call_type not in ALLOWED:
            raise HTTPException(403, not_metered(call_type))
        check_request(data)
        # Only the router may name a deployment, and the routes for batches pass this field on.
        data.pop("model_info", None)
        request.call_type, request.has_own_timeout = call_type, bool(data.get("client_side_timeout"))
        self._set_payer(request, user_api_key_dict, data)
        if call_type in ("adelete_responses", "afile_delete"):
            # This may delete the only record of a job's use.
            await self._jobs.poll(request.scope)

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> dict[str, Any] | None:
        request, log = current.get(), kwargs["litellm_logging_obj"]
        # LiteLLM has no type for the function that creates an interaction.
        name = call_type.value if call_type else INTERACTION if log.call_type == INTERACTION else ""
        # Without a request it is the proxy's own call, such as a scheduled health check.
        if not request or request.is_unmetered or name not in METERED or _is_auxiliary(request, kwargs, name):
            return None
        if not request.scope:
            is_mock = request.asgi.get("path", "").endswith(LOGGER_TESTS) and kwargs.get("mock_response")
            if is_mock or get(request.key, "user_role") == "proxy_admin":
                return None
            self._set_payer(request, request.key, {})
        if earlier := self._open.get(id(log)) or self._adopt(kwargs, name):
            # LiteLLM translates between APIs by a nested call of another type.
            if earlier.call_type != name:
                return None
            self._settle(earlier, earlier.unlogged(has_failed=True))
        if name not in GENERATIVE:
            # LiteLLM cannot stream these, and reports no use if it is asked to.
            kwargs.pop("stream", None)
            log.stream = False
        if name == "amoderation" and not kwargs.get("model"):
            kwargs["model"] = DEFAULT_MODERATION
        # A further call of a request, as for a guardrail, must not wait for the call that waits for it.
        wait = min(self._settings.wait, REPORT_WAIT_SECONDS) if self._of_request() else self._settings.wait
        attempt = self._open[id(log)] = await self._admission.admit(request, kwargs, name, wait)
        if isinstance(attempt.hold, Hold):
            self._caps.on_admission(request.scope)
        if request.has_ended:
            self._on_end(attempt)
        else:
            request.on_end.append(lambda: self._on_end(attempt))
        return kwargs

    async def async_post_call_success_deployment_hook(
        self, request_data: Mapping[str, Any], response: Any, call_type: str
    ) -> None:
        attempt = self._open.get(id(request_data.get("litellm_logging_obj")))
        if not attempt or call_type not in METERED or _is_auxiliary(attempt.request, request_data, call_type):
            return
        if call_type == "aresponses":
            remember(response)
        if self._follow(attempt, response):
            return
        if attempt.call_type == "agenerate_content":
            response = GEMINI._generate_content_result_as_model_response(attempt.log, response) or response
        elif attempt.call_type == "anthropic_messages" and isinstance(response, dict):
            response = MESSAGES._handle_anthropic_messages_response_logging(attempt.log, response)
        cost = partial(attempt.log.response_cost_calculator, response, litellm_model_name=request_data.get("model"))
        if not (tokens := reported(response)):
            self._settle(attempt, attempt.use(response, cost()))
        elif self._take(attempt):
            attempt.request.settlement = spawn(self._charge(attempt, tokens, cost))

    async def async_post_call_streaming_deployment_hook(
        self, request_data: Mapping[str, Any], response_chunk: object, call_type: str
    ) -> None:
        """A background response runs on after a hang-up."""
        if get(response_chunk, "type") == "response.created":
            for attempt in self._of_request():
                self._follow(attempt, get(response_chunk, "response"))
        elif get(response_chunk, "type") == "response.completed":
            remember(get(response_chunk, "response"))

    async def async_post_call_failure_deployment_hook(
        self, request_data: Mapping[str, Any], exception: Exception, call_type: str
    ) -> None:
        attempt = self._open.get(id(request_data.get("litellm_logging_obj")))
        if attempt and not _is_auxiliary(attempt.request, request_data, call_type):
            self._settle(attempt, attempt.guess(0) if _is_cut(attempt.request, exception) else Use())

    async def async_post_call_failure_hook(
        self, request_data: Mapping[str, Any], original_exception: Exception, **_: object
    ) -> None:
        if isinstance(original_exception, Refusal):
            original_exception.reveal()
        elif isinstance(original_exception, HTTPException) or is_guardrail_intervention(original_exception):
            if request := current.get():
                request.is_stopped = True
        else:
            for attempt in self._of_request():
                self._settle(attempt, attempt.unlogged(not _is_cut(attempt.request, original_exception)))

    def _resume(self) -> None:
        if not self._has_resumed:
            self._has_resumed = True
            self._meter.resume()
            self._jobs.resume()

    def _set_payer(self, request: Request, key: object, body: dict[str, Any]) -> None:
        if key is None:
            raise Refusal(HTTPException(403, "this route names no payer"))
        request.scope, request.is_unmetered = self._settings.scope(key), False
        request.labels |= self._settings.labels(key, body)

    def _of_request(self) -> list[Attempt]:
        request = current.get()
        return [attempt for attempt in self._open.values() if attempt.request is request]

    def _adopt(self, call: Mapping[str, Any], call_type: str) -> Attempt | None:
        """The translation of a Google API gets a new logging object, which reports the use."""
        if call_type in ("acompletion", "aresponses"):
            for attempt in self._of_request():
                if attempt.call_type in GOOGLE and call["model"].endswith(attempt.estimate.model.name):
                    del self._open[id(attempt.log)]
                    attempt.log = call["litellm_logging_obj"]
                    return self._open.setdefault(id(attempt.log), attempt)
        return None

    def _follow(self, attempt: Attempt, response: Any) -> bool:
        is_job = attempt.deployment and (attempt.call_type == "acreate_batch" or get(response, "status") in RUNNING)
        if is_job and self._take(attempt):
            self._jobs.follow(attempt.job(get(response, "id")))
            self._meter.unspool(attempt.hold)
        return bool(is_job)

    def _on_end(self, attempt: Attempt) -> None:
        """Streams, cache hits and interactions miss the deployment hook."""
        if self._is_open(attempt):
            if not attempt.request.is_complete:
                # A shutdown cuts the running requests, and does not wait for their reports.
                self._meter.spool(attempt.hold, attempt.unlogged(attempt.request.has_failed))
            spawn(self._await_log(attempt))

    async def _await_log(self, attempt: Attempt) -> None:
        request, pause = attempt.request, 0.002
        with suppress(TimeoutError):
            async with asyncio.timeout(RUN_ON_SECONDS if attempt.may_run_on() else REPORT_WAIT_SECONDS):
                while self._is_open(attempt) and not attempt.logged():
                    await asyncio.sleep(pause := min(2 * pause, 0.5))
        if self._is_open(attempt):
            self._settle(attempt, attempt.logged() or attempt.unlogged(request.has_failed))

    async def _charge(self, attempt: Attempt, tokens: Tokens, calculate: Callable[[], float | None]) -> str:
        """LiteLLM prices a response just after the hook. A task mostly finds that cost, and need not compute it."""
        cost = None
        with suppress(Exception):
            cost = calculate()
        settlement = self._meter.settle(attempt.hold, attempt.priced(tokens, cost), labels=attempt.labels)
        return await settlement if isinstance(attempt.hold, Hold) else ""

    def _settle(self, attempt: Attempt, use: Use) -> None:
        if self._take(attempt):
            settlement = self._meter.settle(attempt.hold, use, labels=attempt.labels)
            if isinstance(attempt.hold, Hold):
                attempt.request.settlement = settlement

    def _is_open(self, attempt: Attempt) -> bool:
        return self._open.get(id(attempt.log)) is attempt

    def _take(self, attempt: Attempt) -> bool:
        """Several hooks may report one attempt, and the first counts."""
        return self._is_open(attempt) and bool(self._open.pop(id(attempt.log)))


def _is_cut(request: Request, error: BaseException | None) -> bool:
    """By the caller's own timeout. LiteLLM's `Timeout` also stands for a 504, or a connection that was never made."""
    chain: list[BaseException] = []
    while error and error not in chain:
        chain.append(error)
        error = error.__context__
    return request.has_own_timeout and any(isinstance(cause, ReadTimeout) for cause in chain)


def _is_auxiliary(request: Request, call: Mapping[str, Any], call_type: str) -> bool:
    """A guardrail's moderation, or a search of a vector store for a prompt, whose type is that of a web search."""
    if call_type == "asearch":
        return "vector_store_id" in call and request.call_type != "asearch"
    return call_type == "amoderation" and request.call_type != "moderation"

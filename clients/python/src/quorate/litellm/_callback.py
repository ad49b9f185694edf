"""LiteLLM's hooks. Callers control a request's metadata and call id, so neither carries the scope or the hold."""

import asyncio
import secrets
import weakref
from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any

from fastapi import HTTPException
from litellm.exceptions import Timeout
from litellm.integrations.custom_logger import CustomLogger

from .. import QuorateError
from ._meter import Attempt, Meter
from ._refusal import Refusal, answer_to, check_request
from ._settings import Settings
from ._tokens import Estimate, Tokens, estimate, model_label, reported

METERED = ("acompletion", "atext_completion", "aembedding", "aresponses", "anthropic_messages")
# A response waits so long for its settlement, so that the user's next call finds the unused estimate returned.
SETTLE_WAIT_SECONDS = 2
# After a hang-up, LiteLLM has so long to report the use.
REPORT_WAIT_SECONDS = 10
# LiteLLM merges a request's parameters into the details of its log, so callers must not know this key.
CALL_KEY = f"quorate_{secrets.token_hex(16)}"


@dataclass
class Call:
    """A call to a model with its retries and fallbacks, which share one logging object of LiteLLM."""

    scope: str
    attempt: Attempt | None = None
    call_type: str = ""

    @property
    def prompt(self) -> Tokens:
        return Estimate(self.attempt.estimate.input_tokens if self.attempt else 0)


_request: ContextVar[tuple[Call, asyncio.Task[Any]] | None] = ContextVar("quorate_request", default=None)


def _call_of_request() -> Call | None:
    """A background task can inherit the context of a request that has ended."""
    call, task = _request.get() or (None, None)
    return call if task and not task.done() else None


class _PROXY_Quorate(CustomLogger):
    """Without `_PROXY_` in this name, LiteLLM would skip the success event of a request that says `no-log`."""

    def __init__(self, settings: Settings) -> None:
        super().__init__()
        self._settings = settings
        self._meter = Meter(settings.client, settings.ttl)
        # By the id of the logging object.
        self._calls: dict[int, Call] = {}

    async def async_pre_call_hook(
        self, user_api_key_dict: object, cache: object, data: dict[str, Any], call_type: str
    ) -> None:
        _request.set(None)
        if call_type in self._settings.unmetered:
            return
        if call_type not in METERED:
            raise HTTPException(403, f"calls of the type {call_type} are not metered, and so not allowed")
        check_request(data)
        log, task = data["litellm_logging_obj"], asyncio.current_task()
        assert task is not None
        call = self._track(log, self._settings.scope(user_api_key_dict))
        _request.set((call, task))

        def end(_: object) -> None:
            # With keep-alive pings, a stream outlives this task.
            if call.attempt and _has_hung_up(log):
                task.get_loop().call_later(REPORT_WAIT_SECONDS, self._close, call, None)

        task.add_done_callback(end)

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: str) -> None:
        log = kwargs.get("litellm_logging_obj")
        call = self._calls.get(id(log))
        if not call and (parent := _call_of_request()):
            # A further call for the same request, such as a round of tool use.
            call = self._track(log, parent.scope)
        # LiteLLM translates between APIs by a nested call of another type.
        if not call or call_type not in METERED or (call.attempt and call.call_type != call_type):
            return
        # An attempt that is still open is a stream that broke before its first token.
        await self._settle(call, Tokens())
        call.attempt, call.call_type = await self._admit(call.scope, kwargs, call_type), call_type

    async def async_post_call_success_deployment_hook(
        self, request_data: Mapping[str, Any], response: object, call_type: str
    ) -> None:
        await self._settle(self._calls.get(id(request_data.get("litellm_logging_obj"))), reported(response))

    async def async_log_success_event(
        self, kwargs: Mapping[str, Any], response_obj: object, start_time: object, end_time: object
    ) -> None:
        """Settles cache hits, streams and hang-ups, which miss the hook above."""
        if kwargs.get("stream") or kwargs.get("cache_hit"):
            await self._settle(self._calls.get(kwargs.get(CALL_KEY, 0)), reported(response_obj))

    async def async_post_call_failure_deployment_hook(
        self, request_data: Mapping[str, Any], exception: Exception, call_type: str
    ) -> None:
        if call := self._calls.get(id(request_data.get("litellm_logging_obj"))):
            # A provider bills a prompt that timed out, and callers can choose the timeout.
            await self._settle(call, call.prompt if isinstance(exception, Timeout) else Tokens())

    async def async_post_call_failure_hook(
        self, request_data: Mapping[str, Any], original_exception: Exception, **_: object
    ) -> None:
        if call := _call_of_request():
            await self._settle(call, _partial_usage(request_data) or call.prompt)
        if isinstance(original_exception, Refusal):
            original_exception.reveal()

    def _track(self, log: Any, scope: str) -> Call:
        call, key, loop = Call(scope), id(log), asyncio.get_running_loop()

        def forget() -> None:
            self._calls.pop(key, None)
            if call.attempt:
                # No hook can report the use any more.
                loop.call_soon_threadsafe(self._close, call, None)

        log.model_call_details[CALL_KEY] = key
        self._calls[key] = call
        weakref.finalize(log, forget).atexit = False
        return call

    async def _admit(self, scope: str, request: Mapping[str, Any], call_type: str) -> Attempt:
        model = model_label(request["model"])
        try:
            check_request(request)
            tokens = estimate(request, 0 if call_type == "aembedding" else self._settings.output_tokens)
            return await self._meter.admit(scope, model, tokens)
        except HTTPException as error:
            raise Refusal(error) from None
        except ValueError as error:
            raise Refusal(HTTPException(400, str(error))) from None
        except QuorateError as error:
            raise Refusal(answer_to(error, model)) from None

    async def _settle(self, call: Call | None, used: Tokens | None) -> None:
        if call and (settlement := self._close(call, used)):
            await asyncio.wait([settlement], timeout=SETTLE_WAIT_SECONDS)

    def _close(self, call: Call, used: Tokens | None) -> asyncio.Task[None] | None:
        """Charges the open attempt, if there is one. Unknown use costs the estimate."""
        attempt, call.attempt = call.attempt, None
        return self._meter.settle(attempt, Estimate(*attempt.estimate) if used is None else used) if attempt else None


def _has_hung_up(log: Any) -> bool:
    """LiteLLM strips this mark from a caller's own metadata."""
    parameters = log.model_call_details.get("litellm_params") or {}
    return any((parameters.get(name) or {}).get("client_disconnected") for name in ("metadata", "litellm_metadata"))


def _partial_usage(details: Mapping[str, Any]) -> Tokens | None:
    """LiteLLM's count of a broken stream. Plain JSON under its key would be the caller's."""
    usage = details.get("combined_usage_object")
    return None if isinstance(usage, dict) else reported({"usage": usage})

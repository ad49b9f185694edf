"""One attempt at a model: its terms, and what it has used."""

import time
from dataclasses import dataclass
from decimal import Decimal
from http import HTTPStatus
from typing import Any

from litellm.cost_calculator import get_usage_object
from litellm.types.utils import ModelResponse, Usage

from ._call_types import BY_TOKEN, INTERACTION
from ._estimate import Estimate
from ._jobs import JOB_SECONDS, Deployment, Job
from ._meter import Hold, Pass, Use
from ._request import Request
from ._tokens import Tokens, answered, get, read, reported, wrote_cache

# Where LiteLLM notes the usage of a stream that broke, or that a guardrail blocked.
BROKEN_USAGE = "combined_usage_object"


@dataclass
class Attempt:
    """`log` is LiteLLM's logging object. Only a job has a `deployment`, and only a batch a `batch_input`."""

    request: Request
    log: Any
    call_type: str
    estimate: Estimate
    labels: dict[str, str]
    deployment: Deployment | None
    batch_input: Use | None = None

    def start(self, hold: Hold | Pass) -> None:
        """Once it is admitted."""
        self.hold = hold
        self._first_part, self._is_late = len(self.request.sent), self.request.has_ended
        # An earlier attempt may have left it.
        self.log.model_call_details.pop(BROKEN_USAGE, None)

    def may_run_on(self) -> bool:
        """Whether the request was answered without it, as LiteLLM answers a response that it runs in the background."""
        request, has_answer = self.request, self.call_type == INTERACTION or self._is_cache_hit()
        return self._is_late or (request.status == HTTPStatus.OK and not (request.is_stream or has_answer))

    def use(self, response: object, cost: float | None) -> Use:
        tokens = reported(response)
        if tokens is None and self.call_type in BY_TOKEN and not self._is_cache_hit():
            return self.guess(answered(response))
        return self.priced(tokens or Tokens(), cost)

    def priced(self, tokens: Tokens, cost: float | None) -> Use:
        if self._is_cache_hit():
            return Use(tokens)
        known = self.estimate.model.known(cost)
        return self.guess(tokens.output_tokens) if known is None and self.hold.has_cost else Use(tokens, known)

    def logged(self) -> Use | None:
        """LiteLLM notes this before it calls any logger, which may hang."""
        details = self.log.model_call_details
        response, record = details.get("async_complete_streaming_response"), details.get("standard_logging_object")
        if not response and not details.get("stream") and get(record, "status") == "success":
            response = {"usage": get(record, "metadata", "usage_object")}
        # LiteLLM merges a request's parameters into these details, but JSON is no response of its own.
        if not response or isinstance(details.get("async_complete_streaming_response"), dict | list | str):
            return None
        use = self.use(response, details.get("response_cost"))
        if use.tokens.output_tokens <= 1 and self.request.has_failed:
            return self.unlogged(True)
        is_partial = self.request.is_cut or (self.request.is_stream and self.request.has_failed)
        # After a hang-up, LiteLLM reads a stream of the Responses API to its end.
        is_whole = not is_partial or get(response, "type") == "response.completed"
        return use if is_whole or self._is_cache_hit() else self._counted(use, response)

    def unlogged(self, has_failed: bool) -> Use:
        """The usage that has passed through, or else a count."""
        passed, output = read(b"".join(self.request.sent[self._first_part :]))
        if has_failed and not output:
            return Use()
        counted = self.log.model_call_details.get(BROKEN_USAGE)
        usage = get_usage_object({"usage": counted if isinstance(counted, Usage) else passed})
        if not usage.prompt_tokens:
            return Use() if self._is_cache_hit() else self.guess(output)
        is_final = usage.completion_tokens > 1 or not output
        if not is_final:
            # Anthropic reports one token until the stream ends.
            usage = usage.model_copy(update={"completion_tokens": output, "completion_tokens_details": None})
        response = ModelResponse(model=self.estimate.model.name, usage=usage)
        use = self.use(response, self.log.response_cost_calculator(response))
        if isinstance(counted, Usage):
            return self._counted(use, response)
        return use._replace(estimated=use.estimated or has_failed or not is_final)

    def _counted(self, use: Use, response: object) -> Use:
        """LiteLLM counts half a stream itself, and knows nothing of the cache. Anthropic reports the input first."""
        is_reported = use.tokens.cached_tokens or wrote_cache(response) or self.estimate.model.provider == "anthropic"
        if self.estimate.asks_for_cache and not is_reported:
            return self.guess(use.tokens.output_tokens, use.tokens.input_tokens)
        return use._replace(estimated=True)

    def guess(self, output_tokens: int, input_tokens: int = 0) -> Use:
        use = self.estimate.charge(output_tokens, input_tokens)
        return use._replace(cost=use.cost or Decimal(0))

    def job(self, job_id: str) -> Job:
        assert self.deployment
        assert isinstance(self.hold, Hold)
        unknown = self.batch_input or self.guess(0)
        return Job(self.hold, unknown, self.call_type, job_id, self.deployment, time.time() + JOB_SECONDS)

    def _is_cache_hit(self) -> bool:
        return get(self.log, "caching_details", "cache_hit") is True

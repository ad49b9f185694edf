"""The most and the least that a call can use. Makes up that response, and leaves its price to LiteLLM."""

import math
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from litellm.types.utils import ModelResponse, Usage

from ._call_types import BY_TOKEN, GENERATIVE, IMAGES, VIDEOS
from ._internals import IMAGE, OCR, REASONING, RERANK, TRANSCRIPTION, VIDEO
from ._meter import Use
from ._model import Model
from ._prompt import OUTPUT_LIMITS, Prompt, largest
from ._tokens import Tokens, get

# The context window and the longest answer of a model that LiteLLM does not know.
UNKNOWN_LIMIT = 128_000
# The highest output limit that such a model is likely to accept.
SAFE_OUTPUT = 4096
# A lower output limit would leave a stump.
LEAST_OUTPUT = 256
# Providers cache no shorter prompt.
CACHEABLE_TOKENS = 1024
IMAGE_TOKENS, SMALL_IMAGE_TOKENS, MOST_IMAGES = 8000, 250, 100
VIDEO_SECONDS = 8
AUDIO_BYTES_PER_SECOND, AUDIO_TOKENS_PER_SECOND = 1000, 32
DOCUMENTS_PER_SEARCH_UNIT = 100
BYTES_PER_PAGE, MOST_PAGES = 1000, 1000
PRICED_AS = dict.fromkeys(GENERATIVE, "acompletion") | dict.fromkeys(VIDEOS, "create_video")


class Estimate:
    """`output` is the most tokens in one choice."""

    def __init__(self, request: Mapping[str, Any], call_type: str, model: Model, default_output: int) -> None:
        extra = request.get("extra_body")
        self._request = request = {**request, **extra} if isinstance(extra, dict) else request
        self._call_type, self.model = call_type, model
        self._prompt = prompt = Prompt(request)
        self.asks_for_cache = bool(prompt.cache_ttls)
        texts = request.get("prompt")
        prompts = (sum(not isinstance(text, int) for text in texts) or 1) if isinstance(texts, list) else 1
        self._choices = prompts * (largest(request, "n", "best_of", "candidateCount", "candidate_count") or 1)
        window = prompts * (model.max_input or UNKNOWN_LIMIT)
        self.known = min(prompt.known, window) if model.max_input and call_type in GENERATIVE else prompt.known
        is_open = prompt.is_open and call_type in GENERATIVE
        self._most = max(self.known, window if is_open else min(self.known + prompt.further, window))
        limit = largest(request, *OUTPUT_LIMITS, "maxOutputTokens") if call_type in GENERATIVE else 0
        # With 0, Claude only fills its cache. Others may take it for no limit.
        has_limit = limit or call_type not in GENERATIVE or (limit == 0 and "claude" in model.name)
        self.output = (limit or 0) if has_limit else default_output or model.max_output or UNKNOWN_LIMIT
        self.can_limit = limit is None and bool(GENERATIVE.get(call_type))

    def lowered(self, covered: Mapping[str, Decimal]) -> int | None:
        """The output limit for quotas that cover only these amounts of the worst case."""
        if not self.can_limit:
            return None
        most_output = Decimal(self.output * self._choices)
        outputs = [covered.get("output_tokens", most_output), covered.get("tokens", Decimal("inf")) - self.known]
        if "cost_usd" in covered:
            base, full = (self._use(self._least(output), is_worst=False).cost or 0 for output in (0, self.output))
            if full > base:
                outputs.append(most_output * (covered["cost_usd"] - base) / (full - base))
        limit = max(int(min(outputs) / self._choices), LEAST_OUTPUT + self._thinking_budget())
        window, most = self.model.max_input, self.model.max_output or 0
        # A provider rejects a limit that overflows the context window, which then bounds the answer by itself.
        if window and self._prompt.known + self._prompt.further * (most >= window) + limit > window:
            return None
        return limit if limit < self.output and limit <= (self.model.max_output or SAFE_OUTPUT) else None

    def limit(self, output: int) -> dict[str, Any]:
        """The parameters that keep the provider within `output`."""
        parent, _, field = str(GENERATIVE[self._call_type]).rpartition(".")
        if parent:
            return {parent: {**(self._request.get(parent) or {}), field: output}}
        return dict.fromkeys([name for name in OUTPUT_LIMITS if self._request.get(name)] or [field], output)

    def ceiling(self) -> Tokens:
        return Tokens(self._most, self.output * self._choices)

    def bounds(self) -> tuple[Use, Use]:
        """The least and the worst case."""
        least, worst = self._least(1), self._use(self.ceiling(), is_worst=True)
        # LiteLLM's calculator is slow. If it has priced the worst case plainly, a smaller call has no surcharge either.
        is_plain = self._call_type in BY_TOKEN and worst.cost and worst.cost == self.model.listed_cost(worst.tokens)
        if is_plain and (cost := self.model.listed_cost(least)):
            return Use(least, cost), worst
        return self._use(least, is_worst=False), worst

    def charge(self, output_tokens: int, input_tokens: int = 0) -> Use:
        """For unreported use: this output, and by default the input that the request shows."""
        return self._use(self._tokens(input_tokens or self.known, output_tokens, False), is_worst=False)

    def _least(self, output: int) -> Tokens:
        """The input that the request shows, read from the provider's cache if it may be there."""
        may_be_cached = self.known >= CACHEABLE_TOKENS and "claude" not in self.model.name
        return self._tokens(self.known, min(output, self.output) * self._choices, may_be_cached)

    def _tokens(self, prompt: int, output: int, is_cached: bool) -> Tokens:
        cached = prompt - 1 if (is_cached or self.asks_for_cache) and self._call_type in GENERATIVE else 0
        return Tokens(prompt - cached, output, cached)

    def _thinking_budget(self) -> int:
        """Claude rejects a limit below it."""
        request, model = self._request, self.model
        thinking = request.get("thinking")
        effort = request.get("reasoning_effort") or request.get("reasoning")
        effort = effort.get("effort") if isinstance(effort, dict) else effort
        if effort and not thinking and "claude" in model.name:
            thinking = REASONING.map_reasoning_effort(effort, model.name, model.provider)
        return max(int(get(thinking, "budget_tokens") or 0), 0)

    def _use(self, tokens: Tokens, is_worst: bool) -> Use:
        request, call_type = self._request, self._call_type
        cost = self.model.cost(
            self._response(self._usage(tokens, is_worst), is_worst),
            call_type=PRICED_AS.get(call_type, call_type),
            optional_params=dict(request),
            prompt=request.get("input") if call_type == "aspeech" else "",
            # Some deployments are priced by the second.
            total_time=60_000 if is_worst else 1000,
        )
        return Use(tokens, cost, estimated=True)

    def _usage(self, tokens: Tokens, is_worst: bool) -> Any:
        request, ttls, searches = self._request, self._prompt.cache_ttls, self._prompt.searches * is_worst
        audio = min(self._prompt.audio_tokens, tokens.input_tokens) * is_worst
        text = tokens.input_tokens - audio
        details: dict[str, Any] = {"audio_tokens": audio, "cached_tokens": tokens.cached_tokens}
        details["web_search_requests"] = searches or None
        if is_worst and ttls and "claude" in self.model.name:
            written = {f"ephemeral_{'1h' if '1h' in ttls else '5m'}_input_tokens": text}
            details |= {"cache_creation_tokens": text, "cache_creation_token_details": written}
        modalities = str(request.get("modalities") or get(request.get("config"), "responseModalities")).lower()
        modality = next((name for name in ("audio", "image") if name in modalities), "text")
        return Usage(
            prompt_tokens=tokens.input_tokens + tokens.cached_tokens,
            completion_tokens=tokens.output_tokens,
            total_tokens=sum(tokens),
            prompt_tokens_details=details,
            completion_tokens_details={f"{modality}_tokens": tokens.output_tokens},
            server_tool_use={"web_search_requests": searches} if searches else None,
            speed=request.get("speed"),
            inference_geo=request.get("inference_geo"),
        )

    def _response(self, usage: Any, is_worst: bool) -> object:
        request, image = self._request, IMAGE_TOKENS if is_worst else SMALL_IMAGE_TOKENS
        match self._call_type:
            case name if name in IMAGES:
                if self._choices > MOST_IMAGES:
                    raise ValueError(f"n must be at most {MOST_IMAGES}")
                sources = request.get("image") or []
                images = image * (len(sources) if isinstance(sources, list) else 1)
                tokens = {"input_tokens": self.known + images, "output_tokens": image * self._choices}
                details = {"text_tokens": self.known, "image_tokens": images}
                usage = {**tokens, "total_tokens": sum(tokens.values()), "input_tokens_details": details}
                data = [{"url": "image"}] * self._choices
                response = IMAGE.ImageResponse(data=data, usage=usage)
                return response if self.model.cost(response, call_type=name) else IMAGE.ImageResponse(data=data)
            case name if name in VIDEOS:
                seconds = largest(request, "seconds") or VIDEO_SECONDS
                usage = {"duration_seconds": seconds, "video_resolution": request.get("resolution")}
                return VIDEO.VideoObject(id="", object="video", status="", usage=usage)
            case "atranscription":
                return self._transcript(is_worst)
            case "arerank":
                units = math.ceil(len(request.get("documents") or "") / DOCUMENTS_PER_SEARCH_UNIT)
                billed = {"search_units": units, "total_tokens": self.known}
                return RERANK.RerankResponse(meta={"billed_units": billed})
            case "aocr":
                pages = self._pages() if is_worst else 1
                return OCR.OCRResponse(pages=[], model=self.model.name, usage_info={"pages_processed": pages})
            case "aspeech" | "asearch":
                return None
        return ModelResponse(model=self.model.name, usage=usage)

    def _transcript(self, is_worst: bool) -> object:
        file, response = self._request["file"], TRANSCRIPTION.TranscriptionResponse(text="")
        most = len(TRANSCRIPTION.process_audio_file(file).file_content) / AUDIO_BYTES_PER_SECOND
        seconds = TRANSCRIPTION.calculate_request_duration(file) or (most if is_worst else min(most, 1))
        response.duration = seconds
        if self.model.cost(response, call_type="atranscription") is None:
            tokens = math.ceil(seconds * AUDIO_TOKENS_PER_SECOND)
            response.usage = Usage(tokens, tokens, prompt_tokens_details={"audio_tokens": tokens})
        return response

    def _pages(self) -> int:
        document, pages = self._request.get("document"), self._request.get("pages")
        if pages and isinstance(pages, list):
            return len(pages)
        if get(document, "type") == "image_url":
            return 1
        url = str(get(document, "document_url"))
        return min(len(url) // BYTES_PER_PAGE + 1, MOST_PAGES) if url.startswith("data:") else MOST_PAGES

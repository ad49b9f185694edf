"""The most that a call can use. Makes up that response, and leaves its price to LiteLLM."""

import math
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from litellm import AnthropicConfig
from litellm.litellm_core_utils.audio_utils.utils import calculate_request_duration, process_audio_file
from litellm.llms.base_llm.ocr.transformation import OCRResponse
from litellm.types.rerank import RerankResponse
from litellm.types.utils import ImageResponse, ModelResponse, TranscriptionResponse, Usage
from litellm.types.videos.main import VideoObject

from ._call_types import GENERATIVE, IMAGES, VIDEOS
from ._meter import Use
from ._model import Model
from ._prompt import OUTPUT_LIMITS, Prompt, largest
from ._tokens import Tokens, get

# The context window and the longest answer of a model that LiteLLM does not know.
UNKNOWN_LIMIT = 128_000
# An output limit that such a model is likely to accept.
SAFE_OUTPUT = 4096
# With less room than this, a refusal serves the caller better than a stump.
LEAST_OUTPUT = 256
IMAGE_TOKENS, MOST_IMAGES = 8000, 100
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
        texts = request.get("prompt")
        prompts = (sum(not isinstance(text, int) for text in texts) or 1) if isinstance(texts, list) else 1
        self._choices = prompts * (largest(request, "n", "best_of", "candidateCount", "candidate_count") or 1)
        self._window = prompts * (model.max_input or UNKNOWN_LIMIT)
        self._input = prompt.text_tokens + min(prompt.file_tokens + prompt.audio_tokens, self._window)
        self.output, self._least = 0, math.inf
        if call_type not in GENERATIVE:
            return
        if model.max_input:
            self._input = min(self._input, self._window)
        limit = largest(request, *OUTPUT_LIMITS, "maxOutputTokens")
        # With 0, Claude only fills its cache. Others may take it for no limit.
        if limit or (limit == 0 and "claude" in model.name):
            self.output = limit
            return
        self.output = default_output or model.max_output or UNKNOWN_LIMIT
        if limit is None and GENERATIVE[call_type]:
            self._least = LEAST_OUTPUT + self._thinking_budget()

    def shrink(self, factor: Decimal) -> bool:
        """Lowers `output`, unless the caller has set it or it is at its least."""
        if self.output <= self._least:
            return False
        self.output = int(max(min(int(self.output * factor), self.model.max_output or SAFE_OUTPUT), self._least))
        return True

    def limit(self) -> dict[str, Any]:
        """The parameters that keep the provider within `output`."""
        parent, _, field = str(GENERATIVE[self._call_type]).rpartition(".")
        if parent:
            return {parent: {**(self._request.get(parent) or {}), field: self.output}}
        return dict.fromkeys([name for name in OUTPUT_LIMITS if self._request.get(name)] or [field], self.output)

    def ceiling(self) -> Tokens:
        is_open = self._prompt.is_open and self._call_type in GENERATIVE
        return Tokens(max(self._input, self._window) if is_open else self._input, self.output * self._choices)

    def hold(self) -> Use:
        return self._use(self.ceiling(), self._prompt.searches)

    def charge(self, output_tokens: int | None = None) -> Use:
        """For unreported use: the input that the request shows, and this output, or else a long answer."""
        if output_tokens is None:
            output_tokens = self._choices * (self.output if self._least == math.inf else min(self.output, SAFE_OUTPUT))
        return self._use(Tokens(self._input, output_tokens), 0)

    def _thinking_budget(self) -> int:
        """Claude rejects a limit below it."""
        request, model = self._request, self.model
        thinking = request.get("thinking")
        effort = request.get("reasoning_effort") or request.get("reasoning")
        effort = effort.get("effort") if isinstance(effort, dict) else effort
        if effort and not thinking and "claude" in model.name:
            thinking = AnthropicConfig.map_reasoning_effort(effort, model.name, model.provider)
        return max(int(get(thinking, "budget_tokens") or 0), 0)

    def _use(self, tokens: Tokens, searches: int) -> Use:
        request, call_type = self._request, self._call_type
        cost = self.model.cost(
            self._response(self._usage(tokens, searches)),
            call_type=PRICED_AS.get(call_type, call_type),
            optional_params=dict(request),
            prompt=request.get("input") if call_type == "aspeech" else "",
            # Some deployments are priced by the second.
            total_time=60_000,
        )
        return Use(tokens, cost, estimated=True)

    def _usage(self, tokens: Tokens, searches: int) -> Any:
        request, ttls = self._request, self._prompt.cache_ttls
        audio = min(self._prompt.audio_tokens, tokens.input_tokens)
        text = tokens.input_tokens - audio
        details: dict[str, Any] = {"audio_tokens": audio, "web_search_requests": searches or None}
        if ttls and "claude" in self.model.name:
            written = {f"ephemeral_{'1h' if '1h' in ttls else '5m'}_input_tokens": text}
            details |= {"cache_creation_tokens": text, "cache_creation_token_details": written}
        modalities = str(request.get("modalities") or get(request.get("config"), "responseModalities")).lower()
        modality = next((name for name in ("audio", "image") if name in modalities), "text")
        return Usage(
            prompt_tokens=tokens.input_tokens,
            completion_tokens=tokens.output_tokens,
            total_tokens=sum(tokens),
            prompt_tokens_details=details,
            completion_tokens_details={f"{modality}_tokens": tokens.output_tokens},
            server_tool_use={"web_search_requests": searches} if searches else None,
            speed=request.get("speed"),
            inference_geo=request.get("inference_geo"),
        )

    def _response(self, usage: Any) -> object:
        request = self._request
        match self._call_type:
            case name if name in IMAGES:
                if self._choices > MOST_IMAGES:
                    raise ValueError(f"n must be at most {MOST_IMAGES}")
                sources = request.get("image") or []
                images = IMAGE_TOKENS * (len(sources) if isinstance(sources, list) else 1)
                tokens = {"input_tokens": self._input + images, "output_tokens": IMAGE_TOKENS * self._choices}
                details = {"text_tokens": self._input, "image_tokens": images}
                usage = {**tokens, "total_tokens": sum(tokens.values()), "input_tokens_details": details}
                data = [{"url": "image"}] * self._choices
                response = ImageResponse(data=data, usage=usage)
                return response if self.model.cost(response, call_type=name) else ImageResponse(data=data)
            case name if name in VIDEOS:
                seconds = largest(request, "seconds") or VIDEO_SECONDS
                usage = {"duration_seconds": seconds, "video_resolution": request.get("resolution")}
                return VideoObject(id="", object="video", status="", usage=usage)
            case "atranscription":
                return self._transcript()
            case "arerank":
                units = math.ceil(len(request.get("documents") or "") / DOCUMENTS_PER_SEARCH_UNIT)
                return RerankResponse(meta={"billed_units": {"search_units": units, "total_tokens": self._input}})
            case "aocr":
                return OCRResponse(pages=[], model=self.model.name, usage_info={"pages_processed": self._pages()})
            case "aspeech" | "asearch":
                return None
        return ModelResponse(model=self.model.name, usage=usage)

    def _transcript(self) -> object:
        file, response = self._request["file"], TranscriptionResponse(text="")
        seconds = (
            calculate_request_duration(file) or len(process_audio_file(file).file_content) / AUDIO_BYTES_PER_SECOND
        )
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

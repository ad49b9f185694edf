"""The parts of LiteLLM that may change between its releases, and what follows if one is missing.

The proxy stops if it lacks a part that all calls need: one in `NEEDED`, or one that a module here imports by name.
A part that only one kind of call needs belongs in a `Helpers`.
"""

from importlib.metadata import version
from pkgutil import resolve_name
from typing import Any

from fastapi import HTTPException

from ._spool import logger

SUPPORTED = "1.108.22 to 1.117.1"
LOGGING = "litellm.litellm_core_utils.litellm_logging"
# Names in a module or class, by its path.
Parts = dict[str, str]
# LiteLLM would never call a hook that it has dropped, so calls would be free.
NEEDED: Parts = {
    "litellm.integrations.custom_logger.CustomLogger": (
        "async_pre_call_hook async_pre_call_deployment_hook async_post_call_success_deployment_hook "
        "async_post_call_streaming_deployment_hook async_post_call_failure_deployment_hook async_post_call_failure_hook"
    ),
    f"{LOGGING}.Logging": "response_cost_calculator",
    "litellm.Router": "get_model_info",
    "litellm.proxy.proxy_server": "llm_router app.router.middleware_stack",
}


def find(parts: Parts) -> dict[str, Any]:
    found = {}
    for owner, names in parts.items():
        for name in names.split():
            try:
                # Given a path without a colon, this imports each submodule that LiteLLM has not loaded yet.
                found[name] = resolve_name(f"{owner}.{name}")
            except (AttributeError, ImportError) as error:
                raise ImportError(f"{owner}.{name} is missing") from error
    return found


def versions() -> str:
    return f"quorate.litellm supports LiteLLM {SUPPORTED}, and this is {version('litellm')}"


class Helpers:
    """The parts that one kind of call needs, as attributes. The first use imports them all, or refuses the call."""

    def __init__(self, kind: str, parts: Parts) -> None:
        self._kind, self._parts = kind, parts
        self._found: dict[str, Any] = {}

    def load(self) -> dict[str, Any]:
        try:
            self._found = self._found or find(self._parts)
        except ImportError as error:
            logger.error("%s are refused, because %s; %s", self._kind, error, versions())
            message = f"{self._kind} cannot be metered with this version of LiteLLM, and so are not allowed"
            raise HTTPException(403, message) from None
        return self._found

    def __getattr__(self, name: str) -> Any:
        return self.load()[name]


_CREDENTIALS = {"litellm.Router": "get_credential_deployment get_deployment_credentials_with_provider"}
BACKGROUND = Helpers("background responses", {"litellm": "aget_responses", **_CREDENTIALS})
BATCH = Helpers(
    "batches",
    {
        "litellm": "aretrieve_batch",
        "litellm.batches.batch_utils": (
            "fetch_batch_managed_file_content iter_batch_input_lines batch_cost_is_final handle_completed_batch"
        ),
        "litellm.cost_calculator": "batch_cost_calculator",
        LOGGING: "deployment_pricing_model_info",
        **_CREDENTIALS,
    },
)
GEMINI = Helpers("generateContent calls", {f"{LOGGING}.Logging": "_generate_content_result_as_model_response"})
IMAGE = Helpers("image calls", {"litellm.types.utils": "ImageResponse"})
MESSAGES = Helpers("Messages API calls", {f"{LOGGING}.Logging": "_handle_anthropic_messages_response_logging"})
OCR = Helpers("OCR calls", {"litellm.llms.base_llm.ocr.transformation": "OCRResponse"})
OPENAI = Helpers("calls to OpenAI", {"litellm.llms.openai.data_residency": "infer_openai_data_residency"})
REASONING = Helpers("calls to Claude with a reasoning effort", {"litellm.AnthropicConfig": "map_reasoning_effort"})
RERANK = Helpers("rerank calls", {"litellm.types.rerank": "RerankResponse"})
TRANSCRIPTION = Helpers(
    "transcriptions",
    {
        "litellm.litellm_core_utils.audio_utils.utils": "calculate_request_duration process_audio_file",
        "litellm.types.utils": "TranscriptionResponse",
    },
)
VERTEX = Helpers("calls to Vertex AI", {LOGGING: "resolve_vertex_location_for_cost"})
VIDEO = Helpers("video calls", {"litellm.types.videos.main": "VideoObject"})

"""Token counts and model names of LiteLLM's requests and responses. Knows nothing of holds."""

import json
from collections.abc import Mapping
from importlib.resources import files
from typing import Any, NamedTuple

BYTES_PER_TOKEN = 4
ATTACHMENT_TOKENS = 1000
MEDIA = ("image", "image_url", "input_image", "input_audio")
DOCUMENTS = ("file", "input_file", "document")
PROMPT_FIELDS = ("messages", "prompt", "input", "system", "instructions", "tools", "functions")
OUTPUT_LIMITS = ("max_tokens", "max_completion_tokens", "max_output_tokens")
# `litellm.model_cost` would not do: the router adds the names of its deployments to it.
LISTED_MODELS = frozenset(json.loads((files("litellm") / "model_prices_and_context_window_backup.json").read_bytes()))


class Tokens(NamedTuple):
    """Amounts by resource. `input_tokens` excludes the cached ones."""

    input_tokens: int = 0
    output_tokens: int = 0
    cached_tokens: int = 0


class Estimate(Tokens):
    """Amounts that no provider has reported."""


def model_label(model: str) -> str:
    """The name in LiteLLM's price file, which has `azure/gpt-4o`, but `gpt-4o` for `openai/gpt-4o`."""
    return model if model in LISTED_MODELS else model.split("/", 1)[-1]


def _size(prompt: object) -> int:
    match prompt:
        case str():
            return len(prompt.encode(errors="replace"))
        case int():
            return BYTES_PER_TOKEN
        case {"type": kind} if kind in MEDIA:
            return ATTACHMENT_TOKENS * BYTES_PER_TOKEN
        case dict():
            least = ATTACHMENT_TOKENS * BYTES_PER_TOKEN if prompt.get("type") in DOCUMENTS else 0
            return max(sum(map(_size, prompt.values())), least)
        case list():
            return sum(map(_size, prompt))
    return 0


def _largest(request: Mapping[str, Any], fields: tuple[str, ...], default: int) -> int:
    counts = []
    for field in fields:
        if (count := request.get(field)) is not None:
            if not isinstance(count, int | float) or not 0 < count < 2**31 or count % 1:
                raise ValueError(f"{field} must be a whole number above 0")
            counts.append(int(count))
    return max(counts, default=default)


def estimate(request: Mapping[str, Any], default_output: int) -> Tokens:
    """Goes by size, since LiteLLM's counter blocks, and may download tokenizers and images."""
    size = _size([request.get(field) for field in PROMPT_FIELDS])
    choices = _largest(request, ("n", "best_of"), 1)
    if isinstance(prompts := request.get("prompt"), list):
        choices *= sum(not isinstance(prompt, int) for prompt in prompts) or 1
    return Tokens(size // BYTES_PER_TOKEN + 1, choices * _largest(request, OUTPUT_LIMITS, default_output))


def _get(value: Any, *path: str) -> Any:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else getattr(value, name, None)
    return value


def reported(response: object) -> Tokens | None:
    """The usage in a response of the Chat Completions, Responses or Messages API. LiteLLM makes zeros of none."""
    usage = _get(response, "usage") or _get(response, "response", "usage")

    def count(*path: str) -> int:
        return max(int(_get(usage, *path) or 0), 0)

    output = count("completion_tokens") or count("output_tokens")
    cache_reads = count("cache_read_input_tokens")
    cached = (
        count("prompt_tokens_details", "cached_tokens") or count("input_tokens_details", "cached_tokens") or cache_reads
    )
    # Only the Messages API leaves the cache out of its input.
    prompt = count("prompt_tokens") or count("input_tokens") + count("cache_creation_input_tokens") + cache_reads
    return Tokens(max(prompt - cached, 0), output, cached) if prompt or output else None

"""Counts the tokens of responses and streams. Knows nothing of holds or prices."""

import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from litellm import token_counter
from litellm.cost_calculator import get_usage_object

OUTPUT_FIELDS = ("delta", "content", "text", "thinking", "reasoning_content", "arguments", "partial_json", "transcript")


class Tokens(NamedTuple):
    """Amounts by resource. `input_tokens` excludes the cached ones."""

    input_tokens: int = 0
    output_tokens: int = 0
    cached_tokens: int = 0


def get(value: Any, *path: str) -> Any:
    for name in path:
        value = value.get(name) if isinstance(value, dict) else getattr(value, name, None)
    return value


def reported(response: object) -> Tokens | None:
    """The usage in a response of any API. LiteLLM makes zeros of none."""
    usage = get(response, "usage") or get(response, "response", "usage")
    if get(usage, "total_input_tokens"):
        usage = get_usage_object({"usage": usage})

    def count(*path: str) -> int:
        return max(int(get(usage, *path) or 0), 0)

    output = count("completion_tokens") or count("output_tokens")
    cache_reads = count("cache_read_input_tokens")
    cached = (
        count("prompt_tokens_details", "cached_tokens") or count("input_tokens_details", "cached_tokens") or cache_reads
    )
    # Only the Messages API leaves the cache out of its input.
    prompt = count("prompt_tokens") or count("input_tokens") + count("cache_creation_input_tokens") + cache_reads
    return Tokens(max(prompt - cached, 0), output, cached) if prompt or output else None


def wrote_cache(response: object) -> bool:
    usage = get(response, "usage") or get(response, "response", "usage")
    return bool(get(usage, "cache_creation_input_tokens") or get(usage, "input_tokens_details", "cache_write_tokens"))


def read(sent: bytes) -> tuple[dict[str, Any], int]:
    """The usage that an answer or its server-sent events report, and a count of their output."""
    usage: dict[str, Any] = {}
    parts: list[str] = []
    for line in sent.splitlines():
        with suppress(ValueError):
            event = json.loads(line.removeprefix(b"data:"))
            found = get(event, "usage") or get(event, "message", "usage") or get(event, "response", "usage") or {}
            # The Messages API reports the input first, and the output last.
            usage |= {name: value for name, value in found.items() if value}
            # Other fields repeat the output, or the request.
            parts += _output({field: get(event, field) for field in ("delta", "choices", "candidates")})
    return usage, _count(parts)


def answered(response: Any) -> int:
    """Counts the output of an answer that reports no usage."""
    whole = response.model_dump() if hasattr(response, "model_dump") else response
    return _count(_output([get(whole, field) for field in ("choices", "output", "outputs")]))


def _count(parts: Iterable[str]) -> int:
    text = "".join(parts)
    return int(token_counter(text=text, count_response_tokens=True)) if text else 0


def _output(value: object, field: str = "") -> Iterator[str]:
    match value:
        case str() if field in OUTPUT_FIELDS:
            yield value
        case dict():
            for name, item in value.items():
                yield from _output(item, name)
        case list():
            for item in value:
                yield from _output(item)

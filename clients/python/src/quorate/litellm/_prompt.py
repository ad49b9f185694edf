"""Measures a request. Goes by size, since LiteLLM's counter blocks, and may download tokenizers and images."""

import json
import string
from collections import OrderedDict
from collections.abc import Mapping
from typing import Any

from ._tokens import get, reported

BYTES_PER_TOKEN = 4
# At worst, three of these make a token, and any other byte one of its own, as in numbers or ids.
PROSE, PROSE_BYTES_PER_TOKEN = f"{string.ascii_letters} ".encode(), 3
ATTACHMENT_TOKENS = 1000
# Compressed speech takes at least 1,000 bytes a second, and providers count up to 32 tokens for that.
AUDIO_BYTES_PER_TOKEN = 40
# For a web search tool without `max_uses`.
SEARCHES = 5
# For the results of a tool that the provider runs.
TOOL_TOKENS = 20_000
REMEMBERED_RESPONSES = 10_000
PROMPT_FIELDS = ("messages", "prompt", "input", "system", "instructions", "tools", "functions", "contents")
OTHER_CONTENT = ("systemInstruction", "system_instruction", "query", "documents", "suffix", "questions")
SCHEMAS = ("tools", "functions", "response_format", "text", "output_config")
OUTPUT_LIMITS = ("max_tokens", "max_completion_tokens", "max_output_tokens")
CONFIGS = ("config", "generationConfig", "generation_config")
STORED = ("previous_interaction_id", "conversation", "cachedContent", "cached_content")
# The provider runs these tools, and adds their results to the input.
SERVER_TOOLS = ("web_search", "web_fetch", "file_search", "code_", "mcp", "url_context", "urlContext")
SEARCH_TOOLS = ("web_search", "google_search", "googleSearch")

# The tokens of stored conversations, by the id of their last response.
_conversations: OrderedDict[str, int] = OrderedDict()


def remember(response: object) -> None:
    if tokens := reported(response):
        _conversations[get(response, "id")] = sum(tokens)
        if len(_conversations) > REMEMBERED_RESPONSES:
            _conversations.popitem(last=False)


class Prompt:
    """`known` tokens are in the request, and `further` ones may come with them. `is_open` says: any number."""

    def __init__(self, request: Mapping[str, Any]) -> None:
        self._bytes = self._dense_bytes = self.known = self.audio_tokens = 0
        self.cache_ttls: set[str] = set()
        previous = request.get("previous_response_id")
        self.further = _conversations.get(str(previous), 0)
        self.is_open = any(request.get(field) for field in STORED) or isinstance(request.get("prompt"), dict)
        self.is_open |= bool(previous) and not self.further
        self.searches = int(request.get("web_search_options") is not None)
        self._note_cache(request.get("cache_control"))
        for point in request.get("cache_control_injection_points") or ():
            self._note_cache(get(point, "control") or {})
        self._add([request.get(field) for field in PROMPT_FIELDS + OTHER_CONTENT if field not in SCHEMAS])
        self._add([json.dumps(request[field], default=str) for field in SCHEMAS if request.get(field)])
        for tool in request.get("tools") or ():
            if isinstance(tool, dict):
                self._add_tool(tool)
        likely = self._bytes // BYTES_PER_TOKEN
        self.known += likely + 1
        self.further += (self._bytes - self._dense_bytes) // PROSE_BYTES_PER_TOKEN + self._dense_bytes - likely

    def _add(self, part: object) -> None:
        if isinstance(part, dict):
            self._note_cache(part.get("cache_control"))
        match part:
            case str():
                self._bytes += len(text := part.encode(errors="replace"))
                self._dense_bytes += len(text.translate(None, PROSE))
            case int():
                self._bytes += BYTES_PER_TOKEN
            case (
                {"type": "tool_use" | "server_tool_use" | "mcp_tool_use", "input": value}
                | {"functionCall": value}
                | {"function_call": dict(value)}
                | {"functionResponse": value}
                | {"function_response": value}
                | {"type": "function_call", "arguments": value}
            ):
                # The fields of a tool's arguments refer to no file, whatever their names.
                self._add(value if isinstance(value, str) else json.dumps(value, default=str))
            case {"image_url": {"url": str(data)} | str(data)} if data.startswith("data:application/"):
                self._add_file(data)
            case {"type": "image" | "image_url" | "input_image" | "computer_screenshot"}:
                self.known += ATTACHMENT_TOKENS
            case {"inlineData": {"mimeType": str(kind)}} if kind.startswith("image/"):
                self.known += ATTACHMENT_TOKENS
            case {"input_audio": {"data": str(data)}}:
                self.audio_tokens += self._add_file(data, AUDIO_BYTES_PER_TOKEN)
            case (
                {"file_data": str(data)}
                | {"type": "base64", "data": str(data)}
                | {"inlineData": {"data": str(data)}}
                | {"inline_data": {"data": str(data)}}
            ) if "://" not in data[:10]:
                self._add_file(data)
            case (
                {"type": "input_file" | "item_reference" | "video_url" | "url"}
                | {"file_id": str()}
                | {"file_data": str() | dict()}
                | {"fileData": dict()}
            ):
                self.is_open = True
                self.known += ATTACHMENT_TOKENS
            case dict():
                self._add(list(part.values()))
            case list():
                for item in part:
                    self._add(item)

    def _add_file(self, data: str, bytes_per_token: int = BYTES_PER_TOKEN) -> int:
        """Its size only bounds its tokens."""
        most = max(len(data) // bytes_per_token, ATTACHMENT_TOKENS)
        self.known += ATTACHMENT_TOKENS
        self.further += most - ATTACHMENT_TOKENS
        return most

    def _add_tool(self, tool: dict[str, Any]) -> None:
        self._note_cache(tool.get("cache_control"))
        kind = str(tool.get("type") or next(iter(tool), ""))
        self.further += TOOL_TOKENS * kind.startswith(SERVER_TOOLS)
        if kind.startswith(SEARCH_TOOLS):
            self.searches += largest(tool, "max_uses") or SEARCHES

    def _note_cache(self, control: object) -> None:
        if control is not None:
            self.cache_ttls.add(str(get(control, "ttl")))


def largest(request: Mapping[str, Any], *fields: str) -> int | None:
    """The largest count in these fields. Forms send numbers as text, and some providers take -1 for no limit."""
    counts = []
    for options in (dict(request), *map(request.get, CONFIGS)):
        for field in fields:
            count = get(options, field)
            if isinstance(count, str) and count.isdecimal():
                count = int(count)
            if count not in (None, -1):
                if not isinstance(count, int | float) or not 0 <= count < 2**31 or count % 1:
                    raise ValueError(f"{field} must be a whole number, and not negative")
                counts.append(int(count))
    return max(counts, default=None)

"""ASGI middleware around the proxy's routes. LiteLLM's hooks miss some routes, and the end of a request."""

import re
from collections.abc import Awaitable, Callable, Collection
from contextvars import ContextVar
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from fastapi import HTTPException
from fastapi.responses import JSONResponse

from ._meter import Meter
from ._tokens import get

# By their names in QUORATE_LITELLM_UNMETERED. The queue lets a caller set prices, and no hook sees a run.
UNMETERED_ROUTES = {"queue": r"/queue/chat/completions/?$", "arun_thread": r"/threads/[^/]+/runs/?$"}


@dataclass
class Request:
    """`scope` pays, once it is known. `events` are the parts of a stream that were sent."""

    asgi: dict[str, Any]
    call_type: str = ""
    scope: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    is_unmetered: bool = False
    shows_budget: bool = False
    headers: dict[str, str] = field(default_factory=dict)
    events: list[bytes] = field(default_factory=list)
    has_ended: bool = False
    # Told whether a hang-up or an error has ended it.
    on_end: list[Callable[[bool], object]] = field(default_factory=list)

    @property
    def has_error_event(self) -> bool:
        """The Messages API ends a failed stream so, and LiteLLM calls no failure hook."""
        return b"event: error\n" in b"".join(self.events)

    @property
    def key(self) -> Any:
        return get(self.asgi, "state", "principal", "source_key")


current: ContextVar[Request | None] = ContextVar("quorate_request", default=None)


@dataclass
class Middleware:
    app: Callable[..., Awaitable[None]]
    meter: Meter
    unmetered: Collection[str]
    on_request: Callable[[], None]

    async def __call__(self, asgi: dict[str, Any], receive: object, send: Callable[[Any], Awaitable[None]]) -> None:
        if asgi["type"] == "lifespan":
            return await self.app(asgi, receive, send)
        self.on_request()
        request, app = Request(asgi), self.app
        is_stream = is_success = is_complete = False
        for name, route in UNMETERED_ROUTES.items():
            if asgi.get("method") == "POST" and re.search(route, asgi["path"]):
                request.is_unmetered = name in self.unmetered
                if not request.is_unmetered:
                    app = _error(403, not_metered(name))

        async def relay(message: dict[str, Any]) -> None:
            nonlocal is_stream, is_success, is_complete
            if message["type"] == "http.response.start":
                is_success = message["status"] < HTTPStatus.BAD_REQUEST
                is_stream = b"event-stream" in dict(message.get("headers", ())).get(b"content-type", b"")
                message["headers"] = await self._headers(request, message.get("headers", ()))
            elif is_stream and request.on_end:
                request.events.append(message.get("body", b""))
            await send(message)
            is_complete = "body" in message and not message.get("more_body")

        token = current.set(request)
        try:
            await app(asgi, receive, relay)
        except ImportError as error:
            # Without its database driver, LiteLLM fails while it reports an error of a batch.
            refusal: Any = error.__context__
            if not isinstance(refusal, HTTPException):
                raise
            await _error(refusal.status_code, refusal.detail)(asgi, receive, relay)
        finally:
            current.reset(token)
            request.has_ended = True
            while request.on_end:
                request.on_end.pop()(not (is_success and is_complete) or request.has_error_event)

    async def _headers(self, request: Request, headers: list[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
        if request.shows_budget and (budget := await self.meter.remaining(request.scope, request.labels)):
            request.headers["x-quorate-remaining-budget"] = budget
        added = {name.encode(): value.encode() for name, value in request.headers.items()}
        return [*(header for header in headers if header[0] not in added), *added.items()]


def _error(status: int, message: str) -> Any:
    return JSONResponse({"error": {"message": message, "code": str(status)}}, status)


def not_metered(call_type: str) -> str:
    return f"calls of the type {call_type} are not metered, and so not allowed"

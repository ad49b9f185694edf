"""ASGI middleware around the proxy's routes. LiteLLM's hooks miss some routes, and the end of a request."""

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Collection, Coroutine
from contextvars import ContextVar
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any, TypeVar

from fastapi import HTTPException
from fastapi.responses import JSONResponse

from ._tokens import get

# By their names in QUORATE_LITELLM_UNMETERED. The queue lets a caller set prices, and no hook sees a run.
UNMETERED_ROUTES = {"queue": r"/queue/chat/completions/?$", "arun_thread": r"/threads/[^/]+/runs/?$"}
CLIENT_CLOSED_REQUEST = 499
SETTLE_SECONDS = 2
LAST_EVENT = re.compile(rb'data: \[DONE]|"(message_stop|finishReason|response\.completed|response\.incomplete)"')

Result = TypeVar("Result")


@dataclass
class Request:
    """`scope` pays, once it is known. `sent` has the parts of the answer to a call that was admitted."""

    asgi: dict[str, Any]
    receive: Callable[[], Awaitable[Any]] | None = None
    call_type: str = ""
    scope: str = ""
    labels: dict[str, str] = field(default_factory=dict)
    is_unmetered: bool = False
    has_own_timeout: bool = False
    # The seconds that its attempts have spent in the queue.
    waited: float = 0
    budget: str = ""
    # The charge of its last attempt, which gives the remaining budget.
    settlement: asyncio.Task[str] | None = None
    headers: dict[str, str] = field(default_factory=dict)
    status: int = 0
    sent: list[bytes] = field(default_factory=list)
    is_stream: bool = False
    is_complete: bool = False
    # By the proxy, as for a guardrail.
    is_stopped: bool = False
    has_ended: bool = False
    on_end: list[Callable[[], object]] = field(default_factory=list)

    @property
    def has_failed(self) -> bool:
        """Whether the provider has. The Messages API ends a failed stream by an event, and calls no failure hook."""
        is_error = self.status >= HTTPStatus.BAD_REQUEST and self.status != CLIENT_CLOSED_REQUEST
        return not self.is_stopped and (is_error or b"event: error\n" in b"".join(self.sent))

    @property
    def is_cut(self) -> bool:
        """Whether a stream has ended early. Many callers hang up as soon as they have its last event."""
        return self.is_stream and not self.is_complete and not LAST_EVENT.search(b"".join(self.sent[-2:]))

    async def settled(self) -> None:
        """Waits briefly for the ledger, so that the user's next call finds the unused estimate returned."""
        if settlement := self.settlement:
            await asyncio.wait([settlement], timeout=SETTLE_SECONDS)
            self.budget, self.settlement = settlement.result() if settlement.done() else "", None

    async def while_connected(self, waiting: Coroutine[Any, Any, Result]) -> Result:
        """LiteLLM would make the call for a caller that has hung up while it waited."""
        work, hang_up, start = asyncio.create_task(waiting), asyncio.create_task(self._hang_up()), time.monotonic()
        try:
            await asyncio.wait([work, hang_up], return_when=asyncio.FIRST_COMPLETED)
            if hang_up.done() and hang_up.result():
                raise HTTPException(CLIENT_CLOSED_REQUEST, "the caller has hung up")
            return await work
        finally:
            work.cancel()
            hang_up.cancel()
            self.waited += time.monotonic() - start

    async def _hang_up(self) -> bool:
        """False for a request that has its answer, such as one that LiteLLM runs in the background."""
        while self.receive and not self.has_ended:
            if (await self.receive())["type"] == "http.disconnect":
                return not (self.has_ended or self.is_complete)
        return False

    @property
    def key(self) -> Any:
        return get(self.asgi, "state", "principal", "source_key")


current: ContextVar[Request | None] = ContextVar("quorate_request", default=None)


@dataclass
class Middleware:
    app: Callable[..., Awaitable[None]]
    unmetered: Collection[str]
    on_request: Callable[[], None]

    async def __call__(self, asgi: dict[str, Any], receive: Any, send: Callable[[Any], Awaitable[None]]) -> None:
        if asgi["type"] == "lifespan":
            return await self.app(asgi, receive, send)
        self.on_request()
        request, app = Request(asgi, receive), self.app
        for name, route in UNMETERED_ROUTES.items():
            if asgi.get("method") == "POST" and re.search(route, asgi["path"]):
                request.is_unmetered = name in self.unmetered
                if not request.is_unmetered:
                    app = _error(403, not_metered(name))

        async def relay(message: dict[str, Any]) -> None:
            if message["type"] == "http.response.start":
                await request.settled()
                request.status = message["status"]
                request.is_stream = b"event-stream" in dict(message.get("headers", ())).get(b"content-type", b"")
                message["headers"] = _headers(request, message.get("headers", ()))
            elif request.on_end:
                request.sent.append(message.get("body", b""))
            await send(message)
            request.is_complete = "body" in message and not message.get("more_body")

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
                request.on_end.pop()()


def _headers(request: Request, headers: list[tuple[bytes, bytes]]) -> list[tuple[bytes, bytes]]:
    if request.budget and request.budget != "unlimited":
        request.headers["x-quorate-remaining-budget"] = request.budget
    added = {name.encode(): value.encode() for name, value in request.headers.items()}
    return [*(header for header in headers if header[0] not in added), *added.items()]


def _error(status: int, message: str) -> Any:
    return JSONResponse({"error": {"message": message, "code": str(status)}}, status)


def not_metered(call_type: str) -> str:
    return f"calls of the type {call_type} are not metered, and so not allowed"

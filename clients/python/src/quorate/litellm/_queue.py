"""Follows all waiting calls of a worker through one watch, since a node allows each principal only a few."""

import asyncio
from contextlib import suppress
from contextvars import Context

from .. import AsyncClient, QuorateError, rpc, v1
from .._watch import AsyncWatch

# Without a watch, the waiters look again after this time.
PAUSE_SECONDS = 1


class Queue:
    def __init__(self, client: AsyncClient) -> None:
        self._client = client
        self._waiters: dict[int, asyncio.Future[v1.Event]] = {}
        self._watcher: asyncio.Task[None] | None = None

    async def wait(self, hold_id: int, revision: int) -> tuple[v1.Hold, list[v1.Blocking]]:
        """The hold once its wait has ended, and the warnings of its grant. At `revision` it was still waiting."""
        loop, event = asyncio.get_running_loop(), v1.Event()
        try:
            while True:
                woken = self._waiters[hold_id] = loop.create_future()
                if not self._watcher or self._watcher.done():
                    self._watcher = loop.create_task(self._watch(revision), context=Context())
                # A running watch may have passed the grant already.
                answer = await self._client.call(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=hold_id))
                if answer.hold.state != v1.HOLD_STATE_WAITING:
                    overruns = event.reserved.overruns
                    return answer.hold, [it.blocking for it in overruns if it.reason != v1.OVERRUN_REASON_SHADOW]
                event, revision = await woken, answer.revision
        finally:
            del self._waiters[hold_id]
            if self._watcher and not self._waiters:
                self._watcher.cancel()
                self._watcher = None

    async def _watch(self, revision: int) -> None:
        request = v1.WatchRequest(filter=v1.EventFilter(ends_wait=True), from_revision=revision + 1, omit_commands=True)
        with suppress(QuorateError):
            async with AsyncWatch(self._client._transport, request) as events:
                async for event in events:
                    self._wake(event.reserved.hold_id or event.dequeued.hold_id, event)
        await asyncio.sleep(PAUSE_SECONDS)
        for hold_id in self._waiters:
            self._wake(hold_id, v1.Event())

    def _wake(self, hold_id: int, event: v1.Event) -> None:
        if (woken := self._waiters.get(hold_id)) and not woken.done():
            woken.set_result(event)

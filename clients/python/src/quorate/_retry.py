"""The retry loop of every call. Knows nothing of what is asked, only whether it may be asked again."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

import grpc
from google.protobuf.message import Message

from ._errors import OutcomeUnknown, QuorateError
from ._status import AttemptError, Kind
from ._transport import Transport, translate_errors

Result = TypeVar("Result")

FIRST_PAUSE_SECONDS = 0.02
LONGEST_PAUSE_SECONDS = 0.5
LONGEST_OVERLOADED_PAUSE_SECONDS = 2.0


async def retry(
    transport: Transport,
    attempt: Callable[[str, grpc.aio.Channel, float], Awaitable[Result]],
    *,
    change: Message | None = None,
    is_repeatable: bool = True,
    is_long_running: bool = False,
    attempt_timeout: float = float("inf"),
) -> Result:
    """Calls `attempt(address, channel, timeout)` on one node after another. `change` is None for a read."""
    deadline = time.monotonic() + transport.timeout
    pause, maybe_applied = FIRST_PAUSE_SECONDS, False
    tls_error: QuorateError | None = None
    overloaded: QuorateError | None = None
    was_connected = False

    def timeout() -> float:
        return min(attempt_timeout, transport.attempt_timeout, deadline - time.monotonic())

    while True:
        address = transport.addresses[0]
        try:
            channel = await transport.connect(address, timeout())
            was_connected = True
            with translate_errors(address):
                return await attempt(address, channel, deadline - time.monotonic() if is_long_running else timeout())
        except AttemptError as failure:
            kind, error, pause = failure.kind, failure.error, max(pause, failure.pause)
        if kind == Kind.FINAL:
            raise error
        maybe_applied |= change is not None and kind in (Kind.AMBIGUOUS, Kind.FOREIGN)
        if kind in (Kind.REFUSED, Kind.FOREIGN):
            break
        transport.fail_over(address)
        if maybe_applied and not is_repeatable:
            break
        if error.reason == "TLS":
            tls_error = error
        if error.reason == "OVERLOADED":
            overloaded = error
        await asyncio.sleep(min(pause * random.uniform(0.5, 1), deadline - time.monotonic()))
        # An attempt with hardly any time would leave unknown what is known now.
        if time.monotonic() + min(pause, transport.timeout / 4) >= deadline:
            break
        if error.reason == "OVERLOADED":
            pause = min(pause * 3, LONGEST_OVERLOADED_PAUSE_SECONDS)
        else:
            pause = min(pause * 2, LONGEST_PAUSE_SECONDS)
    if overloaded and error.is_outage:
        error = overloaded
    if maybe_applied:
        raise OutcomeUnknown(f"the outcome is unknown: {error}", change, is_outage=error.is_outage) from error
    # A node that is down must not make a wrong certificate look like an outage, which may fail open.
    raise tls_error if tls_error and not was_connected else error

"""The background event loop that all blocking clients of a process share."""

import asyncio
import concurrent.futures
import functools
import os
import threading
from collections.abc import Coroutine
from typing import Any, TypeVar

Result = TypeVar("Result")

SIGNAL_POLL_SECONDS = 0.2

_start_lock = threading.Lock()


@functools.cache
def _start() -> tuple[asyncio.AbstractEventLoop, int]:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="quorate", daemon=True).start()
    return loop, os.getpid()


def run(coroutine: Coroutine[Any, Any, Result]) -> Result:
    with _start_lock:
        loop, pid = _start()
    if pid != os.getpid():
        coroutine.close()
        raise RuntimeError("the client's thread does not survive a fork: fork before the first call, or spawn")
    future = asyncio.run_coroutine_threadsafe(coroutine, loop)
    try:
        # A signal that another thread receives does not interrupt this wait, and its handler runs only afterwards.
        while not future.done():
            concurrent.futures.wait([future], SIGNAL_POLL_SECONDS)
        return future.result()
    finally:
        # After a KeyboardInterrupt the call must not go on unseen.
        future.cancel()

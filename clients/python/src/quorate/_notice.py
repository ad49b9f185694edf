"""The notice of a preemption or of the end of a run time, and its delivery to a callback."""

import asyncio
import inspect
import time
from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class Notice:
    """A hold must end. Its notice ends at `ends_at_ms` in log time, and at `deadline` by `time.monotonic`."""

    hold_id: int
    ends_at_ms: int
    deadline: float

    @property
    def remaining(self) -> float:
        """The seconds that are left."""
        return max(0, self.deadline - time.monotonic())


OnNotice = Callable[[Notice], object]


async def deliver(notice: Notice, callback: OnNotice) -> None:
    try:
        if inspect.isawaitable(result := callback(notice)):
            await result
    except Exception as error:  # noqa: BLE001 - reported like the error of any callback of the loop
        message = f"on_notice of hold {notice.hold_id} failed"
        asyncio.get_running_loop().call_exception_handler({"message": message, "exception": error})

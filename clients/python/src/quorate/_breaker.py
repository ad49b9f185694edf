"""The circuit breaker. Knows nothing of nodes or retries: it sees how whole calls end."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Literal

from ._errors import Fault, QuorateError


class CircuitBreaker:
    """Opens after `threshold` outages in a row, and then lets one call through every `cooldown` seconds.

    With `fail_open`, `hold` answers an outage with a hold that is not `granted`. Other calls always raise.
    """

    def __init__(
        self,
        *,
        threshold: int = 5,
        cooldown: float = 5,
        fail_open: bool = False,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        if threshold < 1 or not cooldown > 0:
            raise ValueError("threshold and cooldown must be positive")
        self.fail_open = fail_open
        self._threshold = threshold
        self._cooldown = cooldown
        self._clock = clock
        self._outages = 0
        self._probe_at = 0.0
        self._lock = threading.Lock()

    @property
    def state(self) -> Literal["closed", "open", "half-open"]:
        if self._outages < self._threshold:
            return "closed"
        return "open" if self._clock() < self._probe_at else "half-open"

    @contextmanager
    def guard(self) -> Iterator[None]:
        """Admits one call, and records how it ends."""
        with self._lock:
            if self.state == "open":
                raise Fault("the circuit breaker is open; nothing was sent", "CIRCUIT_OPEN", is_outage=True)
            # A time instead of a flag, so that a cancelled probe cannot keep the circuit open.
            self._probe_at = self._clock() + self._cooldown
        try:
            yield
        except QuorateError as error:
            self._record(is_outage=error.is_outage)
            raise
        self._record(is_outage=False)

    def _record(self, *, is_outage: bool) -> None:
        with self._lock:
            self._outages = self._outages + 1 if is_outage else 0
            self._probe_at = self._clock() + self._cooldown

"""The bookkeeping of a limiter: its lease, the demand, and the command that is due. It has no I/O, clock or lock."""

import math
from dataclasses import dataclass
from typing import NamedTuple

# A lease is sized to the demand of this span.
WINDOW_SECONDS = 1.0
# A lease costs two commands, so fewer spends than this go singly.
MIN_SPENDS = 4
# No lease is opened or topped up for so long after a failure, or near the end of the budget.
BACKOFF_SECONDS = 0.5
# The most time that is kept for the last report of a lease.
MAX_MARGIN_SECONDS = 0.5
# The most that a request may name.
MAX_AMOUNT = 10**18


@dataclass(frozen=True)
class Open:
    amount: int


@dataclass(frozen=True)
class Report:
    hold_id: int
    used: int
    top_up: int


@dataclass(frozen=True)
class Close:
    hold_id: int
    used: int


@dataclass(frozen=True)
class Grant:
    """The ledger's answer to an `Open` or a `Report`."""

    hold_id: int
    total: int
    ttl: float
    sent_at: float


@dataclass
class _Lease:
    hold_id: int
    total: int = 0
    used: int = 0
    # `used` at the last report.
    reported: int = 0
    # The `used` at which the lease is topped up.
    refill_at: int = 0
    # Infinite if a boundary cuts the lease short.
    renew_at: float = math.inf
    stop_at: float = 0


class _Demand(NamedTuple):
    amount: int = 0
    spends: int = 0


class Balance:
    def __init__(self, ttl: float) -> None:
        self._ttl = ttl
        self._lease: _Lease | None = None
        self._window_end = self._backoff_until = -math.inf
        self._last = self._current = _Demand()

    @property
    def due_at(self) -> float | None:
        """When the lease must be renewed or closed."""
        return min(self._lease.renew_at, self._lease.stop_at) if self._lease else None

    def count_demand(self, amount: int, now: float) -> None:
        self._demand(now)
        self._current = _Demand(min(self._current.amount + amount, MAX_AMOUNT), self._current.spends + 1)

    def take(self, amount: int, now: float) -> bool:
        """Spends from the lease, if it has that much and time left."""
        lease = self._lease
        if not lease or now >= lease.stop_at:
            return False
        if amount > lease.total - lease.used:
            lease.refill_at = 0
            return False
        lease.used += amount
        return True

    def wants_more(self, now: float) -> bool:
        return now >= self._backoff_until and (not self._lease or self._lease.used >= self._lease.refill_at)

    def next(self, now: float) -> Open | Report | Close | None:
        lease, demand, wants_more = self._lease, self._demand(now), self.wants_more(now)
        if not lease:
            return Open(demand.amount) if wants_more and demand.spends >= MIN_SPENDS else None
        renews = now >= lease.renew_at
        if now >= lease.stop_at:
            return self.close()
        if renews and lease.used == lease.reported:
            return self.reset()
        top_up = max(0, demand.amount - (lease.total - lease.used)) if now >= self._backoff_until else 0
        if renews or (wants_more and top_up):
            lease.reported = lease.used
            return Report(lease.hold_id, lease.used, top_up)
        if wants_more:
            # The demand has fallen.
            lease.refill_at = lease.total - demand.amount // 2
        return None

    def close(self) -> Close | None:
        """Nothing more is spent of the lease."""
        lease, self._lease = self._lease, None
        return Close(lease.hold_id, lease.used) if lease else None

    def reset(self) -> Close | None:
        """Closes the lease, and forgets the demand that would open it again."""
        self._last = self._current = _Demand()
        return self.close()

    def back_off(self, now: float) -> None:
        self._backoff_until = now + BACKOFF_SECONDS

    def granted(self, asked: int, grant: Grant, now: float) -> None:
        lease = self._lease = self._lease or _Lease(grant.hold_id)
        added, demand = max(0, grant.total - lease.total), self._demand(now)
        if added < min(asked, demand.amount // max(demand.spends, 1) * MIN_SPENDS):
            self.back_off(now)
        lease.total += added
        lease.refill_at = lease.total - (lease.total - lease.reported) // 2
        lease.renew_at = grant.sent_at + self._ttl / 2 if grant.ttl >= self._ttl else math.inf
        lease.stop_at = grant.sent_at + grant.ttl - min(self._ttl / 4, MAX_MARGIN_SECONDS)

    def _demand(self, now: float) -> _Demand:
        if now >= self._window_end:
            self._last = self._current if now < self._window_end + WINDOW_SECONDS else _Demand()
            self._current, self._window_end = _Demand(), now + WINDOW_SECONDS
        return max(self._last, self._current)

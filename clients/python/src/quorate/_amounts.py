"""Exact amounts and durations, and their conversion from and to the protocol."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Self, TypeVar

from . import v1

Amount = Decimal | int | str
LineMessage = TypeVar("LineMessage", v1.Line, v1.HoldAmount)


@dataclass(frozen=True)
class Line:
    """An amount of a resource at a scope. Text may have a unit, such as "3Gi".

    In the overdraft mode, `amount` is the worst case, and only `minimum` must fit. None stands for the whole amount.
    """

    scope: str
    resource: str
    amount: Decimal | int | str
    minimum: Decimal | int | str | None = None

    def __post_init__(self) -> None:
        _check_exact("amount", self.amount)
        if self.minimum is not None:
            _check_exact("minimum", self.minimum)


def _check_exact(name: str, amount: object) -> None:
    if isinstance(amount, bool) or not isinstance(amount, Amount):
        raise TypeError(f"{name} {amount!r} is not exact: give a Decimal, an int or a str")


def encode_cost(cost: Amount | None, name: str = "cost") -> str:
    if cost is None:
        return ""
    _check_exact(name, cost)
    return f"{cost:f}" if isinstance(cost, Decimal) else str(cost)


def encode_limit(limit: Amount) -> v1.Limit:
    _check_exact("limit", limit)
    if limit == "unlimited":
        return v1.Limit(unlimited=v1.Unlimited())
    if limit == "inherit":
        return v1.Limit(inherit=v1.Inherit())
    return v1.Limit(amount=encode_cost(limit))


def encode(kind: type[LineMessage], lines: Iterable[Line]) -> list[LineMessage]:
    messages = []
    for line in lines:
        if line.minimum is not None:
            raise ValueError(
                f"the line of {line.resource} has a minimum, which needs hold or reserve with overdraft=True"
            )
        messages.append(kind(scope=line.scope, resource=line.resource, amount=str(line.amount)))
    return messages


def encode_with_minimums(lines: Iterable[Line]) -> list[v1.Line]:
    return [
        v1.Line(
            scope=line.scope,
            resource=line.resource,
            amount=str(line.amount),
            minimum=encode_cost(line.minimum, "minimum"),
        )
        for line in lines
    ]


def encode_optional(resources: Sequence[str]) -> list[str]:
    if isinstance(resources, str):
        raise TypeError(f"optional_resources {resources!r}: give a list of names")
    return list(resources)


def milliseconds(seconds: float, name: str = "ttl") -> int:
    if not 0.001 <= seconds < float("inf"):
        raise ValueError(f"{name} {seconds!r}: give a number of seconds, from 0.001")
    return round(seconds * 1000)


def _optional(text: str) -> Decimal | None:
    return Decimal(text) if text else None


@dataclass(frozen=True)
class Usage:
    """The counters of a quota. `limit` and `available` are None if it has no limit of its own.

    `obtainable` is the headroom under the quotas above too, or None if none limits. With `hidden_limit`, it leaves out
    one that the caller may not view. Neither takes part in comparisons.
    """

    used: Decimal
    held: Decimal
    limit: Decimal | None
    available: Decimal | None
    obtainable: Decimal | None = field(default=None, compare=False)
    hidden_limit: bool = field(default=False, compare=False)

    @classmethod
    def decode(cls, counters: v1.Counters | v1.Usage) -> Self:
        limit, available = _optional(counters.effective_limit), _optional(counters.available)
        used, held = Decimal(counters.used), Decimal(counters.held)
        return cls(used, held, limit, available, _optional(counters.obtainable), counters.hidden_limit)


@dataclass(frozen=True)
class Shortage:
    """A quota that blocks a request. Figures are None where they are hidden from a tenant.

    A cap has a `window`, and a label cap a `selector`.
    """

    scope: str
    resource: str
    limit: Decimal | None
    requested: Decimal | None
    shortfall: Decimal | None
    waiting_can_help: bool
    fits_at_ms: int | None
    window: str | None = None
    selector: str | None = None

    @classmethod
    def decode(cls, blocking: v1.Blocking) -> Self:
        return cls(
            blocking.scope,
            blocking.resource,
            _optional(blocking.limit),
            _optional(blocking.requested),
            _optional(blocking.shortfall),
            blocking.waiting_can_help,
            blocking.fits_at_ms or None,
            blocking.window or None,
            blocking.selector or None,
        )

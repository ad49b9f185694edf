"""The asyncio client: turns arguments into messages."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self, TypedDict, Unpack
from weakref import WeakSet

from . import rpc, v1
from ._amounts import (
    Amount,
    Line,
    Usage,
    encode,
    encode_cost,
    encode_limit,
    encode_optional,
    encode_with_minimums,
    milliseconds,
)
from ._breaker import CircuitBreaker
from ._caller import Caller
from ._errors import QuorateError, Rejected
from ._hold import AsyncHold
from ._limiter import AsyncLimiter
from ._method import Method, Request, Response
from ._notice import OnNotice
from ._resolver import Resolver
from ._tracker import Tracker
from ._transport import Options, Transport
from ._watch import AsyncWatch


class Identity(TypedDict, total=False):
    """Makes a command safe to repeat in a later call. Without either, the client makes a request id."""

    key: str
    request_id: str


class Tags(Identity, total=False):
    """Says what a reservation or a spend is for."""

    job: str
    consumer: str
    labels: Mapping[str, str]


class Terms(Tags, total=False):
    """Also the name of a reservation, and its standing in the queue, in a reclaim, beside bookings and in billing."""

    name: str
    priority: int
    preemptible: bool
    confirm_release: bool
    lasting: bool
    defer_cost: bool


@dataclass(frozen=True)
class HoldName:
    """Stands for the id of the live hold that was reserved with `name` in a scope."""

    scope: str
    name: str


class _HoldFields(TypedDict, total=False):
    hold_id: int
    hold_scope: str
    hold_name: str


def _hold_fields(hold: int | HoldName) -> _HoldFields:
    return {"hold_scope": hold.scope, "hold_name": hold.name} if isinstance(hold, HoldName) else {"hold_id": hold}


def _reservation(
    choices: Sequence[Sequence[Line]],
    run_time: float | None,
    cost: Amount | None,
    overdraft: bool,
    minimum_cost: Amount | None,
    optional_resources: Sequence[str],
    terms: Terms,
) -> v1.ReserveRequest:
    if not overdraft and (minimum_cost is not None or optional_resources):
        raise ValueError(f"{'optional_resources' if optional_resources else 'minimum_cost'} needs overdraft=True")
    encoded = [encode_with_minimums(lines) if overdraft else encode(v1.Line, lines) for lines in choices]
    return v1.ReserveRequest(
        lines=encoded[0],
        alternatives=[v1.Alternative(lines=lines) for lines in encoded[1:]],
        mode=v1.MODE_OVERDRAFT if overdraft else None,
        minimum_cost=encode_cost(minimum_cost, "minimum_cost"),
        optional_resources=encode_optional(optional_resources),
        run_ms=None if run_time is None else milliseconds(run_time, "run_time"),
        cost=encode_cost(cost),
        **terms,
    )


class AsyncClient:
    """A client for one event loop. Calls raise `Rejected`, `Fault` or `OutcomeUnknown`. Times are in seconds."""

    def __init__(self, endpoints: str | Sequence[str], **options: Unpack[Options]) -> None:
        self.breaker = options.get("breaker") or CircuitBreaker()
        self._transport = Transport(endpoints, options)
        self._caller = Caller(self._transport)
        self._tracker = Tracker(self._transport, self._caller)
        self._resolver = Resolver(self._caller)
        # Weak, since its task keeps a limiter alive for as long as it has a lease.
        self._leasing: WeakSet[AsyncLimiter] = WeakSet()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object = None, raised: BaseException | None = None, *_: object) -> None:
        try:
            await self.close()
        except QuorateError as error:
            if raised is None:
                raise
            raised.add_note(f"a lease was not closed: {error}")

    async def close(self) -> None:
        """Closes the limiters, waits briefly for holds that are being settled, and closes the connections.

        It raises the first failure of a limiter. Other calls in flight fail.
        """
        # Even after a cancellation, the connections must outlive the leases.
        await asyncio.shield(self._close())

    async def _close(self) -> None:
        errors: list[BaseException] = []
        # Another limiter may open a lease meanwhile.
        while limiters := set(self._leasing):
            results = await asyncio.gather(*(limiter.close() for limiter in limiters), return_exceptions=True)
            errors += filter(None, results)
            self._leasing -= limiters
        await self._resolver.drain()
        await self._transport.close()
        if errors:
            raise errors[0]

    async def call(self, method: Method[Request, Response], request: Request) -> Response:
        """Calls any method of `quorate.rpc`, with failover and retries."""
        with self.breaker.guard():
            self._resolver.hand_back(request)
            return await self._caller.call(method, request)

    async def _reserve_or_release(self, request: v1.ReserveRequest) -> v1.ReserveResponse:
        """Like `call`, but after a cancellation or an unknown outcome the hold is released in the background."""
        with self.breaker.guard():
            return await self._resolver.reserve(request)

    async def reserve(
        self,
        *lines: Line,
        ttl: float | None = None,
        commit: bool = False,
        alternatives: Sequence[Sequence[Line]] = (),
        run_time: float | None = None,
        cost: Amount | None = None,
        overdraft: bool = False,
        minimum_cost: Amount | None = None,
        optional_resources: Sequence[str] = (),
        **tags: Unpack[Terms],
    ) -> v1.ReserveResponse:
        """Takes all lines or none. Nothing renews the hold. `cost` is an estimate of the reported cost.

        The answer's `alternative` is 0 for `lines`, 1 for the first of `alternatives`, and so on. `hold` explains
        `overdraft`, which needs a `ttl`.
        """
        request = _reservation(
            [lines, *alternatives], run_time, cost, overdraft, minimum_cost, optional_resources, tags
        )
        request.commit = commit
        if ttl is not None:
            request.ttl_ms = milliseconds(ttl)
        return await self.call(rpc.Ledger.Reserve, request)

    async def commit(
        self,
        hold_id: int | HoldName,
        *lines: Line,
        close: bool = False,
        force: bool = False,
        actual: bool = False,
        estimated: bool = False,
        cost: Amount | None = None,
        labels: Mapping[str, str] | None = None,
        optional_resources: Sequence[str] = (),
        **identity: Unpack[Identity],
    ) -> v1.CommitResponse:
        """Commits `lines`, or everything, and gives back the rest. `AsyncHold.commit` explains `actual`."""
        amounts = encode(v1.HoldAmount, lines)
        request = v1.CommitRequest(
            lines=amounts, close=close, force=force, actual=actual, labels=labels, **_hold_fields(hold_id), **identity
        )
        request.estimated, request.cost = estimated, encode_cost(cost)
        request.optional_resources.extend(encode_optional(optional_resources))
        return await self.call(rpc.Ledger.Commit, request)

    async def release(self, hold_id: int | HoldName, *lines: Line, **identity: Unpack[Identity]) -> v1.ReleaseResponse:
        """Gives back `lines`, or everything."""
        request = v1.ReleaseRequest(lines=encode(v1.HoldAmount, lines), **_hold_fields(hold_id), **identity)
        return await self.call(rpc.Ledger.Release, request)

    async def renew(self, hold_id: int | HoldName, ttl: float, **identity: Unpack[Identity]) -> v1.RenewResponse:
        """Lets a hold live for `ttl` from now."""
        request = v1.RenewRequest(ttl_ms=milliseconds(ttl), **_hold_fields(hold_id), **identity)
        return await self.call(rpc.Ledger.Renew, request)

    async def consume(
        self,
        *lines: Line,
        force: bool = False,
        cost: Amount | None = None,
        optional_resources: Sequence[str] = (),
        **tags: Unpack[Tags],
    ) -> v1.ConsumeResponse:
        """Spends budgets, and leaves no hold. The reported `cost` is charged without prices, or under a markup.

        A line of one of the `optional_resources` is left out unless a quota on its path limits that resource.
        """
        request = v1.ConsumeRequest(lines=encode(v1.HoldAmount, lines), force=force, cost=encode_cost(cost), **tags)
        request.optional_resources.extend(encode_optional(optional_resources))
        return await self.call(rpc.Ledger.Consume, request)

    async def check(self, *lines: Line, preemptible: bool = False) -> v1.CheckAllocationResponse:
        """Says whether the lines would be granted, and takes nothing."""
        request = v1.CheckAllocationRequest(lines=encode(v1.Line, lines), preemptible=preemptible)
        return await self.call(rpc.Ledger.CheckAllocation, request)

    async def usage(self, scope: str, resource: str) -> Usage:
        """Reads what a scope has used and held, linearizably. Its quota may be that of a scope above."""
        try:
            response = await self.call(rpc.Query.GetQuota, v1.GetQuotaRequest(scope=scope, resource=resource))
        except Rejected as rejected:
            if rejected.reason != "UNKNOWN_QUOTA":
                raise
            below = await self.call(rpc.Query.GetUsage, v1.GetUsageRequest(scope=scope, resource=resource, depth=0))
            if not below.usages:
                raise
            return Usage.decode(below.usages[0])
        return Usage.decode(response.quota.counters)

    async def set_quota(
        self, scope: str, resource: str, limit: Amount, period: str | None = None, **identity: Unpack[Identity]
    ) -> v1.QuotaChangeResponse:
        """Sets the limit of a scope: an amount, "unlimited" or "inherit". The quota's other settings stay.

        A budget resets after each `period`, such as "day" or "month". None keeps the present period, and "" removes it.
        """
        request = v1.SetQuotaRequest(scope=scope, resource=resource, **identity)
        request.policy.limit.CopyFrom(encode_limit(limit))
        request.update_mask.paths.append("limit")
        if period is not None:
            request.policy.period = period
            request.update_mask.paths.append("period")
        return await self.call(rpc.Quotas.SetQuota, request)

    async def standing(self, of: str | Line = "", *, labels: Mapping[str, str] | None = None) -> v1.GetStandingResponse:
        """Says how much a scope can take now, which limit binds, and how to get more.

        The default is the caller's only subtree. For a line, such as a denied one, `quotas[0]` explains its amount,
        or its minimum if it has one.
        """
        request = v1.GetStandingRequest(scope=of.scope if isinstance(of, Line) else of, labels=labels)
        if isinstance(of, Line):
            amount = of.amount if of.minimum is None else of.minimum
            request.resource, request.amount, request.quotas_only = of.resource, str(amount), True
        return await self.call(rpc.Query.GetStanding, request)

    async def standing_link(self, scope: str, *, ttl: float = 900) -> v1.GetStandingLinkResponse:
        """Makes a read-only link to the standing of one scope. Append its `path` to the dashboard's address."""
        request = v1.GetStandingLinkRequest(scope=scope, ttl_ms=milliseconds(ttl))
        return await self.call(rpc.Query.GetStandingLink, request)

    def hold(
        self,
        *lines: Line,
        ttl: float = 60,
        wait: float | None = None,
        alternatives: Sequence[Sequence[Line]] = (),
        run_time: float | None = None,
        on_notice: OnNotice | None = None,
        cost: Amount | None = None,
        overdraft: bool = False,
        minimum_cost: Amount | None = None,
        optional_resources: Sequence[str] = (),
        **tags: Unpack[Terms],
    ) -> AsyncHold:
        """A context manager that reserves, renews and releases.

        It waits in the queue for up to `wait`, for `lines` or else one of `alternatives`. It ends `run_time` after its
        grant. `on_notice` is called for each notice: of a preemption, or of the end of a run time.

        With `overdraft`, it is granted if the minimums of the lines and `minimum_cost` fit. It then holds the full
        amounts and `cost`, even above a limit, until its actual use is committed. A line of one of the
        `optional_resources` is left out unless a quota on its path limits that resource.
        """
        choices = [lines, *alternatives]
        request = _reservation(choices, run_time, cost, overdraft, minimum_cost, optional_resources, tags)
        request.ttl_ms = milliseconds(ttl)
        if wait is not None:
            request.wait_ms = milliseconds(wait, "wait")
        return AsyncHold(self._caller, self.breaker, request, self._tracker, on_notice, choices, self._resolver)

    def limiter(
        self,
        scope: str,
        resource: str,
        *,
        ttl: float = 5,
        job: str = "",
        consumer: str = "",
        labels: Mapping[str, str] | None = None,
    ) -> AsyncLimiter:
        """A context manager that spends a budget locally, from a lease. It sends nothing yet.

        A lock bites within `ttl`, and a longer outage forfeits the lease.
        """
        if not 0.1 <= ttl <= 86_400:
            raise ValueError(f"ttl {ttl!r}: give a number of seconds, from 0.1 to a day")
        request = v1.ReserveRequest(
            lines=[v1.Line(scope=scope, resource=resource, minimum="1")],
            mode=v1.MODE_PARTIAL,
            lease=True,
            ttl_ms=milliseconds(ttl),
            job=job,
            consumer=consumer,
            labels=labels,
        )
        return AsyncLimiter(self._caller, self.breaker, request, self._leasing)

    def watch(
        self,
        *,
        scope: str = "",
        resource: str = "",
        kinds: Sequence[str] = (),
        hold_id: int = 0,
        from_revision: int | None = None,
        epoch_id: int | None = None,
    ) -> AsyncWatch:
        """A context manager that iterates over events, from `from_revision` or else from now."""
        wanted = v1.EventFilter(scope=scope, resource=resource, kinds=kinds, hold_id=hold_id)
        request = v1.WatchRequest(filter=wanted, epoch_id=epoch_id)
        if from_revision is None:
            request.now = True
        else:
            request.from_revision = from_revision
        return AsyncWatch(self._transport, request)

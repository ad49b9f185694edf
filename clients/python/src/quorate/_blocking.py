"""The blocking client. It runs the asyncio one on a background thread, so both behave alike."""

import functools
import inspect
import threading
from collections.abc import Callable, Coroutine, Mapping, Sequence
from decimal import Decimal
from typing import Any, Concatenate, ParamSpec, Self, TypeVar, Unpack

from . import v1
from ._amounts import Line
from ._client import AsyncClient
from ._errors import HoldLost, QuorateError
from ._hold import AsyncHold
from ._limiter import AsyncLimiter
from ._loop import Result, run
from ._method import Method, Request, Response
from ._notice import Notice
from ._transport import Options
from ._watch import AsyncWatch

Parameters = ParamSpec("Parameters")
Inner = TypeVar("Inner")


def _delegate(
    method: Callable[Concatenate[Any, Parameters], Inner], convert: Callable[[Inner], Result]
) -> Callable[Concatenate[Any, Parameters], Result]:
    @functools.wraps(method)
    def delegate(self: Any, /, *args: Parameters.args, **kwargs: Parameters.kwargs) -> Result:
        return convert(method(self._inner, *args, **kwargs))

    return delegate


def _blocking(
    method: Callable[Concatenate[Any, Parameters], Coroutine[Any, Any, Result]],
) -> Callable[Concatenate[Any, Parameters], Result]:
    return _delegate(method, run)


class Hold:
    """The blocking form of `AsyncHold`. It is renewed while its user's thread is busy."""

    def __init__(self, inner: AsyncHold) -> None:
        self._inner = inner
        if callback := inner._on_notice:
            if inspect.iscoroutinefunction(callback):
                raise TypeError("on_notice is a coroutine function, which needs AsyncClient")
            # On the shared loop it would stall renewals, and could not call the client.
            inner._on_notice = lambda notice: threading.Thread(target=callback, args=[notice], daemon=False).start()

    def __enter__(self) -> Self:
        is_first = self._inner._entered_by is None
        try:
            run(self._inner.__aenter__())
        except BaseException as raised:
            if is_first:
                run(self._inner._abandon(raised))
            raise
        return self

    def __exit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        run(self._inner.__aexit__(kind, raised, traceback))

    @property
    def id(self) -> int | None:
        return self._inner.id

    @property
    def granted(self) -> bool:
        return self._inner.granted

    @property
    def outage(self) -> QuorateError | None:
        return self._inner.outage

    @property
    def lost(self) -> HoldLost | None:
        return self._inner.lost

    @property
    def notice(self) -> Notice | None:
        return self._inner.notice

    @property
    def alternative(self) -> int:
        return self._inner.alternative

    @property
    def lines(self) -> tuple[Line, ...]:
        return self._inner.lines

    @property
    def covered(self) -> Mapping[str, Decimal]:
        return self._inner.covered

    @property
    def held_cost(self) -> Decimal | None:
        return self._inner.held_cost

    @property
    def pricing(self) -> v1.Pricing:
        return self._inner.pricing

    extend = _blocking(AsyncHold.extend)
    wait_lost = _blocking(AsyncHold.wait_lost)
    commit = _blocking(AsyncHold.commit)


class Limiter:
    """The blocking form of `AsyncLimiter`. Threads may share it."""

    def __init__(self, inner: AsyncLimiter) -> None:
        self._inner = inner

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        run(self._inner.__aexit__(kind, raised, traceback))

    @property
    def last_error(self) -> Exception | None:
        return self._inner.last_error

    def spend(self, amount: int = 1) -> None:
        """As `AsyncLimiter.spend`. A spend from the lease stays on the caller's thread."""
        if not self._inner._take(amount):
            run(self._inner._spend_singly(amount))

    close = _blocking(AsyncLimiter.close)


class Watch:
    """The blocking form of `AsyncWatch`."""

    def __init__(self, inner: AsyncWatch) -> None:
        self._inner = inner

    def __enter__(self) -> Self:
        run(self._inner.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        run(self._inner.__aexit__())

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> v1.Event:
        if (event := self.next()) is None:
            raise StopIteration
        return event

    @property
    def position(self) -> tuple[int, int]:
        return self._inner.position

    next = _blocking(AsyncWatch.next)


class Client:
    """The blocking form of `AsyncClient`. Threads may share it."""

    def __init__(self, endpoints: str | Sequence[str], **options: Unpack[Options]) -> None:
        self._inner = AsyncClient(endpoints, **options)
        self.breaker = self._inner.breaker

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object = None, raised: BaseException | None = None, *_: object) -> None:
        try:
            self.close()
        except QuorateError as error:
            if raised is None:
                raise
            raised.add_note(f"a lease was not closed: {error}")

    def call(self, method: Method[Request, Response], request: Request) -> Response:
        """Calls any method of `quorate.rpc`, with failover and retries."""
        return run(self._inner.call(method, request))

    close = _blocking(AsyncClient.close)
    reserve = _blocking(AsyncClient.reserve)
    commit = _blocking(AsyncClient.commit)
    release = _blocking(AsyncClient.release)
    renew = _blocking(AsyncClient.renew)
    consume = _blocking(AsyncClient.consume)
    check = _blocking(AsyncClient.check)
    usage = _blocking(AsyncClient.usage)
    set_quota = _blocking(AsyncClient.set_quota)
    standing = _blocking(AsyncClient.standing)
    standing_link = _blocking(AsyncClient.standing_link)
    hold = _delegate(AsyncClient.hold, Hold)
    limiter = _delegate(AsyncClient.limiter, Limiter)
    watch = _delegate(AsyncClient.watch, Watch)

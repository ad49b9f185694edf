"""Client of Quorate, a replicated quota ledger: `Client` for threads, `AsyncClient` for asyncio."""

from . import rpc, v1
from ._amounts import Line, Shortage, Usage
from ._blocking import Client, Hold, Limiter, Watch
from ._breaker import CircuitBreaker
from ._client import AsyncClient, HoldName
from ._errors import Denied, Fault, HoldLost, OutcomeUnknown, QuorateError, Rejected
from ._hold import AsyncHold
from ._limiter import AsyncLimiter
from ._notice import Notice
from ._watch import AsyncWatch

__all__ = [
    "AsyncClient",
    "AsyncHold",
    "AsyncLimiter",
    "AsyncWatch",
    "CircuitBreaker",
    "Client",
    "Denied",
    "Fault",
    "Hold",
    "HoldLost",
    "HoldName",
    "Limiter",
    "Line",
    "Notice",
    "OutcomeUnknown",
    "QuorateError",
    "Rejected",
    "Shortage",
    "Usage",
    "Watch",
    "rpc",
    "v1",
]

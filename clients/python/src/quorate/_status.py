"""Classifies one failed attempt. Knows nothing of earlier attempts."""

from contextlib import suppress
from enum import Enum, auto

from google.protobuf.message import DecodeError
from google.rpc.error_details_pb2 import ErrorInfo, RetryInfo
from google.rpc.status_pb2 import Status
from grpc import StatusCode
from grpc.aio import AioRpcError

from . import v1
from ._errors import Denied, Fault, QuorateError, Rejected

ERROR_DOMAIN = "quorate"
AMBIGUOUS_CODES = {
    StatusCode.UNAVAILABLE,
    StatusCode.DEADLINE_EXCEEDED,
    StatusCode.CANCELLED,
    StatusCode.UNKNOWN,
    StatusCode.INTERNAL,
    StatusCode.DATA_LOSS,
}
UNRECORDED_CODES = {StatusCode.INVALID_ARGUMENT, StatusCode.UNAUTHENTICATED, StatusCode.PERMISSION_DENIED}
UNRECORDED_REASONS = {"REQUEST_ID_EXPIRED", "UPGRADE_REQUIRED", "KEY_REUSED"}


class Kind(Enum):
    NOT_TRIED = auto()  # Had no effect; another attempt may succeed.
    AMBIGUOUS = auto()  # May have taken effect; another attempt may tell.
    REFUSED = auto()  # Had no effect, but says nothing of earlier attempts.
    FOREIGN = auto()  # From a proxy or from gRPC itself; another attempt would end alike.
    FINAL = auto()  # The recorded outcome.


class AttemptError(Exception):
    """A failed attempt, with the error that it means on its own and the pause that the node asks for."""

    def __init__(self, kind: Kind, error: QuorateError, pause: float = 0) -> None:
        super().__init__(error)
        self.kind = kind
        self.error = error
        self.pause = pause


def unavailable(kind: Kind, message: str) -> AttemptError:
    return AttemptError(kind, Fault(message, "UNAVAILABLE", is_outage=True))


def classify(address: str, status: AioRpcError) -> AttemptError:
    info, retry, rejection = ErrorInfo(), RetryInfo(), v1.Rejection()
    details = (status.trailing_metadata() or {}).get("grpc-status-details-bin")
    if isinstance(details, bytes):
        # Unreadable details count as none, which leaves the outcome unknown.
        with suppress(DecodeError):
            for detail in Status.FromString(details).details:
                for target in (info, retry, rejection):
                    detail.Unpack(target)
    code, reason = status.code(), info.reason if info.domain == ERROR_DOMAIN else ""
    message = f"{address}: {code.name}: {status.details()}"
    if reason in ("OVERLOADED", "NOT_TRIED"):
        pause = retry.retry_delay.ToMilliseconds() / 1000
        # Backpressure is no outage, or a client that floods would fail open.
        return AttemptError(Kind.NOT_TRIED, Fault(message, reason, is_outage=reason == "NOT_TRIED"), pause)
    if code in AMBIGUOUS_CODES and reason != "PANICKED":
        return unavailable(Kind.AMBIGUOUS, message)
    if code == StatusCode.UNIMPLEMENTED or reason in ("DISK_NEARLY_FULL", "KEY_TABLE_FULL", "PANICKED"):
        return AttemptError(Kind.REFUSED, Fault(message, reason or code.name))
    if not reason:
        return AttemptError(Kind.FOREIGN, Fault(message, code.name))
    is_recorded = rejection.WhichOneof("reason") and code not in UNRECORDED_CODES and reason not in UNRECORDED_REASONS
    error = (Denied if reason == "DENIED" else Rejected)(
        status.details() or reason, reason, rejection, dict(info.metadata)
    )
    return AttemptError(Kind.FINAL if is_recorded else Kind.REFUSED, error)

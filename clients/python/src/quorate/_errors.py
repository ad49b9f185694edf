"""The three ways in which a call fails, and the loss of a hold. None is a subclass of another."""

from typing import Any

from . import v1
from ._amounts import Shortage


class QuorateError(Exception):
    """`reason` is for programs, and the message for people. `is_outage` says that the cluster was unavailable."""

    def __init__(self, message: str, reason: str = "", *, is_outage: bool = False) -> None:
        super().__init__(message)
        self.reason = reason
        self.is_outage = is_outage


class Rejected(QuorateError):
    """The cluster refused the request or its token. `rejection` and `metadata` have the details."""

    def __init__(
        self,
        message: str,
        reason: str = "",
        rejection: v1.Rejection | None = None,
        metadata: dict[str, str] | None = None,
    ) -> None:
        super().__init__(message, reason)
        self.rejection = rejection or v1.Rejection()
        self.metadata = metadata or {}

    @property
    def replayed(self) -> bool:
        """Whether this is the rejection of an earlier attempt. A denial is replayed only under its request id."""
        return self.metadata.get("replayed") == "true"


class Denied(Rejected):
    """A quota has no room."""

    @property
    def blocking(self) -> list[Shortage]:
        """The quotas without room, from the root down."""
        rejection = self.rejection.part_failed.rejection if self.rejection.HasField("part_failed") else self.rejection
        return [Shortage.decode(blocking) for blocking in rejection.denied.blocking]


class Fault(QuorateError):
    """The call was not served, and changed nothing."""


class OutcomeUnknown(QuorateError):
    """The command may have taken effect, or may yet. To find out, send `request` again: it has its id or key."""

    def __init__(self, message: str, request: Any = None, *, is_outage: bool = False) -> None:
        super().__init__(message, "OUTCOME_UNKNOWN", is_outage=is_outage)
        self.request = request


class HoldLost(QuorateError):
    """A hold ended, or may have, while it was in use."""

"""The description of a unary method."""

from dataclasses import dataclass
from typing import Generic, TypeVar

from google.protobuf.message import Message

Request = TypeVar("Request", bound=Message)
Response = TypeVar("Response", bound=Message)


@dataclass(frozen=True)
class Method(Generic[Request, Response]):
    path: str
    request: type[Request]
    response: type[Response]
    is_read: bool

    @property
    def is_command(self) -> bool:
        """Whether it changes something, under an id that makes a retry safe."""
        return not self.is_read and "request_id" in self.request.DESCRIPTOR.fields_by_name

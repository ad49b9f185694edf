"""The description of a unary method."""

from dataclasses import dataclass
from functools import cached_property
from typing import Any, Generic, TypeVar

from google.protobuf.message import Message

from .v1.options_pb2 import long_running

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

    @cached_property
    def is_long_running(self) -> bool:
        """Whether its work grows with the data, so that one attempt gets all of the call's time."""
        try:
            method = self.request.DESCRIPTOR.file.pool.FindMethodByName(self.path[1:].replace("/", "."))
        except KeyError:
            return False
        options: Any = method.GetOptions()
        return bool(options.Extensions[long_running])

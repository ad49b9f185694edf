"""The cluster version that a request needs. An older node would silently ignore the fields that it does not know."""

from collections.abc import Iterator
from functools import cache
from typing import Any

from google.protobuf.message import Message

from ._errors import Rejected
from .v1.options_pb2 import since, value_since

# The oldest cluster version that this client supports.
OLDEST = 16


def upgrade_required(subject: str, needed: int, version: int) -> Rejected:
    """`version` is 0 for a release that reports none."""
    return Rejected(
        f"{subject} needs cluster version {needed} and the cluster is at {version or 'an older one'}; "
        "when every member runs a release that supports it, run: quorate cluster upgrade",
        "UPGRADE_REQUIRED",
    )


@cache
def _option(descriptor: Any, option: Any) -> int:
    return int(descriptor.GetOptions().Extensions[option])


def newer_fields(message: Message, version: int) -> Iterator[tuple[int, str]]:
    """The version and name of each field, at any depth, that is set and needs more than `version`."""
    for field, value in message.ListFields():
        if (needed := _option(field, since)) > version:
            yield needed, f"{message.DESCRIPTOR.name}.{field.name}"
        for item in value if field.is_repeated else [value]:
            if isinstance(item, Message):
                yield from newer_fields(item, version)
            elif field.enum_type:
                known = field.enum_type.values_by_number.get(item)
                if known and (needed := _option(known, value_since)) > version:
                    yield needed, known.name

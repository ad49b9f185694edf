"""The request fields that an older node would silently ignore."""

from google.protobuf.message import Message

from . import v1

VERSION = 14
NEW_FIELDS: dict[type[Message], set[str]] = {
    v1.CommitRequest: {"actual", "labels"},
    v1.ReserveRequest: {
        "wait_ms",
        "priority",
        "preemptible",
        "confirm_release",
        "lasting",
        "defer_cost",
        "lease",
        "if_unchanged",
    },
    v1.ReportLeaseRequest: {"hold_id", "hold_key"},
    v1.ReleaseRequest: {"if_unchanged"},
    v1.ResizeRequest: {"if_unchanged"},
    v1.ReconcileRequest: {"subkeys", "owner_labels", "skip_invalid"},
    v1.InventoryItem: {"defer_cost"},
    v1.CheckAllocationRequest: {"preemptible"},
    v1.CheckPlacementRequest: {"preemptible"},
    v1.Policy: {"guarantee", "lend", "weight", "notice_ms"},
    v1.ClusterSettings: {"waiter_limit", "backfill_window_ms"},
}


def new_field(message: Message) -> str | None:
    """The first field, at any depth, that is set and needs `VERSION`."""
    for field, value in message.ListFields():
        if field.name in NEW_FIELDS.get(type(message), ()):
            return f"{message.DESCRIPTOR.name}.{field.name}"
        if field.message_type:
            for item in [value] if isinstance(value, Message) else value:
                if isinstance(item, Message) and (name := new_field(item)):
                    return name
    return None

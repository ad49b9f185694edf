"""A request is not sent to a cluster that is too old for it."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from scripted import GRANTED, TIME, ScriptedNode, failure

from quorate import AsyncClient, Line, Rejected, rpc, v1
from quorate._method import Method
from quorate.v1.options_pb2 import since, value_since

LINE = Line("acme", "vcpus", 1)


def future_request() -> Any:
    """The class of a request with a field and an enum value of version 17."""
    file = descriptor_pb2.FileDescriptorProto(name="future.proto", syntax="proto3")
    kinds = file.enum_type.add(name="Kind").value
    kinds.add(name="KIND_UNSPECIFIED", number=0)
    kinds.add(name="KIND_OLD", number=1)
    kinds.add(name="KIND_NEW", number=2).options.Extensions[value_since] = 17
    fields = file.message_type.add(name="Future").field
    fields.add(name="flag", number=901, type="TYPE_BOOL").options.Extensions[since] = 17
    fields.add(name="kind", number=902, type="TYPE_ENUM", type_name=".Kind")
    fields.add(name="parts", number=903, type="TYPE_MESSAGE", type_name=".Future", label="LABEL_REPEATED")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Future"))


@pytest.mark.parametrize(
    "old", [v1.GetTimeResponse(cluster_version=15), v1.GetTimeResponse(), failure("UNIMPLEMENTED")]
)
def test_a_command_is_refused_until_the_cluster_is_upgraded(node: ScriptedNode, old: object) -> None:
    node.answers = {"GetTime": [old, TIME], "Reserve": [GRANTED]}
    with pytest.raises(Rejected, match=r"needs cluster version 16 .* quorate cluster upgrade") as refusal:
        node.client.reserve(LINE)
    assert (refusal.value.reason, node.requests["Reserve"]) == ("UPGRADE_REQUIRED", [])
    node.client.reserve(LINE)
    node.client.reserve(LINE)
    assert len(node.requests["GetTime"]) == 2


def test_reads_and_the_upgrade_are_not_checked(node: ScriptedNode) -> None:
    for method in (rpc.Query.GetQuota, rpc.Cluster.Status, rpc.Cluster.UpgradeCluster):
        node.answers[method.path.rpartition("/")[2]] = [method.response()]
        node.client.call(method, method.request())
    assert node.requests["GetTime"] == []


def test_a_first_batch_asks_once_for_the_time_and_the_version(node: ScriptedNode) -> None:
    node.answers["Batch"] = [v1.BatchResponse()]
    node.client.call(rpc.Ledger.Batch, v1.BatchRequest(commands=[{"reserve": {}}]))
    assert len(node.requests["GetTime"]) == 1


def test_first_commands_share_one_check_that_outlives_a_cancellation(node: ScriptedNode, run_async: Callable) -> None:
    async def work() -> None:
        async with AsyncClient(node.address) as client:
            first, *others = (asyncio.create_task(client.reserve(LINE)) for _ in range(3))
            # This runs after the first step of each task.
            asyncio.get_running_loop().call_soon(first.cancel)
            await asyncio.gather(*others)

    node.answers["Reserve"] = [GRANTED]
    run_async(work())
    assert (len(node.requests["GetTime"]), len(node.requests["Reserve"])) == (1, 2)


@pytest.mark.parametrize("is_read", [False, True])
@pytest.mark.parametrize(("fields", "name"), [({"flag": True}, "Future.flag"), ({"parts": [{"kind": 2}]}, "KIND_NEW")])
def test_a_newer_field_is_sent_only_after_the_upgrade(
    node: ScriptedNode, fields: dict[str, object], name: str, is_read: bool
) -> None:
    request = future_request()
    method = Method("/quorate.v1.Ledger/Reserve", request, v1.ReserveResponse, is_read)
    node.answers = {"GetTime": [TIME], "Reserve": [GRANTED]}
    node.client.call(method, request(kind=1))
    with pytest.raises(Rejected, match=f"{name} needs cluster version 17"):
        node.client.call(method, request(**fields))
    node.answers["GetTime"] = [v1.GetTimeResponse(cluster_version=17)]
    node.client.call(method, request(**fields))
    assert len(node.requests["Reserve"]) == 2

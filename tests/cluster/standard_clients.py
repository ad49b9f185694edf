"""What a user of Python's grpcio does, with no generated code. Run by standard_clients.rs: CASE ADDRESS [PID...]."""

import os
import signal
import sys
import time
import uuid

import grpc
from google.protobuf import descriptor_pool, message_factory
from google.rpc import error_details_pb2
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase
from grpc_status import rpc_status

PATIENCE = 50
GZIP = grpc.Compression.Gzip
Health = health_pb2.HealthCheckResponse


def request_id():
    bits = time.time_ns() // 1_000_000 << 80 | 7 << 76 | 2 << 62 | int.from_bytes(os.urandom(7), "big")
    return str(uuid.UUID(int=bits))


class Node:
    """Calls methods that it knows through reflection alone."""

    def __init__(self, address):
        # By default, headers between 8 and 16 KiB are refused at random.
        options = [("grpc.absolute_max_metadata_size", 8192), ("grpc.enable_http_proxy", 0)]
        self.channel = grpc.insecure_channel(address, options)
        self.database = ProtoReflectionDescriptorDatabase(self.channel)
        self.pool = descriptor_pool.DescriptorPool(self.database)

    def message(self, name):
        return message_factory.GetMessageClass(self.pool.FindMessageTypeByName(name))

    def method(self, name):
        """The callable of "Service/Method", and the class of its request."""
        service, short = name.split("/")
        method = self.pool.FindServiceByName(f"quorate.v1.{service}").methods_by_name[short]
        request, response = self.message(method.input_type.full_name), self.message(method.output_type.full_name)
        kinds = ["stream" if streams else "unary" for streams in (method.client_streaming, method.server_streaming)]
        make = getattr(self.channel, "_".join(kinds))
        return make(f"/quorate.v1.{name}", request.SerializeToString, response.FromString), request

    def command(self, name, compression=None, **fields):
        call, request = self.method(name)
        return call(request(request_id=request_id(), **fields), timeout=PATIENCE, compression=compression)

    def refusal(self, name, **fields):
        """The code, the message, and the details by the names of their types."""
        try:
            self.command(name, **fields)
        except grpc.RpcError as error:
            status = rpc_status.from_call(error)
            assert status is not None and status.message, error
            details = {any.TypeName(): self.message(any.TypeName()).FromString(any.value) for any in status.details}
            return error.code(), status.message, details
        raise AssertionError(f"{name} was not refused")

    def plant(self, scope):
        self.command("Quotas/CreateScope", path=scope)
        self.command("Quotas/SetQuota", scope=scope, resource="vcpus", policy={"limit": {"amount": "4"}})


def lines(scope, amount):
    return [{"scope": scope, "resource": "vcpus", "amount": amount}]


def reflection(node):
    services = set(node.database.get_services())
    for name in ["quorate.v1.Ledger", "grpc.health.v1.Health", "grpc.reflection.v1alpha.ServerReflection"]:
        assert name in services, services
    assert not any("peer" in name for name in services), services
    for name in services:
        assert node.pool.FindServiceByName(name).methods
    for name in ["Status", "ErrorInfo", "QuotaFailure", "BadRequest", "RetryInfo"]:
        ours = node.pool.FindMessageTypeByName(f"google.rpc.{name}")
        assert ours.file.name in (error_details_pb2.DESCRIPTOR.name, "google/rpc/status.proto"), ours.file.name


def statuses(node):
    node.plant("acme")
    code, message, details = node.refusal("Ledger/Reserve", lines=lines("acme", "5"))
    assert code == grpc.StatusCode.RESOURCE_EXHAUSTED and message.startswith("denied: acme"), message
    assert details["google.rpc.ErrorInfo"].reason == "DENIED"
    assert details["google.rpc.QuotaFailure"].violations[0].subject == "acme:vcpus"
    assert details["quorate.v1.Rejection"].denied.blocking[0].shortfall == "1"

    # The largest statuses: many long paths, and characters that take 12 bytes each in a header.
    path = "acme"
    for _ in range(15):
        path += "/" + "x" * 63
        node.plant(path)
    _, _, details = node.refusal("Ledger/Reserve", lines=lines(path, "5"))
    rejection = details["quorate.v1.Rejection"]
    assert len(rejection.denied.blocking) + rejection.omitted == 16
    _, _, details = node.refusal("Quotas/SetQuota", scope=path, resource="vcpus", policy={"limit": {"amount": "9"}})
    assert details["google.rpc.ErrorInfo"].reason == "LIMIT_CONFLICT"
    node.command("Quotas/LockQuota", scope="acme", resource="vcpus", reason="𝄞" * 256)
    _, _, details = node.refusal("Ledger/Reserve", lines=lines(path, "1"))
    assert details["quorate.v1.Rejection"].locked.locks[0].lock.reason == "𝄞" * 256
    code, _, details = node.refusal("Quotas/CreateScope", path="a", labels={"𝄞" * 5000: "𝄞" * 5000})
    assert code == grpc.StatusCode.INVALID_ARGUMENT and details["google.rpc.BadRequest"].field_violations
    rebuild, request = node.method("Query/RebuildProjection")
    error = rebuild.future(request(name="𝄞" * 5000), timeout=PATIENCE).exception()
    assert rpc_status.from_call(error).message, error


def gzip(node):
    node.plant("zip")
    # grpcio compresses only what gets smaller.
    fields = {"lines": lines("zip", "1"), "job": "j" * 63, "consumer": "j" * 63}
    assert node.command("Ledger/Reserve", GZIP, **fields).hold_id
    submit, command = node.method("Ledger/Submit")
    commands = [command(reserve={"request_id": request_id(), **fields}) for _ in range(4)]
    results = submit(iter(commands), timeout=PATIENCE, compression=GZIP)
    assert [result.reason for result in results] == ["", "", "", "DENIED"]
    health = health_pb2_grpc.HealthStub(node.channel)
    assert health.Check(health_pb2.HealthCheckRequest(), timeout=PATIENCE, compression=GZIP).status
    code, message, _ = node.refusal("Ledger/Reserve", compression=GZIP, job="j" * (5 << 20))
    assert code == grpc.StatusCode.INVALID_ARGUMENT and "client.max_message_bytes" in message, message


def pause(node, pid):
    watch, request = node.method("Events/Watch")
    messages = watch(request(now=True), timeout=PATIENCE)
    assert next(messages).HasField("caught_up")
    call, request = node.method("Query/ListQuotas")
    os.kill(pid, signal.SIGSTOP)
    try:
        calls = [call.future(request(), timeout=0.5) for _ in range(300)]
        timed_out = sum(call.code() == grpc.StatusCode.DEADLINE_EXCEEDED for call in calls)
    finally:
        os.kill(pid, signal.SIGCONT)
    assert timed_out > 30, timed_out
    revision = node.command("Quotas/CreateScope", path="later").revision
    assert any(event.revision == revision for message in messages for event in message.events.events)


def watch_health(node):
    """The statuses that follow the first SERVING."""
    watch = health_pb2_grpc.HealthStub(node.channel).Watch(health_pb2.HealthCheckRequest(), timeout=PATIENCE)
    told = (response.status for response in watch)
    assert Health.SERVING in told
    return told


def quorum(node, *others):
    check = health_pb2_grpc.HealthStub(node.channel).Check
    told = watch_health(node)
    for pid in others:
        os.kill(pid, signal.SIGSTOP)
    assert next(told) == Health.NOT_SERVING
    for service in node.database.get_services():
        if service.startswith("quorate."):
            assert check(health_pb2.HealthCheckRequest(service=service), PATIENCE).status == Health.NOT_SERVING
    assert check.future(health_pb2.HealthCheckRequest(service="other"), PATIENCE).code() == grpc.StatusCode.NOT_FOUND
    for pid in others:
        os.kill(pid, signal.SIGCONT)
    assert next(told) == Health.SERVING


def shutdown(node, pid):
    told = watch_health(node)
    os.kill(pid, signal.SIGTERM)
    assert list(told) == [Health.NOT_SERVING]


if __name__ == "__main__":
    case, address, *pids = sys.argv[1:]
    globals()[case](Node(address), *map(int, pids))

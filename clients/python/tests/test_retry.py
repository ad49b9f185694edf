import uuid

import pytest
from scripted import BROKEN, DENIED, GRANTED, PROXY, failure

from quorate import Client, Denied, Fault, Line, OutcomeUnknown, QuorateError, Rejected, rpc, v1

LINE = Line("acme", "vcpus", 1)
OVERLOADED = failure("UNAVAILABLE", "OVERLOADED")
REVOKED = failure("UNAUTHENTICATED", "UNAUTHENTICATED")
EXPIRED = failure("FAILED_PRECONDITION", "REQUEST_ID_EXPIRED", request_id_expired={})


def test_retries_keep_one_id_and_the_next_call_gets_another(node):
    node.answers["Reserve"] = [BROKEN, OVERLOADED, GRANTED]
    request = v1.ReserveRequest()
    for _ in range(2):
        assert node.client.call(rpc.Ledger.Reserve, request) == GRANTED
    first, second, third, other = (uuid.UUID(sent.request_id) for sent in node.requests["Reserve"])
    assert first == second == third != other
    assert first.version == 7


@pytest.mark.parametrize(
    ("answers", "expected"),
    [
        ([BROKEN, DENIED], Denied),
        ([OVERLOADED, REVOKED], Rejected),
        ([BROKEN, REVOKED], OutcomeUnknown),
        ([BROKEN, EXPIRED], OutcomeUnknown),
        ([PROXY], OutcomeUnknown),
        ([lambda _: b"\xff"], OutcomeUnknown),
        ([failure("RESOURCE_EXHAUSTED", "DISK_NEARLY_FULL")], Fault),
        ([failure("INTERNAL", "PANICKED")], Fault),
    ],
)
def test_an_error_accounts_for_every_attempt(node, answers, expected):
    node.answers["Reserve"] = list(answers)
    with pytest.raises(QuorateError) as raised:
        node.client.reserve(LINE)
    assert type(raised.value) is expected
    assert not raised.value.is_outage
    if expected is OutcomeUnknown:
        assert node.requests["Reserve"] == [raised.value.request] * len(answers)


def test_a_read_is_never_unknown(node):
    node.answers["GetQuota"] = [BROKEN, PROXY]
    with pytest.raises(Fault):
        node.client.usage("acme", "vcpus")


def test_a_change_without_an_id_is_sent_once(node):
    node.answers["TakeSnapshot"] = [BROKEN, v1.TakeSnapshotResponse()]
    with pytest.raises(OutcomeUnknown):
        node.client.call(rpc.Cluster.TakeSnapshot, v1.TakeSnapshotRequest())


def test_a_placement_and_a_reconcile_without_repairs_are_retried_as_reads(node):
    for name in ("CheckPlacement", "Reconcile"):
        method = getattr(rpc.Ledger, name)
        node.answers[name] = [BROKEN, method.response(revision=7)]
        assert node.client.call(method, method.request()).revision == 7
    node.answers["Reconcile"] = [BROKEN, v1.ReconcileResponse()]
    with pytest.raises(OutcomeUnknown):
        node.client.call(rpc.Ledger.Reconcile, v1.ReconcileRequest(apply=True))


def test_closing_leaves_a_command_in_flight_unknown(node):
    node.answers["Reserve"] = [lambda _: node.client.close() or b""]
    with pytest.raises(OutcomeUnknown, match="closed"):
        node.client.reserve(LINE)


def test_an_id_of_the_caller_is_never_replaced(client):
    with pytest.raises(Rejected) as raised:
        client.reserve(LINE, request_id="00000000-0001-7000-8000-000000000000")
    assert raised.value.reason == "REQUEST_ID_EXPIRED"


@pytest.mark.parametrize("now_ns", [10**17, 10**19])
def test_a_wrong_clock_is_corrected(cluster, client, monkeypatch, now_ns):
    scope = cluster.scope(vcpus=8)
    # The first command learns the cluster's time anyway.
    client.reserve(Line(scope, "vcpus", 1))
    monkeypatch.setattr("time.time_ns", lambda: now_ns)
    client.reserve(Line(scope, "vcpus", 1))
    assert client.usage(scope, "vcpus").held == 2


def test_each_command_of_a_batch_keeps_an_id_of_its_own(node):
    node.answers = {"Batch": [BROKEN, v1.BatchResponse()]}
    node.client.call(rpc.Ledger.Batch, v1.BatchRequest(commands=[{"reserve": {}}] * 2))
    first, second = node.requests["Batch"]
    assert first == second
    assert len({command.reserve.request_id for command in first.commands}) == 2


def test_overload_is_no_outage_even_if_a_later_attempt_breaks(node):
    node.answers["Reserve"] = [GRANTED, OVERLOADED, BROKEN]
    with Client(node.address, timeout=2) as client:
        client.reserve(LINE)
        with pytest.raises(QuorateError) as raised:
            client.reserve(LINE)
    assert not raised.value.is_outage


def test_a_long_running_read_gets_the_whole_timeout_in_one_attempt(node):
    remaining = []

    def answer(context):
        remaining.append(context.time_remaining())
        return b""

    node.answers.update(GetCostReport=[answer], ListHolds=[answer])
    with Client(node.address, timeout=1000) as client:
        client.call(rpc.Query.GetCostReport, v1.GetCostReportRequest())
        client.call(rpc.Query.ListHolds, v1.ListHoldsRequest())
    assert [seconds > 100 for seconds in remaining] == [True, False]

"""A field that an older node would ignore is not sent to it."""

import pytest

from quorate import Rejected, rpc, v1


@pytest.mark.parametrize(
    ("method", "message", "name"),
    [
        (rpc.Quotas.SetPrice, v1.SetPriceRequest(per_million=True), "SetPriceRequest.per_million"),
        (rpc.Quotas.SetPrice, v1.SetPriceRequest(labels={"model": "large"}), "SetPriceRequest.labels"),
        (rpc.Quotas.SetQuota, v1.SetQuotaRequest(key="k", policy={"caps": ["5/day"]}), "Policy.caps"),
        (rpc.Quotas.DeleteScope, v1.DeleteScopeRequest(if_idle=True), "DeleteScopeRequest.if_idle"),
        (rpc.Auth.RevokeApiKey, v1.RevokeApiKeyRequest(cascade=True), "RevokeApiKeyRequest.cascade"),
        (rpc.Automation.PutAlert, v1.PutAlertRequest(alert={"kind": "ALERT_KIND_BALANCE"}), "ALERT_KIND_BALANCE"),
    ],
)
def test_a_newer_field_is_sent_only_after_the_upgrade(node, method, message, name):
    call = type(message).__name__.removesuffix("Request")
    # The version 13 release reports no version.
    times = [v1.GetTimeResponse(), v1.GetTimeResponse(cluster_version=14)]
    node.answers = {"GetTime": times, call: [v1.ChangeResponse()]}
    with pytest.raises(Rejected, match=f"{name} needs cluster version 14"):
        node.client.call(method, message)
    assert node.requests[call] == []
    node.client.call(method, message)
    assert len(node.requests[call]) == 1

"""Several OIDC issuers, their claims and their token endpoints. tests/http/test_oidc.py has the basics."""

import base64
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import requests
from apiserver import ApiServer
from harness import PATIENCE, call, eventually
from issuer import Issuer, start_issuer
from nodes import Nodes

Start = Callable[[str], Nodes]


def whoami(node: Nodes, token: str, status: int = 200) -> Any:
    return call("GET", f"{node.api}/auth/whoami", headers={"Authorization": f"Bearer {token}"}, status=status).json()


def redeem(node: Nodes, status: int = 200) -> Any:
    grant = {"code": "code", "code_verifier": "verifier", "redirect_uri": f"http://{node.http[1]}/"}
    return call("POST", f"{node.api}/auth/sign-in", grant, status=status).json()


@pytest.mark.gate
def test_no_issuer_has_the_subjects_or_groups_of_another(closed: Start, issuer: Issuer) -> None:
    with start_issuer() as ci, start_issuer() as lab:
        node = closed(issuer.section() + ci.section("oidc_issuers.ci") + lab.section("oidc_issuers.lab"))
        issuers = {"": issuer, "/ci": ci, "/lab": lab}
        for name in issuers:
            node.run("auth", "grant", f"oidc{name}:ann", "viewer", "acme")
            node.run("auth", "grant", f"group{name}:ml", "manager" if name == "/ci" else "viewer", "acme")
        for name, one in issuers.items():
            ann = one.token("ann", groups=["ml"])
            assert [grant["principal"] for grant in whoami(node, ann)["grants"]] == [
                f"oidc{name}:ann",
                f"group{name}:ml",
            ]
            node.run("scope", "create", "acme/new", "--token", ann, code=0 if one is ci else 6)
            for prefix in "ci:", "/ci:", "oidc/ci:", "group/ci:", "oidc:", "group:":
                assert not whoami(node, one.token(f"{prefix}ann", groups=[f"{prefix}ml"]))["grants"]
            for other in set(issuers.values()) - {one}:
                assert "not signed" in whoami(node, one.token("ann", iss=other.url), 401)["detail"]
        node.kill()
        node.start()
        node.run("scope", "delete", "acme/new", "--token", ci.token("bob", groups=["ml"]))


def test_a_service_account_of_a_real_api_server_signs_in(
    closed: Start, apiserver: ApiServer, issuer: Issuer, tmp_path: Path
) -> None:
    apiserver.call("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "trainer"}})
    path = tmp_path / "token"
    path.write_text(apiserver.token_of("default", "trainer"))
    keys = {"ca": apiserver.authority.path, "discovery_token_file": path, "groups_claim": "kubernetes.io.namespace"}
    node = closed(issuer.section() + issuer.section("oidc_issuers.k8s", issuer=apiserver.url, **keys))
    node.run("auth", "grant", "group/k8s:default", "viewer", "acme")
    identity = eventually(whoami, node, apiserver.token_of("default", "trainer", "quorate"))
    assert (identity["principal"], identity["groups"]) == (
        "oidc/k8s:system:serviceaccount:default:trainer",
        ["default"],
    )
    assert "another audience" in whoami(node, path.read_text(), 401)["detail"]


def test_a_refused_discovery_token_stops_one_issuer_until_it_is_replaced(
    closed: Start, issuer: Issuer, tmp_path: Path
) -> None:
    with start_issuer() as ci:
        ci.authorization = "Bearer new"
        (tmp_path / "token").write_text("old")
        node = closed(issuer.section() + ci.section("oidc_issuers.ci", discovery_token_file="../token"))
        assert "wrong bearer" in whoami(node, ci.token("job"), 503)["detail"]
        assert "[oidc_issuers.ci]" in node.run("cluster", "status").stderr
        whoami(node, issuer.token("ann"))
        (tmp_path / "token").write_text("new\n")
        eventually(whoami, node, ci.token("job"))


def test_bad_sections_are_explained(issuer: Issuer, tmp_path: Path) -> None:
    config = issuer.section() + issuer.section('oidc_issuers."a:b"', client_id="web", audience="", jwks_uri="keys")
    with ExitStack() as stack:
        told = Nodes(tmp_path, 1, config, stack).run("start", "--config", tmp_path / "node1.toml", code=None).stderr
    for problem in " needs a name", ".issuer is also", ".client_id belongs", ".audience is", ".jwks_uri must":
        assert f"oidc_issuers.a:b{problem}" in told


def test_claims_may_be_nested_and_whoami_lists_all_groups(closed: Start, issuer: Issuer) -> None:
    node = closed(issuer.section(groups_claim="realm_access.roles"))
    node.run("auth", "grant", "group:ml", "viewer", "acme")
    claims: dict[str, Any] = {"realm_access": {"roles": ["ml", "chess"]}}
    identity = whoami(node, token := issuer.token("ann", **claims))
    assert (identity["groups"], identity["token_groups"]) == (["ml"], ["ml", "chess"])
    assert "ml, chess" in node.run("auth", "whoami", "--token", token).stdout
    claims["realm_access.roles"] = "top"
    assert whoami(node, issuer.token("ann", **claims))["token_groups"] == ["top"]


@pytest.mark.parametrize(("keys", "status"), [({}, 401), ({"require_email_verified": False}, 200)])
def test_email_verified_may_be_absent_by_a_setting_but_never_false(
    closed: Start, issuer: Issuer, keys: Any, status: int
) -> None:
    node = closed(issuer.section(subject_claim="email", **keys))
    whoami(node, issuer.token("1", email="ann@example.org"), status)
    for verified, expected in (True, 200), ("true", 200), (False, 401), ("false", 401):
        whoami(node, issuer.token("1", email="ann@example.org", email_verified=verified), expected)


def test_a_group_overage_is_reported(closed: Start, issuer: Issuer) -> None:
    node = closed(issuer.section())
    for token in issuer.token("ann", _claim_names={"groups": "src1"}), issuer.token("ann", hasgroups=True):
        assert "group overage" in node.run("auth", "whoami", "--token", token).stdout
    assert whoami(node, issuer.token("ann"))["warnings"] == []


def test_a_token_of_over_32_kib_works_over_grpc_rest_and_websocket(closed: Start, issuer: Issuer) -> None:
    node, groups = closed(issuer.section()), [str(uuid.uuid4()) for _ in range(900)]
    token = issuer.token("ann", groups=groups)
    assert len(token) > 32 << 10
    node.run("auth", "grant", f"group:{groups[-1]}", "manager", "acme")
    node.run("scope", "create", "acme/ml", "--token", token)
    assert whoami(node, token)["token_groups"] == groups
    headers = {
        "Connection": "Upgrade",
        "Upgrade": "websocket",
        "Sec-WebSocket-Version": "13",
        "Sec-WebSocket-Key": base64.b64encode(bytes(16)).decode(),
        "Sec-WebSocket-Protocol": f"quorate, bearer.{token}",
    }
    with requests.get(f"{node.api}/quotas/live", headers=headers, stream=True, timeout=PATIENCE) as live:
        assert live.status_code == 101
    assert "48 KiB" in whoami(node, issuer.token("ann", groups=groups + groups[:100]), 401)["detail"]


@pytest.mark.parametrize(
    ("method", "authorization", "fields"),
    [
        ("none", None, {"client_id": "web"}),
        ("client_secret_basic", "Basic " + base64.b64encode(b"web:a%2Bb").decode(), {}),
        ("client_secret_post", None, {"client_id": "web", "client_secret": "a+b"}),
    ],
)
def test_the_token_request_names_the_client_once(
    closed: Start, issuer: Issuer, tmp_path: Path, method: str, authorization: str | None, fields: Any
) -> None:
    issuer.discovery["token_endpoint_auth_methods_supported"] = [method]
    (tmp_path / "secret").write_text("a+b\n")
    keys = {} if method == "none" else {"client_secret_file": "../secret"}
    assert redeem(closed(issuer.section(client_id="web", **keys)))["token"] == "issued"
    ((header, form),) = issuer.token_requests
    assert (header, {key: form[key] for key in form if key.startswith("client")}) == (authorization, fields)


def test_the_error_of_the_provider_is_shown_and_its_outage_is_no_rejection(closed: Start, issuer: Issuer) -> None:
    node = closed(issuer.section(client_id="web"))
    issuer.token_answer = 400, {"error": "invalid_grant", "error_description": "the code\nhas expired"}
    assert "invalid_grant: the code has expired" in redeem(node, 401)["detail"]
    issuer.token_answer = 502, "down"
    assert redeem(node, 503)["reason"] == "PROVIDER_UNAVAILABLE"


def test_a_provider_may_be_slow(closed: Start, issuer: Issuer) -> None:
    issuer.delay_seconds = {"/keys": 4, "/token": 10}
    node = closed(issuer.section(client_id="web"))
    eventually(whoami, node, issuer.token("ann"))
    redeem(node)

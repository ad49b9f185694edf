"""The rate limit service, through a real Envoy."""

import base64
import hashlib
import json
import re
import shlex
import threading
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import pytest
import requests
import yaml
from envoy import ESTIMATE, RULES, Envoy, budget, outcome, start_envoy, used
from guide import blocks, run_guide, run_script
from harness import PATIENCE, PROGRAM, ROOT, eventually
from nodes import Nodes, execute, isolated_env, start_nodes

GUIDE = "docs/integrations/envoy.md"


def rule(meter: str, tree: str, more: str = "", resource: str = "api_calls") -> str:
    return (
        f'[[envoy.rules]]\ndomain = "edge"\ndescriptor = ["meter={meter}", "tenant"]\n'
        f'scope = "{tree}/{{tenant}}"\nresource = "{resource}"\n{more}\n'
    )


MORE_RULES = (
    rule("other", "other")
    + rule("trial", "other", "shadow = true")
    + rule("guests", "api", 'fallback_scope = "other/guests"')
    + rule("capacity", "api", resource="vcpus")
)


def descriptor(meter: str, **addend: Any) -> dict[str, Any]:
    actions = [
        {"generic_key": {"descriptor_key": "meter", "descriptor_value": meter}},
        {"request_headers": {"descriptor_key": "tenant", "header_name": "x-tenant"}},
    ]
    return {"actions": actions, "hits_addend": {"format": "%REQ(x-hits)%"} | addend}


def add_routes(envoy: Envoy) -> None:
    for name in ["calls", "guests", "capacity", "unruled", "calls-other", "calls-trial", "calls-calls"]:
        envoy.add_route(f"/{name}", *map(descriptor, name.split("-")))
    envoy.add_route("/refund", descriptor("calls", is_negative_hits=True))


@pytest.fixture(scope="module")
def ledger(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    with start_nodes(tmp_path_factory.mktemp("envoy"), config=RULES + MORE_RULES) as nodes:
        nodes.run("scope", "create", "api")
        nodes.run("scope", "create", "other")
        nodes.run("resource", "register", "llm_tokens", "--unit", "token", "--kind", "budget")
        yield nodes


@pytest.fixture(scope="module")
def envoy(ledger: Nodes) -> Iterator[Envoy]:
    with start_envoy(ledger, add_routes) as started:
        yield started


def counted(nodes: Nodes, metric: str, outcome: str = r"\w+") -> int:
    text = requests.get(f"http://{nodes.http[1]}/metrics", timeout=PATIENCE).text
    return sum(map(int, re.findall(rf'quorate_{metric}_total{{outcome="{outcome}"}} (\d+)', text)))


def entries(meter: str, tenant: str, **more: Any) -> dict[str, Any]:
    pairs = [{"key": "meter", "value": meter}, {"key": "tenant", "value": tenant}]
    return {"entries": [{k: base64.b64encode(v.encode()).decode() for k, v in pair.items()} for pair in pairs]} | more


def call(nodes: Nodes, *descriptors: dict[str, Any], **more: Any) -> list[str]:
    """Without Envoy, for what it does not send or show: the overall code, then that of each status."""
    command = ["grpcurl", "-plaintext", "-import-path", ROOT / "proto", "-proto", "envoy/rate_limit.proto", "-d", "@"]
    command += [nodes.grpc[1], "envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"]
    request = json.dumps({"domain": "edge", "descriptors": descriptors} | more)
    answer = json.loads(execute(command, nodes.env, stdin=request).stdout)
    codes = [answer["overallCode"], *(status["code"] for status in answer.get("statuses", []))]
    return [code.removeprefix("CODE_") for code in codes]


@pytest.mark.gate
def test_the_guide_works(tmp_path: Path) -> None:
    with start_nodes(tmp_path / "node", config=RULES) as nodes, ExitStack() as stack:
        envoy = Envoy(nodes, stack)
        replace = {"deploy/envoy/envoy.yaml": str(envoy.write()), "127.0.0.1:10000": envoy.address}
        output = run_guide(GUIDE, nodes.env, tmp_path, replace=replace)
    assert "x-ratelimit-remaining: 59" in output
    assert output.split()[-4:] == ["59", "200", "40", "429"]


def test_of_100_racing_requests_against_a_budget_of_60_exactly_60_pass(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/race", "60")
    commands, denied = counted(ledger, "commands"), counted(ledger, "envoy_requests", "denied")
    with ThreadPoolExecutor(16) as pool:
        assert Counter(pool.map(envoy.ask, ["race"] * 100)) == {200: 60, "DENIED": 40}
    assert used(ledger, "api/race") == 60
    assert counted(ledger, "commands") == commands + 100
    assert counted(ledger, "envoy_requests", "denied") == denied + 40


def test_headers_show_the_tightest_limit_and_its_reset(ledger: Nodes, envoy: Envoy) -> None:
    anchor = f"{datetime.now(UTC) - timedelta(hours=4):%FT%TZ}"
    budget(ledger, "api/daily", f"2 --period day --anchor {anchor} --rate 50/1s")
    budget(ledger, "api/hourly", "50 --rate 2/1h")
    for tenant, window, reset in [("daily", 86_400, 72_000), ("hourly", 3_600, 1_800)]:
        first, _, denied = (envoy.get(tenant).headers for _ in range(3))
        assert first["x-ratelimit-limit"] == f"2, 2;w={window}"
        assert (first["x-ratelimit-remaining"], denied["x-ratelimit-remaining"]) == ("1", "0")
        for seconds in [first["x-ratelimit-reset"], denied["x-ratelimit-reset"], denied["retry-after"]]:
            assert int(seconds) == pytest.approx(reset, abs=600)
    budget(ledger, "api/vast", "10000000000")
    assert envoy.get("vast").headers["x-ratelimit-remaining"] == str(2**32 - 1)


def test_headers_show_a_cap(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/capped", "50 --cap 2/year")
    first, _, denied = (envoy.get("capped").headers for _ in range(3))
    assert (first["x-ratelimit-limit"], first["x-ratelimit-remaining"]) == (f"2, 2;w={365 * 86_400}", "1")
    assert (denied["quorate-denial"], denied["x-ratelimit-remaining"]) == ("DENIED", "0")
    now = datetime.now(UTC)
    reset = (datetime(now.year + 1, 1, 1, tzinfo=UTC) - now).total_seconds()
    for seconds in [first["x-ratelimit-reset"], denied["x-ratelimit-reset"], denied["retry-after"]]:
        assert int(seconds) == pytest.approx(reset, abs=600)
    budget(ledger, "other/capped", "9")
    assert call(ledger, entries("other", "capped"), entries("calls", "capped")) == ["OVER_LIMIT", "OK", "OVER_LIMIT"]


def test_a_bad_value_is_denied_without_a_command(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/team", "9")
    budget(ledger, "api/team/ann", "9")
    commands = counted(ledger, "commands")
    for value in ["team/ann", "team/", "../api/team", "..", "a\tb", "x" * 30_000]:
        assert envoy.ask(value) == "MALFORMED", value
    for value in ["nobody", "Team", "team%2Fann", "{meter}"]:
        assert envoy.ask(value) == "UNKNOWN_SCOPE", value
    assert envoy.get(b"team\xff").status == 429
    assert counted(ledger, "commands") == commands


def test_a_request_without_the_header_is_limited_too(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/anonymous", "1")
    assert [envoy.ask(None), envoy.ask(None), envoy.ask(None, "/llm/")] == [200, "DENIED", "NO_RULE"]
    assert envoy.get("").status == 429


def test_every_rejection_is_over_limit(ledger: Nodes, envoy: Envoy) -> None:
    ledger.run("scope", "create", "api/bare")
    assert envoy.ask("bare") == "UNKNOWN_QUOTA"
    budget(ledger, "api/odd", "9")
    assert envoy.ask("odd", "/unruled") == "NO_RULE"
    assert envoy.ask("odd", "/capacity") == "MALFORMED"
    assert call(ledger) == ["OVER_LIMIT"]
    assert call(ledger, *[entries("calls", "odd")] * 65)[0] == "OVER_LIMIT"
    assert call(ledger, entries("calls", "odd"), domain="mesh")[0] == "OVER_LIMIT"
    assert call(ledger, entries("calls", "odd", hits_addend={"value": str(2**64 - 1)}))[0] == "OVER_LIMIT"
    ledger.run("quota", "lock", "api/odd", "api_calls", "--reason", "unpaid")
    assert envoy.ask("odd") == envoy.ask("odd", "/calls", 0) == "LOCKED"
    assert used(ledger, "api/odd") == 0


def test_strangers_share_the_fallback_scope(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "other/guests", "2")
    budget(ledger, "api/member", "1")
    answers = [envoy.ask(tenant, "/guests") for tenant in ["member", "member", "one", "..", "three"]]
    assert answers == [200, "DENIED", 200, 200, "DENIED"]


def test_hits_are_spent_checked_and_refunded(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/hits", "10")
    assert [envoy.ask("hits", "/calls", hits) for hits in [9, 2, 0, 1, 0]] == [200, "DENIED", 200, 200, "DENIED"]
    assert [envoy.ask("hits", "/refund", hits) for hits in [0, 11, 9]] == [200, "REFUND_TOO_LARGE", 200]
    assert used(ledger, "api/hits") == 1
    own = entries("calls", "hits", hits_addend={"value": 2})
    assert call(ledger, entries("calls", "hits"), own, hits_addend=5) == ["OK"] * 3
    assert used(ledger, "api/hits") == 8


def test_descriptors_are_charged_all_or_none(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/both", "9")
    budget(ledger, "other/both", "1")
    assert [envoy.ask("both", "/calls-other") for _ in range(2)] == [200, "DENIED"]
    for meter in ["other", "unruled"]:
        assert call(ledger, entries("calls", "both"), entries(meter, "both")) == ["OVER_LIMIT", "OK", "OVER_LIMIT"]
    assert envoy.ask("both", "/calls-calls") == 200
    assert used(ledger, "api/both") == 3


def test_a_shadow_rule_never_denies_and_lifts_no_other_limit(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/trial", "4")
    assert envoy.ask("trial", "/calls-trial") == 200
    budget(ledger, "other/trial", "1")
    assert envoy.get("trial", "/calls-trial").headers["x-ratelimit-remaining"] == "2"
    assert [envoy.ask("trial", "/calls-trial") for _ in range(3)] == [200, 200, "DENIED"]
    assert (used(ledger, "api/trial"), used(ledger, "other/trial")) == (4, 1)
    assert counted(ledger, "envoy_requests", "shadow_denied") == 3


def test_a_shadow_quota_is_charged_and_not_shown(ledger: Nodes, envoy: Envoy) -> None:
    budget(ledger, "api/watched", "1 --enforcement shadow")
    response = envoy.get("watched", "/calls", 5)
    assert (response.status, response.headers["x-ratelimit-limit"]) == (200, None)
    assert used(ledger, "api/watched") == 5


def token_in(text: str) -> str:
    return re.findall(r"qrt_[0-9a-f]{64}", text)[0]


def closed_node(directory: Path, config: str, stack: ExitStack) -> Nodes:
    prod = directory / "prod"
    execute([PROGRAM, "cluster", "new", "--nodes", "127.0.0.1", "-o", prod], isolated_env(directory))
    first = re.findall(r"(?m)^first_token_hash.*", (prod / "node1/quorate.toml").read_text())[0]
    tls = '[tls]\ncertificate = "prod/node1/node.pem"\nkey = "prod/node1/node.key"\npeers = "off"\n'
    nodes = Nodes(directory, 1, f"[auth]\n{first}\n{tls}{config}", stack)
    nodes.env |= {"QUORATE_TOKEN": token_in((prod / "admin.toml").read_text()), "QUORATE_CA_CERT": f"{prod}/ca.pem"}
    nodes.start()
    nodes.run("cluster", "init")
    return nodes


def closed_envoy(nodes: Nodes, token: str) -> Envoy:
    def close(envoy: Envoy) -> None:
        _, metadata, tls = blocks(GUIDE, "closed")
        add_routes(envoy)
        envoy.add_route("/clients", *yaml.safe_load(blocks(GUIDE, "clients")[2]))
        envoy.filter["rate_limit_service"]["grpc_service"] |= yaml.safe_load(metadata.replace("TOKEN", token))
        envoy.cluster |= yaml.safe_load(tls.replace("prod", str(nodes.directory / "prod")))
        llm = next(route for route in envoy.routes if route["match"] == {"prefix": "/llm/"})
        hasty = {"match": {"prefix": "/llm/hasty/"}, "route": llm["route"] | {"timeout": "0.1s"}}
        envoy.routes.insert(0, llm | hasty)

    return nodes.stack.enter_context(start_envoy(nodes, close))


def test_an_llm_call_pays_its_estimate_unless_the_backend_reports_a_count(tmp_path: Path) -> None:
    def charged(tokens: int) -> None:
        assert used(nodes, "api/acme", "llm_tokens") == tokens

    with ExitStack() as stack:
        nodes = closed_node(tmp_path, RULES, stack)
        nodes.run("scope", "create", "api")
        budget(nodes, "api/acme", "8")
        run_guide(GUIDE, nodes.env, tmp_path, "tokens")
        envoy = closed_envoy(nodes, token_in(run_guide(GUIDE, nodes.env, tmp_path, "least")))
        with closing(HTTPConnection(envoy.address, timeout=PATIENCE)) as impatient:
            impatient.request("GET", "/llm/hang", headers={"x-tenant": "acme"})
            eventually(charged, ESTIMATE)
        assert [envoy.ask("acme", f"/llm/{ending}") for ending in ["hasty/hang", "stream", "many"]] == [504, 200, 200]
        total = 4 * ESTIMATE
        for tokens in [600, 0, ESTIMATE, 1700]:
            assert envoy.ask("acme", f"/llm/{tokens}") == 200
            total += tokens
            eventually(charged, total)
        assert envoy.ask("acme", "/llm/1") == "DENIED", "api_calls is exhausted"
        nodes.run("quota", "set", "api/acme", "api_calls", "99")
        nodes.run("quota", "set", "api/acme", "llm_tokens", str(total + 4 * ESTIMATE - 1), "--period", "month")
        with ThreadPoolExecutor(10) as pool:
            assert Counter(pool.map(envoy.ask, ["acme"] * 10, ["//llm/stream"] * 10)) == {200: 3, "DENIED": 7}
        nodes.run("quota", "set", "api/acme", "llm_tokens", str(total + 4 * ESTIMATE), "--period", "month")
        assert envoy.ask("acme", "/llm/5000") == 200
        eventually(charged, total + 3 * ESTIMATE + 5000)
        assert used(nodes, "api/acme") == 12


AUTO_CREATE = 'auto_create = true\nnaming = "plain"\n'


def spender(nodes: Nodes, scope: str = "/") -> Envoy:
    nodes.run("auth", "role", "put", "spender", "reserve")
    key = nodes.run("auth", "key", "create", "envoy", "--role", "spender", "--scope", scope)
    return closed_envoy(nodes, token_in(key.stdout))


def auto_create(nodes: Nodes, parent: str, cap: int, **policy: Any) -> None:
    plan = {
        "templates": [{"name": parent, "quotas": [{"resource": "api_calls", "policy": policy}]}],
        "scopes": [{"path": parent}],
        "rules": [{"scope": parent, "name": "default", "pattern": "*", "template": parent, "auto_create": cap}],
    }
    (path := nodes.directory / "plan.yaml").write_text(yaml.safe_dump(plan))
    nodes.run("apply", "-f", path)


def verified_events(nodes: Nodes) -> str:
    nodes.run("events", "export", "-o", path := nodes.directory / "events.jsonl")
    nodes.run("verify", path)
    return path.read_text()


def children(nodes: Nodes, parent: str) -> set[str]:
    listing = nodes.run("--output", "json", "scope", "list", parent).stdout
    return set(re.findall(rf'"path": ?"{parent}/([^"]+)"', listing))


def test_each_address_and_each_key_gets_its_own_limit(tmp_path: Path) -> None:
    def ask(address: str, key: str | None = None) -> int | str:
        return outcome(envoy.send("/clients", {"x-forwarded-for": address} | ({"x-api-key": key} if key else {})))

    rules, commands, _ = blocks(GUIDE, "clients")
    with ExitStack() as stack:
        nodes = closed_node(tmp_path, rules + rule("calls", "api/addresses", 'naming = "ip"'), stack)
        run_script(commands, nodes.env, tmp_path)
        plan = (ROOT / "deploy/envoy/clients.yaml").read_text()
        (tmp_path / "small.yaml").write_text(re.sub(r"rate: \w+/\w+", "rate: 2/24h", plan))
        nodes.run("apply", "-f", tmp_path / "small.yaml")
        envoy = spender(nodes, "api")
        assert list(map(ask, ["192.0.2.1", "::ffff:192.0.2.1", "192.0.2.1"])) == [200, 200, "DENIED"]
        assert [ask(f"2001:db8:0:1::{host}") for host in "abc"] == [200, 200, "DENIED"]
        keys = ["sk-secret/one", "sk-secret" + "x" * 4000]
        addresses = ["192.0.2.2", "192.0.2.3", "2001:db8:0:2::"]
        assert [ask(address, keys[0]) for address in addresses] == [200, 200, "DENIED"]
        assert ask(addresses[2], keys[1]) == 200
        assert used(nodes, f"api/addresses/{addresses[2]}") == 1
        assert [envoy.ask("192.0.2.9"), envoy.ask("sk-secret")] == ["UNKNOWN_SCOPE", "MALFORMED"]
        assert children(nodes, "api/addresses") == {"192.0.2.1", "2001:db8:0:1::", *addresses}
        assert children(nodes, "api/keys") == {hashlib.sha256(key.encode()).hexdigest()[:32] for key in keys}
        events = verified_events(nodes)
        assert "api/keys/" in events
        assert "sk-secret" not in events + (tmp_path / "node1.log").read_text()


def test_racing_requests_create_scopes_in_two_trees_up_to_the_cap(tmp_path: Path) -> None:
    rules = rule("calls", "api", AUTO_CREATE) + rule("other", "other", AUTO_CREATE)
    with ExitStack() as stack, ThreadPoolExecutor(12) as pool:
        nodes = closed_node(tmp_path, rules + rule("guests", "api", AUTO_CREATE + 'fallback_scope = "guests"'), stack)
        budget(nodes, "guests", "1")
        envoy = spender(nodes)
        assert envoy.ask("ann") == "UNKNOWN_SCOPE"
        auto_create(nodes, "api", 4, limit=5)
        auto_create(nodes, "other", 99, limit=9)
        assert (envoy.ask("ann", "/calls", 0), children(nodes, "api")) == (200, set())
        paths = ["/calls-other"] * 12
        assert Counter(pool.map(envoy.ask, ["ann"] * 12, paths)) == {200: 5, "DENIED": 7}
        assert Counter(pool.map(envoy.ask, "abcdefghijkl", paths)) == {200: 3, "AUTO_CREATE_LIMIT": 9}
        assert children(nodes, "api") == children(nodes, "other")
        events = nodes.json_lines("events", "list", "--limit", "1000")
        assert (envoy.ask("late"), nodes.json_lines("events", "list", "--limit", "1000")) == (
            "AUTO_CREATE_LIMIT",
            events,
        )
        assert [envoy.ask(name, "/guests") for name in ["late", "later"]] == [200, "DENIED"]
        verified_events(nodes)


def test_idle_scopes_are_deleted_and_no_limit_is_reset(tmp_path: Path) -> None:
    def only_kept() -> None:
        assert children(nodes, "api") == {*kept, "guests", "fixed"}

    kept = {
        "label": "scope update {} --label tier=pro",
        "quota": "quota set {} api_calls 5",
        "lock": "quota lock {} api_calls --reason abuse",
        "hold": "reserve {}:api_calls=1",
        "credit": "credit add {} api_calls 5 --name gift",
        "price": "price set api_calls 1 --scope {}",
        "billed": "consume {}:cost_usd=1",
        "grant": "auth key create owner --role viewer --scope {}",
    }
    rules = rule("calls", "api", AUTO_CREATE + 'fallback_scope = "api/guests"') + rule("other", "other", AUTO_CREATE)
    rules += rule("trial", "api").replace("{tenant}", "fixed")
    with ExitStack() as stack:
        nodes = closed_node(tmp_path, "[envoy]\nidle_timeout_ms = 100\n" + rules, stack)
        auto_create(nodes, "api", 0, limit=9)
        nodes.run("quota", "set", "api", "cost_usd", "unlimited")
        for name in [*kept, "guests", "fixed"]:
            nodes.run("scope", "create", f"api/{name}")
        for name, command in kept.items():
            nodes.run(*command.format(f"api/{name}").split())
        auto_create(nodes, "api", 999, limit="unlimited", rate="100/1s")
        auto_create(nodes, "other", 9, limit="unlimited", rate="1/24h")
        envoy = spender(nodes)
        assert envoy.ask("slow", "/calls-other") == 200
        for _ in range(2):
            assert {envoy.ask(f"visitor{number}") for number in range(70)} == {200}
            eventually(only_kept)
        assert envoy.ask("slow", "/calls-other") == "DENIED"
        assert "token bucket" in nodes.run("scope", "delete", "other/slow", "--if-idle", code=None).stderr
        nodes.run("quota", "set", "api", "api_calls", "unlimited")
        assert used(nodes, "api") == 141
        verified_events(nodes)


def test_a_cap_keeps_a_scope_from_being_idle(ledger: Nodes) -> None:
    auto_create(ledger, "capped", 9, limit="unlimited", caps=["5/year"])
    ledger.run("consume", "capped/ann:api_calls=1")
    assert "still counts" in ledger.run("scope", "delete", "capped/ann", "--if-idle", code=None).stderr
    ledger.run("refund", "capped/ann:api_calls=1")
    ledger.run("scope", "delete", "capped/ann", "--if-idle")


def test_a_closed_cluster_confines_envoy_to_its_grant(tmp_path: Path) -> None:
    create_key = blocks(GUIDE, "closed")[0]
    with ExitStack() as stack:
        nodes = closed_node(tmp_path, "[envoy]\nallow_unmatched = true\n" + RULES + MORE_RULES, stack)
        budget(nodes, "api", "unlimited --rate 2/1h")
        budget(nodes, "api/acme", "9")
        budget(nodes, "api/rival", "9")
        token = token_in(nodes.run(*shlex.split(create_key.replace("--scope api", "--scope api/acme"))[1:]).stdout)
        envoy = closed_envoy(nodes, token)
        assert envoy.get("acme").headers["x-ratelimit-remaining"] == "8", "the rate above the grant is hidden"
        assert [envoy.ask("acme"), envoy.ask("acme"), envoy.ask("acme", "/calls", 0)] == [200, "DENIED", "DENIED"]
        assert envoy.ask("rival") == envoy.ask("nobody") == "UNKNOWN_SCOPE"
        assert envoy.ask("acme", "/refund") == "PERMISSION_DENIED"
        assert envoy.ask("acme", "/unruled") == 200
        nodes.run("auth", "revoke", "envoy", "consumer", "api/acme")
        assert envoy.ask("acme") == "PERMISSION_DENIED"
        nodes.run("auth", "key", "revoke", "envoy")
        assert envoy.ask("acme") == 503


def test_with_its_tls_defaults_envoy_serves_and_trusts_a_generated_certificate(tmp_path: Path) -> None:
    def secure(envoy: Envoy) -> None:
        _, metadata, tls = blocks(GUIDE, "closed")
        token = nodes.env["QUORATE_TOKEN"]
        envoy.filter["rate_limit_service"]["grpc_service"] |= yaml.safe_load(metadata.replace("TOKEN", token))
        envoy.cluster |= yaml.safe_load(tls.replace("prod", str(tmp_path / "prod")))
        envoy.cluster["transport_socket"]["typed_config"]["common_tls_context"].pop("tls_params", None)
        own = tmp_path / "prod/node1/node"
        pair = {"certificate_chain": {"filename": f"{own}.pem"}, "private_key": {"filename": f"{own}.key"}}
        kind = "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext"
        envoy.config["static_resources"]["listeners"][0]["filter_chains"][0]["transport_socket"] = {
            "name": "envoy.transport_sockets.tls",
            "typed_config": {"@type": kind, "common_tls_context": {"tls_certificates": [pair]}},
        }

    with ExitStack() as stack:
        nodes = closed_node(tmp_path, RULES, stack)
        budget(nodes, "api", "9")
        budget(nodes, "api/acme", "9")
        url, ca = f"https://{stack.enter_context(start_envoy(nodes, secure)).address}/", nodes.env["QUORATE_CA_CERT"]
        assert requests.get(url, headers={"x-tenant": "acme"}, verify=ca, timeout=PATIENCE).status_code == 200
        assert used(nodes, "api/acme") == 1


def test_a_failover_admits_no_more_than_the_budget(tmp_path: Path) -> None:
    clients, limit = 8, 600
    answers: list[int | str] = []
    under_way = threading.Event()

    def ask_until_denied() -> None:
        while len(answers) < 2 * limit and (answer := envoy.ask("acme")) != "DENIED":
            answers.append(answer)
            if len(answers) >= 50:
                under_way.set()

    with start_nodes(tmp_path, 3, RULES) as nodes, start_envoy(nodes) as envoy, ThreadPoolExecutor(clients) as pool:
        nodes.run("scope", "create", "api")
        budget(nodes, "api/acme", str(limit))
        leader = nodes.leader()
        askers = [pool.submit(ask_until_denied) for _ in range(clients)]
        assert under_way.wait(PATIENCE)
        nodes.kill(leader)
        before = answers.count(200)
        for asker in askers:
            asker.result()
        counts = Counter(answers)
        assert set(counts) <= {200, 503}
        assert before + clients < counts[200] <= limit == used(nodes, "api/acme")
        assert limit - counts[200] <= counts[503] <= 2 * clients, "only calls at the dead node are lost"


def test_without_a_quorum_the_failure_mode_decides(tmp_path: Path) -> None:
    def denied() -> None:
        assert closed.ask("acme") == opened.ask("acme") == "DENIED"

    with (
        start_nodes(tmp_path, 3, RULES) as nodes,
        start_envoy(nodes) as closed,
        start_envoy(nodes, lambda envoy: envoy.filter.update(failure_mode_deny=False)) as opened,
    ):
        nodes.run("scope", "create", "api")
        budget(nodes, "api/acme", "0")
        denied()
        nodes.kill(1, 2)
        assert (closed.ask("acme"), opened.ask("acme")) == (503, 200)
        nodes.start()
        eventually(denied)


def test_the_benchmark_compares_the_service_with_unary_grpc(tmp_path: Path) -> None:
    flags = "--protocol envoy --realistic --spawn 1 --scopes 10 --clients 2 --count 50"
    output = execute([PROGRAM, "bench", *flags.split(), "--data-dir", tmp_path], isolated_env(tmp_path)).stdout
    assert "Envoy against gRPC" in output
    assert "OVER_LIMIT" not in output

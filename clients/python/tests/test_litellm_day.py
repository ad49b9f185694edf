"""A working day on the gateway example: a budget is a ceiling, it can be used, and a bill is for use."""

import json
import os
import runpy
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from decimal import Decimal
from itertools import cycle, islice
from pathlib import Path

import pytest
from litellm_proxy import AUTH, AUTH_SETTINGS, ROOT, eventually, run_proxy
from litellm_user import CHAT, User, full

from quorate import Client, rpc, v1

EXAMPLE = ROOT / "examples/llm-gateway"
# The example's configuration with a model for agents, a guardrail, and the tests' users.
AGENT_MODEL = """model_list:
  - {model_name: agent, litellm_params: {model: anthropic/claude-opus-4-7, api_base: %s, api_key: key}}
"""
GUARDRAIL = """
guardrails: [{guardrail_name: words, litellm_params: {guardrail: keys.Guard, mode: [pre_call, post_call], default_on: true}}]
"""
AGENT = {
    "model": "agent",
    "max_tokens": 64_000,
    "system": [{"type": "text", "text": "word" * 150_000, "cache_control": {"type": "ephemeral"}}],
    "tools": [{"type": "web_search_20250305", "name": "web_search"}, {"name": "read", "input_schema": {}}],
    "stream": True,
}
CACHED = {"cache_read_input_tokens": 145_000, "cache_creation_input_tokens": 5000}
# gpt-4o's price of the model server's prompt and answer.
CHAT_COST = Decimal("0.0000525")


@pytest.fixture(scope="module")
def workers(models, tmp_path_factory):
    """Two proxies with one spool. The calls of the team `ci` pass in an outage."""
    directory = tmp_path_factory.mktemp("day")
    with ExitStack() as stack:
        kind = runpy.run_path(str(Path(__file__).parents[2] / "conformance/cluster.py"))["Cluster"]
        cluster = kind(os.environ["QUORATE_BIN"], stack)
        details = cluster.form()
        cluster.run("apply", "-f", str(EXAMPLE / "plan.yaml"))
        cluster.run("quota", "set", "llm", "cost_usd", "unlimited")
        key = json.loads(cluster.run("auth", "key", "create", "gateway", "--role", "gateway", "--scope", "llm"))
        config = (EXAMPLE / "config.yaml").read_text().replace("model_list:\n", AGENT_MODEL % models.url)
        config = config.partition("general_settings:")[0] + AUTH_SETTINGS + GUARDRAIL
        config = config.replace("router_settings:", "router_settings:\n  num_retries: 0")
        environment = {"QUORATE_ENDPOINTS": ",".join(details["grpc"]), "QUORATE_CA_CERT": details["ca"]}
        environment |= {"QUORATE_TOKEN": key["token"], "PROVIDER_URL": f"{models.url}/v1"}
        environment |= {"QUORATE_LITELLM_SPOOL": str(directory / "spool"), "QUORATE_LITELLM_FAIL_OPEN": "llm/ci"}
        command = ["litellm", "--config", "config.yaml", "--host", "127.0.0.1", "--port", "0"]
        admin = stack.enter_context(Client(details["grpc"], token=details["token"], ca=details["ca"]))

        def start(home):
            home.mkdir()
            (home / "config.yaml").write_text(config)
            (home / "keys.py").write_text(AUTH)
            port = stack.enter_context(run_proxy(command, home, models.url, environment))
            return User("", port, cluster, admin, models)

        yield [start(directory / name) for name in ("first", "second")]


def on_each(workers, user):
    return [replace(user, port=worker.port) for worker in workers]


def together(callers, calls, running, *arguments, **fields):
    """The statuses of parallel calls, of which `running` reach the model before the first is answered."""

    def ask(caller):
        with caller.send("wait", *arguments, **fields) as connection:
            response = connection.getresponse()
            response.read()
            return response.status

    user = callers[0]
    with ThreadPoolExecutor(calls) as pool:
        futures = [pool.submit(ask, caller) for caller in islice(cycle(callers), calls)]
        try:
            user.await_calls(running)
            user.await_waiters(calls - running)
        finally:
            user.models.proceed.set()
    user.models.reset()
    return sorted(future.result() for future in futures)


def assert_billed(workers, users, unreported=0):
    """The bill is LiteLLM's own sum, and the use that a hang-up or a guardrail has kept from LiteLLM's log."""

    def check():
        costs = [json.loads(worker.request("GET", f"/costs/{user.name}")) for worker in workers for user in users]
        billed = sum(user.spent() for user in users)
        assert float(billed - unreported) == pytest.approx(sum(map(sum, costs)), abs=1e-7)

    eventually(check)


@full
def test_a_working_day(workers, models):
    ada, bob, eve = (replace(workers[0], name=name) for name in ("ada", "bob", "eve"))
    # A service account's key has a team and no user.
    service, cluster = replace(workers[1], name="ci", key="+ci"), ada.cluster
    models.reset()
    for stream in (False, True):
        ada.ask(stream=stream, max_tokens=None)
    assert [request.get("max_tokens") for request in models.requests] == [None, None]

    # Three agents run at once, and 16 calls of which the day's cap holds only some are all answered.
    models.reset()
    models.usage = CACHED
    assert together(on_each(workers, ada), 3, 3, "messages", **AGENT) == [200] * 3
    ada.spent()
    assert together(on_each(workers, ada), 16, 7, "messages", model="agent", max_tokens=128_000) == [200] * 16
    assert_billed(workers, [ada])

    # Hang-ups, in the middle of an answer and before it.
    models.usage = CACHED
    for route, fields in (("messages", AGENT), (CHAT, {"stream": True})):
        with ada.send("stall", route, **fields) as connection:
            assert any(b"three" in line for line in connection.getresponse())
        models.usage = {}
    with ada.send("wait"):
        ada.await_calls(3)
    models.proceed.set()
    assert_billed(workers, [ada])

    # A guardrail refuses a prompt, and then answers that the model has written.
    models.reset()
    ada.ask("forbidden", status=400)
    ada.ask("leak", status=400)
    ada.ask("leak", stream=True, status=400)
    assert models.calls == 2
    unreported = 2 * CHAT_COST
    assert_billed(workers, [ada], unreported)

    # The provider is overloaded, and only the fallback's answer costs.
    assert "three" in ada.ask("overloaded", stream=True)
    with ada.send("overloaded", "messages", **AGENT) as connection:
        assert b"Overloaded" in connection.getresponse().read()
    assert_billed(workers, [ada], unreported)

    # Eve may run two calls at once, and make six today, across the workers. One of them may go to the agent.
    cluster.run("scope", "create", eve.scope)
    cluster.run("quota", "set", eve.scope, "connections", "2")
    cluster.run("quota", "set", eve.scope, "api_calls", "unlimited", "--rate", "6/day")
    cluster.run("quota", "set", eve.scope, "api_calls", "--cap", "1/month,model_group=agent")
    cluster.run("quota", "set", eve.scope, "tokens", "100000")
    eve.ask(model="agent")
    assert "your cap on api_calls per month for model_group=agent is used up" in eve.ask(model="agent", status=429)
    models.reset()
    assert together(on_each(workers, eve), 5, 2) == [200] * 5
    assert "your rate of api_calls is used up" in eve.ask(status=429)
    assert_billed(workers, [eve])
    assert eve.admin.usage(eve.scope, "tokens").used == 5 * (9 + 1) + (9 + 3)

    # The ledger loses its quorum, with one call running and seven arriving, whose reservations are decided later.
    # Only the service's calls pass. They are its first, so its scope does not exist yet.
    models.reset()
    followers = [process for node, process in cluster.processes.items() if node != cluster.leader()]
    with ada.send("wait") as running, ThreadPoolExecutor(7) as pool:
        ada.await_calls(1)
        for process in followers:
            process.send_signal(signal.SIGSTOP)
        try:
            refused = [pool.submit(ada.ask, "plain", "messages", status=503, **AGENT) for _ in range(5)]
            passed = [pool.submit(caller.ask, stream=True) for caller in on_each(workers, service)]
            models.proceed.set()
            assert running.getresponse().status == 200
            assert all("the quota ledger is unavailable" in call.result() for call in refused)
            assert all("three" in call.result() for call in passed)
        finally:
            cluster.execute("restart")
    # The circuit breaker closes with the first answer.
    for caller in (*on_each(workers, ada), service):
        eventually(caller.ask)
    assert_billed(workers, [service])
    assert service.spent() == 3 * CHAT_COST
    assert_billed(workers, [ada], unreported)

    # Bob races for his last dollar. He can spend it all, and overdraws it by less than one call.
    cluster.run("scope", "create", bob.scope, "--label", "tier=prepaid")
    cluster.run("credit", "add", bob.scope, "cost_usd", "1", "--name", "payment")
    models.reset()
    models.usage = {"completion_tokens": 15_000}
    assert together(on_each(workers, bob), 20, 7, max_tokens=None) == [200] * 7 + [429] * 13
    assert_billed(workers, [bob])
    assert 1 < bob.spent() < Decimal("1.15")

    users = [ada, bob, eve, service]
    assert_billed(workers, users, unreported)
    assert ada.admin.usage("llm", "cost_usd").used == sum(user.spent() for user in users)

    def nothing_is_held():
        assert not ada.admin.call(rpc.Query.ListHolds, v1.ListHoldsRequest(scope="llm", include_waiters=True)).holds

    eventually(nothing_is_held)

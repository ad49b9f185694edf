"""`quorate.litellm` in the real proxy, under a `gateway` key. The ledger must equal the model server's own count."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from conftest import Cluster
from litellm_proxy import ENVIRONMENT, START_PATIENCE, VENV, eventually, start_proxy
from litellm_user import CHAT, ESTIMATED_INPUT, User, full, read

from quorate import Line, rpc, v1


def test_calls_streams_and_fallbacks_are_charged_and_failures_are_not(user: User) -> None:
    user.ask("cached")
    user.ask("empty")
    user.ask("cached", stream=True, **{"no-log": True})
    user.ask("fail", model="large-or-small")
    user.ask("fail", status=500)
    assert user.models.calls == 4
    user.assert_charged()


def test_a_call_without_room_or_price_never_reaches_the_model(user: User) -> None:
    user.limit("cost_usd", "1", caps=["0.5/day"])
    assert "whole limit on cost_usd per day" in user.ask(n=60_000, status=400)
    assert user.ask(model="unpriced", status=403) == "the model unpriced has no price"
    for resource in ("input_tokens", "output_tokens"):
        user.admin.call(
            rpc.Quotas.SetPrice, v1.SetPriceRequest(resource=resource, amount="0", labels={"model": "uncached"})
        )
    assert user.ask(model="uncached", status=403) == "the model uncached has no price"
    document = {"type": "document", "source": {"type": "text", "media_type": "text/plain", "data": "word" * 500_000}}
    user.ask("plain", "messages", model="anthropic", messages=[{"role": "user", "content": [document]}], status=400)
    assert user.ask(max_tokens=-2, status=400) == "max_tokens must be a whole number, and not negative"
    assert user.ask(model="small", extra_body={"model": "large"}, status=400) == "extra_body must not set model"
    assert "several models" in user.ask(model="small,large", status=400)
    assert "has no price" in user.ask("plain", "images/generations", status=403)
    assert user.models.calls == 0
    user.assert_charged()


def test_this_litellm_has_the_helpers_of_every_kind_of_call(user: User) -> None:
    assert "OCRResponse" in user.request("GET", "/helpers")


def test_a_caller_chooses_neither_the_scope_nor_the_hold(user: User) -> None:
    other = replace(user, name=f"{user.name}-other")
    other.create()
    hold = user.admin.reserve(Line(other.scope, "cost_usd", 1)).hold_id
    claims = {"user_api_key_user_id": other.name, "user_id": other.name, "scope": other.scope, "hold_id": hold}
    for stream in (False, True):
        user.ask(user=other.name, metadata=claims, litellm_metadata=claims, stream=stream)
    user.ask("fail", fallbacks=[{"model": "small", "metadata": claims, "litellm_logging_obj": None}])
    for name in ("", f"{other.name}/", ".."):
        assert "no user_id" in replace(user, name=name).ask(user=other.name, status=403)
    user.assert_charged()
    user.admin.release(hold)
    other.assert_charged({})


@full
@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("model", ["large", "anthropic"])
@pytest.mark.parametrize("route", [CHAT, "completions", "responses", "messages"])
def test_each_api_is_metered_on_each_provider(user: User, route: str, model: str, stream: bool) -> None:
    assert "three" in user.ask("cached", route, model=model, stream=stream)
    user.assert_charged()
    user.limit("cost_usd", "0")
    assert "quota exceeded" in user.ask("plain", route, model=model, stream=stream, status=429)
    assert user.models.calls == 1


@full
def test_an_embedding_holds_no_output(user: User) -> None:
    user.limit("output_tokens", "0")
    user.ask("empty", "embeddings")
    user.assert_charged({("large", "input_tokens"): 9})


@full
@pytest.mark.parametrize("stream", [False, True])
def test_an_answer_from_the_cache_of_the_proxy_costs_the_same(user: User, stream: bool) -> None:
    asked = 0
    while user.models.calls == asked < 20:
        user.ask(user.name, cache={"use-cache": True}, stream=stream)
        asked += 1
    assert user.models.calls == asked - 1
    user.assert_charged({("large", "input_tokens"): 9 * asked, ("large", "output_tokens"): 3 * asked})


@full
@pytest.mark.parametrize(
    ("route", "model"), [*product([CHAT, "responses"], ["large", "anthropic"]), ("messages", "anthropic")]
)
def test_a_hang_up_pays_for_the_streamed_tokens(user: User, route: str, model: str) -> None:
    with user.send("stall", route, model=model, stream=True) as connection:
        assert any(b"three" in line for line in connection.getresponse())
    if model == "large" and route != CHAT:
        # LiteLLM reads a stream of the Responses API to its end.
        user.models.proceed.set()
    user.assert_charged()


@full
def test_a_hang_up_of_translated_messages_pays_for_what_was_streamed(user: User) -> None:
    def charged_input() -> int:
        used = user.admin.usage(user.scope, "input_tokens").used
        # Only newer releases of LiteLLM report this use.
        assert used in (ESTIMATED_INPUT, user.models.tokens["large", "input_tokens"])
        return int(used)

    with user.send("stall", "messages", stream=True) as connection:
        assert any(b"three" in line for line in connection.getresponse())
    user.assert_charged({("large", "input_tokens"): eventually(charged_input), ("large", "output_tokens"): 3})


@full
def test_an_unreported_hang_up_pays_for_what_was_streamed(user: User, spool: Path) -> None:
    def is_spooled() -> None:
        assert [3, 3, 0] in [json.loads(path.read_text())[1][0] for path in spool.glob("*.charge")]

    with user.send("stall", "completions", stream=True) as connection:
        assert any(b"three" in line for line in connection.getresponse())
    # A restart during the wait for LiteLLM's report must not lose it.
    eventually(is_spooled)
    user.assert_charged({("large", "input_tokens"): 3, ("large", "output_tokens"): 3})


@full
def test_a_hang_up_is_charged_after_a_restart(user: User, tmp_path: Path) -> None:
    def is_spooled() -> None:
        assert list(tmp_path.rglob("*.charge"))

    with start_proxy(tmp_path, user.models.url, user.cluster.environment) as user.port:
        with user.send("stall", "completions", stream=True) as connection:
            assert any(b"three" in line for line in connection.getresponse())
        eventually(is_spooled)
    with start_proxy(tmp_path, user.models.url, user.cluster.environment):
        user.assert_charged({("large", "input_tokens"): 3, ("large", "output_tokens"): 3})


@full
def test_the_types_that_are_named_as_unmetered_pass_for_free(user: User, tmp_path: Path) -> None:
    user.limit("cost_usd", "0")
    environment = user.cluster.environment | {"QUORATE_LITELLM_UNMETERED": "aembedding,embeddings"}
    with start_proxy(tmp_path, user.models.url, environment) as user.port:
        user.ask("empty", "embeddings")
        user.ask(status=429)
    assert (user.models.calls, user.spent()) == (1, 0)


@full
@pytest.mark.parametrize("stream", [False, True])
def test_a_hang_up_before_the_answer_is_charged(user: User, stream: bool) -> None:
    with user.send("wait", stream=stream):
        user.await_calls(1)
    user.models.proceed.set()
    user.spent()
    # Newer releases of LiteLLM cancel a stream that has not begun, which then pays for its input.
    [charge] = user.charges()
    is_cancelled = stream and charge.receipt.basis == v1.BASIS_ESTIMATED
    user.assert_charged({("large", "input_tokens"): ESTIMATED_INPUT} if is_cancelled else None)


@full
def test_a_broken_stream_pays_for_its_tokens_or_falls_back_before_the_first(user: User) -> None:
    assert "broken" in user.ask("break", stream=True)
    assert "three" in user.ask("abort", model="large-or-small", stream=True)
    user.assert_charged()


@full
def test_unreported_use_is_counted_and_a_timeout_costs_its_prompt(user: User) -> None:
    user.ask("silent")
    user.ask("wait", timeout=0.5, status=408)
    user.assert_charged({("large", "input_tokens"): 2 * ESTIMATED_INPUT, ("large", "output_tokens"): 3})
    charges = user.admin.call(rpc.Query.ListCharges, v1.ListChargesRequest(scope=user.scope)).charges
    assert [charge.receipt.basis for charge in charges] == [v1.BASIS_ESTIMATED] * 2


@full
def test_a_fallback_needs_room_at_its_own_price(user: User) -> None:
    user.ask("fail-small", model="small-or-large", n=100_000, max_tokens=1, status=500)
    assert user.models.calls == 0
    user.ask("fail-small", model="small-or-large", stream=True)
    user.ask(model="large-or-small", n=100_000, max_tokens=1)
    assert [user.models.tokens[model, "output_tokens"] for model in ("large", "small")] == [3, 3]
    user.assert_charged()


@full
def test_a_rate_gets_unused_tokens_back_and_its_denials_cool_no_deployment_down(user: User) -> None:
    user.limit("output_tokens", "1000", rate="9/720h", rate_refund=True)
    for _ in range(3):
        user.ask(model="small", max_tokens=5)
        user.assert_charged()
    for _ in range(20):
        with user.send(model="small") as connection:
            response = connection.getresponse()
            assert read(response, 429).startswith("quota exceeded: your rate of output_tokens is used up until ")
            assert 79 <= int(response.headers["retry-after"]) / 3600 <= 80
    user.limit("output_tokens", "1000")
    user.ask(model="small")


@full
def test_no_charge_is_lost_when_the_leader_is_killed(user: User) -> None:
    with ThreadPoolExecutor(20) as pool:
        calls = [pool.submit(user.ask, "wait", stream=stream) for stream in [False, True] * 5]
        user.await_calls(10)
        user.cluster.execute("kill-leader")
        user.models.proceed.set()
        calls += [pool.submit(user.ask) for _ in range(10)]
    user.cluster.execute("restart")
    assert ["three" in call.result() for call in calls] == [True] * 20
    user.assert_charged()


@full
def test_a_consumer_key_admits_nothing_and_a_long_call_keeps_its_hold(user: User, tmp_path: Path) -> None:
    def holds() -> Any:
        return user.admin.call(rpc.Query.ListHolds, v1.ListHoldsRequest(scope=user.scope)).holds

    def is_renewed(first_expiry: int) -> None:
        assert [hold for hold in holds() if hold.expires_at_ms > first_expiry + 3000]

    def loss_is_logged() -> None:
        assert f"charged for {user.scope}:input_tokens=9 " in (tmp_path / "proxy.log").read_text()

    token = user.run("auth", "key", "create", user.name, "--role", "consumer", "--scope", "llm")["token"]
    environment = user.cluster.environment | {"QUORATE_TOKEN": token, "QUORATE_LITELLM_TTL_SECONDS": "3"}
    with start_proxy(tmp_path, user.models.url, environment) as user.port:
        assert user.ask(status=403) == "the quota ledger refused this call: PERMISSION_DENIED"
        user.run("auth", "grant", user.name, "gateway", "llm")
        with user.send("wait") as connection:
            user.await_calls(1)
            eventually(partial(is_renewed, holds()[0].expires_at_ms))
            user.models.proceed.set()
            read(connection.getresponse())
        user.assert_charged()
        user.models.reset()
        with user.send("wait") as connection:
            user.await_calls(1)
            user.run("auth", "revoke", user.name, "gateway", "llm")
            user.models.proceed.set()
            read(connection.getresponse())
        eventually(loss_is_logged)
        user.ask(status=403)


@full
def test_a_charge_outlasts_an_outage_and_a_killed_proxy(user: User, tmp_path: Path) -> None:
    with start_proxy(tmp_path, user.models.url, user.cluster.environment) as user.port, user.send("wait") as connection:
        user.await_calls(1)
        user.cluster.execute("kill-all")
        user.models.proceed.set()
        status = connection.getresponse().status
    user.cluster.execute("restart")
    [record] = tmp_path.rglob("*.charge")
    # As if two workers had found it.
    record.with_stem("copy").write_bytes(record.read_bytes())
    record.with_stem("torn").write_text("[[")
    with start_proxy(tmp_path, user.models.url, user.cluster.environment):
        user.assert_charged()
    assert (status, len(user.charges())) == (200, 1)


@full
def test_an_outage_admits_nothing_and_delays_the_charge(user: User) -> None:
    with user.send("wait") as connection:
        user.await_calls(1)
        user.cluster.execute("kill-all")
        try:
            user.models.proceed.set()
            read(connection.getresponse())
            assert user.ask(status=503) == "the quota ledger is unavailable"
        finally:
            user.cluster.execute("restart")
    assert user.models.calls == 1
    user.assert_charged()


@full
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("ENDPOINTS", ""),
        ("LITELLM_SCOPE", "llm/{end_user_id}"),
        ("LITELLM_TTL_SECONDS", "0"),
        ("LITELLM_WAIT_SECONDS", "-1"),
        ("LITELLM_LABELS", "user"),
        ("LITELLM_FAIL_OPEN", "llm/ada,lmm/bob"),
        ("LITELLM_SPOOL", __file__),
    ],
)
def test_a_bad_setting_is_named_at_the_start(cluster: Cluster, name: str, value: str) -> None:
    command = [VENV / "bin/python", "-c", "import quorate.litellm"]
    env = ENVIRONMENT | cluster.environment | {f"QUORATE_{name}": value}
    result = subprocess.run(command, env=env, capture_output=True, text=True, timeout=START_PATIENCE, check=False)
    assert f"ValueError: QUORATE_{name} is " in result.stderr

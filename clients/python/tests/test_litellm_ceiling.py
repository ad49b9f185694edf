"""A budget is a ceiling, and an estimate is no bill."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from decimal import Decimal

import pytest
from litellm_proxy import eventually
from litellm_user import CHAT, User, full
from model_server import Json

from quorate import rpc, v1

CLAUDE = "claude-sonnet-4-5"


def test_racing_calls_without_a_limit_cannot_overdraw(user: User) -> None:
    def ask() -> str | None:
        with user.send("wait", max_tokens=None) as connection:
            return connection.getresponse().headers["x-quorate-max-tokens"]

    def all_are_decided() -> None:
        assert sum(call.done() for call in calls) + user.models.calls == 50

    with ThreadPoolExecutor(50) as pool:
        calls = [pool.submit(ask) for _ in range(50)]
        eventually(all_are_decided)
        user.models.proceed.set()
    limits = sorted(request["max_tokens"] for request in user.models.requests)
    # A dollar buys 100,000.
    assert 90_000 < sum(limits) < 100_000
    assert sorted(int(call.result()) for call in calls if call.result()) == limits
    user.assert_charged()


@pytest.mark.parametrize(("route", "field"), [(CHAT, "max_tokens"), ("responses", "max_output_tokens")])
def test_the_provider_gets_a_limit_only_where_the_budget_needs_one(user: User, route: str, field: str) -> None:
    user.markup("100%")
    user.ask("plain", route, model="gpt-4o", **{field: None})
    assert (user.models.requests[0].get(field), user.headers["x-quorate-max-tokens"]) == (None, None)
    assert Decimal(user.headers["x-quorate-remaining-budget"]) == 1 - user.spent()
    user.limit("cost_usd", "0.1")
    user.ask("plain", route, model="gpt-4o", stream=True, **{field: None})
    assert 2400 < user.models.requests[1][field] == int(user.headers["x-quorate-max-tokens"]) < 2500


@pytest.mark.parametrize(
    ("route", "fields", "held"),
    [
        ("responses", {"model": "gpt-4o", "conversation": "conv_1", "max_output_tokens": 100}, "0.321"),
        (CHAT, {"model": "gpt-4o", "service_tier": "priority"}, "0.001717"),
        (CHAT, {"model": "gpt-audio", "modalities": ["text", "audio"]}, "0.00641"),
        (CHAT, {"model": "azure", "max_tokens": None}, "0.009831"),
        (CHAT, {"model": "own-price"}, "0.204"),
        ("messages", {"model": CLAUDE, "cache_control": {"type": "ephemeral", "ttl": "1h"}}, "0.001524"),
        ("messages", {"model": CLAUDE, "tools": [{"type": "web_search_20250305", "name": "web_search"}]}, "0.6515"),
        ("messages", {"model": CLAUDE, "max_tokens": 0}, "0.000012"),
    ],
)
def test_the_hold_covers_the_dearest_outcome(user: User, route: str, fields: Json, held: str) -> None:
    user.markup()
    with user.send("wait", route, **fields):
        user.await_calls(1)
        assert user.held() == Decimal(held)


def test_a_timeout_on_a_large_file_costs_a_refundable_context_window(user: User) -> None:
    user.markup()
    file = {"type": "file", "file": {"file_data": "data:application/pdf;base64," + "A" * 4_000_000}}
    content = [{"type": "text", "text": "mode late"}, file]
    user.ask(model="gpt-4o", messages=[{"role": "user", "content": content}], status=504)
    assert user.spent() == Decimal("0.32")
    [charge] = user.charges()
    assert charge.receipt.basis == v1.BASIS_ESTIMATED
    user.admin.call(rpc.Ledger.Refund, v1.RefundRequest(charge_id=charge.receipt.charge_id))
    assert user.spent() == 0


@pytest.mark.parametrize("model", ["large", pytest.param("anthropic", marks=full)])
@pytest.mark.parametrize("route", [CHAT, "responses", pytest.param("messages", marks=full)])
def test_a_failed_stream_costs_nothing_before_its_first_token(user: User, route: str, model: str) -> None:
    for mode, output in (("abort", 0), ("break", 3)):
        with user.send(mode, route, model=model, stream=True) as connection:
            connection.getresponse().read()
        assert bool(user.spent()) == bool(output)
        assert user.admin.usage(user.scope, "output_tokens").used == output


@full
@pytest.mark.parametrize("model", ["large", "anthropic"])
@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
def test_only_the_fallback_of_a_failed_stream_is_charged(user: User, route: str, model: str) -> None:
    assert "three" in user.ask("abort", route, model=model, stream=True, fallbacks=["small"])
    user.assert_charged()


def test_a_granted_limit_suits_each_provider(user: User) -> None:
    user.markup()
    user.limit("cost_usd", "0.1")
    user.ask(model="gpt-5", max_tokens=None)
    user.ask(model=CLAUDE, max_tokens=None, reasoning_effort="high")
    body = {"contents": [{"parts": [{"text": "hello"}]}], "generationConfig": {"topK": 1}}
    user.request("POST", "/v1beta/models/gemini-2.5-pro:generateContent", body)
    openai, claude, gemini = user.models.requests
    assert openai["max_completion_tokens"] < 5000
    assert claude["thinking"]["budget_tokens"] < claude["max_tokens"] < 5000
    assert gemini["generationConfig"]["topK"] < gemini["generationConfig"]["maxOutputTokens"] < 5000


@full
@pytest.mark.parametrize("mode", ["stall", "break"])
@pytest.mark.parametrize(("route", "model"), [(CHAT, "gpt-4o"), ("messages", CLAUDE)])
def test_half_a_stream_has_a_reported_cost(user: User, route: str, model: str, mode: str) -> None:
    user.markup()
    with user.send(mode, route, model=model, stream=True) as connection:
        lines = connection.getresponse()
        assert any((b"three" if mode == "stall" else b"broken") in line for line in lines)
    assert user.spent() == Decimal("0.000072" if model == CLAUDE else "0.0000525")


def test_no_route_reaches_a_model_without_a_payer(user: User) -> None:
    user.limit("cost_usd", "0")
    body = {"model": "large", "messages": [{"role": "user", "content": "hello"}], "priority": 0}
    for path in ("/queue/chat/completions", "/v1/threads/t/runs", "/anthropic/v1/messages"):
        assert "not metered" in user.request("POST", path, body, 403)
    user.request("GET", "/health?model=large", status=503)
    assert user.models.calls == 0
    replace(user, name="admin").request("GET", "/health?model=large")
    assert user.models.calls == 1


def test_a_key_tries_its_loggers_without_budget(user: User) -> None:
    user.limit("cost_usd", "0")
    assert '"key":"healthy"' in user.request("POST", "/key/health")
    assert user.models.calls == 0


def test_a_call_that_can_never_fit_says_why(user: User) -> None:
    user.limit("output_tokens", "1000000", rate="10000/1m")
    assert "whole limit on output_tokens (32000 > 10000)" in user.ask(max_tokens=32_000, status=400)
    user.ask(max_tokens=-1)


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("route", [CHAT, *(pytest.param(route, marks=full) for route in ("responses", "messages"))])
def test_a_cap_on_a_model_falls_back_to_a_cheaper_one(user: User, route: str, stream: bool) -> None:
    user.markup()
    user.limit("cost_usd", "1", label_caps=["0.0001/month,model=gpt-4o"])
    assert "per month for model=gpt-4o" in user.ask("plain", route, model="gpt-4o", stream=stream, status=400)
    user.ask("plain", route, model="gpt-4o-or-mini", stream=stream)
    assert [request["model"] for request in user.models.requests] == ["gpt-4o-mini"]
    assert user.spent() == Decimal("0.00000315")


@pytest.mark.parametrize(("label", "field"), [("session", "litellm_session_id"), ("customer", "user")])
def test_each_value_of_a_label_has_its_cap(user: User, label: str, field: str) -> None:
    user.limit("cost_usd", "1", label_caps=[f"0.00105/month,{label}=*", f"0.0011/month,key={user.name}"])
    user.ask(**{field: "one"})
    assert user.headers["x-quorate-remaining-budget"] == "0.0009975"
    assert user.ask(status=429, **{field: "one"}) == f"quota exceeded: cost_usd per month for {label}=*"
    user.ask(**{field: "long" * 100})
    assert f"for key={user.name}" in user.ask(status=429, **{field: "three"})

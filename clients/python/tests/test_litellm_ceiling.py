"""A budget is a ceiling, it can be used, and an estimate is no bill."""

import json
import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

import pytest
from litellm_proxy import eventually, start_proxy
from litellm_user import CHAT, User, full, read
from model_server import Json

from quorate import Line, rpc, v1

pytestmark = full
CLAUDE, OPUS = "claude-sonnet-4-5", "claude-opus-4-7"
SEARCH = [{"type": "web_search_20250305", "name": "web_search"}]
TOOL_USE = {"type": "tool_use", "id": "t", "name": "read", "input": {"file_id": "f", "type": "url"}}
TOOL_RESULT = {"type": "tool_result", "tool_use_id": "t", "content": "mode wait"}
HISTORY = [{"role": "assistant", "content": [TOOL_USE]}, {"role": "user", "content": [TOOL_RESULT]}]


def race(users: list[User], running: int, **fields: object) -> list[int]:
    """The statuses of calls of which so many reach the model before the first is answered."""

    def ask(user: User) -> int:
        with user.send("wait", **fields) as connection:
            return connection.getresponse().status

    with ThreadPoolExecutor(len(users)) as pool:
        calls = [pool.submit(ask, user) for user in users]
        try:
            users[0].await_calls(running)
        finally:
            users[0].models.proceed.set()
    return sorted(call.result() for call in calls)


def test_racing_calls_wait_for_each_other_and_overdraw_by_one_at_most(user: User) -> None:
    user.markup()
    user.models.usage = {"completion_tokens": 15_000}
    # Six worst cases fit into the dollar, and the seventh call overdraws it.
    assert race([user] * 20, 7, model="gpt-4o", max_tokens=None) == [200] * 7 + [429] * 13
    assert user.spent() == 7 * Decimal("0.1500225")


def test_no_call_is_refused_for_the_estimates_of_running_calls(user: User) -> None:
    # A dollar holds 24 of these.
    assert race([user] * 50, 25, max_tokens=4000) == [200] * 50
    user.assert_charged()


def test_dense_text_overdraws_by_one_call_at_most(user: User) -> None:
    user.markup()
    # 40 kB of numbers, at the density that LiteLLM's tokenizer finds in them.
    user.models.usage = {"prompt_tokens": 24_000}
    statuses = race(
        [user] * 25, 10, model="gpt-4o", messages=[{"role": "user", "content": "mode wait" + ",1.5" * 10_000}]
    )
    assert 429 in statuses
    assert Decimal("0.9") < user.spent() < Decimal("1.06")


def test_a_model_of_unknown_maximum_is_not_cut_below_its_budget(user: User) -> None:
    user.ask(max_tokens=None)
    user.limit("cost_usd", "0.01")
    user.ask(max_tokens=None)
    assert [request.get("max_tokens") for request in user.models.requests] == [None, 993]


def test_no_later_call_overtakes_a_waiter(user: User) -> None:
    running = user.admin.reserve(Line(user.scope, "cost_usd", 1)).hold_id
    with user.send(max_tokens=200_000) as waiter:
        user.await_waiters(1)
        user.admin.release(running)
        user.ask(max_tokens=300_000)
        read(waiter.getresponse())
    assert [request["max_tokens"] for request in user.models.requests] == [200_000, 300_000]
    user.assert_charged()


def test_a_wallet_that_is_too_low_for_the_input_awaits_credit(user: User) -> None:
    user.limit("cost_usd", "0.000001")
    assert user.ask(status=429) == "quota exceeded: your balance of cost_usd is used up, and does not reset"


@pytest.mark.parametrize("own", ["1", "10"])
def test_the_users_of_a_team_overdraw_its_budget_by_one_call_at_most(user: User, own: str, tmp_path: Path) -> None:
    user.limit("cost_usd", "10")
    user.models.usage = {"output_tokens": 120_000}
    members = [replace(user, name=f"{user.name}/{number}") for number in range(8)]
    for member in members:
        member.create()
        member.limit("cost_usd", own)
        # The team cannot price the tokens of a member that has its own markup.
        (member if own == "1" else user).markup()
    environment = user.cluster.environment | {"QUORATE_LITELLM_SCOPE": f"{user.scope}/{{user_id}}"}
    with start_proxy(tmp_path, user.models.url, environment) as port:
        callers = [replace(user, name=str(number), port=port) for number in range(8)]
        assert race(callers, 4, route="messages", model=OPUS, max_tokens=128_000) == [200] * 4 + [429] * 4
        assert user.spent() == 4 * Decimal("3.000045")


@pytest.mark.parametrize(
    ("route", "fields"),
    [
        ("messages", {"model": OPUS, "tools": SEARCH}),
        ("messages", {"model": OPUS, "messages": HISTORY}),
        ("messages", {"model": OPUS, "max_tokens": 128_000}),
        ("responses", {"model": "gpt-5.4", "conversation": "conv_1"}),
        ("responses", {"model": "gpt-5.4", "input": [{"type": "item_reference", "id": "i"}]}),
    ],
)
def test_no_call_is_refused_for_its_own_worst_case(user: User, route: str, fields: Json) -> None:
    user.markup()
    user.models.proceed.set()
    assert "three" in user.ask("plain", route, **fields)
    assert user.models.requests[0].get("max_tokens") == (fields.get("max_tokens", 100) if route == "messages" else None)
    assert user.spent() < Decimal("0.01")


@pytest.mark.parametrize("stream", [False, True])
def test_a_stored_conversation_is_held_at_its_last_usage(user: User, stream: bool) -> None:
    user.markup()
    user.models.usage = {"input_tokens": 50_000}
    answer = user.ask("plain", "responses", model="gpt-5.4", stream=stream, max_output_tokens=100)
    last = re.findall(r'resp_[^"]+', answer)[-1]
    user.spent()
    with user.send("wait", "responses", model="gpt-5.4", previous_response_id=last, max_output_tokens=100):
        user.await_calls(2)
        assert user.held("input_tokens") == 50_007


def test_a_stored_conversation_of_unknown_size_is_answered(user: User) -> None:
    user.markup()
    last = json.loads(user.ask("silent", "responses", model="gpt-5.4", max_output_tokens=100))["id"]
    assert "three" in user.ask("plain", "responses", model="gpt-5.4", previous_response_id=last)


def test_a_rate_delays_calls_and_cuts_no_answer(user: User) -> None:
    user.markup()
    user.limit("output_tokens", "1000000", rate="10000/2s")
    user.models.usage = {"completion_tokens": 10_000}
    # Each call empties the bucket, and the next waits for the refill.
    for limit in (None, 32_000, None):
        user.ask(model="gpt-4o", max_tokens=limit)
    assert [request.get("max_tokens") for request in user.models.requests] == [None, 32_000, None]


def test_a_waiter_takes_no_slot_and_finds_the_room_of_another_worker_unless_it_has_hung_up(user: User) -> None:
    other = replace(user, name=f"{user.name}-other")
    other.create()
    hold = user.admin.reserve(Line(user.scope, "cost_usd", 1)).hold_id
    with user.send():
        user.await_waiters(1)
    user.await_waiters(0)
    with user.send("cached", model="one-slot") as connection:
        user.await_waiters(1)
        eventually(lambda: other.ask(model="one-slot"))
        other.assert_charged()
        user.models.tokens.clear()
        user.admin.release(hold)
        read(connection.getresponse())
    user.assert_charged()
    assert user.models.calls == 2


def test_a_call_is_refused_for_running_calls_after_the_set_time(user: User, tmp_path: Path) -> None:
    environment = user.cluster.environment | {"QUORATE_LITELLM_WAIT_SECONDS": "0"}
    with start_proxy(tmp_path, user.models.url, environment) as user.port, user.send("wait", max_tokens=200_000):
        user.await_calls(1)
        assert user.ask(max_tokens=200_000, status=429).endswith("your balance of cost_usd is taken by running calls")
        assert user.headers["retry-after"] == "1"
        user.ask(model="free")


@pytest.mark.parametrize(("route", "field"), [(CHAT, "max_tokens"), ("responses", "max_output_tokens")])
def test_the_provider_gets_a_limit_only_where_the_budget_needs_one(user: User, route: str, field: str) -> None:
    user.markup("100%")
    user.ask("plain", route, model="gpt-4o", **{field: None})
    assert (user.models.requests[0].get(field), user.headers["x-quorate-max-tokens"]) == (None, None)
    assert Decimal(user.headers["x-quorate-remaining-budget"]) == 1 - user.spent()
    user.limit("cost_usd", "0.1")
    user.ask("plain", route, model="gpt-4o", stream=True, **{field: None})
    # Ten cents buy 5,000 tokens, less the first call.
    assert 4980 < user.models.requests[1][field] == int(user.headers["x-quorate-max-tokens"]) < 5000


def test_the_provider_gets_no_limit_that_overflows_the_context_window(user: User) -> None:
    user.markup()
    # The first budget covers about 13,000 tokens of output, beside a prompt of 120,000 in a window of 128,000.
    for budget, kilobytes, has_limit in [("0.25", 480, False), ("0.1", 1, True)]:
        user.limit("cost_usd", budget)
        content = "mode plain " + "word " * (200 * kilobytes)
        user.ask(model="gpt-4o", max_tokens=None, messages=[{"role": "user", "content": content}])
        assert ("max_tokens" in user.models.requests[-1]) == has_limit


@pytest.mark.parametrize(
    ("route", "fields", "held"),
    [
        ("responses", {"model": "gpt-4o", "conversation": "conv_1", "max_output_tokens": 100}, "0.321"),
        (CHAT, {"model": "gpt-4o", "service_tier": "priority"}, "0.00172125"),
        (CHAT, {"model": "gpt-audio", "modalities": ["text", "audio"]}, "0.0064125"),
        (CHAT, {"model": "azure", "max_tokens": None}, "0.00983115"),
        (CHAT, {"model": "own-price"}, "0.205"),
        ("messages", {"model": CLAUDE, "cache_control": {"type": "ephemeral", "ttl": "1h"}}, "0.00153"),
        ("messages", {"model": CLAUDE, "tools": SEARCH}, "0.111623"),
        ("messages", {"model": CLAUDE, "messages": HISTORY}, "0.001596"),
        ("messages", {"model": CLAUDE, "max_tokens": 0}, "0.000015"),
    ],
)
def test_the_hold_covers_the_dearest_outcome(user: User, route: str, fields: Json, held: str) -> None:
    user.markup()
    with user.send("wait", route, **fields):
        user.await_calls(1)
        assert user.held() == Decimal(held)


@pytest.mark.parametrize(
    ("fields", "least"),
    [
        ({"model": "gpt-4o"}, "0.00002"),
        ({"model": "gpt-4o", "messages": [{"role": "user", "content": "mode wait" + "word" * 2000}]}, "0.00251625"),
        ({"model": "gpt-4o", "service_tier": "priority"}, "0.000034"),
        ({"model": "gpt-5", "service_tier": "flex"}, "0.0000075"),
        ({"model": "own-price"}, "0.006"),
    ],
)
def test_the_minimum_has_the_prices_of_its_call(user: User, fields: Json, least: str) -> None:
    user.markup()
    with user.send("wait", **fields):
        user.await_calls(1)
        [hold] = user.admin.call(rpc.Query.ListHolds, v1.ListHoldsRequest(scope=user.scope)).holds
        assert Decimal(hold.overdraft.minimums["cost_usd"]) == Decimal(least)


def test_only_a_timeout_of_the_caller_costs_the_input_that_it_shows(user: User) -> None:
    def ask(mode: str, status: int, **fields: object) -> None:
        file = {"type": "file", "file": {"file_data": "data:application/pdf;base64," + "A" * 4_000_000}}
        content = [{"type": "text", "text": f"mode {mode}"}, file]
        user.ask(model="gpt-4o", messages=[{"role": "user", "content": content}], status=status, **fields)

    user.markup()
    ask("late", 504, timeout=60)
    assert user.spent() == 0
    ask("wait", 408, timeout=1)
    assert user.spent() == Decimal("0.002515")
    [charge] = user.charges()
    assert charge.receipt.basis == v1.BASIS_ESTIMATED
    user.admin.call(rpc.Ledger.Refund, v1.RefundRequest(charge_id=charge.receipt.charge_id))
    assert user.spent() == 0


@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
@pytest.mark.parametrize("model", ["gpt-4o", CLAUDE])
def test_a_stream_that_opens_with_an_error_costs_nothing(user: User, route: str, model: str) -> None:
    user.markup()
    with user.send("overloaded", route, model=model, stream=True) as connection:
        assert b"three" not in connection.getresponse().read()
    assert (user.spent(), len(user.charges())) == (0, 0)


@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
def test_a_stream_that_the_callers_timeout_ends_before_its_first_token_pays_its_input(user: User, route: str) -> None:
    user.markup()
    with user.send("mute", route, model=CLAUDE, stream=True, timeout=1) as connection:
        connection.getresponse().read()
    # The provider has reported 9 tokens, and the request shows 3 or 4.
    assert Decimal("0.000009") <= user.spent() <= Decimal("0.000042")


def test_a_primary_that_takes_no_connection_costs_nothing(user: User, tmp_path: Path) -> None:
    user.markup()
    with ExitStack() as stack:
        # With its backlog full, it answers no further SYN.
        deaf = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        stack.enter_context(socket.create_connection(deaf.getsockname()))
        base = f"http://127.0.0.1:{deaf.getsockname()[1]}"
        deployments = [
            {"model_name": name, "litellm_params": {"model": model, "api_base": base, "api_key": "key"}}
            for name, model in (("deaf-openai", "openai/gpt-4o"), ("deaf-anthropic", f"anthropic/{CLAUDE}"))
        ]
        user.port = stack.enter_context(
            start_proxy(tmp_path, user.models.url, user.cluster.environment, more=deployments)
        )
        for deployment in deployments:
            user.ask(model=deployment["model_name"], timeout=1, fallbacks=["gpt-4o-mini"])
        assert (user.spent(), len(user.charges())) == (2 * Decimal("0.00000315"), 2)


@pytest.mark.parametrize("model", ["large", "anthropic"])
@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
def test_a_failed_stream_costs_nothing_before_its_first_token(user: User, route: str, model: str) -> None:
    for mode, output in (("abort", 0), ("break", 3)):
        with user.send(mode, route, model=model, stream=True) as connection:
            connection.getresponse().read()
        assert bool(user.spent()) == bool(output)
        assert user.admin.usage(user.scope, "output_tokens").used == output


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
    assert 9900 < openai["max_completion_tokens"] < 10_000
    assert claude["thinking"]["budget_tokens"] < claude["max_tokens"] < 6667
    assert gemini["generationConfig"]["topK"] < gemini["generationConfig"]["maxOutputTokens"] < 10_000


@pytest.mark.parametrize("mode", ["stall", "break"])
@pytest.mark.parametrize(("route", "model"), [(CHAT, "gpt-4o"), ("messages", CLAUDE)])
def test_half_a_stream_has_a_reported_cost(user: User, route: str, model: str, mode: str) -> None:
    user.markup()
    with user.send(mode, route, model=model, stream=True) as connection:
        lines = connection.getresponse()
        assert any((b"three" if mode == "stall" else b"broken") in line for line in lines)
    assert user.spent() == Decimal("0.000072" if model == CLAUDE else "0.0000525")


@pytest.mark.parametrize(
    ("route", "model", "is_cached"),
    [
        (CHAT, "gpt-4o", True),
        (CHAT, "gpt-4o", False),
        ("messages", "gpt-4o", True),
        *((route, CLAUDE, True) for route in (CHAT, "messages")),
    ],
)
@pytest.mark.parametrize("mode", ["stall", "plain", "break"])
def test_only_a_cut_stream_pays_an_estimate(user: User, route: str, model: str, is_cached: bool, mode: str) -> None:
    user.markup()
    text = {"type": "text", "text": f"mode {mode}" + " word" * 2000}
    content = [text | {"cache_control": {"type": "ephemeral"}} if is_cached else text]
    last = {"stall": [b"three"], "break": [b"broken", b"error"], "plain": [b"[DONE]", b"message_stop"]}[mode]
    with user.send(mode, route, model=model, stream=True, messages=[{"role": "user", "content": content}]) as stream:
        assert any(word in line for line in stream.getresponse() for word in last)
    user.spent()
    assert {charge.receipt.basis == v1.BASIS_ESTIMATED for charge in user.charges()} == {mode != "plain"}
    fresh, cached = (user.admin.usage(user.scope, name).used for name in ("input_tokens", "cached_tokens"))
    if mode == "plain" or model == CLAUDE:
        assert (fresh, cached) == (9, 0), "the provider's report"
    else:
        assert 2000 < (cached if is_cached else fresh) <= fresh + cached < 2600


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
    user.limit("input_tokens", "1000000", rate="100/1m")
    assert "whole limit on input_tokens (203 > 100)" in user.ask("word" * 200, status=400)
    user.ask(max_tokens=-1)


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("route", [CHAT, "responses", "messages"])
def test_a_cap_on_a_model_falls_back_to_a_cheaper_one(user: User, route: str, stream: bool) -> None:
    user.markup()
    user.limit("cost_usd", "1", label_caps=["0.00001/month,model=gpt-4o"])
    assert "per month for model=gpt-4o" in user.ask("plain", route, model="gpt-4o", stream=stream, status=400)
    user.ask("plain", route, model="gpt-4o-or-mini", stream=stream)
    assert [request["model"] for request in user.models.requests] == ["gpt-4o-mini"]
    assert user.spent() == Decimal("0.00000315")


def run_sessions(user: User, sessions: str, running: int, **fields: object) -> list[int]:
    """The sorted statuses of a call for each letter, of which so many run before the first is answered."""
    with ExitStack() as stack:
        calls = []
        for session in sessions:
            calls.append(stack.enter_context(user.send("wait", model="gpt-4o", litellm_session_id=session, **fields)))
            user.await_calls(min(len(calls), running))
        user.models.proceed.set()
        return sorted(call.getresponse().status for call in calls)


@pytest.mark.parametrize("limit", [None, 16_000])
def test_sessions_overdraw_their_caps_side_by_side_and_by_one_call_each(user: User, limit: int | None) -> None:
    user.markup()
    user.limit("cost_usd", "1", label_caps=["0.05/month,session=*"])
    user.models.usage = {"completion_tokens": 5000}
    assert run_sessions(user, "abcdab", 4, max_tokens=limit) == [200] * 4 + [429] * 2
    assert user.spent() == 4 * Decimal("0.0500225")


def test_sessions_that_overdraw_their_caps_overdraw_the_budget_by_one_call_at_most(user: User) -> None:
    user.markup()
    user.limit("cost_usd", "0.4", label_caps=["0.05/month,session=*"])
    user.models.usage = {"completion_tokens": 16_000}
    # Two worst cases fit, and the third call overdraws the budget.
    assert run_sessions(user, "abcdef", 3, max_tokens=16_000) == [200] * 3 + [429] * 3
    assert user.spent() == 3 * Decimal("0.1600225")


def test_a_session_has_one_overdraft_whichever_limit_lacks_room(user: User) -> None:
    user.markup()
    user.models.usage = {"completion_tokens": 5000}
    user.limit("cost_usd", "1", label_caps=["0.05/month,session=*"])
    for session, limits in (("a", (16_000, 200_000)), ("b", (200_000, 16_000))):
        calls, fields = user.models.calls + 1, {"model": "gpt-4o", "litellm_session_id": session}
        user.models.proceed.clear()
        with user.send("wait", max_tokens=limits[0], **fields) as first:
            user.await_calls(calls)
            with user.send("wait", max_tokens=limits[1], **fields) as second:
                user.await_waiters(1)
                user.models.proceed.set()
                assert [call.getresponse().status for call in (first, second)] == [200, 429]


@pytest.mark.parametrize(("label", "field"), [("session", "litellm_session_id"), ("customer", "user")])
def test_each_value_of_a_label_has_its_cap(user: User, label: str, field: str) -> None:
    user.limit("cost_usd", "1", label_caps=[f"0.00006/month,{label}=*", f"0.00011/month,key={user.name}"])
    user.ask(**{field: "one"})
    assert user.headers["x-quorate-remaining-budget"] == "0.0000075"
    assert f"your cap on cost_usd per month for {label}=* is used up until " in user.ask(status=429, **{field: "one"})
    assert user.headers["x-quorate-remaining-budget"] == "0.0000075"
    user.ask(**{field: "long" * 100})
    assert f"for key={user.name}" in user.ask(status=429, **{field: "three"})

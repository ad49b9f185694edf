"""Limits on calls, tokens and families of models, what a caller is told of them, and the requests that a call takes."""

import json
import re
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from http.client import HTTPConnection

import pytest
from litellm_proxy import eventually
from litellm_user import User, full

from quorate import Client, Line, rpc, v1

pytestmark = full
# Its worst case overdraws a dollar.
HUGE = {"max_tokens": 200_000}


@pytest.fixture(scope="module")
def tokens(cluster, proxy):
    """Until now, the ledger has not even known this optional resource."""
    User("", proxy, cluster, None, None).run("resource", "register", "tokens", "--kind", "budget", "--unit", "token")


def start(stack: ExitStack, user: User, count: int, **fields: object) -> list[HTTPConnection]:
    return [stack.enter_context(user.send("wait", **fields)) for _ in range(count)]


def finish(user: User, calls: list[HTTPConnection]) -> list[int]:
    user.models.proceed.set()
    return sorted(call.getresponse().status for call in calls)


def test_without_a_quota_on_calls_they_run_at_once_and_are_not_counted(user: User) -> None:
    with ExitStack() as stack:
        calls = start(stack, user, 8)
        user.await_calls(8)
        assert finish(user, calls) == [200] * 8
    user.assert_charged()
    charged = {line.resource for charge in user.charges() for line in charge.receipt.lines}
    assert not charged & {"api_calls", "connections", "tokens"}


def test_a_limit_on_connections_lets_the_other_calls_wait(user: User) -> None:
    user.limit("connections", "2")
    with ExitStack() as stack:
        calls = start(stack, user, 4) + start(stack, user, 4, stream=True)
        user.await_waiters(6)
        user.await_calls(2)
        assert finish(user, calls) == [200] * 8
        for call in calls:
            call.close()
    user.spent()
    usage = user.admin.usage(user.scope, "connections")
    assert (usage.used, usage.held, user.models.calls) == (0, 0, 8)


def test_a_call_waits_on_after_the_waiters_of_a_dead_proxy_are_dropped(user: User) -> None:
    user.limit("connections", "1")
    line = v1.Line(scope=user.scope, resource="connections", amount="1")
    dead = v1.ReserveRequest(mode=v1.MODE_OVERDRAFT, lines=[line], ttl_ms=3_600_000, wait_ms=3_600_000)
    with ExitStack() as stack:
        proxy = stack.enter_context(Client(user.cluster.urls, **user.cluster.options, actor="litellm"))
        running = proxy.call(rpc.Ledger.Reserve, dead)
        # The second waiter would block for an hour.
        for within_ms in (1, 3_600_000):
            dead.acknowledge_within_ms = within_ms
            proxy.call(rpc.Ledger.Reserve, dead)
        calls = start(stack, user, 1)
        user.await_waiters(3)
        proxy.release(running.hold_id)
        assert finish(user, calls) == [200]


def test_a_locked_user_is_told_so(user: User) -> None:
    user.run("quota", "lock", user.scope, "cost_usd", "--reason", "audit")
    assert user.ask(status=403) == "your quota is locked; ask its administrator"


def test_a_failed_call_returns_its_connection(user: User) -> None:
    user.limit("connections", "1")
    user.ask("fail", status=500)
    user.ask("fail", model="large-or-small")
    user.assert_charged()


def test_a_call_waits_for_a_rate_only_if_it_refills_in_time(user: User) -> None:
    # The next call would be due in five minutes.
    user.set_quota("api_calls", "unlimited", "--rate", "3/15m")
    for _ in range(3):
        user.ask()
    with user.send(model="gpt-4o", max_tokens=None) as waiter:
        user.await_waiters(1)
        user.set_quota("api_calls", "--rate", "3/1s")
        assert waiter.getresponse().status == 200
    assert "max_tokens" not in user.models.requests[3]
    user.set_quota("api_calls", "--rate", "none")
    user.set_quota("api_calls", "--rate", "1/day")
    user.ask()
    assert user.ask(status=429).startswith("quota exceeded: your rate of api_calls is used up until ")
    assert user.admin.usage(user.scope, "api_calls").used == user.models.calls == 5


def test_a_cap_of_a_minute_delays_the_calls_of_one_model(user: User) -> None:
    user.set_quota("api_calls", "unlimited", "--cap", "2/1m,model_group=large")
    with ExitStack() as stack:
        calls = start(stack, user, 3)
        user.await_waiters(1)
        user.ask(model="small")
        user.await_calls(3)
        user.set_quota("api_calls", "--cap", "none")
        assert finish(user, calls) == [200] * 3


def test_a_longer_cap_refuses_the_calls_of_one_model(user: User) -> None:
    user.set_quota("api_calls", "unlimited", "--cap", "1/month,model_group=large")
    user.ask()
    assert "your cap on api_calls per month for model_group=large is used up until " in user.ask(status=429)
    user.ask(model="small")


def test_a_limit_on_tokens_counts_all_three_kinds_and_lowers_the_output_limit(user: User, tokens: None) -> None:
    user.limit("tokens", "1012")
    user.ask("cached")
    assert user.admin.usage(user.scope, "tokens").used == 5 + 4 + 3
    user.ask(model="gpt-4o", max_tokens=None)
    assert user.models.requests[1]["max_tokens"] == 1000 - 4
    user.limit("tokens", "24")
    assert user.ask(status=429) == "quota exceeded: your limit on tokens is used up, and does not reset"


@pytest.mark.parametrize("limit", [("--rate", "1000/1m"), ("--cap", "1000/1m")])
def test_a_limit_by_the_minute_lowers_no_output_limit(user: User, limit: tuple[str, str]) -> None:
    user.set_quota("output_tokens", *limit)
    user.ask(model="gpt-4o", max_tokens=None)
    assert "max_tokens" not in user.models.requests[0]


def test_calls_run_side_by_side_under_a_rate_that_then_holds(user: User) -> None:
    user.markup()
    user.limit("cost_usd", "100")
    # It covers less than one worst case.
    user.set_quota("output_tokens", "--rate", "10000/720h")
    user.models.usage = {"completion_tokens": 2000}
    with ExitStack() as stack:
        calls = start(stack, user, 8, model="gpt-4o", max_tokens=None)
        user.await_calls(8)
        assert finish(user, calls) == [200] * 8
    user.spent()
    assert "your rate of output_tokens is used up until " in user.ask(status=429)
    # The debt of 6,000 tokens takes 18 days to repay.
    assert round(int(user.headers["retry-after"]) / 86_400) == 18


def test_a_label_of_deployments_gives_their_models_one_budget(user: User) -> None:
    user.markup()
    user.limit("cost_usd", "1", label_caps=["0.0001/month,family=frontier"])
    user.ask(model="claude-opus-4-7")
    assert "your cap on cost_usd per month for family=frontier is used up" in user.ask(model="gpt-5", status=429)
    user.ask(model="gpt-4o", model_info={"quorate_labels": {"family": "own"}})
    user.spent()
    assert Counter(charge.labels.get("family") for charge in user.charges()) == {"frontier": 1, None: 1}


def test_a_key_without_a_user_is_paid_by_its_team(user: User) -> None:
    replace(user, key=f"+{user.name}").ask()
    user.assert_charged()
    assert replace(user, key="+").ask(status=403) == "this key has no user_id or team_id that can name a quota scope"


def test_a_cap_on_the_label_team_binds_its_members_and_nobody_else(user: User) -> None:
    team = f"team-{user.name}"
    cap = f"0.00006/month,team={team}"
    user.run("quota", "set", "llm", "cost_usd", "--cap", cap)
    colleague = replace(user, name=f"{user.name}-other", key=f"{user.name}-other+{team}")
    colleague.create()
    try:
        replace(user, key=f"{user.name}+{team}").ask()
        assert f"your team's cap on cost_usd per month for team={team} is used up" in colleague.ask(status=429)
        replace(colleague, key=f"{colleague.name}+other").ask()
    finally:
        user.run("quota", "set", "llm", "cost_usd", "--cap", f"none/month,team={team}")
    assert [charge.labels["team"] for charge in user.charges()] == [team]


def test_a_refusal_says_when_a_budget_resets_and_that_a_wallet_does_not(user: User) -> None:
    user.set_quota("cost_usd", "0.00006", "--period", "month")
    user.ask()
    reset = (datetime.now(UTC).replace(day=1) + timedelta(days=32)).strftime("%Y-%m-01 00:00:00 UTC")
    assert user.ask(status=429) == f"quota exceeded: your limit on cost_usd is used up until {reset}"
    assert user.headers["retry-after"]
    user.limit("cost_usd", "0")
    assert user.ask(status=429) == "quota exceeded: your balance of cost_usd is used up, and does not reset"
    assert not user.headers["retry-after"]


@pytest.mark.parametrize(
    ("policy", "warning"),
    [
        (("--soft", "0.00005"), "your soft limit on cost_usd is exceeded"),
        (("0.00005", "--enforcement", "warn"), "your balance of cost_usd is exceeded"),
        (("0.00005", "--enforcement", "shadow"), None),
    ],
)
def test_an_answer_carries_the_warning_of_its_hold(user: User, policy: tuple[str, ...], warning: str | None) -> None:
    user.set_quota("cost_usd", *policy)
    user.ask()
    assert not user.headers["x-quorate-warning"], "only its worst case is above the limit"
    for stream in (False, True):
        user.ask(stream=stream)
        assert user.headers["x-quorate-warning"] == warning
    user.spent()
    user.limit("connections", "1")
    running = user.admin.reserve(Line(user.scope, "connections", 1)).hold_id
    user.request("GET", "/requests")
    with user.send() as waiter:
        eventually(lambda: assert_has_asked(user, "GetHold"))
        user.admin.release(running)
        assert waiter.getresponse().headers["x-quorate-warning"] == warning


def assert_has_asked(user: User, method: str) -> None:
    assert method in user.request("GET", "/requests")


def test_the_call_id_finds_the_charge_for_a_refund(user: User) -> None:
    body = {"model": "large", "messages": [{"role": "user", "content": "hello"}], "max_tokens": 100}
    for stream in (False, True):
        user.request("POST", "/v1/chat/completions", body | {"stream": stream})
        call_id = user.headers["x-litellm-call-id"]
        user.ask()
        spent = user.spent()
        [charge] = user.run("charge", "list", "--job", call_id)["charges"]
        user.admin.call(rpc.Ledger.Refund, v1.RefundRequest(charge_id=int(charge["receipt"]["charge_id"])))
        assert user.spent() == spent - Decimal("0.0000525")
    assert not user.run("charge", "list", "--job", "no-such-call")["charges"]


def test_a_spent_month_falls_back_only_to_a_free_model(user: User) -> None:
    user.markup()
    user.set_quota("cost_usd", "0.00003", "--period", "month")
    for _ in range(2):
        user.ask(model="gpt-4o-or-free")
    assert "your limit on cost_usd is used up" in user.ask(model="gpt-4o-or-mini", status=429)
    assert [request["model"] for request in user.models.requests] == ["gpt-4o", "free"]
    assert user.spent() == Decimal("0.0000525")


class Requests:
    """Counts the callback's requests for the calls that a user makes from now on, apart from renewals."""

    def __init__(self, user: User) -> None:
        self._user, self._counts = user, Counter[str]()
        user.request("GET", "/requests")
        # The first call of a scope also reads its caps.
        user.ask()
        eventually(lambda: assert_has_asked(user, "GetStanding"))
        user.spent()
        user.request("GET", "/requests")
        user.models.reset()
        self._last_hold = user.charges()[0].hold_id

    def counts(self) -> Counter[str]:
        for method, hold_id in json.loads(self._user.request("GET", "/requests")):
            if method != "Renew" and not 0 < hold_id <= self._last_hold:
                self._counts[method] += 1
        return self._counts


@pytest.mark.parametrize("fields", [{}, {"stream": True}, HUGE, {"model": "gpt-4o", "max_tokens": None}])
def test_an_ordinary_call_takes_two_requests(user: User, fields: dict[str, object]) -> None:
    user.limit("cost_usd", "0.1")
    requests = Requests(user)
    user.ask(**fields)
    user.spent()
    assert requests.counts() == {"Reserve": 1, "Commit": 1}


@pytest.mark.parametrize("waiters", [1, 80])
@pytest.mark.parametrize("is_granted", [True, False])
def test_a_waiting_call_takes_at_most_five_requests(user: User, waiters: int, is_granted: bool) -> None:
    requests = Requests(user)
    running = user.admin.reserve(Line(user.scope, "cost_usd", 1 - user.spent())).hold_id

    def all_have_looked() -> None:
        assert requests.counts()["GetHold"] == waiters

    with ExitStack() as stack:
        calls = start(stack, user, waiters, **HUGE)
        user.await_waiters(waiters)
        eventually(all_have_looked)
        if is_granted:
            user.admin.release(running)
        else:
            user.admin.commit(running, close=True)
        assert finish(user, calls) == [200 if is_granted else 429] * waiters
    user.spent()
    counts = requests.counts()
    assert (counts["Reserve"], counts["Watch"]) == (waiters if is_granted else 2 * waiters, 1)
    assert counts.total() <= 4 * waiters + 1, counts


def test_a_call_whose_wait_is_denied_learns_why(user: User) -> None:
    user.markup()
    user.limit("cost_usd", "10", caps=["1/month"])
    user.models.usage = {"completion_tokens": 100_000}
    with user.send("wait", model="gpt-4o", **HUGE):
        user.await_calls(1)
        with user.send() as waiter:
            user.await_waiters(1)
            user.models.proceed.set()
            assert re.search("your cap on cost_usd per month is used up until ", waiter.getresponse().read().decode())

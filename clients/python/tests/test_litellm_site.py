"""A proxy with teams in its scopes, of which one fails open."""

import json
import uuid
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from decimal import Decimal

import pytest
from litellm_proxy import eventually, start_proxy
from litellm_user import User, full
from test_litellm_cost import start_batch

from quorate import Line

pytestmark = full
SETTINGS = {
    "QUORATE_LITELLM_SCOPE": "llm/{team_alias|'personal'}/{user_email|'services'}",
    "QUORATE_LITELLM_FAIL_OPEN": "llm/Support, llm/personal/services",
}
# Those that exist already.
TEAMS = set()
UNAVAILABLE = "the quota ledger is unavailable"
# gpt-4o's price of the model server's prompt and answer.
CHAT_COST = Decimal("0.0000525")


@pytest.fixture(scope="module")
def site(cluster, models, proxy, tmp_path_factory):
    """The port and the spool."""
    directory = tmp_path_factory.mktemp("site")
    with start_proxy(directory, models.url, environment(cluster, directory / "spool")) as port:
        yield port, directory / "spool"


def environment(cluster, spool):
    return cluster.environment | SETTINGS | {"QUORATE_LITELLM_SPOOL": str(spool)}


@pytest.fixture
def member(user, site):
    """Creates a user in a team, who calls that proxy."""

    def create(team: str, has_user: bool = True) -> User:
        name = uuid.uuid4().hex if has_user else ""
        parent = replace(user, name=team.title() or "personal")
        if parent.scope not in TEAMS:
            parent.create()
            parent.limit("cost_usd", "1000")
            TEAMS.add(parent.scope)
        path = f"{parent.name}/{f'{name}@example.com' if name else 'services'}"
        created = replace(user, name=path, key=f"{name}+{team}", port=site[0])
        created.create()
        created.markup()
        return created

    return create


@contextmanager
def outage(cluster):
    cluster.execute("kill-all")
    try:
        yield
    finally:
        cluster.execute("restart")


def test_a_scope_takes_readable_fields_and_alternatives(member):
    for caller in (member("sales"), member(""), member("sales", has_user=False)):
        caller.ask()
        caller.assert_charged()
        caller.models.reset()


def test_a_refusal_names_the_budget_of_the_team_and_falls_back_only_if_that_is_set(member):
    ada, bob = member("legal"), member("legal")
    ada.run("quota", "set", "llm/Legal", "cost_usd", "0.00006", "--period", "month", "--force")
    ada.ask()
    refusal = bob.ask(model="gpt-4o-or-free", status=429)
    assert refusal.startswith("quota exceeded: the limit on cost_usd that you share in Legal is used up until ")
    assert bob.models.calls == 1


def test_a_subtree_that_fails_open_is_refused_by_a_ledger_that_answers(member):
    caller = member("support")
    caller.limit("cost_usd", "0")
    caller.ask(status=429)


def test_only_the_named_subtrees_pass_in_an_outage_and_each_call_is_charged_once(member, site, tmp_path):
    ada, service, waiter = member("support"), member("", has_user=False), member("support")
    # The name of this team begins like that of the other.
    eve = member("supporters")
    ada.limit("cost_usd", "0.00001")
    ada.limit("api_calls", "1")
    running = waiter.admin.reserve(Line(waiter.scope, "cost_usd", 1)).hold_id
    spool, cluster, gpt = site[1], ada.cluster, {"model": "gpt-4o"}

    def spooled(count):
        assert len(list(spool.glob("*.charge"))) >= count

    def is_settled():
        assert not list(spool.glob("*.charge"))

    with ExitStack() as stack:
        waiting = stack.enter_context(waiter.send(**gpt))
        waiter.await_waiters(1)
        with outage(cluster):
            # Side by side, since each waits for the ledger until the circuit breaker opens.
            calls = [stack.enter_context(caller.send(**gpt)) for caller in (ada, service, eve, eve, eve)]
            assert [call.getresponse().status for call in (*calls, waiting)] == [200, 200, 503, 503, 503, 200]
            assert "three" in ada.ask(stream=True, **gpt)
            ada.ask("fail", status=500)
            assert ada.ask("plain", "responses", background=True, status=503, **gpt) == UNAVAILABLE
            assert "has no price" in ada.ask("plain", "images/generations", status=403)
            assert UNAVAILABLE in start_batch(ada, status=503)
            eventually(lambda: spooled(4))
            # A second worker finds the same charges.
            stack.enter_context(start_proxy(tmp_path, ada.models.url, environment(cluster, spool)))
        eventually(is_settled)
    waiter.admin.release(running)
    assert [caller.spent() / CHAT_COST for caller in (ada, service, waiter, eve)] == [2, 1, 1, 0]
    assert ada.admin.usage(ada.scope, "api_calls").used == 2
    assert [(charge.job, charge.labels["model_group"]) for charge in ada.charges()] == [("same", "gpt-4o")] * 2
    # The circuit breaker closes with the first answer.
    eventually(lambda: ada.ask(status=429))


def test_a_call_that_passed_in_an_outage_is_charged_once_after_a_restart(member, tmp_path):
    ada, spool = member("support"), tmp_path / "spool"
    settings = environment(ada.cluster, spool)

    def is_settled():
        assert not list(spool.glob("*.charge"))

    with outage(ada.cluster), start_proxy(tmp_path, ada.models.url, settings) as ada.port:
        # The ledger has prices for this model, and LiteLLM has none.
        ada.ask("cached")
    [record] = spool.glob("*.charge")
    content = record.read_bytes()

    # The files of a proxy from before the overdraft mode: its holds had guards.
    bob = member("sales")
    hold, guard = (bob.admin.reserve(Line(bob.scope, "input_tokens", 1), cost="0.1", ttl=600).hold_id for _ in "ab")
    old = [[hold, bob.scope, True, [guard]], [[9, 3, 0], "0.25", False]]
    (spool / f"{hold}.charge").write_text(json.dumps(old))

    # The second time, the proxy was killed before it could remove the file.
    for _ in range(2):
        record.write_bytes(content)
        with start_proxy(tmp_path, ada.models.url, settings):
            eventually(is_settled)
    ada.assert_charged()
    assert len(ada.charges()) == 1
    bob.admin.release(guard)
    assert bob.spent() == Decimal("0.25")

"""The law of advice: do what a denial prints, and the request passes, or meets another, named obstacle.

The tests run the printed commands, on a closed cluster and with the least roles.
"""

import random
import re
import shlex
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from nodes import Nodes

EXAMPLES = Path(__file__).parents[2] / "examples"
THREE_TEAMS = Path(__file__).with_name("three_teams.yaml")
DENIED = 3


@dataclass
class Tenant:
    """A key that takes, and a key that approves."""

    node: Nodes
    user: tuple[str, str]
    boss: tuple[str, str]
    followed: Counter[str] = field(default_factory=Counter)

    @classmethod
    def of(cls, node, scope, role="consumer"):
        def key(name, role, scope):
            created = node.json("auth", "key", "create", name.replace("/", "-"), "--role", role, "--scope", scope)
            return "--token", created["token"]

        return cls(node, key(f"user-{scope}", role, scope), key(f"boss-{scope}", "manager", scope.split("/")[0]))

    def denial(self, *request):
        result = self.node.run(*self.user, *request, code=None)
        assert result.returncode in (0, DENIED), result.stderr
        return result.stderr if result.returncode else ""

    def follow(self, *request, make_room=()):
        """Makes each advised request for more, and has it approved. Returns the last denial, if any.

        If an approval is refused, the administrator does as that refusal advises, with the command `make_room`.
        """
        asked = set()
        while denial := self.denial(*request):
            if "to borrow:" in denial:
                assert not self.denial(*request, "--preemptible", "--check"), denial
                self.followed["borrow"] += 1
            asks = [shlex.split(line) for line in re.findall(r"(?:to ask for more|once that is approved): quorate (.*)", denial)]
            if not asks:
                assert re.search(r"\n  to |administrator|waiting can help|fits at", denial), denial
                return denial
            for ask in asks:
                _, _, scope, resource, amount, *flags = ask
                kind = "cap" if "/" in amount else "guarantee" if "--guarantee" in flags else "limit"
                target = (scope, resource, kind, amount.partition("/")[2])
                assert target not in asked, f"approved, and denied for it again:\n{denial}"
                asked.add(target)
                answer = self.node.json(*self.user, *ask, code=None)
                if "TOO_MANY_INCREASES" in str(answer):
                    return ""
                increase = str(answer["increase_id"])
                approve = (*self.boss, "increase", "approve", increase)
                if refusal := self.node.run(*approve, code=None).stderr:
                    assert re.search("is over the|guarantee", refusal), refusal
                    self.node.run(*make_room)
                    self.node.run(*approve)
                self.followed[kind] += 1
        return ""


def closed_with(node, plan):
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("apply", "-f", plan)


def test_a_team_of_a_pool_gets_its_gpus_by_the_advice(node):
    closed_with(node, THREE_TEAMS)
    speech, serving = Tenant.of(node, "pool/speech"), Tenant.of(node, "pool/serving")
    job = ("reserve", "pool/speech:concurrent_gpus=20", "--ttl", "1h", "--name", "train-7")
    lower = ("quota", "set", "pool/vision", "concurrent_gpus", "--guarantee")
    assert speech.follow(*job, make_room=(*lower, "28")) == ""
    assert "train-7" in node.run(*speech.user, "usage", "view").stdout
    assert serving.follow("reserve", "pool/serving:concurrent_gpus=28", "--ttl", "1h", make_room=(*lower, "16")) == ""
    assert (speech.followed, serving.followed) == ({"borrow": 1, "guarantee": 1}, {"limit": 1, "guarantee": 1})

    full = ("reserve", "pool/vision:concurrent_gpus=16", "--ttl", "1h")
    vision = Tenant.of(node, "pool/vision")
    assert vision.follow(*full) == ""
    assert "add --wait" in vision.denial(*full)
    assert "add --wait" not in vision.denial(*full, "--wait", "100ms")

    events = node.directory / "events.jsonl"
    events.write_text(node.run("events", "export").stdout)
    node.run("verify", events)
    report = node.run("report", "compliance", "pool", "--format", "csv", code=None).stdout
    assert "guarantee 20 for good" in report
    assert "not in the export" not in report


def test_a_researcher_of_the_pool_example_gets_a_higher_limit_and_guarantee_by_the_advice(node):
    closed_with(node, EXAMPLES / "gpu-pool/plan.yaml")
    vision = Tenant.of(node, "pool/vision")

    def job(kind, gpus):
        return "reserve", *(f"pool/vision/ada:{name}_gpus={gpus}" for name in (kind, "concurrent")), "--ttl", "1h"

    lower = ("quota", "set", "pool/speech", "a100_gpus", "--guarantee", "4")
    assert vision.follow(*job("a100", 20), make_room=lower) == ""
    assert vision.follow(*job("h100", 16)) == ""
    assert vision.followed == {"borrow": 1, "guarantee": 1, "limit": 1}


def test_a_user_of_the_gateway_example_gets_past_each_cap_and_an_empty_wallet_shows_no_tokens(node):
    closed_with(node, EXAMPLES / "llm-gateway/plan.yaml")
    node.run("price", "markup", "50%", "--scope", "llm")
    node.run("scope", "create", "llm/ada")
    ada = Tenant.of(node, "llm/ada", "gateway")
    call = ("consume", "llm/ada:output_tokens=100", "--label", "model_group=large", "--cost")
    assert ada.follow(*call, "4") == ""
    assert ada.follow(*call, "240") == ""
    assert ada.followed == {"cap": 3, "limit": 1}

    def tokens():
        standing = node.json(*ada.user, "usage", "view", "--resource", "output_tokens")["quotas"][0]
        return standing["available"], standing["advice"]

    node.run("scope", "update", "llm/ada", "--label", "tier=prepaid")
    node.run("scope", "update", "llm/ada", "--label", "region=eu")
    available, advice = tokens()
    assert available == "0"
    assert "top up" in advice
    assert "top up" in ada.follow(*call, "1")
    node.run("credit", "add", "llm/ada", "cost_usd", "10", "--name", "order")
    assert tokens()[0] != "0"
    assert ada.follow(*call, "1") == ""


def test_nested_limits_are_advised_from_the_top_and_beside_an_open_request(node):
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    for scope, limit in [("org", "104"), ("org/team", "10"), ("org/team/ada", "10")]:
        node.run("scope", "create", scope)
        node.run("quota", "set", scope, "cost_usd", limit)
    team, spend = Tenant.of(node, "org"), ("consume", "org/team/ada:cost_usd=101")
    small = str(node.json(*team.user, "increase", "ask", "org/team", "cost_usd", "11", "--reason", "r")["increase_id"])
    assert "does not suffice" in team.denial(*spend)
    node.run(*team.user, "increase", "withdraw", small)
    assert team.follow(*spend) == ""
    assert team.followed == {"limit": 2}


def test_a_team_is_told_of_its_own_booking(node):
    closed_with(node, THREE_TEAMS)
    node.run("booking", "create", "pool/speech:concurrent_gpus=16", "--from", "+1h", "--until", "+2h")
    speech, job = Tenant.of(node, "pool/speech"), ("reserve", "pool/speech:concurrent_gpus=8")
    denial = speech.denial(*job)
    assert "Your bookings" in denial
    assert "from borrowers" not in denial
    assert not speech.denial(*job, "--for", "30m")


def random_policies(rng):
    limit = rng.choice(["inherit", "inherit", rng.randint(4, 12)])
    guarantee = rng.choice([0, 3, 4, 4])
    gpus = f"limit: {limit}" + (f", guarantee: {guarantee}" if guarantee else "")
    money = [f"limit: {rng.randint(10, 60)}", "period: month"]
    money += [term for term in ("caps: [8/day, 25/week]", 'label_caps: ["4/day,model=large"]') if rng.random() < 0.6]
    return (
        f"[{{resource: concurrent_gpus, policy: {{{gpus}}}}}, {{resource: cost_usd, policy: {{{', '.join(money)}}}}}]"
    )


@pytest.mark.parametrize("trees", [6, 100])
def test_the_advice_lifts_its_obstacle_in_random_trees(node, tmp_path, trees):
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    followed, plan = Counter(), tmp_path / "plan.yaml"
    for seed in range(trees):
        rng, root = random.Random(seed), f"t{seed}"
        teams = [f"{root}/{name}" for name in "abc"]
        pool = f"[{{resource: concurrent_gpus, policy: {{limit: {rng.randint(12, 16)}}}}}]"
        scopes = [(root, pool), *((team, random_policies(rng)) for team in teams), (f"{root}/a/x", "[]")]
        plan.write_text("scopes:\n" + "".join(f"  - {{path: {path}, quotas: {quotas}}}\n" for path, quotas in scopes))
        node.run("apply", "-f", plan)
        tenants = {team: Tenant.of(node, team) for team in teams}
        for _ in range(8):
            scope = rng.choice([*teams, f"{root}/a/x"])
            tenant = tenants[scope.removesuffix("/x")]
            if rng.random() < 0.6:
                grow = ("quota", "adjust", root, "concurrent_gpus", "+20")
                tenant.follow("reserve", f"{scope}:concurrent_gpus={rng.randint(1, 9)}", make_room=grow)
            else:
                label = f"model={rng.choice(['large', 'small'])}"
                assert tenant.follow("consume", f"{scope}:cost_usd={rng.randint(1, 30)}", "--label", label) == ""
        followed += sum((tenant.followed for tenant in tenants.values()), Counter())
    assert followed.keys() == {"borrow", "limit", "cap", "guarantee"}


def test_a_rotation_names_the_expiry_and_the_overlap_that_it_ends(closed):
    node = closed("")
    node.run("auth", "key", "create", "app", "--role", "consumer", "--scope", "acme", "--expires", "90d")
    rotate = ("auth", "key", "rotate", "app")
    assert "--expires" in node.run(*rotate, "--preview").stdout
    first = node.run(*rotate, "--overlap", "1h").stdout
    assert "--expires" in first
    assert first.splitlines()[-1].startswith("token: ")
    assert ["stops working now" in note for note in node.json(*rotate, "--expires", "30d")["notes"]] == [True]

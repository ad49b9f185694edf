"""A user asks for more on a closed cluster, and the approval outlives plans and a failover."""

from pathlib import Path

from harness import eventually
from nodes import start_nodes

PLAN = """
templates:
  - name: small
    quotas: [{resource: memory_gb, policy: {limit: 8, auto_approve: {up_to: 12G, for: 1d}}}]
scopes:
  - {path: acme, quotas: [{resource: memory_gb, policy: {limit: 77}}]}
  - {path: acme/ml}
rules:
  - {scope: acme, name: teams, template: small}
"""


def test_an_approval_outlives_plans_and_a_failover(tmp_path: Path) -> None:
    plan, table = tmp_path / "plan.yaml", tmp_path / "quotas.csv"
    plan.write_text(PLAN)
    with start_nodes(tmp_path, 3) as nodes:
        nodes.env["QUORATE_TOKEN"] = nodes.json("auth", "init")["token"]
        nodes.run("apply", "-f", plan)
        user, peer, boss = (
            ("--token", nodes.json("auth", "key", "create", name, "--role", role, "--scope", scope)["token"])
            for name, role, scope in [
                ("user", "consumer", "acme/ml"),
                ("peer", "consumer", "acme/ml"),
                ("boss", "manager", "acme"),
            ]
        )
        nodes.run(*boss, "alert", "put", "requests", "--scope", "acme", "--on", "increase")
        ask = (*user, "increase", "ask", "acme/ml", "memory_gb")
        assert nodes.run(*ask, "12", "--reason", "tests").stdout.startswith("approved: increase")

        large = (*ask, "90G", "--reason", "a larger model", "--until", "+7d", "--key", "once")
        asked = nodes.json(*large)
        assert nodes.json(*large) == asked | {"replayed": True}
        increase = str(asked["increase_id"])
        assert "a larger model" in nodes.run(*boss, "alert", "list", "--firing").stdout
        assert f"increase {increase}" in nodes.run(*user, "usage", "view", "acme/ml").stdout
        inboxes = [nodes.json(*key, "increase", "list", "--inbox")["increases"] for key in (boss, user)]
        assert [len(inbox) for inbox in inboxes] == [1, 0]
        assert nodes.json(*peer, "increase", "list")["increases"] == []
        assert "over the 77" in nodes.run(*boss, "increase", "approve", increase, code=4).stderr
        nodes.run(*boss, "increase", "approve", increase, "--amount", "32G")
        assert "a larger model" not in nodes.run(*boss, "alert", "list", "--firing").stdout

        plan.write_text(PLAN.replace("limit: 8", "limit: 10"))
        nodes.run("apply", "-f", plan)
        assert "has a raise to 32" in nodes.run("diff", "-f", plan).stdout
        nodes.kill_leader()
        eventually(nodes.leader)
        quota = nodes.json("quota", "get", "acme/ml", "memory_gb")["quota"]
        assert (quota["policy"]["limit"]["amount"], quota["counters"]["effective_limit"]) == ("10", "32")
        record = nodes.json(*user, "increase", "get", increase)["increase"]
        assert (record["asked_by"], record["decided_by"]) == ("user", "boss")

        table.write_text("scope,resource,limit,auto_approve,auto_approve_for\nacme/ml,memory_gb,6,9,2h\n")
        assert "the limit was cut" in nodes.run("apply", "-f", table).stdout
        assert "up to 9 for 2 h" in nodes.run("quota", "get", "acme/ml", "memory_gb").stdout
        nodes.run(*user, "reserve", "acme/ml:memory_gb=7", code=3)
        events = tmp_path / "events.jsonl"
        events.write_text(nodes.run("events", "export").stdout)
        nodes.run("verify", events)

"""The guide of the LLM gateway, and the move from LiteLLM's budgets, on a closed cluster."""

import json
import re
from collections.abc import Callable
from pathlib import Path

from guide import blocks, run_guide, run_next_month
from harness import ROOT
from nodes import Nodes

GUIDE = "docs/guides/llm-gateway.md"


def undated(invoice: str) -> str:
    return re.sub(r"(?m)^\d{4}-\d\d,", "MONTH,", invoice)


def test_the_guide_applies_the_plan_of_the_example() -> None:
    plan = (ROOT / "examples/llm-gateway/plan.yaml").read_text()
    assert blocks(GUIDE)[0].startswith(f"quorate apply -f - <<'END'\n{plan}END\n")


def test_the_guide_leads_from_the_first_call_to_the_invoice(closed: Callable[[str], Nodes], tmp_path: Path) -> None:
    node = closed("")
    output = run_guide(GUIDE, node.env, tmp_path)
    assert undated(blocks(GUIDE, "output")[0]) + "total: 1.0448\ncredits paid: 1.04\n" in undated(output), output
    assert node.json("hold", "list", "llm", "--include-waiters")["holds"] == []
    assert re.findall(r"charge: (\S+) cost_usd", output) == ["0.0035", "0.0003", "0.001", "1.04", "0.03"]
    assert "the quotas cover only 4.9965 cost_usd" in output
    assert output.count("waiting: hold") == 1
    denials = [
        "cap 20/day",
        "label cap 5/month,model_group=large",
        "rate burst 2000000",
        "hard limit 2",
        "hard limit 0",
    ]
    assert re.findall(r"(?m)^  llm/\w+  \w+  (.+?), ", output) == denials
    assert node.json("quota", "get", "llm/bob", "cost_usd")["quota"]["credits"]["balance"] == "23.96"
    assert "0.03 cost_usd to credit payment-1042 of llm/bob" in output
    months = node.json("invoice", "list", "llm", "--open")["statements"]
    assert [(it["scope"], it["credits_applied"], it["due"], it["carried_out"]) for it in months] == [
        ("llm/ada", "0", "0.00", "0.0048"),
        ("llm/bob", "1.04", "0.00", "0"),
    ]

    assert run_next_month(GUIDE, node, tmp_path).count("hard limit") == 1
    assert [it["credits_applied"] for it in node.json("invoice", "list", "llm")["statements"]] == ["0", "1.04"]
    (bob,) = node.json("invoice", "list", "llm/bob", "--open")["statements"]
    assert (bob["credits_applied"], bob["due"]) == ("23.96", "2.00")
    assert node.json("quota", "get", "llm/bob", "cost_usd")["quota"]["credits"]["balance"] == "10"
    assert node.json("quota", "get", "llm/ada", "cost_usd")["quota"]["counters"]["used"] == "0"


def test_the_spend_of_this_month_is_carried_over_from_litellm(closed: Callable[[str], Nodes], tmp_path: Path) -> None:
    node = closed("")
    node.run("apply", "-f", ROOT / "examples/llm-gateway/plan.yaml")
    spends = {"ada": 120.30000000000001, "bob": 400, "eve": 0.0, "ian": 1e-12, "ann@example.com": 1e-05}
    users = [{"user_id": user, "user_email": f"{user[:3]}@example.com", "spend": spend} for user, spend in spends.items()]
    (tmp_path / "users-1.json").write_text(json.dumps({"users": users}))
    for _ in range(2):
        run_guide("docs/integrations/litellm.md", node.env, tmp_path)

    quotas = [it for it in node.json("quota", "list", "llm")["quotas"] if it["resource"] == "cost_usd"]
    used = {it["scope"]: it["counters"]["used"] for it in quotas}
    assert used == {"llm/ada": "120.3", "llm/ann@example.com": "0.00001", "llm/bob": "400", "llm/eve": "0", "llm/ian": "0"}
    assert node.json("scope", "get", "llm/eve")["scope"]["labels"] == {"email": "eve@example.com"}
    node.run("reserve", "llm/ada:input_tokens=1", "--cost", "20", "--ttl", "1m")
    node.run("reserve", "llm/bob:input_tokens=1", "--cost", "0.01", "--ttl", "1m", code=3)
    node.run("invoice", "enable", "llm", "--each-child")
    assert {it["due"] for it in node.json("invoice", "list", "llm", "--open")["statements"]} <= {"0.00"}

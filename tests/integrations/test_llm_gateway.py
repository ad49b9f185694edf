"""The guide of the LLM gateway, on a closed cluster."""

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
    assert undated(blocks(GUIDE, "output")[0]) + "total: 1.0438\ncredits paid: 1.04\n" in undated(output), output
    assert re.findall(r"charge: (\S+) cost_usd", output) == ["0.0035", "0.0003", "1.04"]
    denials = ["cap 20/day", "label cap 5/month,model_group=large", "rate burst 2000000", "hard limit 0"]
    assert re.findall(r"(?m)^  llm/\w+  \w+  (.+?), ", output) == denials
    assert node.json("quota", "get", "llm/bob", "cost_usd")["quota"]["credits"]["balance"] == "23.96"
    assert "0.03 cost_usd to credit payment-1042 of llm/bob" in output
    months = node.json("invoice", "list", "llm", "--open")["statements"]
    assert [(it["scope"], it["credits_applied"], it["due"], it["carried_out"]) for it in months] == [
        ("llm/ada", "0", "0.00", "0.0038"),
        ("llm/bob", "1.04", "0.00", "0"),
    ]

    assert run_next_month(GUIDE, node, tmp_path).count("hard limit") == 1
    assert [it["credits_applied"] for it in node.json("invoice", "list", "llm")["statements"]] == ["0", "1.04"]
    (bob,) = node.json("invoice", "list", "llm/bob", "--open")["statements"]
    assert (bob["credits_applied"], bob["due"]) == ("23.95", "2.00")
    assert node.json("quota", "get", "llm/bob", "cost_usd")["quota"]["credits"]["balance"] == "10.01"
    assert node.json("quota", "get", "llm/ada", "cost_usd")["quota"]["counters"]["used"] == "0"

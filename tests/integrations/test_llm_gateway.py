"""The guide of the LLM gateway, and the move from LiteLLM's budgets, on a secured cluster."""

import json
import re
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

from guide import blocks, follow, run_guide, run_script
from harness import ROOT
from nodes import Nodes

GUIDE = "docs/guides/llm-gateway.md"
CHARGE = "\"$(quorate charge list llm/bob --job call-4 | awk 'NR == 2 {print $1}')\""
CALLS = """
gateway() { quorate --token-file gateway.token "$@"; }
ask() { gateway reserve --overdraft --ttl 1m "$1:input_tokens=9000" "${@:2}"; }
"""
# What the guide says without showing the commands.
OTHER_CALLS = """
ask llm/ada --cost 0.003..0.05 --label model_group=large --key fallback
gateway commit --hold-key fallback --actual --label model_group=small --cost 0.0003 llm/ada:cached_tokens=2000

ask llm/ada --cost 0.03..8 --label model_group=large --key long
ask llm/ada --cost 0.03..8 --label model_group=large --key next --wait 10m --no-block
gateway release --hold-key long
gateway release --hold-key next

ask llm/ada --cost 22.50..30                         # over the daily cap: exit code 3
ask llm/ada llm/ada:output_tokens=3000000 --cost 1   # over the rate: exit code 3
ask llm/ada                                          # no cost: exit code 4

for key in one two; do ask llm/ada llm/ada:connections=1 --cost 0.03 --key $key; done
ask llm/ada llm/ada:connections=1 --cost 0.03   # a third call at once: exit code 3
for key in one two; do gateway release --hold-key $key; done

quorate scope create llm/eve --label tier=prepaid
ask llm/eve --cost 0.03                               # no credit: exit code 3
gateway credit add llm/bob cost_usd 25 --name gift    # not permitted: exit code 6
quorate --token-file billing.token credit add llm/bob cost_usd 25 --name payment-1042
ask llm/bob --cost 1..2 --key kept --job kept
gateway commit --hold-key kept --actual llm/bob:input_tokens=400000 --cost 1.04
gateway refund --charge "$(quorate charge list llm/bob --job kept | awk 'NR == 2 {print $1}')"   # exit code 6
"""
NEXT_MONTH = """
cp gateway.token old.token
quorate auth key rotate gateway --overlap 1h --save-token gateway.token
quorate --token-file old.token reserve --overdraft --ttl 1m llm/bob:input_tokens=1000 --cost 0.003..0.05 --key last
gateway commit --hold-key last --actual llm/bob:input_tokens=9000000 --cost 23.96

ask llm/bob --cost 0.03   # the credit is spent: exit code 3
quorate --token-file billing.token credit add llm/bob cost_usd 10 --name payment-1107
ask llm/bob --cost 0.03 --key topped-up
gateway release --hold-key topped-up

quorate auth key create sales --role manager --scope llm --save-token sales.token
quorate --token-file sales.token scope update llm/bob --label tier=monthly   # he has a balance: exit code 4
quorate --token-file billing.token credit void llm/bob cost_usd --name payment-1107
quorate --token-file sales.token scope update llm/bob --label tier=monthly
quorate --token-file sales.token quota set llm/bob api_calls unlimited --rate 2/1m
quorate --token-file billing.token credit add llm/bob cost_usd 10 --name balance-1107 --discount
ask llm/bob --cost 0.03 --key monthly
gateway commit --hold-key monthly --actual llm/bob:input_tokens=800000 --cost 2
"""


def denials(output: str) -> list[str]:
    return re.findall(r"(?m)^denied: llm/\w+  \w+  (.+?), ", output)


def test_the_guide_applies_the_plan_of_the_example() -> None:
    assert blocks(GUIDE, "file plan.yaml") == [(ROOT / "examples/llm-gateway/plan.yaml").read_text()]


def test_the_guide_leads_from_the_first_call_to_the_invoice(node: Nodes, tmp_path: Path) -> None:
    output = follow(GUIDE, node, tmp_path, {"CHARGE": CHARGE})
    node.env["QUORATE_TOKEN_FILE"] = str(tmp_path / "admin.token")
    assert "total: 1.0445\ncredits paid: 1.04\n" in output, output
    assert re.findall(r"charge: (\S+) cost_usd", output) == ["0.0035", "0.001", "1.04"]
    assert denials(output) == ["label cap 5/month,model_group=large"]
    assert "1.04 cost_usd to credit payment-1042 of llm/bob" in output

    output = run_script(CALLS + OTHER_CALLS, node.env, tmp_path)
    assert output.count("waiting: hold") == 1
    assert denials(output) == ["cap 20/day", "rate burst 2000000", "hard limit 2", "hard limit 0"]
    assert "\nsmall,0.0003," in node.run("cost", "report", "llm", "--by", "label:model_group", "--csv").stdout
    assert node.json("hold", "list", "llm", "--include-waiters")["holds"] == []
    assert node.json("quota", "get", "llm/bob", "cost_usd")["quota"]["credits"]["balance"] == "23.96"
    months = node.json("invoice", "list", "llm", "--open")["statements"]
    assert [(it["scope"], it["credits_applied"], it["due"], it["carried_out"]) for it in months] == [
        ("llm/ada", "0", "0.00", "0.0048"),
        ("llm/bob", "1.04", "0.00", "0"),
        ("llm/eve", "0", "0.00", "0"),
    ]

    month = f"{datetime.now(ZoneInfo('Europe/Berlin')):%Y-%m}"
    node.restart_next_month()
    run_guide(GUIDE, node.env, tmp_path, "tested next month", {"2026-12": month})
    assert "llm/ada" in (tmp_path / "statements.csv").read_text()
    assert len(denials(run_script(CALLS + NEXT_MONTH, node.env, tmp_path))) == 1
    assert [it["credits_applied"] for it in node.json("invoice", "list", "llm")["statements"]] == ["0", "1.04", "0"]
    (bob,) = node.json("invoice", "list", "llm/bob", "--open")["statements"]
    assert (bob["credits_applied"], bob["due"]) == ("33.96", "0.00")
    assert bob["carried_out"] == "-8"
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

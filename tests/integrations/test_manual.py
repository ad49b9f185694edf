"""The pages that need only one node: their commands run, and print what the pages show."""

import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

import pytest
import requests
from guide import blocks, run_next_month, run_script
from harness import PATIENCE, ROOT, eventually
from nodes import Nodes

BLOCK = r"^```[^\n]*\n((?:(?!```).*\n)*)```\n"
STEP = re.compile(rf"(?m)^<!-- tested -->\n{BLOCK}(?:\s*<!-- output -->\n{BLOCK})?")
END_OF_STEP = "-- end of step --"
TIMES = r"\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=retry-after: )\d+|(?<=;t=)\d+"
DAY_SECONDS = 86_400
# Pages whose own output blocks say all that is to be checked.
EXAMPLES = (
    "guides/modelling",
    "operations/backup",
    "operations/production",
    "reference/alerts",
    "reference/assignment",
    "reference/autoscaling",
    "reference/bookings",
    "reference/commands",
    "reference/compliance",
    "reference/cost",
    "reference/credits",
    "reference/events",
    "reference/files",
    "reference/grpc",
    "reference/holds",
    "reference/http",
    "reference/idempotency",
    "reference/increases",
    "reference/insight",
    "reference/live",
    "reference/plans",
    "reference/projections",
    "reference/proofs",
    "reference/quotas",
    "reference/reads",
    "reference/sharing",
    "reference/time",
    "reference/values",
    "reference/what-if",
    "start/concepts",
)


def seconds_to_midnight() -> float:
    return -time.time() % DAY_SECONDS


@pytest.fixture(autouse=True)
def _within_one_day() -> None:
    """The pages' budgets reset at midnight UTC."""
    if (left := seconds_to_midnight()) < 120:
        time.sleep(left + 1)


def pattern(line: str) -> str:
    """A line of shown output, in which "…" is any text, and times and the width of columns may differ."""
    text = re.sub(TIMES, "…", " ".join(line.split()))
    return ".*".join(map(re.escape, text.split("…")))


def follow(page: str, node: Nodes, cwd: Path) -> str:
    """Runs the page in one shell. The lines of each output block must come, in order, from the commands above it."""
    steps = STEP.findall((ROOT / page).read_text())
    assert [commands for commands, _ in steps] == blocks(page)
    assert [shown for _, shown in steps if shown] == blocks(page, "output")
    script = "".join(f"{commands}echo; echo '{END_OF_STEP}'\n" for commands, _ in steps)
    script = script.replace("127.0.0.1:7301", node.http[1]).replace("127.0.0.1:7101", node.grpc[1])
    output = run_script(script, node.env | {"USER": "ada"}, cwd)
    for (_, shown), printed in zip(steps, output.split(END_OF_STEP)[:-1], strict=True):
        lines = (" ".join(line.split()) for line in printed.splitlines())
        for promised in shown.splitlines():
            assert any(re.fullmatch(pattern(promised), line) for line in lines), f"{page}: {promised}\n{printed}"
    return output


@pytest.mark.parametrize("page", EXAMPLES)
def test_the_examples_print_what_the_page_shows(page: str, node: Nodes, tmp_path: Path) -> None:
    follow(f"docs/{page}.md", node, tmp_path)


@pytest.mark.gate
def test_the_tutorial_leads_from_an_empty_ledger_to_a_verified_export(node: Nodes, tmp_path: Path) -> None:
    output = follow("docs/start/tutorial.md", node, tmp_path)
    assert "short by 8; waiting can help" in output
    assert node.json("quota", "get", "acme/web", "api_calls")["quota"]["counters"]["used"] == "3000"


def test_a_customer_signs_up_changes_tiers_and_gets_an_exception(
    closed: Callable[[str], Nodes], tmp_path: Path
) -> None:
    node = closed("")
    follow("docs/guides/saas-tiers.md", node, tmp_path)
    assert "alert_resolved" in node.run("events", "list", "--kind", "alert_resolved", "--output", "json").stdout

    run_next_month("docs/guides/saas-tiers.md", node, tmp_path)
    assert [hold["name"] for hold in node.json("hold", "list", "customers")["holds"]] == ["dee", "ada"]
    assert node.json("quota", "get", "customers/initech", "api_calls")["quota"]["counters"]["used"] == "1200"
    node.run("scope", "update", "customers/initech", "--label", "tier=trial")

    def limits() -> dict[str, str]:
        quotas = node.json("quota", "list", "customers/initech")["quotas"]
        return {quota["resource"]: quota["policy"]["limit"]["amount"] for quota in quotas}

    def follows_the_plan() -> None:
        assert limits() == {"seats": "5", "api_calls": "1000"}

    node.run("apply", "-f", "-", stdin=(tmp_path / "tiers.yaml").read_text().replace("limit: 3}", "limit: 5}"))
    eventually(follows_the_plan)
    node.run("quota", "set", "customers/initech", "seats", "4")
    node.run("scope", "update", "customers/initech", "--label", "tier=pro")
    assert limits() == {"seats": "4", "api_calls": "100000"}


def test_an_api_is_limited_by_the_minute_and_by_the_day(node: Nodes, tmp_path: Path) -> None:
    longest = seconds_to_midnight()
    output = follow("docs/guides/rate-limits.md", node, tmp_path)
    for_a_token, for_the_budget = map(int, re.findall(r"retry-after: (\d+)", output))
    assert 0 < for_a_token <= 60
    assert seconds_to_midnight() - 1 <= for_the_budget <= longest + 1
    assert re.search(r"(?m)^ *20 429$", output), output
    assert output.count("denied Consume") == 3, output

    node.restart_next_month()
    node.run("consume", "api/acme:api_calls=5")
    assert "period limit 5, used 5" in node.run("consume", "api/acme:api_calls=1", code=3).stderr


def test_resource_quotas_are_imported_shadowed_and_enforced(node: Nodes, tmp_path: Path) -> None:
    manifests = Path(shutil.copy(ROOT / "examples/kubernetes/quotas.yaml", tmp_path))
    output = follow("docs/guides/from-resourcequota.md", node, tmp_path)
    assert "only with --count deployments.apps" in output
    assert output.count("applied: 8 changes") == 2, output
    node.run("diff", "-f", tmp_path / "plan.yaml")

    node.run("quota", "set", "clusters/eu/web", "vcpus", "--enforcement", "shadow")
    node.run("apply", "-f", "-", "--under", "clusters/eu", stdin=manifests.read_text().replace("7500m", "9"))
    policy = node.json("quota", "get", "clusters/eu/web", "vcpus")["quota"]["policy"]
    assert (policy["limit"]["amount"], policy["enforcement"]) == ("9", "ENFORCEMENT_SHADOW")


def test_a_consumer_learns_where_it_stands_and_borrows(node: Nodes, tmp_path: Path) -> None:
    output = follow("docs/guides/under-a-quota.md", node, tmp_path)
    assert "spent: 9.97 cost_usd" in output


def test_a_link_reads_the_standing_of_its_scope(node: Nodes, tmp_path: Path) -> None:
    follow("docs/reference/standing.md", node, tmp_path)
    assert requests.get(f"http://{node.http[1]}/standing", timeout=PATIENCE).text.startswith("<!doctype html>")


def test_a_charge_is_refunded_to_its_payers(node: Nodes, tmp_path: Path) -> None:
    follow("docs/reference/charges.md", node, tmp_path)
    assert node.json("quota", "get", "acme", "cost_usd")["quota"]["credits"]["balance"] == "20"


def test_an_open_month_shows_the_amounts_due(node: Nodes, tmp_path: Path) -> None:
    follow("docs/reference/statements.md", node, tmp_path)
    node.run("invoice", "close", "shop", "--month", time.strftime("%Y-%m", time.gmtime()), code=4)


def test_a_lease_is_reported_and_closed(node: Nodes, tmp_path: Path) -> None:
    follow("docs/reference/leases.md", node, tmp_path)
    lease = node.json("reserve", "acme:api_calls=100", "--lease", "--ttl", "1h")["hold_id"]
    url = f"http://{node.http[1]}/api/v1/holds/{lease}/report"
    answer = requests.post(url, json={"used": 60, "top_up": 50}, timeout=PATIENCE)
    assert answer.json().get("total") == "150", answer.text

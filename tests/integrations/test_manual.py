"""The pages that need only one node: their commands run, and print what the pages show."""

import re
import shutil
import subprocess
import time
from pathlib import Path

import pytest
import requests
from guide import assert_prints, blocks, follow, run_guide, run_script
from harness import PATIENCE, ROOT, eventually
from nodes import Nodes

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
NEXT_MONTH_OF_A_CUSTOMER = """
app() { quorate --token-file app.token "$@"; }
seat() { app reserve customers/initech:seats=1 --commit --name "$1"; }
seat cy
app release --scope customers/initech --name ada
seat dee
seat ada   # all three are taken: exit code 3
seat dee   # has a seat already: exit code 4

app consume customers/initech:api_calls=1000
app consume customers/initech:api_calls=500   # 400 of the credit are left: exit code 3
app consume customers/initech:api_calls=200
app scope update customers/initech --label tier=pro   # not permitted: exit code 6
quorate --token-file shop.token scope update customers/initech --label tier=pro
seat ada

cp app.token old.token
quorate auth key rotate app --overlap 1h --save-token app.token
quorate --token-file old.token release --scope customers/initech --name bob
app release --scope customers/initech --name cy
"""


def seconds_to_midnight() -> float:
    return -time.time() % DAY_SECONDS


@pytest.fixture(autouse=True)
def _within_one_day() -> None:
    """The pages' budgets reset at midnight UTC."""
    if (left := seconds_to_midnight()) < 120:
        time.sleep(left + 1)


@pytest.fixture(scope="module")
def python_client(tmp_path_factory: pytest.TempPathFactory) -> str:
    """The folder of the package `quorate`, with its generated modules."""
    folder = tmp_path_factory.mktemp("python") / "client"
    build = 'set -e; source scripts/env.sh; source scripts/clients/python-env.sh; build_client "$0"'
    subprocess.run(["bash", "-c", build, folder], cwd=ROOT, check=True)
    return str(folder / "src")


@pytest.mark.parametrize("page", EXAMPLES)
def test_the_examples_print_what_the_page_shows(page: str, node: Nodes, tmp_path: Path) -> None:
    follow(f"docs/{page}.md", node, tmp_path)


def test_the_readme_takes_and_releases_in_four_ways(node: Nodes, python_client: str, tmp_path: Path) -> None:
    printed = run_guide("README.md", node.env, tmp_path, "first-session")
    console = (ROOT / "README.md").read_text().split("```console\n")[1].split("```")[0]
    assert_prints(re.sub(r"(?m)^\$ .*\n", "", console), printed)

    node.env["PYTHONPATH"] = python_client
    output = follow("README.md", node, tmp_path)
    assert "\ntraining\n" in output
    (allocation,) = node.json("hold", "list")["holds"]
    assert f'{{"id":"{allocation["hold_id"]}","state":"committed"' in output


@pytest.mark.gate
def test_the_tutorial_leads_from_an_empty_ledger_to_a_verified_export(node: Nodes, tmp_path: Path) -> None:
    output = follow("docs/start/tutorial.md", node, tmp_path)
    assert "short by 8; waiting can help" in output
    assert node.json("quota", "get", "acme/web", "api_calls")["quota"]["counters"]["used"] == "3000"


def test_a_customer_signs_up_changes_tiers_and_gets_an_exception(node: Nodes, tmp_path: Path) -> None:
    follow("docs/guides/saas-tiers.md", node, tmp_path)
    node.env["QUORATE_TOKEN_FILE"] = str(tmp_path / "admin.token")
    assert "alert_resolved" in node.run("events", "list", "--kind", "alert_resolved", "--output", "json").stdout

    node.restart_next_month()
    run_script(NEXT_MONTH_OF_A_CUSTOMER, node.env, tmp_path)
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


def test_a_service_limits_its_users_from_python_and_curl(node: Nodes, python_client: str, tmp_path: Path) -> None:
    node.env["PYTHONPATH"] = python_client
    output = follow("docs/guides/own-service.md", node, tmp_path)
    (for_a_token,) = map(int, re.findall(r"retry-after: (\d+)", output))
    assert 0 < for_a_token <= 60

    node.env["QUORATE_TOKEN_FILE"] = str(tmp_path / "admin.token")
    # curl exits with 0 after an error too.
    assert '"state":"held"' in output
    assert node.json("hold", "list", "app/ada")["holds"] == []
    assert node.json("quota", "get", "app/ada", "api_calls")["quota"]["counters"]["used"] == "3"

    read = ("--token-file", tmp_path / "service.token", "quota", "get", "app/ada", "exports")
    node.run(*read, code=6)
    node.run("auth", "grant", "service", "viewer", "app")
    node.run(*read)


def test_the_daily_budget_of_a_service_resets_and_its_denials_can_be_counted(node: Nodes) -> None:
    (plan,) = blocks("docs/guides/own-service.md", "file limits.yaml")
    plan = plan.replace("limit: 1000,", "limit: 3,")
    node.run("apply", "-f", "-", stdin=plan)
    node.run("consume", "app/ada:api_calls=3")

    def call() -> requests.Response:
        lines = [{"scope": "app/ada", "resource": "api_calls", "amount": 1}]
        return requests.post(f"{node.api}/consume", json={"lines": lines}, timeout=PATIENCE)

    longest = seconds_to_midnight()
    for_the_budget = int(call().headers["Retry-After"])
    assert seconds_to_midnight() - 1 <= for_the_budget <= longest + 1

    def follows_the_plan() -> None:
        assert node.json("quota", "get", "app/ada", "api_calls")["quota"]["policy"].get("count_denials")

    node.run("apply", "-f", "-", stdin=plan.replace("limit: 3,", "limit: 3, count_denials: true,"))
    eventually(follows_the_plan)
    assert [call().status_code for _ in range(20)] == [429] * 20
    assert node.run("events", "list", "--kind", "denied").stdout.count("denied Consume") == 1

    node.restart_next_month()
    node.run("consume", "app/ada:api_calls=3")
    assert "period limit 3, used 3" in node.run("consume", "app/ada:api_calls=1", code=3).stderr


def test_resource_quotas_are_imported_shadowed_and_enforced(node: Nodes, tmp_path: Path) -> None:
    manifests = Path(shutil.copy(ROOT / "examples/kubernetes/quotas.yaml", tmp_path))
    output = follow("docs/guides/from-resourcequota.md", node, tmp_path)
    assert "only with --count deployments.apps" in output
    assert "shadow" not in node.run("quota", "list", "clusters/eu").stdout
    node.run("diff", "-f", tmp_path / "plan.yaml")
    node.run("diff", "-f", manifests, "--under", "clusters/eu")

    head, scopes = node.run("export", "clusters/eu").stdout.split("\nscopes:")
    scopes = re.sub(r"( +)limit: .*", r"\g<0>\n\1enforcement: shadow", scopes)
    assert "applied: 8 changes" in node.run("apply", "-f", "-", stdin=f"{head}\nscopes:{scopes}").stdout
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

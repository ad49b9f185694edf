"""The metrics, alerts and dashboard of deploy/monitoring, on a real Prometheus that scrapes three real nodes."""

import json
import math
import re
import subprocess
import time
import tomllib
from urllib.parse import quote

import monitored
import pytest
import yaml
from harness import ROOT, TOOLS, eventually
from monitored import MONITORING

DASHBOARD = json.loads((MONITORING / "grafana.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
RULES = [rule for group in yaml.safe_load((MONITORING / "alerts.yml").read_text())["groups"] for rule in group["rules"]]
MANUAL = (ROOT / "docs/operations/metrics.md").read_text()

# What Grafana substitutes.
VARIABLES = {"cluster": "local", "scope": ".*", "resource": ".*", "__rate_interval": "10m", "__range": "1h"}

# The last is deeper than metrics.max_depth.
SCOPES = {"acme": "organization", "acme/ml": "team", "acme/ml/training": "project", "acme/ml/training/nightly": "job"}
QUOTAS = [
    ("acme", "memory_gb", "100"),
    ("acme", "vcpus", "unlimited"),
    ("acme", "api_calls", "unlimited"),
    ("acme/ml", "memory_gb", "20"),
    ("acme/ml/training", "memory_gb", "inherit"),
    ("acme/ml/training/nightly", "memory_gb", "0"),
]
TIMING = {"api_calls": {"period": "year", "rate": "5/1s", "caps": ["9/day"], "label_caps": ["3/day,model=large"]}}
SHARING = {"acme/ml": {"guarantee": "10"}}
ROUNDS = 2

# After all rounds, by scope, resource and kind.
USAGE = {
    "acme memory_gb organization": 18,
    "acme vcpus organization": 1.5,
    "acme api_calls organization": 0,
    "acme/ml memory_gb team": 18,
    "acme/ml/training memory_gb project": 6,
}
LIMITS = {"acme memory_gb organization": 100, "acme/ml memory_gb team": 20}
UTILIZATION = {"acme memory_gb organization": 18, "acme/ml memory_gb team": 90}
QUOTA_LABELS = ("entity_id", "resource_type", "level")


def traffic(node):
    """Three grants, two denials, a rejection, a check and two stale reads."""

    def allocate(scope, amount, status, resource="memory_gb", **more):
        body = {"scope": scope, "resource": resource, "amount": amount} | more
        node.call("POST", "/api/v1/allocations", body, status=status)

    allocate("acme/ml", "2", 201)
    allocate("acme/ml/training", "1", 201, ttl="1h")
    allocate("acme", "0.25", 201, resource="vcpus")
    allocate("acme/ml", "21", 429)
    allocate("acme/ml/training/nightly", "1", 429)
    allocate("acme/nobody", "1", 404)
    node.call("POST", "/api/v1/allocations/check", {"scope": "acme", "resource": "memory_gb", "amount": "1"})
    for _ in range(2):
        node.call("GET", "/api/v1/scopes/acme/quotas/memory_gb", params={"max_lag": "1h"})


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with monitored.cluster(tmp_path_factory.mktemp("cluster")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def prometheus(tmp_path_factory, nodes):
    with monitored.prometheus(tmp_path_factory.mktemp("prometheus"), nodes) as prometheus:

        def is_scraped(since):
            assert len(prometheus.series(f"timestamp(quorate_last_backup_age_seconds) > {since}")) == len(nodes)

        for scope, kind in SCOPES.items():
            nodes[0].call("POST", "/api/v1/scopes", {"path": scope, "kind": kind})
        # A credit needs a limit, and outlasts it.
        nodes[0].call("PUT", "/api/v1/scopes/acme/quotas/api_calls", {"policy": {"limit": "0"}})
        nodes[0].call("POST", "/api/v1/scopes/acme/quotas/api_calls/credits", {"name": "trial", "amount": "7"})
        for scope, resource, limit in QUOTAS:
            path = f"/api/v1/scopes/{quote(scope, safe='')}/quotas/{resource}"
            policy = {"limit": limit} | TIMING.get(resource, {}) | SHARING.get(scope, {})
            nodes[0].call("PUT", path, {"policy": policy})
        # A rate needs a scrape before and after a change.
        for _ in range(ROUNDS):
            for node in nodes:
                traffic(node)
            eventually(is_scraped, time.time())
        yield prometheus


@pytest.fixture(scope="module")
def scrapes(nodes, prometheus):
    return [node.call("GET", "/metrics").text for node in nodes]


def substituted(query, **chosen):
    return re.sub(r"\$(\w+)", lambda name: (VARIABLES | chosen)[name[1]], query)


def shown(prometheus, panel, **chosen):
    """For each query of a panel, its values by legend."""

    def legend(target, labels):
        if panel["type"] == "table":
            return " ".join(labels[label] for label in QUOTA_LABELS)
        return re.sub(r"\{\{(\w+)\}\}", lambda label: labels[label[1]], target["legendFormat"])

    results = []
    for target in panel["targets"]:
        series = prometheus.series(substituted(target["expr"], **chosen))
        results.append({legend(target, labels): value for labels, value in series})
        assert len(results[-1]) == len(series), f"two series have one legend: {series}"
    return results


class Between:
    """Equal to the numbers above `low`, up to `high`."""

    def __init__(self, low, high=math.inf):
        self.low, self.high = low, high

    def __eq__(self, value):
        return self.low < value <= self.high

    def __repr__(self):
        return f"({self.low}, {self.high}]"


POSITIVE = Between(0)


def expected_panels(nodes):
    """By title, as `shown` returns them."""
    statuses = nodes[0].call("GET", "/api/v1/cluster").json()["nodes"]
    leaders = [status for status in statuses if status["role"] == "leader"]
    assert len(leaders) == 1
    leader = nodes[leaders[0]["member"]["node_id"] - 1]

    def each(value):
        return [{node.instance: value for node in nodes}]

    fullest = [{"acme memory_gb": 18, "acme/ml memory_gb": 90}]
    denying = [{"acme/ml memory_gb": POSITIVE}]
    undecided = dict.fromkeys(["replayed", "overloaded", "not_tried", "unknown"], 0)
    return {
        "Nodes up": [{"": 1}],
        "Leader": [{leader.instance: 1}],
        "Nodes with a problem": [{"": 0}],
        "Commands": [{"": POSITIVE}],
        "Key table": [{"": 0}],
        "Backup age": [{"": Between(0, 3_600)}],
        "Fullest quotas": fullest,
        "Most denying quotas": denying,
        "Utilization": fullest,
        "Denials": denying,
        "Usage and limits": [USAGE, LIMITS, UTILIZATION],
        "Coverage": [{"Scopes": 4}, {"Scopes left out": 1}, {"Denials left out": POSITIVE}],
        "Commands by outcome": [dict.fromkeys(["applied", "denied", "rejected"], POSITIVE) | undecided],
        "Latency by operation, p99": [dict.fromkeys(["Reserve", "CheckAllocation", "GetQuota"], POSITIVE)],
        "HTTP responses": [dict.fromkeys(["200", "201", "404", "429"], POSITIVE)],
        "Check latency": [{"p50": POSITIVE}, {"p99": POSITIVE}],
        "Reads by source": [{"replica": POSITIVE, "leader": POSITIVE}],
        "Reads without the leader": each(Between(0, 1)),
        "Raft term": each(leaders[0]["term"]),
        "Replication lag": [{f"node {node.id}": 0 for node in nodes if node is not leader}],
        "Apply lag": each(0),
        "Projection lag": [dict.fromkeys(["proofs", "usage", "history", "holders", "denials", "costs"], 0)],
        "Log sync, p99": each(POSITIVE),
        "Free disk space": each(POSITIVE),
        "Waiting commands": each(0),
        "Waiting reads": each(0),
        "Borrowed": [{"acme/ml memory_gb": 8, "acme/ml/training memory_gb": 6}],
        "Waiters": [{"Waiters": 0}],
        "Longest wait": [{"Oldest waiter": 0}],
        "Preemptions": [{"In the last hour": 0}, {"Overdue": 0}],
    }


# These also show the calls with which the test itself watches the nodes.
WITH_MORE_SERIES = {"Latency by operation, p99", "HTTP responses"}


def test_the_configuration_scrapes_the_local_cluster():
    [job] = yaml.safe_load((MONITORING / "prometheus.yml").read_text())["scrape_configs"]
    local = [tomllib.loads(path.read_text()) for path in sorted((ROOT / "deploy/local").glob("node*.toml"))]
    assert job["static_configs"][0]["targets"] == [node["http"]["listen"] for node in local]


def test_every_alert_has_a_unit_test_and_a_runbook_and_the_manual_names_the_critical_ones():
    tests = yaml.safe_load((MONITORING / "alerts.test.yml").read_text())["tests"]
    tested = {(case["alertname"], bool(case["exp_alerts"])) for test in tests for case in test["alert_rule_test"]}
    assert tested == {(rule["alert"], fires) for rule in RULES for fires in (True, False)}
    documented = re.findall(r"`(Quo\w+)`", MANUAL)
    assert documented == [rule["alert"] for rule in RULES if rule["labels"]["severity"] == "critical"]
    for rule in RULES:
        page, anchor = rule["annotations"]["runbook"].split("#")
        headings = re.findall(r"^#+ (.*)", (ROOT / page).read_text(), re.MULTILINE)
        assert anchor in [heading.lower().replace(" ", "-") for heading in headings], rule["alert"]


def test_panels_use_the_chosen_data_source_and_do_not_overlap():
    assert {panel["datasource"]["uid"] for panel in PANELS} == {"${datasource}"}
    places = [panel["gridPos"] for panel in DASHBOARD["panels"]]
    cells = [(at["x"] + x, at["y"] + y) for at in places for x in range(at["w"]) for y in range(at["h"])]
    assert sorted(cells) == [(x, y) for x in range(24) for y in range(len(cells) // 24)]


def test_promtool_accepts_the_metrics(scrapes):
    for text in scrapes:
        subprocess.run([TOOLS / "promtool", "check", "metrics"], input=text, text=True, check=True)


def test_the_manual_lists_exactly_the_exported_metrics(scrapes):
    exported = set(re.findall(r"^# TYPE (\w+) (\w+)$", "".join(scrapes), re.MULTILINE))
    assert set(re.findall(r"^\| `(quo\w+)` \| (\w+) \|", MANUAL, re.MULTILINE)) == exported


def test_every_node_exports_the_same_quota_gauges_and_its_own_counters(nodes, prometheus):
    denials = dict.fromkeys(USAGE, 0) | {"acme/ml memory_gb team": ROUNDS}
    quotas = {
        "quota_usage": USAGE,
        "quota_limit": LIMITS,
        "quota_utilization": UTILIZATION,
        "quota_violations_total": denials,
        "quota_cap_available": {"acme api_calls organization": 9},
        "quota_label_cap_available": {"acme api_calls organization": 3},
        "quota_credit_balance": {"acme api_calls organization": 7},
        "quota_credit_debt": {"acme api_calls organization": 0},
        "quota_rate_tokens": {"acme api_calls organization": 5},
        "quota_period_end_timestamp_seconds": {"acme api_calls organization": POSITIVE},
    }

    def check(node):
        def values(metric, *labels):
            return prometheus.values(f'{metric}{{instance="{node.instance}"}}', *labels)

        for metric, expected in quotas.items():
            assert values(metric, *QUOTA_LABELS) == expected, metric
        assert values("quorate_metrics_omitted_violations_total") == {"": ROUNDS}
        assert values("quota_check_duration_seconds_count") == {"": ROUNDS}
        assert values("quorate_info", "cluster_name", "node_id") == {f"monitored {node.id}": 1}
        commands = {outcome: count for outcome, count in values("quorate_commands_total", "outcome").items() if count}
        created = len(SCOPES) + len(QUOTAS) + 2 if node is nodes[0] else 0
        assert commands == {"applied": created + 3 * ROUNDS, "denied": 2 * ROUNDS, "rejected": ROUNDS}
        reads = values("quorate_reads_total", "source")
        assert reads["replica"] == 2 * ROUNDS
        assert values("quota_cache_hit_ratio") == {"": pytest.approx(reads["replica"] / sum(reads.values()))}

    for node in nodes:
        eventually(check, node)


def test_every_query_of_every_panel_has_the_expected_values(nodes, prometheus):
    def check():
        expected = expected_panels(nodes)
        assert list(expected) == [panel["title"] for panel in PANELS]
        for panel in PANELS:
            title, values = panel["title"], shown(prometheus, panel)
            if title in WITH_MORE_SERIES:
                values = [{legend: value for legend, value in values[0].items() if legend in expected[title][0]}]
            assert values == expected[title], title

    eventually(check)


def test_variables_offer_what_there_is_and_narrow_the_panels(prometheus):
    offered = {}
    for variable in DASHBOARD["templating"]["list"]:
        if variable["type"] == "query":
            selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", substituted(variable["query"])).groups()
            offered[variable["name"]] = prometheus.api(f"label/{label}/values", **{"match[]": selector})
    scopes = ["acme", "acme/ml", "acme/ml/training"]
    assert offered == {"cluster": ["local"], "scope": scopes, "resource": ["api_calls", "memory_gb", "vcpus"]}

    def check():
        [table] = [panel for panel in PANELS if panel["type"] == "table"]
        assert shown(prometheus, table, scope="acme", resource="vcpus") == [{"acme vcpus organization": 1.5}, {}, {}]

    eventually(check)
    for panel in PANELS:
        assert not any(shown(prometheus, panel, cluster="another")), panel["title"]


def test_every_series_that_an_alert_selects_exists(prometheus):
    # tests/integrations/test_deploy.py looks for the webhook's series.
    for rule in (rule for rule in RULES if "Webhook" not in rule["alert"]):
        selectors = re.findall(r"\b(?:up|quorate_\w+|quota_\w+)\b(?:\{.*?\})?", rule["expr"])
        assert selectors, rule["alert"]
        for selector in selectors:
            assert prometheus.series(f"last_over_time({selector}[1h])"), f"{rule['alert']}: {selector}"


def test_only_the_quota_alerts_are_active_on_a_healthy_cluster(prometheus):
    def check():
        rules = [rule for group in prometheus.api("rules")["groups"] for rule in group["rules"]]
        assert {rule["name"]: rule["health"] for rule in rules} == {rule["alert"]: "ok" for rule in RULES}
        # These two depend on the machine's disk.
        active = 'ALERTS{alertname!~"QuorateSlowFsync|QuorateDiskFillingUp"}'
        alerts = {(labels["alertname"], labels.get("entity_id")) for labels, _ in prometheus.series(active)}
        assert alerts == {("QuotaNearlyFull", "acme/ml"), ("QuotaDenying", "acme/ml")}

    eventually(check)


def test_a_sampled_trace_leads_to_its_command_in_the_log(nodes, prometheus):
    sampled, unsampled = (f"00-{'a1' * 16}-{'b2' * 8}-{flags}" for flags in ("01", "00"))
    for traceparent in (unsampled, sampled):
        headers = {"traceparent": traceparent, "X-Request-Id": "from-the-proxy"}
        body = {"scope": "acme", "resource": "vcpus", "amount": "1"}
        allocation = nodes[1].call("POST", "/api/v1/allocations", body, status=201, headers=headers).json()

    def check():
        lines = [json.loads(line) for line in nodes[1].log.read_text().split("\n")[:-1] if "traceparent" in line]
        lines = [line.get("fields", line) for line in lines]
        assert [(line["message"], line["traceparent"]) for line in lines] == [
            ("command", sampled),
            ("request", sampled),
        ]
        assert lines[0]["revision"] == allocation["revision"] and lines[0]["request_id"]
        assert lines[1]["x_request_id"] == "from-the-proxy"

    eventually(check)


# Last, because it ends the cluster.
def test_the_loss_of_a_majority_raises_alerts(nodes, prometheus):
    def followers():
        found = [node for node in nodes if "\nquorate_is_leader 0\n" in node.call("GET", "/metrics").text]
        assert len(found) == 2
        return found

    survivor = eventually(followers)[0]
    lost = [node for node in nodes if node is not survivor]
    for node in lost:
        node.process.kill()

    def check():
        alerts = {(labels["alertname"], labels.get("instance")) for labels, _ in prometheus.series("ALERTS")}
        down = {("QuorateNodeDown", node.instance) for node in lost}
        assert alerts >= down | {("QuorateMajorityDown", None), ("QuorateNoLeader", None)}

    eventually(check)

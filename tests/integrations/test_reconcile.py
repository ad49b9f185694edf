"""`quorate reconcile` and its route, against real nodes."""

import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import requests
from guide import run_guide
from harness import PATIENCE, eventually
from nodes import Nodes

Json = dict[str, Any]
ANYWAY = ("--apply", "--allow-mass-release")


def furnish(nodes: Nodes) -> Nodes:
    for scope in ("acme", "acme/ml", "acme/web"):
        nodes.run("scope", "create", scope)
    for resource in ("vcpus", "memory_gb", "api_calls"):
        nodes.run("quota", "set", "acme", resource, "97")
    return nodes


@pytest.fixture
def acme(node: Nodes) -> Nodes:
    return furnish(node)


def allocate(nodes: Nodes, **vcpus: int) -> None:
    for key, amount in vcpus.items():
        nodes.run("reserve", f"acme/ml:vcpus={amount}", "--commit", "--key", key)


def item(key: str, scope: str = "acme/ml", **amounts: object) -> Json:
    return {"key": key, "lines": [{"scope": scope, "resource": r, "amount": str(a)} for r, a in amounts.items()]}


def inventory(nodes: Nodes, *items: Json, **vcpus: int) -> Json:
    revision = nodes.json("scope", "get", "acme/ml")["revision"]
    return {"revision": revision, "items": [*items, *(item(key, vcpus=amount) for key, amount in vcpus.items())]}


def reconcile(nodes: Nodes, taken: Json, *flags: str, code: int = 0) -> Json:
    return nodes.json("reconcile", "acme/ml", "-f", "-", *flags, stdin=json.dumps(taken), code=code)


def refusal(nodes: Nodes, taken: Json, code: int, scope: str = "acme/ml") -> str:
    return nodes.run("reconcile", scope, "-f", "-", "--apply", stdin=json.dumps(taken), code=code).stderr


def post(address: str, taken: Json) -> requests.Response:
    body = taken | {"scope": "acme/ml", "apply": True}
    return requests.post(f"http://{address}/api/v1/reconcile", json=body, timeout=PATIENCE)


def holds(nodes: Nodes) -> dict[str, float]:
    """The sum of each hold's lines, by key."""
    listed = [hold for page in nodes.json_lines("hold", "list", "acme/ml") for hold in page["holds"]]
    return {hold["key"]: sum(float(line["used"]) + float(line["held"]) for line in hold["lines"]) for hold in listed}


def test_the_guide_repairs_each_kind_of_drift(node: Nodes, tmp_path: Path) -> None:
    output = run_guide("docs/integrations/reconcile.md", node.env, tmp_path)
    assert output.count("1 leaked, 1 missing, 1 differing, 1 matching") == 2
    assert "repairs: 3 done" in output
    assert node.json("hold", "get", "--hold-key", "vm-4")["hold"]["job"] == "web"
    assert node.run("events", "list", "--output", "json").stdout.count("reconcile with the inventory") == 3
    metrics = requests.get(f"http://{node.http[1]}/metrics", timeout=PATIENCE).text
    assert 'quorate_reconcile_drift_total{kind="leaked"} 2' in metrics


def test_changes_after_the_inventory_are_not_undone(acme: Nodes) -> None:
    allocate(acme, grown=1, released=2)
    taken = inventory(acme, grown=1, released=2, brief=3, unheld=4)
    allocate(acme, made=5, brief=3)
    acme.run("resize", "--hold-key", "grown", "acme/ml:vcpus=6")
    for key, code in (("released", 0), ("brief", 0), ("unheld", 1)):
        acme.run("release", "--hold-key", key, code=code)
    assert reconcile(acme, taken, *ANYWAY)["skipped"]["newer"] == 5
    assert holds(acme) == {"grown": 6, "made": 5}


def test_compaction_and_moves_cause_no_wrong_repair(acme: Nodes) -> None:
    older = inventory(acme, gone=1)
    allocate(acme, gone=1)
    taken = inventory(acme, gone=1)
    acme.run("release", "--hold-key", "gone")
    acme.run("events", "compact", "--through", str(taken["revision"]))
    assert reconcile(acme, taken, *ANYWAY)["skipped"]["newer"] == 1
    assert "compacted" in refusal(acme, older, 4)
    acme.run("reserve", "acme/web:vcpus=1", "--key", "moved")
    taken = inventory(acme)
    acme.run("scope", "move", "acme/web", "acme/ml/web")
    assert "has been moved" in refusal(acme, taken, 4)


def test_a_used_key_a_new_line_and_denied_growth_get_a_numbered_hold(acme: Nodes) -> None:
    allocate(acme, again=1, large=2, wider=3)
    acme.run("release", "--hold-key", "again")
    items = item("again", vcpus=1), item("large", vcpus=200), item("wider", vcpus=2, memory_gb="4000MB")
    assert reconcile(acme, inventory(acme, *items), "--apply")["repaired"] == 3
    assert holds(acme) == {"again#r1": 1, "large": 2, "large#r1": 198, "wider": 2, "wider#r1": 4}
    assert reconcile(acme, inventory(acme, *items))["matching"] == 3
    reconcile(acme, inventory(acme, large=1), *ANYWAY)
    assert holds(acme) == {"large": 1}


def test_holds_that_an_inventory_cannot_judge_are_counted_and_stay(acme: Nodes) -> None:
    for words in ("", "--key other", "--key vm-ttl --ttl 1h", "acme/web:vcpus=1 --key vm-wide"):
        acme.run("reserve", "acme/ml:vcpus=1", *words.split())
    acme.run("reserve", "acme/ml:api_calls=1", "--commit", "--key", "vm-budget")
    before = holds(acme)
    acme.run("reserve", "acme/ml:api_calls=5", "acme/ml:vcpus=1", "--commit", "--key", "vm-leaked")
    skipped = reconcile(acme, inventory(acme), "--key-prefix", "vm-", *ANYWAY)["skipped"]
    counted = {name: count for name, count in skipped.items() if count}
    assert counted == {"expiring": 1, "partly_outside": 1, "budgets": 1, "unkeyed": 1, "other_prefix": 1}
    assert holds(acme) == before
    acme.run("consume", "acme:api_calls=92", code=3)


def test_mass_release_and_bad_inventories_change_nothing(acme: Nodes) -> None:
    allocate(acme, a=1, b=1, c=10)
    taken = inventory(acme)
    one = item("c", vcpus=10)
    for change, code, words in [
        ({"items": [one]}, 4, "2 of 3 holds"),
        (inventory(acme, a=1, b=1, c=1), 4, "9 of 12 vcpus"),
        ({"revision": 0}, 2, "is missing"),
        ({"revision": 999}, 2, "only at"),
        ({"epoch_id": 7}, 4, "another epoch"),
        ({"apply": True}, 2, "apply"),
        ({"items": [one, one]}, 2, 'names "c" twice'),
        ({"items": [one], "key_prefix": "vm-"}, 2, "key prefix"),
        ({"items": [item("c", "acme/web", vcpus=1)]}, 2, "not within acme/ml"),
        ({"items": [item("c", "acme/ml/typo", vcpus=1)]}, 1, "acme/ml/typo"),
        ({"items": [item("c", vcpu=1)]}, 1, "vcpu"),
        ({"items": [item("c", vcpus=-1)]}, 2, "items[0].lines[0].amount"),
    ]:
        assert words in refusal(acme, taken | change, code)
    assert post(acme.http[1], taken).json()["reason"] == "MASS_RELEASE"
    assert inventory(acme) == taken


def test_a_rejected_repair_is_listed_first_and_stops_no_other(acme: Nodes) -> None:
    acme.run("quota", "lock", "acme", "memory_gb", "--reason", "audit")
    answer = reconcile(acme, inventory(acme, item("z", memory_gb=1), a=1), "--apply", code=4)
    assert [(drift["key"], drift["reason"]) for drift in answer["drift"]] == [("z", "LOCKED"), ("a", "")]
    assert holds(acme) == {"a": 1}


def test_concurrent_reconciles_repair_each_key_once(acme: Nodes) -> None:
    allocate(acme, leaked=1, less=9, more=1)
    items = [item(f"vm-{n}", vcpus=1) for n in range(1100)] + [item("less", vcpus=8), item("more", vcpus=500)]
    taken = inventory(acme, *items)
    listed = reconcile(acme, taken, code=5)
    assert (len(listed["drift"]), listed["drift_omitted"]) == (1000, 103)
    with ThreadPoolExecutor(4) as pool:
        answers = list(pool.map(post, [acme.http[1]] * 4, [taken] * 4))
    assert sum(answer.json()["repaired"] for answer in answers) == 1103
    assert reconcile(acme, inventory(acme, *items))["matching"] == 1102


def test_only_the_holds_of_the_caller_and_of_named_principals_are_repaired(acme: Nodes) -> None:
    allocate(acme, older=1)
    acme.env["QUORATE_TOKEN"] = acme.json("auth", "init")["token"]
    grant = "--role", "admin", "--scope", "acme"
    tokens = {name: acme.json("auth", "key", "create", name, *grant)["token"] for name in ("vms", "pods")}
    acme.env["QUORATE_TOKEN"] = tokens["pods"]
    allocate(acme, pod=2, listed=3, same=4)
    acme.run("reserve", "acme/ml:vcpus=5", "--commit", "--key", "labelled", "--label", "site=here")
    acme.env["QUORATE_TOKEN"] = tokens["vms"]
    allocate(acme, vm=6, leaked=7, same=8)

    def repair(*flags: str, **fields: object) -> dict[str, float]:
        reconcile(acme, inventory(acme, vm=6, listed=1) | fields, *ANYWAY, *flags)
        return holds(acme)

    found = reconcile(acme, inventory(acme, vm=6, listed=1), code=5)
    assert (found["leaked"], found["missing"], found["skipped"]["other_principal"]) == (2, 0, 5)
    assert repair() == {"older": 1, "pod": 2, "listed": 3, "same": 4, "labelled": 5, "vm": 6}
    assert repair(owner_labels={"site": "here"}) == {"older": 1, "pod": 2, "listed": 3, "same": 4, "vm": 6}
    assert repair("--principal", "pods") == {"older": 1, "listed": 1, "vm": 6}
    assert repair(principals=["*"]) == {"listed": 1, "vm": 6}
    assert "is not a principal" in refusal(acme, inventory(acme) | {"principals": ["user:ada"]}, 2)


def test_other_principals_holds_are_an_error_only_if_the_inventory_has_items(acme: Nodes) -> None:
    acme.env["QUORATE_TOKEN"] = acme.json("auth", "init")["token"]
    allocate(acme, pod=2)
    acme.env["QUORATE_TOKEN"] = acme.json("auth", "key", "create", "vms", "--role", "admin", "--scope", "acme")["token"]
    for items, code, words in ({}, 0, "no drift"), ({"pod": 2}, 4, "nothing was compared"):
        taken = json.dumps(inventory(acme, **items))
        for flags in [], ["--apply"]:
            assert words in acme.run("reconcile", "acme/ml", "-f", "-", *flags, stdin=taken, code=code).stdout
    assert holds(acme) == {"pod": 2}


def test_a_tenant_reconciles_the_keys_of_named_principals_in_its_subtree_alone(acme: Nodes) -> None:
    admin = acme.env["QUORATE_TOKEN"] = acme.json("auth", "init")["token"]
    tenant = acme.json("auth", "key", "create", "ml", "--role", "admin", "--scope", "acme/ml")["token"]
    allocate(acme, kept=2, leaked=1, released=1)
    taken = inventory(acme, kept=2, released=1, missing=1, huge=500) | {"principals": ["*"]}
    acme.run("release", "--hold-key", "released")
    acme.env["QUORATE_TOKEN"] = tenant
    answer = reconcile(acme, taken, "--apply", code=4)
    assert answer["drift"][0]["reason"] == "PERMISSION_DENIED"
    assert "97" not in json.dumps(answer)
    assert holds(acme) == {"kept": 2, "missing": 1}
    assert refusal(acme, taken, 1, "acme/web").replace("web", "xyz") == refusal(acme, taken, 1, "acme/xyz")
    acme.run("release", "--hold-key", "missing")
    reconcile(acme, inventory(acme, kept=2, missing=1), "--apply")
    acme.env["QUORATE_TOKEN"] = admin
    assert holds(acme) == {"kept": 2, "missing#r1": 1}


def test_a_reconcile_outlives_the_leader_and_repairs_nothing_twice(cluster: Nodes) -> None:
    items = [item(f"vm-{n}", vcpus=1) for n in range(20_000)]
    taken, leader = inventory(furnish(cluster), *items), cluster.leader()
    with ThreadPoolExecutor(1) as pool:
        call = pool.submit(reconcile, cluster, taken, "--apply", "--timeout", "50s")
        eventually(cluster.run, "hold", "get", "--hold-key", "vm-0")
        cluster.kill(leader)
        call.result()
    assert reconcile(cluster, inventory(cluster, *items))["matching"] == len(items)


def test_of_two_holds_with_one_base_key_the_listed_one_stays(acme: Nodes) -> None:
    allocate(acme, **{"b#r1": 1, "b#r2": 1})
    reconcile(acme, inventory(acme, item("b#r2", vcpus=1)), *ANYWAY)
    assert holds(acme) == {"b#r2": 1}


def test_a_controller_reconciles_its_own_keys_in_every_tree(acme: Nodes) -> None:
    acme.run("scope", "create", "lab")
    acme.run("quota", "set", "lab", "vcpus", "9")
    acme.run("reserve", "lab:vcpus=1", "--commit", "--key", "k/leaked", "--label", "site=here")
    acme.run("reserve", "acme/ml:vcpus=5", "--commit", "--key", "k/foreign", "--label", "site=there")
    allocate(acme, **{"k/grown": 2, "k/grown#x.0": 2, "k/grown#r1": 1, "k/bad": 4})
    items = item("k/grown", vcpus=3), item("k/bad", "gone", vcpus=1), item("k/new", "lab", vcpus=2)
    taken = inventory(acme, *items) | {"subkeys": True, "owner_labels": {"site": "here"}, "skip_invalid": True}
    assert "needs a key_prefix" in refusal(acme, taken, 2, "/")
    found = acme.json("reconcile", "/", "-f", "-", "--key-prefix", "k/", *ANYWAY, stdin=json.dumps(taken), code=4)
    assert (found["repaired"], found["rejected"], found["skipped"]["other_owner"]) == (3, 1, 1)
    assert [drift["key"] for drift in found["drift"]] == ["k/bad", "k/grown", "k/leaked", "k/new"]
    assert holds(acme) == {"k/foreign": 5, "k/grown": 2, "k/grown#x.0": 1, "k/bad": 4}
    [new] = acme.json("hold", "list", "lab")["holds"]
    assert (new["key"], new["labels"]) == ("k/new", {"site": "here"})


def test_the_cost_of_an_item_starts_when_it_runs(acme: Nodes) -> None:
    def deferred() -> list[str]:
        return [hold["key"] for hold in acme.json("hold", "list")["holds"] if hold["defer_cost"]]

    api = f"http://{acme.http[1]}/api/v1"
    acme.run("price", "set", "vcpus", "1", "--per", "hour")
    acme.run("reserve", "acme/ml:vcpus=1", "--commit", "--defer-cost", "--key", "a")
    body = item("b", vcpus=1) | {"defer_cost": True, "lasting": True}
    assert requests.post(f"{api}/allocations", json=body, timeout=PATIENCE).status_code == 201
    assert "lasting, cost deferred" in acme.run("hold", "get", "--hold-key", "b").stdout
    pending = [item(key, vcpus=1) | {"defer_cost": True} for key in "bc"]
    found = reconcile(acme, inventory(acme, *pending, a=1), "--apply")
    assert (found["differing"], found["matching"], found["missing"], deferred()) == (1, 1, 1, ["b", "c"])
    assert requests.post(f"{api}/hold-keys/b/start-cost", json={}, timeout=PATIENCE).status_code == 200
    acme.run("hold", "start-cost", "--hold-key", "c")
    assert deferred() == []
    assert acme.run("events", "list", "--kind", "cost_started").stdout.count("started the cost of") == 3
    stale = acme.run("release", "--hold-key", "a", "--if-unchanged", str(found["revision"]), code=4)
    assert "has changed after revision" in stale.stderr


def test_a_repair_never_overwrites_a_concurrent_resize(acme: Nodes) -> None:
    def send(path: str, body: Json) -> None:
        requests.post(f"http://{acme.http[1]}/api/v1/{path}", json=body, timeout=PATIENCE).raise_for_status()

    keys = [f"vm-{number}" for number in range(30)]
    send("batch", {"commands": [{"reserve": item(key, vcpus=1) | {"commit": True}} for key in keys]})
    taken = inventory(acme, **dict.fromkeys(keys, 2))
    with ThreadPoolExecutor(8) as pool:
        resizes = pool.map(lambda key: send(f"hold-keys/{key}/resize", item(f"grow-{key}", vcpus=3)), keys)
        assert post(acme.http[1], taken).json()["rejected"] == 0
        list(resizes)
    assert holds(acme) == dict.fromkeys(keys, 3)


def test_a_moved_item_is_reserved_before_it_is_released(acme: Nodes) -> None:
    allocate(acme, vm=97)
    taken = inventory(acme, item("vm", "acme/web", vcpus=97))
    acme.run("reconcile", "acme", "-f", "-", *ANYWAY, stdin=json.dumps(taken))
    query = {"from_revision": taken["revision"] + 1}
    events = requests.get(f"http://{acme.http[1]}/api/v1/events", params=query, timeout=PATIENCE).json()["events"]
    conditions = [
        event["command"][verb]["if_unchanged"] for event, verb in zip(events, ("reserve", "release"), strict=True)
    ]
    assert conditions == [
        {"revision": event["revision"] - 1, "hold_ids": [taken["revision"]], "key": "vm"} for event in events
    ]

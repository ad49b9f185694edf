"""`apply -f` and `diff -f` with Kueue's ClusterQueues and Cohorts."""

import json
import random
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness import ROOT
from nodes import Nodes

EXAMPLE = ROOT / "examples/kueue/queues.yaml"
CASES = json.loads((ROOT / "crates/ledger/tests/ledger/kueue/cases.json").read_text())["cases"]
GPU, H100 = "nvidia.com/gpu", "concurrent_gpus.h100"
Manifest = dict[str, Any]
ADMITS: Manifest = {"namespaceSelector": {}}
RECLAIMS: Manifest = ADMITS | {"preemption": {"reclaimWithinCohort": "Any", "withinClusterQueue": "LowerPriority"}}


def group(resource: str, nominal: Any, flavor: str = "standard", **limits: Any) -> Manifest:
    quota = {"name": resource, "nominalQuota": nominal, **limits}
    return {"coveredResources": [resource], "flavors": [{"name": flavor, "resources": [quota]}]}


def manifest(kind: str, name: str, *groups: Manifest, version: str = "v1beta2", **spec: Any) -> Manifest:
    spec = {"resourceGroups": list(groups), **spec}
    return {"apiVersion": f"kueue.x-k8s.io/{version}", "kind": kind, "metadata": {"name": name}, "spec": spec}


def queue(name: str, *groups: Manifest, **spec: Any) -> Manifest:
    return manifest("ClusterQueue", name, *groups, **spec)


def cohort(name: str, *groups: Manifest, **spec: Any) -> Manifest:
    return manifest("Cohort", name, *groups, **spec)


def apply(node: Nodes, objects: list[Manifest], *flags: str, code: int = 0) -> str:
    """Returns standard error. After a success, nothing is left to change."""
    text = yaml.safe_dump_all(objects)
    result = node.run("apply", "-f", "-", *flags, stdin=text, code=code)
    if code == 0:
        node.run("diff", "-f", "-", *flags, stdin=text)
    return result.stderr


def policies(node: Nodes) -> dict[str, dict[str, str]]:
    plan = yaml.load(node.run("export").stdout, yaml.BaseLoader)
    return {
        f"{scope['path']}:{quota['resource']}": {k: v for k, v in quota["policy"].items() if v != "inherit"}
        for scope in plan.get("scopes", [])
        for quota in scope.get("quotas", [])
    }


def fits(node: Nodes, *lines: str, firm: bool = False) -> bool:
    answer = node.json("reserve", *lines, *([] if firm else ["--preemptible"]), code=None)
    if "hold_id" in answer:
        node.run("release", str(answer["hold_id"]))
    return "hold_id" in answer


def gpu_pod(scope: str, flavor: str, count: int) -> list[str]:
    """The lines that `quorate kube` asks for."""
    return [f"{scope}:concurrent_gpus={count}", f"{scope}:concurrent_gpus.{flavor}={count}"]


def flavors(resource: str, quotas: dict[str, Manifest]) -> Manifest:
    listed = [{"name": name, "resources": [{"name": resource, **quota}]} for name, quota in quotas.items()]
    return {"coveredResources": [resource], "flavors": listed}


def test_the_example_becomes_a_pool(node: Nodes) -> None:
    assert H100 in node.run("diff", "-f", EXAMPLE, "--by-flavor", code=5).stdout
    assert not policies(node)
    strict, types = node.run("apply", "-f", EXAMPLE, "--by-sum").stderr.splitlines()
    assert "queues.yaml:43:21: spec.queueingStrategy: StrictFIFO" in strict
    assert H100 in types
    assert "unless gpu_types" in types
    found = policies(node)
    assert found["lab:vcpus"] == {"limit": "175.5", "guarantee": "175.5"}
    assert found["lab:concurrent_gpus"] == {"limit": "40", "guarantee": "40"}
    assert found["lab:memory_gb"]["limit"] == "1099.511627776"
    assert found[f"lab/research:{H100}"] == {"guarantee": "16", "weight": "2"}
    assert found[f"lab/serving:{H100}"] == {"guarantee": "8", "lend": "4"}
    before = node.json("quota", "get", "lab", H100)["quota"]
    node.run("apply", "-f", EXAMPLE, "--by-sum")
    assert node.json("quota", "get", "lab", H100)["quota"] == before
    assert fits(node, f"lab/research/vision:{H100}=18")
    assert not fits(node, f"lab/research/vision:{H100}=19")
    assert fits(node, "lab/research/speech:concurrent_gpus.a100=16")
    assert not fits(node, f"lab/research/speech:{H100}=1")


@pytest.mark.parametrize(("version", "of_queue"), [("v1beta1", "cohort"), ("v1beta2", "cohortName")])
def test_the_trees_of_kueues_own_tests(node: Nodes, version: str, of_queue: str) -> None:
    theirs, ours = {"cpu": "cpu", "gpu": GPU}, {"cpu": "vcpus", "gpu": "concurrent_gpus"}
    fields = {"borrowing_limit": "borrowingLimit", "lending_limit": "lendingLimit"}
    for index, case in enumerate(CASES):
        objects, under = [], f"case{index}"
        for path, given in case["tree"].items():
            *above, name = path.split("/")
            groups = [
                group(theirs[r], n, r, **{to: given[of][r] for of, to in fields.items() if r in given.get(of, {})})
                for r, n in given["nominal"].items()
            ]
            is_cohort = any(other.startswith(f"{path}/") for other in case["tree"])
            make, key = (cohort, "parentName") if is_cohort else (queue, of_queue)
            objects.append(make(name, *groups, version=version, **({key: above[-1]} if above else {})))
        apply(node, objects[::-1], "--under", under)
        assert {name: policy for name, policy in policies(node).items() if name.startswith(f"{under}/")} == {
            f"{under}/{path}:{ours[r]}": {field: str(amounts[r]) for field, amounts in policy.items() if r in amounts}
            for path, policy in case["as_quorate"].items()
            for r in policy["guarantee"]
        }, case["source"]
        for path, room in case.get("expected_available_when_empty", {}).items():
            assert fits(node, f"{under}/{path}:vcpus={room['cpu']}"), case["source"]
            assert not fits(node, f"{under}/{path}:vcpus={room['cpu']}.001"), case["source"]


def test_lists_files_and_folders_give_the_same_plan(node: Nodes, tmp_path: Path) -> None:
    node.run("apply", "-f", EXAMPLE, "--by-sum")
    objects, folder = list(yaml.safe_load_all(EXAMPLE.read_text())), tmp_path / "manifests"
    folder.mkdir()
    for item in objects:
        item["metadata"]["managedFields"] = [{"manager": "kubectl", "fieldsV1": {"f:spec": {".": {}}}}]
        item["status"] = {"fairSharing": {"weightedShare": 0}}
        if item["kind"] == "ClusterQueue":
            item["spec"]["preemption"]["borrowWithinCohort"] = {"policy": "Never"}
            item["spec"] |= {"queueingStrategy": "BestEffortFIFO", "stopPolicy": "None", "fairSharing": {"weight": "1"}}
            item["spec"]["flavorFungibility"] = {"whenCanBorrow": "MayStopSearch", "whenCanPreempt": "TryNextFlavor"}
        (folder / f"{item['metadata']['name']}.json").write_text(json.dumps(item))
    listed = {"apiVersion": "v1", "items": objects, "kind": "List", "metadata": {"resourceVersion": ""}}
    for text in yaml.safe_dump(listed), json.dumps(listed):
        assert "not imported" not in node.run("diff", "--prune", "--by-sum", "-f", "-", stdin=text).stderr
    node.run("diff", "--prune", "--by-sum", "-f", folder)
    node.run("diff", "--prune", "--by-sum", *(f"--file={file}" for file in folder.iterdir()))
    # One member alone must not shrink the pool of the others.
    before = policies(node)
    assert node.run("apply", "-f", folder / "serving.json", code=None).returncode != 0
    assert policies(node) == before


def test_resources_quantities_and_separate_trees(node: Nodes) -> None:
    objects = [
        queue("solo", group("amd.com/gpu", "1k"), group("ephemeral-storage", "1.5Ki"), group("memory", "2e9", "spot")),
        queue("a", group("pods", 10), group("memory", "1G", borrowingLimit="1Ti"), cohortName="a"),
        queue("b", group("memory", "500M"), cohortName="a", fairSharing={"weight": "750m"}),
        cohort("a", version="v1alpha1", parent="top"),
    ]
    assert "top/a/b: these queues list no pods" in apply(node, objects)
    found = policies(node)
    limits = {
        "solo:requests.amd.com/gpu": "1000",
        "solo:requests.ephemeral-storage": "1536",
        "solo:memory_gb.spot": "2",
        "solo:memory_gb.standard": "0",
        "top:memory_gb.spot": "0",
        "top/a/a:memory_gb.standard": "1.5",
        "top:pods": "10",
    }
    assert {name: found[name]["limit"] for name in limits} == limits
    assert found["top/a/b:pods"] == {"guarantee": "0", "weight": "0.75"}
    assert fits(node, "solo:pods=11")


def test_beside_a_resource_quota(node: Nodes) -> None:
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"namespace": "web"}}
    objects = [queue("a", group("amd.com/gpu", 4)), quota | {"spec": {"hard": {"requests.amd.com/gpu": 2}}}]
    apply(node, objects, "--under", "eu")
    assert set(policies(node)) == {"eu/a:requests.amd.com/gpu", "eu/web:requests.amd.com/gpu"}


def test_a_later_import_replaces_only_what_kueue_says(node: Nodes) -> None:
    first = queue("a", group(GPU, 8, "h100", lendingLimit=1, borrowingLimit=0), cohort="p", fairSharing={"weight": 3})
    apply(node, [first, queue("b", group(GPU, 4, "a100"), cohort="p")], "--by-sum")
    node.run("apply", "-f", "-", stdin=f"scope,resource,limit,guarantee,notice\np/a,{H100},8,8,5m\n")
    apply(node, [queue("a", group(GPU, 6, "h100"), cohort="p")], "--prune")
    assert policies(node) == {
        "p:concurrent_gpus": {"limit": "6", "guarantee": "6"},
        "p/a:concurrent_gpus": {"guarantee": "6"},
        f"p:{H100}": {"limit": "6", "guarantee": "6"},
        f"p/a:{H100}": {"guarantee": "6", "notice": "5m"},
    }


def test_a_default_job_borrows_from_a_queue_that_never_reclaims(node: Nodes) -> None:
    def cohort_with(lender: Manifest, **limits: int) -> str:
        common = queue("common", group("cpu", 48, **limits), group(GPU, 0), cohortName="lab", **lender)
        return apply(node, [common, queue("optics", group("cpu", 0), group(GPU, 6), cohortName="lab", **RECLAIMS)])

    for lender in {}, ADMITS:
        assert "lab/common:vcpus: only unlent quota is guaranteed" in cohort_with(lender)
        assert fits(node, "lab/optics:concurrent_gpus=6", "lab/optics:vcpus=48", firm=True)
        assert not fits(node, "lab/optics:vcpus=49")
        assert not fits(node, "lab/common:concurrent_gpus=1", firm=True)
    cohort_with(ADMITS, lendingLimit=40)
    assert [fits(node, f"lab/optics:vcpus={count}", firm=True) for count in (40, 41)] == [True, False]
    assert fits(node, "lab/common:vcpus=48", firm=True)
    assert "lab/optics:vcpus, lab/common:concurrent_gpus: these have no quota" in cohort_with(RECLAIMS)
    assert [fits(node, "lab/optics:vcpus=1", firm=firm) for firm in (False, True)] == [True, False]


def test_pods_count_under_the_sum_of_their_flavors(node: Nodes) -> None:
    cpus = flavors("cpu", {"owned": {"nominalQuota": 12}, "rented": {"nominalQuota": 20}})
    apply(node, [queue("optics", cpus, group(GPU, 8, "old"), **RECLAIMS)])
    assert [fits(node, f"optics:vcpus={count}", firm=True) for count in (32, 33)] == [True, False]
    both = flavors(GPU, {"old": {"nominalQuota": 8}, "new": {"nominalQuota": 16}})
    apply(node, [queue("optics", cpus, both, **RECLAIMS)])
    assert fits(node, *gpu_pod("optics", "new", 16), firm=True)
    assert not fits(node, *gpu_pod("optics", "old", 9))
    assert [fits(node, f"optics:concurrent_gpus={count}") for count in (24, 25)] == [True, False]
    notes = apply(node, [queue("optics", cpus, group(GPU, 16, "new"), **RECLAIMS)])
    assert "concurrent_gpus.old: no manifest lists them" in notes
    assert policies(node)["optics:concurrent_gpus.old"]["limit"] == "8"
    assert [fits(node, f"optics:concurrent_gpus={count}") for count in (16, 17)] == [True, False]


def test_by_flavor_a_queue_that_borrows_one_flavor_reclaims_the_other(node: Nodes) -> None:
    both = flavors(GPU, {"old": {"nominalQuota": 8}, "new": {"nominalQuota": 8}})
    queues = [queue(name, both, cohortName="lab", **RECLAIMS) for name in "ab"]
    refusal = apply(node, queues, code=2)
    assert all(text in refusal for text in ("(old and new)", "--by-flavor", "--by-sum")), refusal
    assert not policies(node)
    apply(node, queues, "--by-flavor")
    for scope, flavor in [("lab/a", "old"), ("lab/b", "new")]:
        node.run("reserve", *gpu_pod(scope, flavor, 8))
        node.run("reserve", *gpu_pod(scope, flavor, 8), "--preemptible")
    node.run("reserve", *gpu_pod("lab/a", "new", 8), "--wait", "1h", "--no-block")
    assert "a guarantee is reclaimed" in node.run("events", "list", "--kind", "preempted", "--scope", "lab/b").stdout
    assert policies(node)["lab:concurrent_gpus"]["limit"] == "32"


def test_by_sum_a_request_without_a_flavor_reclaims(node: Nodes) -> None:
    both = flavors(GPU, {"old": {"nominalQuota": 8}, "new": {"nominalQuota": 8}})
    apply(node, [queue(name, both, cohortName="lab", **RECLAIMS) for name in "ab"], "--by-sum")
    node.run("reserve", "lab/b:concurrent_gpus=32", "--preemptible")
    node.run("reserve", "lab/a:concurrent_gpus=16", "--wait", "1h", "--no-block")
    assert "a guarantee is reclaimed" in node.run("events", "list", "--kind", "preempted").stdout


def test_cohorts_with_one_flavor_each_need_no_choice(node: Nodes) -> None:
    apply(node, [queue("a", group(GPU, 8, "old"), cohortName="p"), queue("b", group(GPU, 4, "new"), cohortName="q")])
    found = policies(node)
    assert found["p/a:concurrent_gpus"]["guarantee"] == found["p/a:concurrent_gpus.old"]["guarantee"] == "8"


def test_only_the_quota_within_a_borrowers_reach_is_pooled(node: Nodes) -> None:
    members = [("z", 0, "closed"), ("y", 4, "closed"), ("p", 10, "other"), ("w", 10, "other")]
    objects = [queue(name, group("cpu", nominal), cohortName=above, **ADMITS) for name, nominal, above in members]
    objects += [cohort("closed", group("cpu", 0, borrowingLimit=0), parentName="r"), cohort("other", parentName="r")]
    apply(node, objects)
    assert [fits(node, f"r/closed/z:vcpus={count}", firm=True) for count in (4, 5)] == [True, False]
    assert [fits(node, f"r/other/p:vcpus={count}", firm=True) for count in (10, 11)] == [True, False]
    # A queue without a selector runs nothing, so all of its quota is open to a small team.
    shared = queue("shared", group("cpu", 48), cohortName="s")
    apply(node, [shared, queue("small", group("cpu", 1), cohortName="s", **RECLAIMS)])
    assert fits(node, "s/small:vcpus=49", firm=True)


def test_each_of_successive_imports_admits_the_pods_that_kueue_would(node: Nodes) -> None:
    chance, types = random.Random(1), ["x", "y"]

    def quota() -> Manifest:
        nominal = chance.choice([0, 0, 3, 8])
        limits = {"borrowingLimit": chance.randint(0, 6), "lendingLimit": chance.randint(0, nominal)}
        return {"nominalQuota": nominal} | {key: value for key, value in limits.items() if chance.random() < 0.3}

    for _ in range(6):
        quotas = {name: {it: quota() for it in types if name == "a" or chance.random() < 0.7} for name in "abc"}
        specs = {name: chance.choice([ADMITS, RECLAIMS]) for name in quotas}
        groups = {name: [flavors(GPU, own)] if own else [] for name, own in quotas.items()}
        apply(node, [queue(name, *groups[name], cohortName="p", **specs[name]) for name in quotas], "--by-sum")
        for name, flavor in [(name, flavor) for name in quotas for flavor in types]:
            own = quotas[name].get(flavor, {"nominalQuota": 0, "borrowingLimit": 0})
            others = {other: it[flavor] for other, it in quotas.items() if other != name and flavor in it}
            lent = {other: it.get("lendingLimit", it["nominalQuota"]) for other, it in others.items()}
            borrowed = min(sum(lent.values()), own.get("borrowingLimit", 99))
            room, case = own["nominalQuota"] + borrowed, (quotas, specs, name, flavor)
            assert not fits(node, *gpu_pod(f"p/{name}", flavor, room + 1)), case
            assert not room or fits(node, *gpu_pod(f"p/{name}", flavor, room)), case
            is_lasting = borrowed and any(units and specs[other] is ADMITS for other, units in lent.items())
            if firm := own["nominalQuota"] or int(bool(is_lasting)):
                assert fits(node, *gpu_pod(f"p/{name}", flavor, firm), firm=True), case


def test_the_notes_of_many_queues_fit_a_screen(node: Nodes) -> None:
    queues = [queue(f"team-{n}", group(GPU, f"{n}500m"), cohortName="p", stopPolicy="Hold") for n in range(1, 60)]
    slices = [flavors(f"nvidia.com/mig-{n}g", {it: {"nominalQuota": 2} for it in "xy"}) for n in range(7)]
    notes = apply(node, [*queues, queue("counted", group("pods", 9), cohortName="p"), queue("mig", *slices)])
    assert sum(len(line) // 100 + 1 for line in notes.splitlines()) <= 24, notes
    assert "ClusterQueue team-3 and 56 more" in notes


def test_all_that_is_left_out_is_named(node: Nodes) -> None:
    settings = {
        "stopPolicy": "HoldAndDrain",
        "queueingStrategy": "StrictFIFO",
        "namespaceSelector": {"matchLabels": {"team": "a"}},
        "admissionChecks": ["capacity"],
        "admissionChecksStrategy": {"admissionChecks": [{"name": "capacity"}]},
        "admissionScope": {"admissionMode": "UsageBasedAdmissionFairSharing"},
        "flavorFungibility": {"whenCanBorrow": "TryNextFlavor"},
        "preemption": {"borrowWithinCohort": {"policy": "LowerPriority", "maxPriorityThreshold": 5}},
        "fairSharing": {"weight": 0},
        "futureSetting": True,
    }
    kinds = ["LocalQueue", "ResourceFlavor", "WorkloadPriorityClass", "AdmissionCheck", "Topology"]
    queues = [queue(name, group(GPU, "1500m"), cohortName="p", **settings) for name in "ab"]
    others = [manifest(kind, "x") for kind in kinds]
    notes = apply(node, [*queues, *others, cohort("p", group(GPU, 1, lendingLimit=1))]).splitlines()
    for field in *settings, "reclaimWithinCohort: Never", "withinClusterQueue: Never", "Threshold", "nominalQuota":
        assert any(field in note and "(ClusterQueue a, ClusterQueue b)" in note for note in notes), field
    assert any("lendingLimit" in note and "(Cohort p)" in note for note in notes)
    for text in "\n".join(notes), apply(node, others, code=2):
        assert all(f"{kind} x" in text for kind in kinds), text


def test_input_that_would_give_a_wrong_pool_is_refused(node: Nodes) -> None:
    cpu = group("cpu", 1)
    refusals = {
        "cycle of cohorts: y → x → y": [cohort("x", parentName="y"), cohort("y", parentName="x")],
        "cycle of cohorts: x → x": [cohort("x", parentName="x")],
        "limit of 16 scopes": [cohort(f"c{n}", parentName=f"c{n + 1}") for n in range(16)],
        "ClusterQueue ok is defined twice": [queue("ok", cpu, cohortName="p")],
        "would both be the scope ok": [queue("a", cpu, cohortName="ok")],
        "would both be the scope p/a": [queue("a", cpu, cohortName="p"), cohort("a", parentName="p")],
        "both would be the resource requests.x.io/y.a": [
            queue("a", group("x.io/y", 1, "a"), group("x.io/y.a", 1)),
            queue("b", group("x.io/y", 1, "b")),
        ],
        "cpu of standard is given twice (ClusterQueue a)": [queue("a", cpu, cpu)],
        "contradicts cohortName": [queue("a", cohort="p", cohortName="q")],
        "did you mean cohortName?": [queue("a", cohortname="p")],
        "did you mean parentName?": [cohort("a", cohort="p")],
        "did you mean ClusterQueue?": [manifest("Clusterqueue", "a")],
        "borowingLimit is an unknown field": [queue("a", group("cpu", 1, borowingLimit=1))],
        "nominalQuota is missing": [queue("a", group("cpu", None))],
        'nominalQuota: "many"': [queue("a", group("cpu", "many"))],
        "negative": [queue("a", group("cpu", 2, borrowingLimit=-1), cohortName="p")],
        "fairSharing.weight": [queue("a", fairSharing={"weight": -1})],
        "memory must be in both": [queue("a", cpu | {"coveredResources": ["cpu", "memory"]})],
        "is not a Kubernetes name": [queue("a/b")],
    }
    for message, objects in refusals.items():
        assert message in apply(node, [queue("ok", cpu), *objects], code=2)
    assert not policies(node)

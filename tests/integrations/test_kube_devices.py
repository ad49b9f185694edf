"""Device claims and GPU types of queued Jobs and pods."""

import pytest
from kube_setup import refusal, settles
from kubelet import NODE
from queued_jobs import GPUS, Job, Pool, becomes, gang, gpu_pod, pod_spec, register
from queued_pods import booked, deployment, queued, running, runs, waits

DRA = "resource.k8s.io/v1"
CLASS = "gpu.example.com"
CLAIMS = {"resourceClaims": [{"name": "gpus", "resourceClaimTemplateName": "two"}]}
TYPES = "gpu_types.h100.model = 'H'\ngpu_types.a100.model = 'A'"


def connect(pool, kube, config):
    path = pool.nodes.directory / "kube.toml"
    path.write_text(config)
    pool.connect_pods(kube, f"--config={path}")
    return kube.namespace("pool/vision")


def install_devices(kube):
    devices = [{"name": f"gpu-{number}"} for number in range(32)]
    pool = {"name": "node", "generation": 1, "resourceSliceCount": 1}
    node = {"driver": CLASS, "nodeName": "node", "pool": pool, "devices": devices}
    for plural, spec in [("deviceclasses", {}), ("resourceslices", node)]:
        kube.server.call("POST", f"/apis/{DRA}/{plural}", {"metadata": {"name": CLASS}, "spec": spec})
        kube.stack.callback(kube.server.call, "DELETE", f"/apis/{DRA}/{plural}/{CLASS}")


@pytest.mark.parametrize("kind", ["job", "group"])
def test_pods_with_claim_templates_start_all_or_none(live_kube, node, kind):
    pool = Pool(node)
    install_devices(live_kube)
    live_kube.count("resourceclaims.resource.k8s.io")
    vision = connect(pool, live_kube, f"resources.'{CLASS}.deviceclass.resource.k8s.io/devices' = '{GPUS}'")
    two = {"spec": {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": CLASS, "count": 2}}]}}}
    vision.create({"apiVersion": DRA, "kind": "ResourceClaimTemplate", "metadata": {"name": "two"}, "spec": two})
    blocker = vision.create(gpu_pod(0) | {"spec": pod_spec(0) | CLAIMS})
    pool.uses(2)
    if kind == "job":
        job = gang(4, 0, {"template": {"spec": pod_spec(0) | CLAIMS}}, preemptible=True)
        Job(vision, job).shows("Queued: .*requested 8")
    else:
        vision.create(deployment(4, 0, queued(4, preemptible=True), **CLAIMS))
        waits(vision, 4, "Queued: .*requested 8")
        gated = next(pod for pod in vision.pods() if pod["spec"].get("schedulingGates"))
        thief = gpu_pod(0) | {"spec": pod_spec(0) | {"resourceClaims": gated["status"]["resourceClaimStatuses"]}}
        assert "belongs to a queued pod" in refusal(vision.try_create(thief))
        owner = {"kind": "Pod", "controller": True} | {key: gated["metadata"][key] for key in ("name", "uid")}
        forged = two | {"metadata": {"name": "a", "uid": "a", "ownerReferences": [owner]}}
        resource = {"group": "resource.k8s.io", "resource": "resourceclaims"}
        request = {"uid": "a", "resource": resource, "namespace": vision.name, "object": forged}
        assert "owns only" in live_kube.request("POST", "/validate", json={"request": request}).text
    vision.server.call("DELETE", blocker)
    runs(vision, 4)
    pool.uses(8)
    assert (len(pool.holds()), pool.peak(), pool.forced()) == (1, 8, [])


def connect_with_types(kube, **limits):
    pool = Pool(kube.nodes)
    for name, limit in limits.items():
        kube.nodes.run("resource", "register", name, "--unit", "count", "--kind", "capacity")
        kube.nodes.run("quota", "set", "pool", name, str(limit))
    return pool, connect(pool, kube, TYPES)


def with_affinity(operator, *models):
    term = {"matchExpressions": [{"key": "model", "operator": operator, "values": list(models)}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
    return gpu_pod(2) | {"spec": pod_spec(2) | {"affinity": affinity}}


def test_a_plain_pod_counts_under_each_type_that_it_could_get_and_then_under_that_of_its_node(live_kube, node):
    _, vision = connect_with_types(live_kube, h100=0, a100=4)
    assert "h100" in refusal(vision.try_create(with_affinity("In", "H")))
    assert "select one by nodeSelector" in refusal(vision.try_create(gpu_pod(2)))
    vision.create(with_affinity("In", "A"))
    node.run("quota", "set", "pool", "h100", "2")
    vision.create(with_affinity("In", "A", "H"))
    settles(node, "pool", h100=2, a100=4)
    with vision.server.kubelet.node("a100", 8, {"model": "A"}):
        runs(vision, 2)
        settles(node, "pool", h100=0, a100=4)


def test_the_granted_type_sets_the_node_selector(live_kube, node):
    pool, vision = connect_with_types(live_kube, h100=2, a100=2)
    pinned = gpu_pod(2) | {"spec": pod_spec(2) | {"nodeSelector": {"model": "H"}}}

    def selected():
        return sorted(pod["spec"].get("nodeSelector", {}).get("model", "-") for pod in vision.pods("Pending"))

    plain = vision.create(pinned)
    job = Job(vision, gang(1, 2, **{"gpu-types": "h100,a100"}))
    becomes(selected, ["A", "H"])
    settles(node, "pool", h100=2, a100=2, **{GPUS: 4})
    waiting = vision.create(gpu_pod(2, **queued()))
    waits(vision, 1, "Queued: .*a100.*h100")
    patch = {"spec": {"nodeSelector": {"model": "H"}}}
    assert "sets its nodeSelector" in refusal(vision.server.call("PATCH", waiting, patch, check=False))

    # The template of a Job that has run can change only once its start time is cleared.
    job.patch(spec={"suspend": True})
    becomes(lambda: vision.server.call("GET", waiting).json()["spec"].get("nodeSelector"), {"model": "A"})
    vision.server.call("DELETE", plain)
    job.patch(spec={"suspend": False})
    becomes(lambda: [pod["spec"]["nodeSelector"] for pod in job.pods("Pending")], [{"model": "H"}])
    settles(node, "pool", h100=2, a100=2)
    assert pool.forced() == []


def connect_with_nodes(kube, **limits):
    """Each type has a node, and no other node is schedulable."""
    for name, model in ("h100", "H"), ("a100", "A"):
        kube.stack.enter_context(kube.server.kubelet.node(name, 8, {"model": model, "machine": name}))
    cordon(kube, NODE)
    kube.stack.callback(cordon, kube, NODE, False)
    return connect_with_types(kube, **limits)


def cordon(kube, name, is_cordoned=True):
    kube.server.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"unschedulable": is_cordoned}})


def hosts(namespace):
    live = (pod for pod in namespace.pods("Running") if "deletionTimestamp" not in pod["metadata"])
    return sorted(pod["spec"]["nodeName"] for pod in live)


def pinned(namespace, body):
    """The model that a dry run is given, or its refusal."""
    answer = namespace.try_create(body, "?dryRun=All")
    return answer.json()["spec"].get("nodeSelector", {}).get("model") if answer.ok else answer.status_code


def test_a_plain_pod_is_pinned_to_a_type_with_room_and_its_replacement_to_that_of_its_standby(live_kube, node):
    pool, vision = connect_with_nodes(live_kube, h100=2, a100=0)
    register(live_kube, "gpu-types-webhook.yaml")
    becomes(lambda: pinned(vision, gpu_pod(2)), "H")
    assert pinned(vision, gpu_pod(3)) == 403
    assert pinned(vision, gpu_pod(2, **queued())) is None
    vision.create(deployment(1, 2, {}))
    becomes(lambda: hosts(vision), ["h100"])
    assert pinned(vision, gpu_pod(2)) == 403

    node.run("quota", "set", "pool", "a100", "2")
    waiter = Job(vision, gang(1, 2, **{"gpu-types": "h100"}))
    waiter.shows("Queued")
    (evicted,) = running(vision)
    Job(live_kube.namespace("pool/speech"), gang(1, 2, **{"gpu-types": "a100"})).runs(1)
    vision.server.call("DELETE", evicted)
    becomes(lambda: (evicted in running(vision), hosts(vision)), (False, ["h100"]))
    settles(node, "pool", h100=2, a100=2)
    assert waiter.status().startswith("Queued")
    assert pool.peak() == 4


@pytest.mark.parametrize("is_queued", [True, False], ids=["queued", "plain"])
def test_a_service_with_a_booking_gets_a_type_with_room(live_kube, node, is_queued):
    pool, vision = connect_with_nodes(live_kube, h100=2, a100=2)
    register(live_kube, "gpu-types-webhook.yaml")
    Job(live_kube.namespace("pool/speech"), gang(1, 2, **{"gpu-types": "a100"})).runs(1)
    becomes(lambda: pinned(vision, gpu_pod(2)), "H")
    booking = str(node.json("booking", "create", f"pool/vision:{GPUS}=2", "--until", "+1h")["booking_id"])
    vision.create(deployment(1, 2, booked(booking, is_queued)))
    becomes(lambda: hosts(vision), ["h100"])
    assert len(node.json("booking", "get", booking)["booking"]["hold_ids"]) == 1

    node.run("booking", "cancel", booking)
    (evicted,) = running(vision)
    vision.server.call("DELETE", evicted)
    becomes(lambda: (evicted in running(vision), hosts(vision)), (False, ["h100"]))
    settles(node, "pool", h100=2, a100=2)
    assert pool.peak() == 4


@pytest.mark.parametrize("is_queued", [True, False], ids=["queued", "plain"])
def test_a_replica_takes_the_standby_that_is_in_the_way_of_its_draw(live_kube, node, is_queued):
    _, vision = connect_with_nodes(live_kube, h100=2, a100=0)
    service = deployment(1, 2, queued() if is_queued else {}, nodeSelector={"model": "H"})
    service["spec"]["strategy"] = {"type": "Recreate"}
    path = vision.create(service)
    runs(vision, 1)
    waiter = Job(vision, gang(1, 2, **{"gpu-types": "h100"}))
    waiter.shows("Queued")
    booking = str(node.json("booking", "create", f"pool/vision:{GPUS}=2", "--until", "+1h")["booking_id"])
    (old,) = running(vision)
    vision.server.call("PATCH", path, {"spec": {"template": {"metadata": booked(booking, is_queued)}}})
    becomes(lambda: (old in running(vision), hosts(vision)), (False, ["h100"]))
    assert waiter.status().startswith("Queued")


def test_a_plain_pod_stays_open_if_each_type_has_room_and_reclaims_for_one_if_none_has(live_kube, node):
    _, vision = connect_with_nodes(live_kube, h100=2, a100=0)
    register(live_kube, "gpu-types-webhook.yaml")
    becomes(lambda: pinned(vision, gpu_pod(2)), "H")
    node.run("quota", "set", "pool", "a100", "2")
    assert pinned(vision, gpu_pod(2)) is None
    node.run("quota", "set", "pool", "a100", "0")
    node.run("quota", "set", "pool/vision", "h100", "inherit", "--guarantee", "2")
    Job(live_kube.namespace("pool/speech"), gang(1, 2, preemptible=True)).runs(1)
    becomes(lambda: vision.try_create(gpu_pod(2)).ok, True)
    becomes(lambda: hosts(vision), ["h100"])


def test_a_type_without_a_schedulable_node_is_left_out_unless_no_other_could_fit(live_kube, node):
    _, vision = connect_with_nodes(live_kube, h100=2, a100=4)
    cordon(live_kube, "a100")
    Job(vision, gang(1, 1))
    vision.create(deployment(1, 1, queued()))
    becomes(lambda: hosts(vision), ["h100", "h100"])
    waiter = Job(vision, gang(1, 1))
    waiter.shows("Queued")
    speech = live_kube.namespace("pool/speech")
    Job(speech, gang(1, 3)).shows("Admitted")
    cordon(live_kube, "a100", False)
    waiter.runs(1)
    becomes(lambda: hosts(speech), ["a100"])


def requiring(*terms):
    return {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    }


def machine(operator, *values):
    return {"matchExpressions": [{"key": "machine", "operator": operator, "values": values}]}


def test_a_pod_gets_no_type_whose_nodes_it_rejects(live_kube, node):
    pool, vision = connect_with_nodes(live_kube, h100=0, a100=8)
    node.run("quota", "set", "pool", GPUS, "16")
    register(live_kube, "gpu-types-webhook.yaml")
    becomes(lambda: pinned(vision, gpu_pod(1)), "A")
    selector = {"nodeSelector": {"machine": "h100"}}
    by_name = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["h100"]}]}
    specs = [selector, requiring(machine("NotIn", "a100", "x")), requiring(machine("DoesNotExist"), by_name)]
    for spec in specs:
        assert pinned(vision, gpu_pod(1) | {"spec": pod_spec(1) | spec}) == 403
    vision.create(deployment(1, 1, queued(), **selector))
    waits(vision, 1, "Blocked: .*h100")
    for spec in [*specs, {"nodeName": "h100"}]:
        Job(vision, gang(1, 1, {"template": {"spec": pod_spec(1) | spec}})).shows("Blocked: .*h100")
    node.run("quota", "set", "pool", "h100", "5")
    becomes(lambda: hosts(vision), ["h100"] * 5)
    settles(node, "pool", h100=5, a100=0)

    # An autoscaler may bring a label that no node has yet.
    Job(vision, gang(1, 1, {"template": {"spec": pod_spec(1) | requiring(machine("In", "new"))}})).shows("Admitted")
    with live_kube.server.kubelet.node("new", 8, {"model": "A", "machine": "new"}):
        runs(vision, 6)
        settles(node, "pool", h100=5, a100=1)
    assert pool.forced() == []


def test_a_pod_that_accepts_only_a_type_without_a_quota_is_pinned_to_it(live_kube, node):
    node.run("resource", "register", "h100", "--unit", "count", "--kind", "capacity")
    _, vision = connect_with_nodes(live_kube, a100=8)
    vision.create(deployment(1, 1, queued(), nodeSelector={"machine": "h100"}))
    becomes(lambda: [pod["spec"]["nodeSelector"]["model"] for pod in vision.pods("Running")], ["H"])


def test_a_rollout_over_two_types_keeps_the_room_of_both(live_kube, node):
    pool, vision = connect_with_nodes(live_kube, h100=2, a100=0)
    register(live_kube, "gpu-types-webhook.yaml")
    becomes(lambda: pinned(vision, gpu_pod(2)), "H")
    path = vision.create(deployment(2, 2, {}))
    runs(vision, 1)
    node.run("quota", "set", "pool", "a100", "2")
    runs(vision, 2)
    before, waiter = running(vision), Job(live_kube.namespace("pool/speech"), gang(1, 2))
    waiter.shows("Queued")
    change = {"strategy": {"type": "Recreate", "rollingUpdate": None}, "template": {"metadata": {"labels": {"v": "2"}}}}
    vision.server.call("PATCH", path, {"spec": change})
    becomes(lambda: (running(vision) & before, hosts(vision)), (set(), ["a100", "h100"]))
    pool.uses(4)
    assert waiter.status().startswith("Queued")

"""Queued work whose nodes die, are drained or are missing."""

import pytest
from harness import eventually
from kube_setup import events, settles
from kubelet import NODE
from lab import RACK, connected, rack_job
from queued_jobs import GPUS, Job, becomes, gang, gpu_pod
from queued_pods import deployment, queued, running, runs

WITHHELD = "kube-nodes/eu"


def nodes_of(job):
    return sorted(pod["spec"]["nodeName"] for pod in job.pods() if "deletionTimestamp" not in pod["metadata"])


def withheld(pool, resource=GPUS):
    lines = [line for hold in pool.holds() if hold["consumer"] == WITHHELD for line in hold["lines"]]
    return sum(int(line["used"]) for line in lines if line["resource"] == resource)


def cordon(server, name, is_cordoned=True):
    server.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"unschedulable": is_cordoned}})


@pytest.fixture
def only_rack(control_plane):
    cordon(control_plane, NODE)
    yield
    cordon(control_plane, NODE, is_cordoned=False)


@pytest.mark.parametrize("has_class", [False, True])
def test_a_job_replaces_the_pod_of_a_dead_node(live_kube, node, rack, request, has_class):
    if has_class:
        request.getfixturevalue("preemptible_class")
    pool, kubelet = connected(live_kube, node), live_kube.server.kubelet
    rack(2, 2)
    job = Job(
        live_kube.namespace("pool/vision"), rack_job(2, 2, {"backoffLimit": int(not has_class)}, preemptible=True)
    )
    job.runs(2)
    rack(2)
    with kubelet.dead("a-0"):
        kubelet.evict_pods("a-0")
        becomes(lambda: nodes_of(job), ["a-1", "a-2"])
    assert (len(events(node, "--kind", "reserved")), pool.peak()) == (1, 4)


def test_the_ready_timeout_recovers_a_job_that_replaces_only_failed_pods(live_kube, node, rack):
    connected(live_kube, node, "--ready-timeout=8s")
    kubelet, spec = live_kube.server.kubelet, {"backoffLimit": 1, "podReplacementPolicy": "Failed"}
    rack(2, 2)
    job = Job(live_kube.namespace("pool/vision"), rack_job(2, 2, spec))
    job.runs(2)
    rack(2)
    with kubelet.dead("a-0"):
        kubelet.evict_pods("a-0")
        becomes(lambda: nodes_of(job), ["a-1", "a-2"])
    assert events(node, "--kind", "released")


@pytest.mark.parametrize("is_group", [False, True])
def test_work_that_lacks_a_pod_after_a_drain_stops_paying(live_kube, node, rack, is_group):
    pool, server = connected(live_kube, node, "--ready-timeout=8s"), live_kube.server
    vision, body = live_kube.namespace("pool/vision"), rack_job(2, 2, {"backoffLimit": 9})
    if is_group:
        body["spec"]["template"]["metadata"], body["metadata"] = queued(2), {"generateName": "job-"}
    rack(2, 2)
    Job(vision, body)
    runs(vision, 2)
    becomes(lambda: [hold["defer_cost"] for hold in pool.holds()], [False])
    (first,), before = pool.holds(), running(vision)
    cordon(server, "a-0")
    server.kubelet.evict_pods("a-0")
    becomes(lambda: first["hold_id"] in [hold["hold_id"] for hold in pool.holds()], False)
    assert not before & running(vision)
    cordon(server, "a-0", is_cordoned=False)
    runs(vision, 2)


def test_a_job_runs_on_after_one_of_its_containers_has_finished(live_kube, node):
    connected(live_kube, node, "--ready-timeout=4s")
    vision, server = live_kube.namespace("pool/vision"), live_kube.server
    job = Job(vision, gang(1, 2))
    job.runs(1)
    eventually(lambda: records_readiness(server))
    (pod,) = running(vision)
    conditions = [{"type": name, "status": "False"} for name in ("Ready", "ContainersReady")]
    server.call("PATCH", f"{pod}/status", {"status": {"conditions": conditions}})
    # A later Job that fits no node shows that the timeout has passed.
    Job(vision, rack_job(1, 1))
    becomes(lambda: bool(events(node, "--kind", "released")), True)
    assert (running(vision), job.status()[:8]) == ({pod}, "Admitted")


def records_readiness(server):
    assert r"\"was_ready\":true" in server.call("GET", "/apis/coordination.k8s.io/v1/namespaces/quorate/leases").text


def test_a_preemption_by_the_scheduler_is_no_failure(live_kube, node, rack, preemptible_class):
    connected(live_kube, node)
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    rack(4)
    borrower = Job(vision, rack_job(1, 2, preemptible=True))
    borrower.runs(1)
    owner = Job(speech, rack_job(1, 4))
    owner.runs(1)
    owner.finish()
    borrower.runs(1)
    assert "failed" not in borrower.read()["status"]

    restarting = rack_job(1, 1, preemptible=True)
    restarting["spec"]["template"]["spec"]["restartPolicy"] = "OnFailure"
    assert "priorityClassName" not in Job(vision, restarting).read()["spec"]["template"]["spec"]


def test_an_owner_reclaims_in_place_of_waiting_for_missing_gpus(live_kube, node, rack, only_rack):
    rack(2, 2, 2, 2)
    pool, kubelet = connected(live_kube, node, "--follow-nodes=pool"), live_kube.server.kubelet
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    with kubelet.dead("a-0"):
        becomes(lambda: withheld(pool), 2)
        borrower = Job(vision, rack_job(3, 2, {"backoffLimit": 9}, preemptible=True))
        borrower.runs(3)
        node.run("quota", "set", "pool", GPUS, "--notice", "0s")
        Job(speech, rack_job(1, 2)).runs(1)
        borrower.shows("Queued")
        assert all(hold["defer_cost"] for hold in pool.holds() if hold["consumer"] == WITHHELD)
    borrower.runs(3)
    assert withheld(pool) == 0


def test_a_job_that_fits_no_node_is_blocked_and_preempts_nothing(live_kube, node, rack, only_rack):
    rack(2, 2, 2, 2)
    connected(live_kube, node, "--follow-nodes=pool")
    node.run("quota", "set", "pool", GPUS, "--notice", "0s")
    borrower = Job(live_kube.namespace("pool/vision"), rack_job(4, 2, preemptible=True))
    borrower.runs(4)
    rack(0)
    speech = live_kube.namespace("pool/speech")
    large, mistyped = Job(speech, rack_job(1, 3)), rack_job(1, 1)
    large.shows("Blocked: .*asks for 3 nvidia.com/gpu, and no node")
    mistyped["spec"]["template"]["spec"]["nodeSelector"] = {"rack": "typo"}
    Job(speech, mistyped).shows("Blocked: .*no node that matches its nodeSelector")
    greedy = rack_job(1, 2)
    greedy["spec"]["template"]["spec"]["containers"][0]["resources"].setdefault("requests", {})["cpu"] = "100000"
    Job(speech, greedy).shows("Blocked: .*asks for 100000 cpu, and no node")
    assert not events(node, "--kind", "preempted")
    outside = Job(live_kube.namespace(None), rack_job(1, 5))
    outside.shows("Admitted")
    outside.delete()
    rack(3)
    large.runs(1)


def test_small_pods_share_a_node_and_leave_the_others_whole(live_kube, node, rack):
    connected(live_kube, node)
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    rack(4, 4)
    first, second = Job(vision, rack_job(1, 1)), rack_job(1, 1)
    first.runs(1)
    speech.create(gpu_pod(1, **queued()) | {"spec": second["spec"]["template"]["spec"]})
    runs(speech, 1)
    Job(vision, second).runs(1)
    Job(speech, rack_job(1, 4, preemptible=True)).runs(1)


def test_a_job_with_its_own_affinity_keeps_it_and_shows_that_it_fits_no_node(live_kube, node, rack):
    connected(live_kube, node)
    rack(4)
    apart = rack_job(2, 1)
    term = {"labelSelector": {"matchLabels": {"app": "apart"}}, "topologyKey": "rack"}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    apart["spec"]["template"]["metadata"] = {"labels": {"app": "apart"}}
    apart["spec"]["template"]["spec"]["affinity"] = affinity
    job = Job(live_kube.namespace("pool/vision"), apart)
    job.shows("Admitted: .*a pod fits no node")
    assert job.read()["spec"]["template"]["spec"]["affinity"] == affinity


def test_a_service_whose_node_dies_reclaims_from_a_borrower(live_kube, node, rack, only_rack):
    rack(2)
    connected(live_kube, node, "--follow-nodes=pool")
    speech, kubelet = live_kube.namespace("pool/speech"), live_kube.server.kubelet
    speech.create(deployment(1, 2, queued(), terminationGracePeriodSeconds=1))
    runs(speech, 1)
    rack(2, 2, 2)
    node.run("quota", "set", "pool", GPUS, "--notice", "0s")
    borrower = Job(live_kube.namespace("pool/vision"), rack_job(3, 2, preemptible=True))
    borrower.runs(3)
    before = running(speech)
    with kubelet.dead("a-0"):
        kubelet.evict_pods("a-0")
        becomes(lambda: len(running(speech) - before), 1)
        borrower.shows("Queued")


def test_the_gpus_of_running_pods_count_once_while_a_node_reports_none(live_kube, node, rack, only_rack):
    rack(4)
    pool = connected(live_kube, node, "--follow-nodes=pool")
    Job(live_kube.namespace("pool/vision"), rack_job(1, 3)).runs(1)
    live_kube.server.call("PATCH", "/api/v1/nodes/a-0/status", {"status": {"allocatable": {"nvidia.com/gpu": "0"}}})
    becomes(lambda: withheld(pool), 5)


def test_gpus_on_a_cordoned_node_count_once_and_pass_to_no_waiter(live_kube, node, rack, only_rack):
    rack(4)
    pool, server = connected(live_kube, node, "--follow-nodes=pool"), live_kube.server
    becomes(lambda: withheld(pool), 4)
    vision = live_kube.namespace("pool/vision")
    first = Job(vision, rack_job(1, 4))
    first.runs(1)
    second = Job(vision, rack_job(1, 4, preemptible=True))
    second.shows("Queued")
    cordon(server, "a-0")
    node.run("quota", "set", "pool", GPUS, "9")
    becomes(lambda: withheld(pool), 5)
    first.finish()
    settles(node, "pool/vision", **{GPUS: 0})
    assert (withheld(pool), second.status()[:6]) == (9, "Queued")

    live_kube.kill()
    live_kube.start(*pool.flags[:-1])
    becomes(lambda: withheld(pool), 0)


def test_each_type_and_each_cluster_withholds_its_own_gpus(kube, node, tmp_path):
    node.run("resource", "register", "h100_gpus", "--unit", "GPU", "--kind", "capacity")
    node.run("scope", "create", "pool")
    for resource, limit in (GPUS, "64"), ("h100_gpus", "32"):
        node.run("quota", "set", "pool", resource, limit)
    status = {"capacity": {"amd.com/gpu": "8"}, "conditions": [{"type": "Ready", "status": "True"}]}
    for name, labels in ("typed", RACK), ("other", {}):
        kube.server.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status})
        kube.stack.callback(kube.server.call, "DELETE", f"/api/v1/nodes/{name}")
    config = tmp_path / "kube.toml"
    config.write_text(f'gpu_types.h100_gpus.rack = "a"\npool_share = {{{GPUS} = 40, h100_gpus = 16}}')
    kube.start("--follow-nodes=pool", "--config", config)
    settles(node, "pool", concurrent_gpus=24, h100_gpus=8)
    assert "released" in node.run("kube", "cleanup", "--cluster=eu", "--apply").stdout


@pytest.mark.parametrize(
    ("flags", "config", "message"),
    [
        (["--follow-nodes=poll"], "", "that scope does not exist"),
        ([], "pool_share.concurrent_gpus = 4", "no effect without --follow-nodes"),
        (["--follow-nodes=pool"], "pool_share.vcpus = 4", "not one of the pool's limits on GPUs"),
    ],
)
def test_a_pool_that_cannot_be_followed_is_refused_at_the_start(kube, node, tmp_path, flags, config, message):
    node.run("scope", "create", "pool")
    node.run("quota", "set", "pool", GPUS, "8")
    (tmp_path / "kube.toml").write_text(config)
    kube.launch(*flags, "--config", tmp_path / "kube.toml")
    assert kube.process.wait(60) == 2
    assert message in kube.log.read_text()

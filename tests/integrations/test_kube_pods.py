"""Pods and groups that wait behind a scheduling gate, with the real controllers and scheduler."""

import pytest
from harness import eventually
from kube_setup import manifest, prepare_kube, refusal, settles
from queued_jobs import GPUS, LEASES, LIMIT, QUEUE, Job, Pool, becomes, gang, gpu_pod, pod_spec, records
from queued_pods import deployment, plain_job, queued, running, runs, waits

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


@pytest.fixture
def pool(live_kube, node):
    pool = Pool(node)
    pool.connect_pods(live_kube)
    return pool


@pytest.fixture
def vision(pool, live_kube):
    return live_kube.namespace("pool/vision")


@pytest.fixture
def speech(pool, live_kube):
    return live_kube.namespace("pool/speech")


def test_a_group_starts_whole_at_its_stored_size_and_only_by_a_grant(pool, vision, node):
    node.run("quota", "set", "pool", "vcpus", "100")
    vision.create(manifest("LimitRange", {"limits": [{"type": "Container", "defaultRequest": {"cpu": "3"}}]}))
    blocker = vision.create(gpu_pod(1))
    first = vision.create(gpu_pod(1, **queued(2)))
    waits(vision, 1, "Submitted: it waits for all 2 pods")
    vision.create(gpu_pod(3, **queued(2)))
    waits(vision, 2, "Queued: at position 1.*requested 4")
    for patch, message in [
        ({"spec": {"schedulingGates": None}}, "has no grant"),
        ({"metadata": {"labels": {"quorate.io/gang": None}}}, "cannot change"),
    ]:
        assert message in refusal(vision.server.call("PATCH", first, patch, check=False))
    assert "only a queued pod" in refusal(vision.try_create(gpu_pod(1, labels={"quorate.io/gang": "gang"})))
    bound = gpu_pod(1, **queued()) | {"spec": pod_spec(1) | {"nodeName": "node"}}
    assert "nodeName cannot queue" in refusal(vision.try_create(bound))
    vision.server.call("DELETE", blocker)
    runs(vision, 2)
    settles(node, "pool", vcpus=6, **{GPUS: 4})
    for path in running(vision):
        vision.server.kubelet.finish(path)
    becomes(lambda: records(vision) + pool.holds(), [])
    assert (pool.peak(), pool.forced()) == (4, [])


@pytest.mark.parametrize("metadata", [queued(), {}], ids=["queued", "plain"])
def test_a_drained_pod_comes_back_beside_borrowers(pool, vision, speech, metadata):
    speech.create(deployment(1, 4, metadata))
    runs(speech, 1)
    Job(vision, gang(1, 4, preemptible=True)).runs(1)
    Job(vision, gang(1, 4, preemptible=True)).shows("Queued")
    (drained,), borrowers = running(speech), running(vision)
    speech.server.call("DELETE", drained)
    runs(speech, 1)
    consumer = "kube-pods/eu" if metadata else "kube/eu"
    becomes(lambda: [hold["consumer"] for hold in pool.holds() if hold["consumer"] != "kube-jobs/eu"], [consumer])
    assert (pool.peak(), running(vision)) == (LIMIT, borrowers)


@pytest.mark.parametrize("metadata", [queued(), {}], ids=["queued", "plain"])
@pytest.mark.parametrize("guarantee", ["4", "0"])
def test_a_replacement_passes_a_job_that_needs_the_whole_pool(pool, vision, speech, node, metadata, guarantee):
    node.run("cluster", "settings", "--backfill-window", "0s")
    for team in ("vision", "speech"):
        node.run("quota", "set", f"pool/{team}", GPUS, "inherit", "--guarantee", guarantee)
    speech.create(deployment(2, 1, metadata))
    runs(speech, 2)
    Job(vision, gang(8, 1, preemptible=guarantee == "4")).shows("Queued")
    speech.server.call("DELETE", running(speech).pop())
    runs(speech, 2)
    pool.uses(2)


def test_a_namespace_queues_its_pods_except_those_of_queued_jobs(pool, vision):
    vision.server.call("PATCH", vision.path, {"metadata": {"labels": {QUEUE: "true"}}})
    becomes(lambda: "schedulingGates" in vision.try_create(gpu_pod(1), "?dryRun=All").json()["spec"], True)
    Job(vision, gang(1, 1)).runs(1)
    vision.create(gpu_pod(1, labels={QUEUE: "false"}))
    path = vision.create(deployment(4, 1, {}))
    runs(vision, 4)
    waits(vision, 2, "Queued: .*guarantee")
    assert [hold["consumer"] for hold in pool.holds()] == ["kube-jobs/eu", "kube/eu"] + ["kube-pods/eu"] * 4
    vision.server.call("DELETE", path)
    becomes(lambda: len(pool.holds()), 2)


def test_a_job_that_gets_its_label_from_its_template_gets_its_terms_too(pool, vision):
    Job(vision, plain_job(2, 4, queued(preemptible=True))).runs(2)
    assert [hold["consumer"] for hold in pool.holds()] == ["kube-jobs/eu"]


def test_a_group_grows_and_replaces_without_a_restart(pool, vision, live_kube):
    with prepare_kube(live_kube.server, pool.nodes) as second:
        second.start(*pool.flags)
        path = vision.create(deployment(3, 1, queued(3)))
        runs(vision, 3)
        before = running(vision)
        vision.server.call("PATCH", path, {"spec": {"replicas": 5}})
        waits(vision, 1, "Queued")
        runs(vision, 4)
        vision.server.call("DELETE", before.pop())
        runs(vision, 4)
        assert before < running(vision)
        assert (pool.peak(), pool.forced()) == (4, [])


def test_a_pod_that_succeeds_passes_nothing_on(pool, vision):
    job = Job(vision, plain_job(1, 4, queued(1), completions=2))
    job.runs(1)
    other = vision.create(gpu_pod(4, **queued()))
    waits(vision, 1, "Queued")
    job.finish()
    becomes(lambda: running(vision), {other})


def test_the_last_pod_of_a_group_starts_alone(pool, vision):
    job = Job(vision, plain_job(2, 2, queued(2), completions=3))
    job.runs(2)
    job.finish()
    job.runs(1)


def test_a_replacement_preempts_nobody_while_its_predecessor_terminates(pool, vision, speech):
    speech.create(deployment(1, 2, queued()))
    runs(speech, 1)
    Job(vision, gang(1, 6, preemptible=True)).runs(1)
    before = running(vision)
    with speech.server.kubelet.paused(speech.name):
        speech.server.call("DELETE", running(speech).pop())
        waits(speech, 1, "Queued: .*terminating pod")
    runs(speech, 1)
    assert running(vision) == before


def test_a_plain_pod_reclaims_from_its_own_team_for_its_own_workload(pool, speech):
    Job(speech, gang(1, 8, preemptible=True)).runs(1)
    owner = {"apiVersion": "example.com/v1", "kind": "Server", "name": "one", "uid": "one", "controller": True}
    refusal(speech.try_create(gpu_pod(4, ownerReferences=[owner])))
    becomes(lambda: [hold["state"] for hold in pool.holds()], ["HOLD_STATE_HELD", "HOLD_STATE_WAITING"])
    refusal(speech.try_create(gpu_pod(2)))
    speech.create(gpu_pod(2, ownerReferences=[owner]))
    pool.uses(2)


def test_a_serving_group_that_is_rolled_and_scaled_down_keeps_its_replicas(pool, vision):
    path = vision.create(deployment(3, 1, queued(3, preemptible=True)))
    runs(vision, 3)
    vision.server.call("PATCH", path, {"spec": {"template": {"metadata": queued(3, preemptible=False)}}})
    becomes(lambda: [hold["preemptible"] for hold in pool.holds()], [False] * 3)
    vision.server.call("PATCH", path, {"spec": {"replicas": 2}})
    pool.uses(2)
    vision.server.call("DELETE", running(vision).pop())
    runs(vision, 2)


def test_overlapping_runs_of_a_cron_job_are_separate_groups(pool, vision):
    spec = {"schedule": "@daily", "suspend": True, "jobTemplate": {"spec": plain_job(3, 1, queued(3))["spec"]}}
    vision.create({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "daily"}, "spec": spec})
    for name in ("first", "second"):
        vision.server.kubectl("create", "-n", vision.name, "job", name, "--from=cronjob/daily")
        runs(vision, 3)
    waits(vision, 3, "Queued: .*requested 3")


def test_a_pod_with_a_deadline_runs_in_its_booking(pool, vision, node):
    node.run("booking", "create", f"pool/vision:{GPUS}=4", "--until", "+1h")
    booking = node.json("booking", "list")["bookings"][0]["booking_id"]
    node.run("booking", "create", f"pool/vision:{GPUS}=4", "--from", "+24h", "--until", "+25h")
    vision.create(gpu_pod(4, **queued(booking=booking)))
    waits(vision, 1, "Queued")
    vision.create(gpu_pod(4, **queued(booking=booking)) | {"spec": pod_spec(4) | {"activeDeadlineSeconds": 600}})
    runs(vision, 1)


def test_reclaim_suspends_a_job_without_failing_it(pool, vision, speech, node):
    node.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    job = Job(vision, plain_job(2, 4, queued(2, preemptible=True)))
    job.runs(2)
    claimant = speech.create(gpu_pod(4, **queued()))
    runs(speech, 1)
    waits(vision, 2, "Queued")
    speech.server.call("DELETE", claimant)
    job.runs(2)
    assert (job.read()["status"].get("failed"), pool.peak(), pool.forced()) == (None, LIMIT, [])


def borrow_under(pool, vision, live_kube, group, kind, top_spec):
    """A custom resource without a controller owns a Job that borrows the whole pool. Returns its path."""
    server, plural = vision.server, f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {"group": group, "names": {"plural": plural, "kind": kind}, "scope": "Namespaced", "versions": versions}
    server.call("POST", DEFINITIONS, {"metadata": {"name": f"{plural}.{group}"}, "spec": spec})
    live_kube.stack.callback(server.call, "DELETE", f"{DEFINITIONS}/{plural}.{group}")
    typed = {"apiVersion": f"{group}/v1", "kind": kind}
    top = eventually(vision.create, typed | {"metadata": {"name": "top"}, "spec": top_spec})
    owner = typed | {"name": "top", "uid": server.call("GET", top).json()["metadata"]["uid"], "controller": True}
    child = plain_job(2, 4, queued(2, preemptible=True)) | {"metadata": {"name": "child", "ownerReferences": [owner]}}
    pool.nodes.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    Job(vision, child).runs(2)
    return top


def test_reclaim_does_not_suspend_a_ray_job_that_would_fail(pool, vision, speech, live_kube):
    top = borrow_under(pool, vision, live_kube, "ray.io", "RayJob", {"shutdownAfterJobFinishes": False})
    speech.create(gpu_pod(4, **queued()))
    runs(speech, 1)
    assert vision.server.call("GET", top).json()["spec"] == {"shutdownAfterJobFinishes": False}


@pytest.mark.parametrize(("group", "kind"), [("jobset.x-k8s.io", "JobSet"), ("kubeflow.org", "PyTorchJob")])
def test_reclaim_suspends_the_top_owner_and_deletes_what_it_leaves(pool, vision, speech, live_kube, group, kind):
    server, top = vision.server, borrow_under(pool, vision, live_kube, group, kind, {})
    speech.create(gpu_pod(4, **queued()))
    for field in ({"suspend": True}, {"suspend": False}):
        becomes(lambda: server.call("GET", top).json()["spec"], field if kind == "JobSet" else {"runPolicy": field})
    runs(speech, 1)


def test_pods_run_on_through_a_notice_that_is_withdrawn(pool, vision, speech):
    pool.nodes.run("quota", "set", "pool", GPUS, "--notice", "1h")
    path = vision.create(gpu_pod(8, **queued(preemptible=True)))
    runs(vision, 1)

    def state():
        return vision.server.call("GET", path).json()["metadata"]["annotations"]["quorate.io/status"].split(":")[0]

    claimant = speech.create(gpu_pod(4, **queued()))
    becomes(state, "Stopping")
    speech.server.call("DELETE", claimant)
    becomes(state, "Admitted")
    assert running(vision) == {path}


def test_pods_outlast_their_record(pool, vision):
    path = vision.create(gpu_pod(4, **queued()))
    runs(vision, 1)
    vision.server.call("DELETE", f"{LEASES}/{records(vision)[0]}")
    vision.create(gpu_pod(1, **queued()))
    waits(vision, 1, "Queued")
    assert running(vision) == {path}
    vision.server.call("DELETE", path)
    pool.uses(1)


def test_bad_input_is_explained(pool, vision, node):
    for metadata, message in [
        (queued(1001), "not a number from 1 to 1000"),
        (queued(priority="high"), "not a 32-bit integer"),
        (queued(gpu_types="h100"), "not among this cluster's GPU types"),
        ({"labels": {QUEUE: "true", "quorate.io/group": "a"}}, "go together"),
    ]:
        assert message in refusal(vision.try_create(gpu_pod(1, **metadata)))
    for body, message in [
        (gpu_pod(1, labels={"quorate.io/preemptible": "true", QUEUE: "true"}), "make it an annotation"),
        (gpu_pod(1, labels={"quorate.io/qeue": "true"}), "the name is unknown"),
        (gpu_pod(1, labels={QUEUE: "main"}), "not true or false"),
        (gpu_pod(1, labels={"quorate.io/group": "a"}), "queued Jobs and pods only"),
        (deployment(1, 1, queued(preemptable=True)), "preemptable is ignored"),
        (deployment(1, 1, {}) | {"metadata": {"name": "a", "labels": {QUEUE: "true"}}}, "on the pod template"),
    ]:
        assert message in vision.try_create(body, "?dryRun=All").headers["Warning"]
    vision.create(gpu_pod(9, **queued()))
    waits(vision, 1, "Blocked: .*requested 9")
    node.run("quota", "set", "pool", GPUS, "13")
    runs(vision, 1)


@pytest.mark.parametrize("kind", ["job", "group"])
def test_a_gang_that_does_not_become_ready_gives_its_room_back(live_kube, node, kind):
    pool = Pool(node)
    pool.connect_pods(live_kube, "--ready-timeout=3s")
    vision, nowhere = live_kube.namespace("pool/vision"), {"nodeSelector": {"rack": "none"}}
    job = gang(2, 2, {"template": {"spec": pod_spec(2) | nowhere}})
    vision.create(job if kind == "job" else deployment(2, 2, queued(2), **nowhere))
    pool.uses(4)
    vision.create(gpu_pod(4, **queued()))
    runs(vision, 1)
    assert "did not become ready" in vision.server.call("GET", f"{vision.path}/events").text

"""Jobs that wait in the ledger's queue, with a real Job controller and scheduler."""

import json
import uuid
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from control_plane import ControlPlane
from harness import eventually
from kube_setup import WEBHOOKS, Kube, Namespace, Object, events, manifest, prepare_kube, refusal, settles
from kubelet import path_of
from nodes import Nodes
from queued_jobs import (
    GPUS,
    LEASES,
    LIMIT,
    MUTATING,
    QUEUE,
    SUSPENDED,
    Job,
    Pool,
    becomes,
    gang,
    gpu_pod,
    is_mutating,
    pod_spec,
    records,
)


@pytest.fixture
def pool(live_kube: Kube, node: Nodes) -> Pool:
    pool = Pool(node)
    pool.connect(live_kube)
    return pool


@pytest.fixture
def vision(pool: Pool, live_kube: Kube) -> Namespace:
    return live_kube.namespace("pool/vision")


@pytest.fixture
def speech(pool: Pool, live_kube: Kube) -> Namespace:
    return live_kube.namespace("pool/speech")


def marks(job: Job) -> Object:
    uid = job.read()["metadata"]["uid"]
    return {"labels": {"quorate.io/job-uid": uid}, "annotations": {"quorate.io/job-name": job.name}}


def record(namespace: Namespace) -> Object:
    (name,) = records(namespace)
    lease = namespace.server.call("GET", f"{LEASES}/{name}").json()
    return json.loads(lease["metadata"]["annotations"]["quorate.io/record"])


def uids(job: Job) -> set[str]:
    return {pod["metadata"]["uid"] for pod in job.pods()}


def test_no_edit_by_a_tenant_passes_the_limit(pool: Pool, vision: Namespace) -> None:
    first = Job(vision, gang(2, 2, {"completions": 9}))
    first.runs(2)
    second = Job(vision, gang(1, 4))
    second.shows("Queued")
    assert second.patch(spec={"suspend": False}).json()["spec"]["suspend"]
    assert "keeps the label" in refusal(second.patch(check=False, metadata={"labels": {QUEUE: None}}))
    assert f"exceeded quota: the Job {second.name} has no grant" in refusal(
        vision.try_create(gpu_pod(1, **marks(second)))
    )

    member = first.pods()[0]
    copied = {field: member["metadata"][field] for field in ("labels", "annotations", "ownerReferences")}
    assert "uses all 2 slots" in refusal(vision.try_create(gpu_pod(2, **copied)))
    assert "exceeded quota" in refusal(vision.try_create(gpu_pod(2, ownerReferences=copied["ownerReferences"])))
    for path, metadata, message in [
        (path_of(member), {"labels": {"quorate.io/job-uid": None}}, "cannot change"),
        (vision.create(gpu_pod(0)), marks(first), "cannot change"),
        (path_of(member), {"annotations": {"kubernetes.io/ingress-bandwidth": "1M"}}, "cannot grow"),
    ]:
        assert message in refusal(vision.server.call("PATCH", path, {"metadata": metadata}, check=False))

    first.patch(spec={"parallelism": 9})
    first.shows("Admitted: .*cannot grow.*requested 18")
    assert member["metadata"]["uid"] in uids(first)
    first.delete()
    second.runs(1)
    assert (first.pods(), pool.peak(), pool.forced()) == ([], 4, [])


def test_reclaimed_room_passes_on_only_when_the_pods_are_gone(
    pool: Pool, vision: Namespace, speech: Namespace, control_plane: ControlPlane
) -> None:
    pool.nodes.run("quota", "set", "pool", GPUS, "8", "--notice", "1h")
    template = {"template": {"spec": pod_spec(4) | {"terminationGracePeriodSeconds": 3600}}}
    borrower = Job(vision, gang(2, 4, template, preemptible=True))
    borrower.runs(2)
    with control_plane.kubelet.paused(vision.name):
        owner = Job(speech, gang(1, 4))
        becomes(lambda: ["deletionTimestamp" in pod["metadata"] for pod in borrower.pods()], [True, True])
        owner.shows("Queued: at position 1.*still stopping")
        assert borrower.status() == "Stopping: it was preempted"
        assert owner.pods(None) == []
    owner.runs(1)
    owner.finish()
    borrower.runs(2)
    borrower.finish()
    becomes(lambda: records(vision) + records(speech) + pool.holds(), [])
    assert (pool.peak(), pool.forced()) == (LIMIT, [])


def test_orphans_keep_the_hold_until_it_is_reclaimed(pool: Pool, vision: Namespace, speech: Namespace) -> None:
    pool.nodes.run("quota", "set", "pool", GPUS, "8", "--notice", "1s")
    borrower = Job(vision, gang(2, 4, preemptible=True))
    borrower.runs(2)
    copy = gpu_pod(4, **marks(borrower))
    borrower.delete("Orphan")
    becomes(lambda: vision.server.call("GET", borrower.path, check=False).status_code, 404)
    becomes(lambda: "has no grant" in refusal(vision.try_create(copy)), True)
    assert "exceeded quota" in refusal(vision.try_create(gpu_pod(1)))
    Job(speech, gang(1, 4)).runs(1)
    assert (borrower.pods(), pool.peak(), pool.forced()) == ([], LIMIT, [])


def test_a_job_that_cannot_be_patched_is_still_reclaimed(pool: Pool, vision: Namespace, speech: Namespace) -> None:
    pool.nodes.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    borrower = Job(vision, gang(2, 4, preemptible=True))
    borrower.runs(2)
    # Annotations at their maximum size leave no room for the status.
    full = dict.fromkeys(borrower.read()["metadata"]["annotations"]) | {"a": "a" * (256 * 1024 - 1)}
    borrower.patch(metadata={"annotations": full})
    Job(speech, gang(1, 4)).runs(1)
    assert (borrower.read()["spec"]["suspend"], borrower.pods(), pool.peak()) == (False, [], LIMIT)


def test_a_pod_that_leaves_its_job_keeps_its_slot(pool: Pool, vision: Namespace) -> None:
    job = Job(vision, gang(1, 4))
    job.runs(1)
    (stray,) = job.pods()
    vision.server.call("PATCH", path_of(stray), {"metadata": {"labels": {"batch.kubernetes.io/controller-uid": None}}})
    becomes(lambda: "uses all 1 slots" in vision.server.call("GET", f"{vision.path}/events").text, True)
    assert (len(vision.pods()), pool.peak()) == (1, 4)


def test_replicas_hand_out_each_slot_once(pool: Pool, vision: Namespace, speech: Namespace, live_kube: Kube) -> None:
    # The API server refuses the Job's own pods before the webhook, so its slots stay free.
    job = Job(vision, gang(4, 1, {"template": {"spec": pod_spec(1) | {"runtimeClassName": "absent"}}}))
    job.shows("Admitted")
    marked = marks(job)
    assert "has no grant" in refusal(speech.try_create(gpu_pod(1, **marked)))
    assert f"was granted less {GPUS}" in refusal(vision.try_create(gpu_pod(2, **marked)))
    vision.create(gpu_pod(1, **marked), "?dryRun=All")

    def review(replica: Kube) -> int:
        uid = str(uuid.uuid4())
        pod = gpu_pod(1, uid=uid, name=uid, **marked)
        request = {"uid": uid, "resource": {"resource": "pods"}, "namespace": vision.name, "object": pod}
        response = replica.request("POST", "/validate", json={"request": request}).json()["response"]
        return 201 if response["allowed"] else response["status"]["code"]

    with prepare_kube(live_kube.server, pool.nodes) as second, ThreadPoolExecutor(12) as threads:
        second.start(*pool.flags)
        assert Counter(threads.map(review, [live_kube, second] * 6)) == {201: 4, 403: 8}
        deadlines = record(vision)["members"].values()
        job.delete()
        pool.uses(0)
    (release,) = events(pool.nodes, "--kind", "released")
    assert release["log_time_ms"] >= max(deadlines), "an admitted pod could still have been stored"


def test_priority_orders_the_queue_and_can_change(pool: Pool, vision: Namespace) -> None:
    running = Job(vision, gang(1, 4))
    running.runs(1)
    low, high, raised, deleted = (Job(vision, gang(1, 4, priority=priority)) for priority in (-1, 5, -2, 7))
    becomes(lambda: len(pool.holds()), 5)
    raised.patch(metadata={"annotations": {"quorate.io/priority": "9"}})
    deleted.delete()
    becomes(lambda: sorted(hold["priority"] for hold in pool.holds()), [-1, 0, 5, 9])
    for job in (running, raised, high, low):
        job.runs(1)
        assert len(vision.pods("Running")) == 1
        job.finish()
    pool.uses(0)


def test_slots_are_reused_and_the_hold_shrinks(pool: Pool, vision: Namespace, node: Nodes) -> None:
    node.run("resource", "register", "count/pods", "--unit", "count", "--kind", "capacity")
    node.run("quota", "set", "pool", "count/pods", "10")
    job = Job(vision, gang(2, 2, {"completions": 5, "completionMode": "Indexed"}))
    for running, created in [(2, 2), (2, 4), (1, 5)]:
        job.runs(running)
        settles(node, "pool", **{GPUS: 2 * running, "count/pods": created})
        job.finish()
    becomes(lambda: records(vision), [])
    pool.uses(0)
    assert pool.peak() == 4
    assert "FailedCreate" not in vision.server.call("GET", f"{vision.path}/events").text


def test_a_job_queues_again_with_the_real_size_of_its_pods(pool: Pool, vision: Namespace, node: Nodes) -> None:
    node.run("quota", "set", "pool", "vcpus", "5")
    vision.create(manifest("LimitRange", {"limits": [{"type": "Container", "defaultRequest": {"cpu": "3"}}]}))
    job = Job(vision, gang(2, 1))
    job.shows("Blocked: .*vcpus.*requested 6")
    assert job.pods(None) == []
    node.run("quota", "set", "pool", "vcpus", "6")
    job.runs(2)
    settles(node, "pool", vcpus=6, **{GPUS: 2})
    assert (len(pool.holds()), pool.forced()) == (1, [])


def test_a_new_quota_stops_the_next_pod_of_an_admitted_job(pool: Pool, vision: Namespace, node: Nodes) -> None:
    template = {"spec": pod_spec(1)}
    template["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "3"}
    job = Job(vision, gang(2, 1, {"completions": 9, "template": template}))
    job.runs(2)
    node.run("quota", "set", "pool", "vcpus", "4")

    def is_overdrawn() -> bool:
        job.patch(metadata={"annotations": {"resync": str(uuid.uuid4())}})
        return record(vision)["is_overdrawn"]

    becomes(is_overdrawn, True)
    settles(node, "pool", vcpus=6)
    job.server.kubelet.finish(job.pods()[0])
    job.shows("Blocked: .*vcpus.*requested 6")
    becomes(pool.holds, [])


def test_a_wrong_setup_fails_at_the_start(live_kube: Kube, node: Nodes) -> None:
    for namespace, message in [("absent", "there is no such namespace"), ("default", "jobs-rbac.yaml")]:
        result = node.run(*live_kube.arguments(), f"--queue-jobs={namespace}", code=None)
        assert result.returncode != 0
        assert message in result.stderr


def test_jobs_of_others_are_left_alone(pool: Pool, vision: Namespace, live_kube: Kube) -> None:
    paused = Job(vision, gang(1, 2, {"suspend": True}))
    of_kueue = gang(1, 1)
    of_kueue["metadata"]["labels"]["kueue.x-k8s.io/queue-name"] = "main"
    Job(vision, of_kueue).runs(1)
    assert not Job(vision, gang(1, 1, {"managedBy": "example.com/other"})).read()["spec"]["suspend"]
    Job(live_kube.namespace(None), gang(2, 100)).runs(2)
    assert [hold["consumer"] for hold in pool.holds()] == ["kube/eu"]
    for _ in range(2):
        paused.patch(spec={"suspend": False})
        paused.runs(1)
        pool.uses(3)
        paused.patch(spec={"suspend": True})
        pool.uses(1)
        becomes(paused.status, "")

    waiting = Job(vision, gang(1, 4))
    waiting.shows("Queued")
    waiting.patch(metadata={"labels": {SUSPENDED: None}})
    becomes(lambda: len(pool.holds()), 1)


def test_bad_input_is_explained(vision: Namespace, live_kube: Kube) -> None:
    for body, message in [
        (gang(1, 1, priority="high"), 'quorate.io/priority: "high" is not a 32-bit integer'),
        (gang(1, 1, preemptible="yes"), 'quorate.io/preemptible: "yes" is not true or false'),
        (gang(1, 1, booking=0), 'quorate.io/booking: "0" is not the id of a booking'),
        (gang(1, 1, booking=1, priority=1), "does not go with"),
        (gang(4001, 1), "at most 4000 pods"),
        (gang(1, 1) | {"metadata": {"name": "a", "labels": {QUEUE: "main"}}}, '"main" is not true or false'),
    ]:
        assert message in refusal(vision.try_create(body))
    refusal(vision.try_create(gang(-1, 1)), 422)
    assert live_kube.request("POST", "/mutate", data="{}").status_code == 400
    Job(live_kube.namespace("pool/absent"), gang(1, 1)).shows("Blocked: there is no scope pool/absent")
    Job(vision, gang(1, 1, booking=999)).shows("Blocked: .*booking")


def test_jobs_and_plain_pods_draw_on_a_booking(pool: Pool, vision: Namespace, speech: Namespace) -> None:
    pool.nodes.run("booking", "create", f"pool/vision:{GPUS}=4", "--until", "+1h")
    booking = pool.nodes.json("booking", "list")["bookings"][0]["booking_id"]
    assert "exceeded quota" in refusal(vision.try_create(gpu_pod(2)))
    plain = vision.create(gpu_pod(2, annotations={"quorate.io/booking": str(booking)}))
    Job(vision, gang(2, 1, booking=booking)).runs(2)
    late, foreign = (Job(namespace, gang(1, 2, booking=booking)) for namespace in (vision, speech))
    late.shows("Blocked")
    vision.server.call("DELETE", plain)
    late.runs(1)
    foreign.shows("Blocked")
    assert (pool.peak(), pool.forced()) == (4, [])


def test_cost_starts_with_the_first_scheduled_pod(pool: Pool, vision: Namespace, node: Nodes) -> None:
    node.run("quota", "set", "pool", "cost_usd", "1000")
    node.run("price", "set", GPUS, "2", "--per", "hour")
    job = Job(vision, gang(1, 4, {"template": {"spec": pod_spec(4) | {"schedulingGates": [{"name": "gate"}]}}}))
    becomes(lambda: len(job.pods("Pending")), 1)
    (hold,) = pool.holds()
    assert hold["defer_cost"]
    vision.server.call("PATCH", path_of(job.pods("Pending")[0]), {"spec": {"schedulingGates": None}})
    becomes(lambda: [(found["hold_id"], found["defer_cost"]) for found in pool.holds()], [(hold["hold_id"], False)])


@pytest.mark.parametrize("lost", ["hold", "record", "scope"])
def test_a_job_that_loses_its_grant_stays_counted_and_queues_again(
    pool: Pool, vision: Namespace, control_plane: ControlPlane, lost: str
) -> None:
    job = Job(vision, gang(2, 2))
    job.runs(2)
    before = uids(job)
    with control_plane.kubelet.paused(vision.name):
        if lost == "hold":
            pool.nodes.run("release", str(pool.holds()[0]["hold_id"]))
        elif lost == "record":
            control_plane.call("DELETE", f"{LEASES}/{records(vision)[0]}")
        else:
            vision.map_to("pool/speech")
            job.patch(metadata={"annotations": {"resync": "now"}})
        job.shows("Stopping")
        pool.uses(4)
    becomes(lambda: len(uids(job) - before), 2)
    assert [hold["lines"][0]["scope"] for hold in pool.holds()] == ["pool/speech" if lost == "scope" else "pool/vision"]
    assert pool.peak() == 4


def test_pods_that_passed_without_the_webhooks_are_counted(pool: Pool, vision: Namespace, live_kube: Kube) -> None:
    job = Job(vision, gang(3, 4))
    job.shows("Blocked")
    live_kube.kill()
    for registration in (WEBHOOKS, MUTATING):
        vision.server.call("DELETE", f"{registration}/quorate")
    becomes(lambda: is_mutating(live_kube), False)
    forged = eventually(vision.create, gpu_pod(1, **marks(job) | {"labels": {"quorate.io/job-uid": "none"}}))
    job.patch(spec={"suspend": False}, metadata={"labels": {QUEUE: None}})
    job.runs(3)
    with job.server.kubelet.paused(vision.name):
        live_kube.start(*pool.flags)
        pool.uses(13)
    pool.uses(1)
    vision.server.call("DELETE", forged)
    pool.uses(0)
    assert pool.peak() == 13


def test_admitted_jobs_run_on_while_the_ledger_is_down(pool: Pool, vision: Namespace, node: Nodes) -> None:
    admitted = Job(vision, gang(1, 2, {"completions": 2}))
    admitted.runs(1)
    node.kill()
    submitted = Job(vision, gang(1, 2))
    admitted.finish()
    admitted.runs(1)
    assert submitted.status() == "Submitted: the ledger has not answered yet"
    node.start()
    submitted.runs(1)
    pool.uses(4)


def test_a_running_job_keeps_its_pods_when_its_namespace_gets_a_first_scope(pool: Pool, live_kube: Kube) -> None:
    namespace = live_kube.namespace(None)
    job = Job(namespace, gang(2, 1))
    job.runs(2)
    job.shows("Admitted: no quota applies")
    pods = {pod["metadata"]["uid"] for pod in job.pods()}
    namespace.map_to("pool/vision")
    job.patch(metadata={"annotations": {"resync": "now"}})
    job.shows("Admitted: its pods draw on hold")
    pool.uses(2)
    assert {pod["metadata"]["uid"] for pod in job.pods()} == pods
    job.finish()
    pool.uses(0)


def test_a_job_outlasts_a_rename_and_a_mistyped_scope(pool: Pool, vision: Namespace, node: Nodes) -> None:
    job = Job(vision, gang(3, 1))
    job.runs(3)
    first = record(vision)["grant"]["hold_id"]
    node.run("scope", "move", "pool/vision", "pool/sight")
    for scope, left in [("pool/sight", 2), ("pool/typo", 1)]:
        vision.map_to(scope)
        # The step that shrinks the hold has read the new mapping.
        vision.server.kubelet.finish(job.pods()[0])
        pool.uses(left)
        grant = record(vision)["grant"]
        assert (grant["hold_id"], grant["scope"], grant["revoked"]) == (first, "pool/sight", None)
    vision.map_to("pool/speech")
    job.patch(metadata={"annotations": {"resync": "now"}})
    settles(node, "pool/speech", **{GPUS: 1})

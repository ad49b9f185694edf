"""A queued Job whose size, budget, time or cluster changes after its grant."""

import uuid

import pytest
from kube_setup import manifest, settles
from queued_jobs import GPUS, Job, Pool, becomes, gang, gpu_pod, pod_spec
from queued_pods import running


@pytest.fixture
def pool(live_kube, node):
    pool = Pool(node)
    pool.connect(live_kube)
    return pool


@pytest.fixture
def vision(pool, live_kube):
    return live_kube.namespace("pool/vision")


@pytest.fixture
def speech(pool, live_kube):
    return live_kube.namespace("pool/speech")


def test_a_job_grows_without_losing_a_pod(pool, vision, node):
    template = {"spec": pod_spec(1)}
    template["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "3"}
    job = Job(vision, gang(2, 1, {"completions": 9, "template": template}))
    job.runs(2)
    before, (hold,) = running(vision), pool.holds()
    job.patch(spec={"parallelism": 3})
    job.runs(3)
    assert [found["hold_id"] for found in pool.holds()] == [hold["hold_id"]]

    blocker = vision.create(gpu_pod(1))
    job.patch(spec={"parallelism": 4})
    job.shows("Admitted: .*waits to grow at position 1")
    vision.server.call("DELETE", blocker)
    job.runs(4)

    node.run("quota", "set", "pool", "vcpus", "unlimited")
    job.server.kubelet.finish(before.pop())
    job.runs(4)

    def cpus():
        job.patch(metadata={"annotations": {"resync": str(uuid.uuid4())}})
        return node.json("quota", "get", "pool", "vcpus")["quota"]["counters"]["used"]

    becomes(cpus, "12")
    assert before < running(vision)
    job.patch(spec={"parallelism": 1})
    settles(node, "pool", vcpus=3, **{GPUS: 1})
    assert pool.peak() == 4


def test_a_job_keeps_its_place_when_defaults_enlarge_its_pods(pool, vision, node):
    blocker = vision.create(gpu_pod(4))
    node.run("quota", "set", "pool", "vcpus", "100")
    vision.create(manifest("LimitRange", {"limits": [{"type": "Container", "defaultRequest": {"cpu": "3"}}]}))
    first = Job(vision, gang(2, 2))
    first.shows("Queued")
    later = gang(1, 4)
    later["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"] = {"cpu": "1"}
    Job(vision, later).shows("Queued")
    vision.server.call("DELETE", blocker)
    first.runs(2)
    settles(node, "pool", vcpus=6)


def test_a_job_over_a_new_quota_recovers_when_that_is_raised(pool, vision, node):
    job = Job(vision, gang(2, 1, {"completions": 9}))
    job.runs(2)
    before = running(vision)
    node.run("resource", "register", "pods", "--unit", "count", "--kind", "capacity")

    def status():
        job.patch(metadata={"annotations": {"resync": str(uuid.uuid4())}})
        return job.status()

    for limit in (1, 3):
        node.run("quota", "set", "pool", "pods", str(limit))
        becomes(lambda: "grow" in status(), limit == 1)
        settles(node, "pool", pods=2)
    job.server.kubelet.finish(before.pop())
    job.runs(2)
    assert before < running(vision)


def test_an_exhausted_budget_starts_no_further_pod(pool, vision, node):
    node.run("quota", "set", "pool", "cost_usd", "10")
    node.run("price", "set", GPUS, "1", "--per", "hour")
    job = Job(vision, gang(2, 2, {"completions": 9}))
    job.runs(2)
    node.run("consume", "pool/vision:cost_usd=10", "--force")
    job.server.kubelet.finish(job.pods()[0])
    becomes(lambda: "budget is exhausted" in vision.server.call("GET", f"{vision.path}/events").text, True)
    assert len(job.pods()) == 1
    job.finish()
    job.shows("Blocked: .*cost_usd")
    pool.uses(0)
    node.run("quota", "set", "pool", "cost_usd", "100")
    job.runs(2)


def test_indexes_that_have_failed_for_good_keep_no_room(pool, vision):
    spec = {"completionMode": "Indexed", "backoffLimitPerIndex": 0, "backoffLimit": None}
    job = Job(vision, gang(4, 2, spec, preemptible=True))
    job.runs(4)
    pods = job.pods()
    for index in (0, 2, 3):
        job.server.kubelet.finish(pods[index], "Failed")
    pool.uses(2)


def test_a_job_with_a_deadline_needs_no_room_beside_later_bookings(pool, vision, node):
    for team in ("vision", "speech"):
        node.run("quota", "set", f"pool/{team}", GPUS, "inherit", "--guarantee", "0")
    node.run("booking", "create", f"pool/vision:{GPUS}=8", "--until", "+1h")
    booking = node.json("booking", "list")["bookings"][0]["booking_id"]
    node.run("booking", "create", f"pool/speech:{GPUS}=8", "--from", "+24h", "--until", "+25h")
    Job(vision, gang(2, 4, booking=booking)).shows("Queued")
    Job(vision, gang(2, 4, {"activeDeadlineSeconds": 600}, booking=booking)).runs(2)


def test_a_job_stops_at_the_max_run_of_its_quota(pool, vision, node):
    node.run("quota", "set", "pool", GPUS, "8", "--replace", "--max-run", "10s")
    Job(vision, gang(1, 4, {"activeDeadlineSeconds": 600})).shows("Admitted")
    Job(vision, gang(1, 4)).shows("Admitted")
    becomes(lambda: "run time is over" in vision.server.call("GET", f"{vision.path}/events").text, True)


def test_the_holds_of_a_rebuilt_or_deleted_cluster_are_reported_and_released(pool, vision, live_kube, node):
    vision.create(gpu_pod(1))
    Job(vision, gang(1, 1)).runs(1)
    Job(vision, gang(1, 4)).shows("Queued")
    live_kube.kill()
    old = ["--commit", "--consumer=kube-jobs/eu", f"--label=cluster-uid={uuid.uuid4()}"]
    node.run("reserve", f"pool/speech:{GPUS}=1", *old)
    live_kube.start(*pool.flags)
    uid = live_kube.server.call("GET", "/api/v1/namespaces/kube-system").json()["metadata"]["uid"]
    becomes(lambda: f"quorate kube cleanup --cluster eu --keep {uid}" in live_kube.log.read_text(), True)
    cleanup = ["kube", "cleanup", "--cluster=eu", f"--token={pool.token}"]
    node.run(*cleanup, "--keep=", "--apply", code=2)
    assert "1 left" in node.run(*cleanup, f"--keep={uid}", code=5).stdout
    node.run(*cleanup, f"--keep={uid}", "--apply")
    assert len(pool.holds()) == 3
    live_kube.kill()
    assert "3 released" in node.run(*cleanup, "--apply").stdout
    assert pool.holds() == []

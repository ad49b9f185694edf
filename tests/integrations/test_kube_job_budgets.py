"""Budgets and missing requests under queued work and services."""

import pytest
from kube_setup import manifest
from lab import connected
from queued_jobs import GPUS, Job, becomes, gang, gpu_pod, pod_spec
from queued_pods import deployment, plain_job, queued, running, runs

HOURS = "gpu_hours"


@pytest.fixture
def pool(live_kube, node):
    pool = connected(live_kube, node)
    node.run("price", "set", GPUS, "1", "--per", "hour", "--into", HOURS)
    return pool


@pytest.fixture
def vision(pool, live_kube):
    return live_kube.namespace("pool/vision")


def set_budget(pool, hours):
    pool.nodes.run("quota", "set", "pool/vision", HOURS, str(hours))


def test_a_job_starts_only_if_its_budget_covers_its_deadline(pool, vision):
    set_budget(pool, 7.9)
    job = Job(vision, gang(2, 2, {"activeDeadlineSeconds": 7200}))
    job.shows("Blocked: its budget does not cover its activeDeadlineSeconds\npool/vision gpu_hours .*requested 8")
    assert pool.holds() == []
    set_budget(pool, 8)
    job.runs(2)


def test_the_budget_is_checked_again_at_the_grant_and_within_a_max_run(pool, vision):
    set_budget(pool, 100)
    pool.nodes.run("quota", "set", "pool", GPUS, "--max-run", "10h")
    first = Job(vision, gang(1, 4))
    first.runs(1)
    second = Job(vision, gang(1, 4, {"activeDeadlineSeconds": 7 * 86400}))
    second.shows("Queued")
    set_budget(pool, 30)
    first.finish()
    second.shows("Blocked: its budget does not cover.*requested 40")
    assert second.pods(None) == []


def test_an_exhausted_budget_stops_batch_work_and_no_service(pool, vision):
    pool.nodes.run("quota", "set", "pool/speech", GPUS, "--guarantee", "none")
    set_budget(pool, 100)
    for name, metadata in ("plain", {}), ("queued", queued()):
        service = deployment(1, 1, metadata | {"labels": metadata.get("labels", {}) | {"name": name}})
        service["spec"]["selector"]["matchLabels"] = {"app": "serve", "name": name}
        vision.create(service | {"metadata": {"name": name}})
    runs(vision, 2)
    replicas = running(vision)
    job, group = Job(vision, gang(2, 1)), Job(vision, plain_job(2, 1, queued(2)))
    vision.create(gpu_pod(1, **queued()) | {"spec": pod_spec(1) | {"restartPolicy": "Always"}})
    runs(vision, 7)

    set_budget(pool, 0)
    becomes(lambda: running(vision), replicas)
    job.shows("Queued|Blocked")
    for pod in replicas:
        vision.server.call("DELETE", pod)
    becomes(lambda: len(running(vision) - replicas), 2)
    set_budget(pool, 100)
    runs(vision, 6)
    assert ["failed" in it.read()["status"] for it in (job, group)] == [False, False]


def test_a_raise_withdraws_the_notice_of_an_exhausted_budget(pool, vision):
    pool.nodes.run("quota", "set", "pool", GPUS, "--notice", "1h")
    set_budget(pool, 100)
    job = Job(vision, gang(1, 2))
    job.runs(1)
    pods = running(vision)
    set_budget(pool, 0)
    job.shows("Stopping: its budget is exhausted, with notice until")
    set_budget(pool, 100)
    job.shows("Admitted")
    assert running(vision) == pods


def test_a_job_whose_pods_lack_a_limited_request_keeps_no_gpus(pool, vision):
    pool.nodes.run("quota", "set", "pool", "vcpus", "100")
    body = gang(2, 2)
    becomes(lambda: "must specify requests.cpu" in vision.try_create(body, "?dryRun=All").text, True)

    def add_default(**requests):
        vision.create(manifest("LimitRange", {"limits": [{"type": "Container", "defaultRequest": requests}]}))

    add_default(memory="1Gi")
    Job(vision, body).shows("Blocked: its pods are refused.*must specify requests.cpu")
    becomes(pool.holds, [])
    add_default(cpu="1")
    Job(vision, body).runs(2)

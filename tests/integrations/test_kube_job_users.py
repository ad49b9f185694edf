"""The researchers of a team: their scopes, the defaults of their namespace, and their priorities."""

import pytest
from harness import eventually
from kube_setup import events, refusal, settles
from kubelet import path_of
from lab import SUBMITTER, allow_users, connected, stamp_submitters
from queued_jobs import GPUS, QUEUE, Job, becomes, gang, gpu_pod, pod_spec
from queued_pods import deployment, queued, running, runs

CLASSES = "/apis/scheduling.k8s.io/v1/priorityclasses"
HUB = "system:serviceaccount:hub:spawner"


@pytest.fixture
def pool(live_kube, node):
    pool = connected(live_kube, node)
    allow_users(node, "pool/vision", 3)
    return pool


@pytest.fixture
def vision(pool, live_kube):
    stamp_submitters(live_kube)
    return live_kube.namespace("pool/vision/{user}")


def submit(namespace, user, body, check=True):
    return namespace.server.call("POST", namespace.collection(body), body, user=user, check=check)


def uses(pool, **users):
    for user, gpus in users.items():
        settles(pool.nodes, f"pool/vision/{user}", **{GPUS: gpus})


def unlabelled(pods, gpus, **spec):
    return gang(pods, gpus, spec) | {"metadata": {"generateName": "job-"}}


def queue_all(namespace, **terms):
    annotations = {f"quorate.io/{name}": value for name, value in terms.items()}
    namespace.server.call(
        "PATCH", namespace.path, {"metadata": {"labels": {QUEUE: "true"}, "annotations": annotations}}
    )


def test_each_submitter_has_a_limit_and_cannot_pose_as_another(pool, vision):
    forged = {"annotations": {SUBMITTER: "bob"}}
    pod = submit(vision, "ada", gpu_pod(2, **forged)).json()
    assert "pool/vision/ada concurrent_gpus hard limit" in refusal(submit(vision, "ada", gpu_pod(2, **forged), check=False))
    changed = vision.server.call("PATCH", path_of(pod), {"metadata": forged}, user="ada", check=False)
    assert "cannot change" in refusal(changed)
    submit(vision, "https://id.example#bob", gpu_pod(1))
    uses(pool, ada=2, **{"https:%2F%2Fid.example#bob": 1})


@pytest.mark.parametrize("kind", ["Deployment", "QueuedDeployment", "StatefulSet", "Job", "QueuedJob", "CronJob"])
def test_the_pods_of_a_workload_are_charged_to_its_submitter(pool, vision, kind):
    forged = {"annotations": {SUBMITTER: "bob"}}
    if kind.endswith("Job"):
        body = (gang if kind == "QueuedJob" else unlabelled)(1, 2)
        body["spec"]["template"]["metadata"] = forged
    else:
        body = deployment(1, 2, (queued() if kind == "QueuedDeployment" else {}) | forged)
        body["kind"] = kind.removeprefix("Queued")
    if kind == "CronJob":
        spec = {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": body["spec"]}}
        body = body | {"kind": kind, "spec": spec}
    created = submit(vision, "ada", body).json()
    if kind == "CronJob":
        # A schedule that seems to have been missed starts the Job at once.
        missed = {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}
        vision.server.call("PATCH", f"{vision.collection(body)}/{created['metadata']['name']}/status", missed)
    runs(vision, 1)
    uses(pool, ada=2)
    assert "bob" not in pool.nodes.run("scope", "list", "pool/vision").stdout


def test_only_a_change_of_the_pod_spec_moves_a_service_to_its_editor(pool, vision):
    body = deployment(1, 1, {})
    submit(vision, "ada", body)
    uses(pool, ada=1)

    def edit(template):
        path = f"{vision.collection(body)}/serve"
        edited = vision.server.call("PATCH", path, {"spec": {"template": template}}, user="bob").json()
        return edited["spec"]["template"]["metadata"]["annotations"][SUBMITTER]

    assert edit({"metadata": {"annotations": {SUBMITTER: "eve"}}}) == "ada"
    assert edit({"spec": {"containers": [{"name": "main", "image": "other"}]}}) == "bob"
    uses(pool, bob=1, ada=0)


@pytest.mark.parametrize("metadata", [{}, queued()], ids=["plain", "queued"])
def test_a_service_keeps_its_room_when_a_colleague_edits_it(pool, vision, metadata):
    body = deployment(1, 3, metadata)
    body["spec"]["strategy"] = {"type": "Recreate"}
    submit(vision, "ada", body)
    runs(vision, 1)
    waiter = Job(vision, gang(1, 3))
    waiter.shows("Queued")
    edit = {"spec": {"template": {"spec": {"containers": [{"name": "main", "image": "other"}]}}}}
    vision.server.call("PATCH", f"{vision.collection(body)}/serve", edit, user="bob")
    becomes(lambda: [pod["metadata"]["annotations"][SUBMITTER] for pod in vision.pods("Running")], ["bob"])
    uses(pool, bob=3, ada=0)


def test_a_user_cannot_take_a_slot_of_a_teammates_job(pool, vision):
    stalled = gang(1, 2, {"template": {"spec": pod_spec(2) | {"runtimeClassName": "absent"}}})
    job = submit(vision, "ada", stalled).json()["metadata"]
    uses(pool, ada=2)
    marks = {"labels": {"quorate.io/job-uid": job["uid"]}, "annotations": {"quorate.io/job-name": job["name"]}}
    becomes(lambda: "belongs to another user" in refusal(submit(vision, "bob", gpu_pod(2, **marks), check=False)), True)


def test_only_a_trusted_hub_names_the_user_in_a_label(pool, live_kube, vision):
    hub = live_kube.namespace("pool/vision/{label:hub.example/user}")
    hub.server.call("PATCH", hub.path, {"metadata": {"annotations": {"quorate.io/trusted-accounts": f"other, {HUB}"}}})
    for creator in HUB, "eve":
        submit(hub, creator, gpu_pod(1, labels={"hub.example/user": "ada"}))
    uses(pool, ada=1, eve=1)


def test_an_older_workload_charges_the_team_and_a_new_one_needs_the_webhook(pool, live_kube):
    vision = live_kube.namespace("pool/vision")
    vision.create(deployment(1, 2, {}))
    runs(vision, 1)
    vision.map_to("pool/vision/{user}")
    for body in gpu_pod(1), unlabelled(1, 1):
        becomes(lambda body=body: "submitters-webhook.yaml" in vision.try_create(body, "?dryRun=All").text, True)
    (old,) = running(vision)
    vision.server.call("DELETE", old)
    becomes(lambda: len(running(vision) - {old}), 1)
    eventually(lambda: scopes_are(pool, {"pool/vision"}))
    vision.map_to("pool/{team}")
    becomes(lambda: "only its last segment" in vision.try_create(gpu_pod(1), "?dryRun=All").text, True)


def scopes_are(pool, scopes):
    assert {line["scope"] for hold in pool.holds() for line in hold["lines"]} == scopes


def test_every_job_of_a_queued_namespace_queues_whole_with_its_defaults(pool, live_kube):
    speech = live_kube.namespace("pool/speech")
    queue_all(speech, preemptible="true", priority="3")
    first = Job(speech, unlabelled(3, 2))
    first.runs(3)
    second = Job(speech, unlabelled(3, 1, activeDeadlineSeconds=600))
    second.shows("Queued")
    assert (second.pods(None), "startTime" in second.read()["status"]) == ([], False)
    assert [(hold["preemptible"], hold["priority"]) for hold in pool.holds()] == [(True, 3)] * 2
    Job(speech, gang(3, 2, preemptible=False)).shows("Queued|Blocked")
    assert pool.peak() == 6

    child = unlabelled(1, 1)
    owner = {"apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "name": "set", "uid": "1", "controller": True}
    child["metadata"]["ownerReferences"] = [owner]
    opted_out = unlabelled(1, 1) | {"metadata": {"generateName": "job-", "labels": {QUEUE: "false"}}}
    for body in child, opted_out:
        assert not speech.try_create(body, "?dryRun=All").json()["spec"]["suspend"]


def test_a_copy_of_a_queued_job_runs_without_the_label(pool, live_kube):
    speech = live_kube.namespace("pool/speech")
    original = Job(speech, gang(1, 2))
    original.runs(1)
    template = original.read()["spec"]["template"]
    labels = template["metadata"]["labels"]
    template["metadata"]["labels"] = {name: value for name, value in labels.items() if name.startswith("quorate.io/")}
    Job(speech, unlabelled(1, 2, template=template)).runs(1)
    pool.uses(4)


def test_a_priority_class_preempts_a_teammate_once_the_team_shares_priority(pool, vision, live_kube):
    server, nodes = vision.server, pool.nodes
    server.call("POST", CLASSES, {"metadata": {"name": "urgent"}, "value": 1000})
    live_kube.stack.callback(server.call, "DELETE", f"{CLASSES}/urgent")
    Job(live_kube.namespace("pool/speech"), gang(1, 4)).runs(1)
    submit(vision, "bob", gang(1, 3, {"activeDeadlineSeconds": 3600}, preemptible=True, priority=-10))
    uses(pool, bob=3)
    urgent = {"template": {"spec": pod_spec(2) | {"priorityClassName": "urgent"}}}
    job = Job(vision, gang(1, 2, urgent))
    job.shows("Queued: .*--shared-priority.*it should start by 20")
    assert pool.holds()[-1]["priority"] == 1000
    nodes.run("quota", "set", "pool/vision", GPUS, "--shared-priority")
    uses(pool, bob=0, admin=2)
    stated = vision.try_create(gang(1, 2, urgent, priority=5), "?dryRun=All").json()
    assert stated["metadata"]["annotations"]["quorate.io/priority"] == "5"


def test_a_class_counts_by_its_distance_from_the_default_class(pool, live_kube):
    for name, fields in ("usual", {"value": 1000, "globalDefault": True}), ("low", {"value": 100}):
        live_kube.server.call("POST", CLASSES, {"metadata": {"name": name}, **fields})
        live_kube.stack.callback(live_kube.server.call, "DELETE", f"{CLASSES}/{name}")
    low = gang(1, 1, {"template": {"spec": pod_spec(1) | {"priorityClassName": "low"}}})
    created = live_kube.namespace("pool/speech").try_create(low, "?dryRun=All").json()
    assert created["metadata"]["annotations"]["quorate.io/priority"] == "-900"


def test_a_job_runs_on_for_its_minimum_run_time(pool, live_kube):
    pool.nodes.run("quota", "set", "pool", GPUS, "--min-run", "1h")
    borrower = Job(live_kube.namespace("pool/vision"), gang(2, 4, preemptible=True))
    borrower.runs(2)
    owner = Job(live_kube.namespace("pool/speech"), gang(1, 4))
    borrower.shows("Stopping: it was preempted, with notice until")
    (hold, _), (notice,) = pool.holds(), events(pool.nodes, "--kind", "preempted")
    assert hold["notice_ends_at_ms"] == hold["created_at_ms"] + 3_600_000, notice
    owner.delete()
    borrower.shows("Admitted")
    assert live_kube.metric('jobs_total{action="suspend"}') == 0

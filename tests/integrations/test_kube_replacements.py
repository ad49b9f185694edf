"""A workload keeps its room while its pods are replaced, and returns the room that it does not want."""

import json
import time

import pytest
import yaml
from kube_promises import STANDBY
from kube_setup import MANIFESTS, events, prepare_kube, refusal
from queued_jobs import GPUS, LEASES, Job, Pool, becomes, gang, gpu_pod, pod_spec, records
from queued_pods import booked, deployment, plain_job, queued, running, runs, waits

RECORD = "quorate.io/record"
RECREATE = {"type": "Recreate"}
SERVICE = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "serve", "uid": "serve", "controller": True}
ROLE = "/apis/rbac.authorization.k8s.io/v1/clusterroles/quorate-kube"


def connect(kube, *flags):
    pool = Pool(kube.nodes)
    pool.connect_pods(kube, *flags)
    return pool, kube.namespace("pool/vision")


def standbys(pool):
    return [hold for hold in pool.holds() if hold["consumer"] == STANDBY]


def borrow(node, gpus):
    for _ in range(gpus):
        node.run("reserve", f"pool/speech:{GPUS}=1", "--commit", "--preemptible")


def serve_beside_a_waiter(vision, metadata, strategy):
    """Four replicas fill the guarantee, and a Job waits for the room of any one."""
    service = deployment(4, 1, metadata)
    service["spec"]["strategy"] = strategy
    path = vision.create(service)
    runs(vision, 4)
    job = Job(vision, gang(1, 1))
    job.shows("Queued")
    return path, job


def owner(namespace, name):
    """The tests replace its pods themselves, like a controller after its backoff."""
    path = namespace.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})
    uid = namespace.server.call("GET", path).json()["metadata"]["uid"]
    return {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid, "controller": True}


def create_members(namespace, reference, count):
    return [namespace.create(gpu_pod(1, ownerReferences=[reference], **queued(4))) for _ in range(count)]


def is_replaced(vision, before, count=4):
    def read():
        # With two reads, the old pods could be counted just before they go.
        now = running(vision)
        return len(now), now & before

    becomes(read, (count, set()))


@pytest.mark.parametrize(
    ("metadata", "strategy"),
    [
        pytest.param(queued(), RECREATE, id="recreate queued"),
        pytest.param({}, RECREATE, id="recreate plain"),
        pytest.param(queued(), {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}}, id="roll queued"),
        # A ReplicaSet backs off after a denied surge pod, as under a ResourceQuota.
        pytest.param({}, {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}, id="roll plain"),
    ],
)
def test_a_rollout_keeps_its_room_and_scaling_down_returns_it(live_kube, metadata, strategy):
    pool, vision = connect(live_kube)
    path, job = serve_beside_a_waiter(vision, metadata, strategy)
    before = running(vision)
    vision.server.call("PATCH", path, {"spec": {"template": {"metadata": {"labels": {"revision": "2"}}}}})
    is_replaced(vision, before)
    pool.uses(4)
    assert job.status().startswith("Queued")
    vision.server.call("PATCH", path, {"spec": {"replicas": 3}})
    job.runs(1)
    assert standbys(pool) == []


@pytest.mark.parametrize("metadata", [queued(), {}], ids=["queued", "plain"])
def test_a_rollout_that_adds_memory_keeps_its_gpus(live_kube, node, metadata):
    pool, vision = connect(live_kube)
    path, job = serve_beside_a_waiter(vision, metadata, RECREATE)
    node.run("quota", "set", "pool/vision", "memory_gb", "4")
    before, spec = running(vision), pod_spec(1)
    spec["containers"][0]["resources"]["requests"] = {"memory": "1G"}
    vision.server.call("PATCH", path, {"spec": {"template": {"spec": {"containers": spec["containers"]}}}})
    is_replaced(vision, before)
    pool.uses(4)
    assert job.status().startswith("Queued")


def book(node, gpus, *window):
    return str(node.json("booking", "create", f"pool/vision:{GPUS}={gpus}", *window)["booking_id"])


def draws(node, booking):
    return len(node.json("booking", "get", booking)["booking"]["hold_ids"])


@pytest.mark.parametrize("is_queued", [True, False], ids=["queued", "plain"])
@pytest.mark.parametrize("is_over", [True, False], ids=["over", "used up"])
def test_a_rollout_keeps_the_room_that_its_booking_does_not_give(live_kube, node, is_queued, is_over):
    pool, vision = connect(live_kube)
    gpus = 4 if is_over else 2
    booking = book(node, gpus, "--until", "+1h")
    path, job = serve_beside_a_waiter(vision, booked(booking, is_queued), RECREATE)
    assert draws(node, booking) == gpus
    if is_over:
        node.run("booking", "cancel", booking)
    before = running(vision)
    vision.server.call("PATCH", path, {"spec": {"template": {"metadata": {"labels": {"revision": "2"}}}}})
    is_replaced(vision, before)
    pool.uses(4)
    assert job.status().startswith("Queued")
    assert is_over or draws(node, booking) == gpus
    assert pool.peak() == 4


@pytest.mark.parametrize("is_queued", [True, False], ids=["queued", "plain"])
def test_a_new_service_waits_for_its_booking_to_open(live_kube, node, is_queued):
    pool, vision = connect(live_kube)
    booking = book(node, 2, "--from", "+1d", "--until", "+2d")
    vision.create(deployment(1, 2, booked(booking, is_queued)))
    refused = f"booking {booking} opens at"
    if is_queued:
        waits(vision, 1, f"Blocked: .*{refused}")
    else:
        path = f"/api/v1/namespaces/{vision.name}/events?fieldSelector=reason=FailedCreate"
        becomes(lambda: refused in vision.server.call("GET", path).text, True)
    assert pool.holds() == []
    node.run("booking", "cancel", booking)
    runs(vision, 1)


@pytest.mark.parametrize("is_queued", [True, False], ids=["queued", "plain"])
@pytest.mark.parametrize("is_repeated", [False, True], ids=["ended", "between"])
def test_a_service_outlives_its_booking(live_kube, node, is_queued, is_repeated):
    pool, vision = connect(live_kube)
    window = ["--until", "+10s", "--repeat", "daily", "--count", "2"] if is_repeated else ["--until", "+1h"]
    booking = book(node, 1, *window)
    metadata = booked(booking, is_queued)
    path = vision.create(deployment(1, 1, metadata))
    runs(vision, 1)
    if is_repeated:
        becomes(lambda: len(node.json("booking", "list")["bookings"][0]["windows"]), 1)
    else:
        node.run("booking", "cancel", booking)
    before = running(vision)
    vision.server.call("DELETE", *before)
    is_replaced(vision, before, 1)
    pool.uses(1)

    # The limit still applies, and neither a bare pod nor that of a Job leaves its booking.
    bare = gpu_pod(1, **metadata) | {"spec": pod_spec(1) | {"restartPolicy": "Always"}}
    if is_queued:
        assert vision.pods("Running")[0]["metadata"]["annotations"]["quorate.io/status"].endswith("outside its booking")
        vision.server.call("PATCH", path, {"spec": {"replicas": 5}})
        waits(vision, 2 if is_repeated else 1, "Queued")
        vision.server.call("PATCH", path, {"spec": {"replicas": 1}})
        pool.uses(1)
        vision.create(bare)
        waits(vision, 1, "Blocked: .*booking")
        Job(vision, gang(1, 1, booking=booking)).shows("Blocked: .*booking")
    else:
        owned = metadata | {"ownerReferences": [owner(vision, "owner")]}
        for body in bare, gpu_pod(1, **owned):
            assert f"booking {booking}" in refusal(vision.try_create(body))
        large = gpu_pod(8, **owned) | {"spec": pod_spec(8) | {"restartPolicy": "Always"}}
        assert "exceeded quota" in refusal(vision.try_create(large))
        assert "is not open" in vision.try_create(large | {"spec": bare["spec"]}).headers["Warning"]
    assert pool.forced() == []


def resize(namespace, path, replicas, gpus):
    template = {"spec": {"containers": pod_spec(gpus)["containers"]}}
    namespace.server.call("PATCH", path, {"spec": {"replicas": replicas, "template": template}})


@pytest.mark.parametrize("metadata", [queued(), {}], ids=["queued", "plain"])
def test_fewer_and_larger_pods_keep_the_room(live_kube, metadata):
    pool, vision = connect(live_kube)
    path, job = serve_beside_a_waiter(vision, metadata, RECREATE)
    before = running(vision)
    resize(vision, path, 2, 2)
    is_replaced(vision, before, 2)
    pool.uses(4)
    assert job.status().startswith("Queued")


def test_a_rollout_that_can_never_fit_keeps_the_room_for_its_rollback(live_kube):
    _, vision = connect(live_kube)
    path, job = serve_beside_a_waiter(vision, queued(), RECREATE)
    resize(vision, path, 4, 40)
    waits(vision, 4, "Queued: .*waits for the rest")
    resize(vision, path, 4, 1)
    runs(vision, 4)
    assert job.status().startswith("Queued")


@pytest.mark.parametrize("metadata", [queued(), {}], ids=["queued", "plain"])
def test_a_larger_pod_reclaims_only_the_difference(live_kube, node, metadata):
    _, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    node.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    service = deployment(1, 3, metadata)
    service["spec"]["strategy"] = RECREATE
    path = vision.create(service)
    runs(vision, 1)
    before = running(vision)
    for _ in range(5):
        Job(speech, gang(1, 1, preemptible=True)).runs(1)
    resize(vision, path, 1, 4)
    is_replaced(vision, before, 1)
    runs(speech, 4)


def test_a_job_that_loses_all_pods_of_its_group_keeps_the_room_through_its_backoff(live_kube):
    pool, vision = connect(live_kube)
    vision.create(plain_job(2, 2, queued(2), backoffLimit=6))
    runs(vision, 2)
    waiter, before = Job(vision, gang(1, 4)), running(vision)
    waiter.shows("Queued")
    for member in before:
        vision.server.call("DELETE", member)
    is_replaced(vision, before, 2)
    pool.uses(4)
    assert waiter.status().startswith("Queued")


def test_a_restore_does_not_revive_a_withdrawn_notice(live_kube, node, tmp_path):
    pool, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    node.run("quota", "set", "pool", GPUS, "8", "--notice", "6s")
    vision.create(deployment(8, 1, queued(preemptible=True), terminationGracePeriodSeconds=1))
    runs(vision, 8)
    before, claimant = running(vision), Job(speech, gang(1, 2))
    claimant.shows("Queued")
    node.run("backup", "create", "-o", tmp_path / "backup")
    end_ms = max(hold["notice_ends_at_ms"] for hold in pool.holds())
    claimant.delete()
    becomes(lambda: time.time() * 1000 > end_ms, True)
    node.restore(tmp_path / "backup")
    becomes(lambda: [hold["notice_ends_at_ms"] for hold in pool.holds()], [0] * 8)
    assert running(vision) == before


def test_a_service_that_is_not_rolling_reclaims_for_no_surge(live_kube):
    pool, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    for _ in range(4):
        Job(speech, gang(1, 2, preemptible=True)).runs(1)
    vision.create(deployment(1, 2, {}))
    becomes(lambda: live_kube.metric('admissions_total{outcome="denied"}') > 2, True)
    assert len(standbys(pool)) == 1


def test_a_deployment_reclaims_for_a_surge_only_beside_the_old_pods_of_its_status(kube, node):
    """This API server has no controllers, so the status stays behind the generation."""
    pool = Pool(node)
    kube.enforce(f"--token={pool.token}")
    vision = kube.namespace("pool/vision")
    borrow(node, 8)
    service = deployment(1, 1, {})
    service["spec"]["strategy"] = {"rollingUpdate": {"maxSurge": 3}}
    path = vision.create(service)
    refusal(vision.try_create(gpu_pod(1, ownerReferences=[SERVICE])))
    assert len(standbys(pool)) == 1
    vision.server.call("PATCH", f"{path}/status", {"status": {"replicas": 1, "updatedReplicas": 0}})
    refusal(vision.try_create(gpu_pod(1, ownerReferences=[SERVICE])))
    assert len(standbys(pool)) == 2


def test_a_deployment_reclaims_beside_an_orphan_that_its_selector_misses(kube, node):
    pool = Pool(node)
    kube.enforce(f"--token={pool.token}")
    vision = kube.namespace("pool/vision")
    vision.create(deployment(2, 1, {}))
    vision.create(gpu_pod(1, ownerReferences=[SERVICE]))
    borrow(node, 7)
    refusal(vision.try_create(gpu_pod(1, ownerReferences=[SERVICE])))
    assert len(standbys(pool)) == 2


def test_a_queued_replacement_preempts_nothing_after_a_failed_swap(live_kube, node):
    """The step after the outage starts the cost of the failed pod, which outdates the hold that it swaps."""
    _, vision = connect(live_kube)
    zone, kubelet = {"zone": "late"}, vision.server.kubelet
    vision.create(deployment(1, 2, queued(), nodeSelector=zone))
    becomes(lambda: [pod["spec"].get("schedulingGates") for pod in vision.pods()], [None])
    borrow(node, 6)
    node.kill()
    with kubelet.node("late", 4, zone):
        runs(vision, 1)
        (old,) = running(vision)
        kubelet.finish(old, "Failed")
        becomes(lambda: len(vision.pods()), 2)
        node.start()
        is_replaced(vision, {old}, 1)
    assert events(node, "--kind", "preempted") == []


def is_denied_again(kube):
    """Several times, so that one whole admission lies after this call."""
    before = kube.metric('admissions_total{outcome="denied"}')
    becomes(lambda: kube.metric('admissions_total{outcome="denied"}') > before + 2, True)


def test_a_replacement_reclaims_nothing_while_its_predecessor_has_a_hold(live_kube, node):
    pool, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    path = vision.create(deployment(1, 1, {}))
    runs(vision, 1)
    # The hold of a pod that was deleted during an outage, before the controller has tried again.
    (hold,) = pool.holds()
    labels = [f"--label={key}={value}" for key, value in (hold["labels"] | {"name": "gone", "uid": "gone"}).items()]
    node.run("reserve", f"pool/vision:{GPUS}=1", "--commit", f"--consumer={hold['consumer']}", *labels)
    for _ in range(3):
        Job(speech, gang(1, 2, preemptible=True)).runs(1)
    vision.server.call("PATCH", path, {"spec": {"replicas": 2}})
    is_denied_again(live_kube)
    assert standbys(pool) == []
    vision.server.call("PATCH", path, {"spec": {"replicas": 3}})
    becomes(lambda: len(standbys(pool)), 1)


def connect_counting_pods(kube, node):
    pool, config = Pool(node), node.directory / "kube.toml"
    config.write_text('[resources]\n"count/pods" = "pod_objects"')
    node.run("resource", "register", "pod_objects", "--unit", "count", "--kind", "capacity")
    node.run("quota", "set", "pool/vision", "pod_objects", "10")
    pool.connect_pods(kube, f"--config={config}")
    return pool


def test_the_count_of_a_deleted_pod_becomes_no_standby(live_kube, node):
    pool, vision = connect_counting_pods(live_kube, node), live_kube.namespace("pool/vision")
    vision.create(deployment(1, 1, {}))
    runs(vision, 1)
    (old,) = running(vision)
    vision.server.kubelet.finish(old, "Failed")
    is_replaced(vision, {old}, 1)
    becomes(lambda: standbys(pool), [])
    before = live_kube.metric('changes_total{action="standby"}')
    vision.server.call("DELETE", old)
    becomes(lambda: len(pool.holds()), 1)
    assert live_kube.metric('changes_total{action="standby"}') == before


@pytest.mark.parametrize("has_failed", [False, True], ids=["relabelled", "failed"])
def test_a_service_reclaims_beside_an_old_pod_that_keeps_its_hold(live_kube, node, has_failed):
    connect_counting_pods(live_kube, node)
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    path = vision.create(deployment(1, 2, {}))
    runs(vision, 1)
    for _ in range(3):
        Job(speech, gang(1, 2, preemptible=True)).runs(1)
    (old,) = running(vision)
    if has_failed:
        vision.server.kubelet.finish(old, "Failed")
        is_replaced(vision, {old}, 1)
        vision.server.call("PATCH", path, {"spec": {"replicas": 2}})
    else:
        vision.server.call("PATCH", old, {"metadata": {"labels": {"app": "quarantined"}}})
    runs(vision, 2)
    assert len(running(speech)) == 2


def test_a_group_keeps_the_room_of_failed_pods_and_stops_once_it_has_lost_it(live_kube, node):
    pool, vision = connect(live_kube, "--ready-timeout=5s")
    trainer = owner(vision, "trainer")

    def create(count):
        return create_members(vision, trainer, count)

    def fail(members):
        for member in members:
            vision.server.kubelet.finish(member, "Failed")
        becomes(lambda: sum(int(hold["lines"][0]["held"]) for hold in standbys(pool)), 3)

    # The pods of an earlier run stay.
    finished = create_members(vision, owner(vision, "earlier"), 4)
    runs(vision, 4)
    for member in finished:
        vision.server.kubelet.finish(member, "Succeeded")
    becomes(pool.holds, [])

    survivor, *others = create(4)
    runs(vision, 4)
    waiter = Job(vision, gang(1, 3))
    waiter.shows("Queued")
    fail(others)
    others = create(3)
    becomes(lambda: running(vision), {survivor, *others})
    assert waiter.status().startswith("Queued")

    fail(others)
    # As their TTL would.
    for standby in standbys(pool):
        node.run("release", str(standby["hold_id"]))
    waiter.runs(1)
    create(3)
    becomes(lambda: survivor in running(vision), False)
    pool.uses(3)


def test_a_group_whose_pods_terminate_in_turn_keeps_its_room(live_kube):
    pool, vision = connect(live_kube)
    trainer = owner(vision, "trainer")
    members = create_members(vision, trainer, 4)
    runs(vision, 4)
    waiter = Job(vision, gang(1, 1))
    waiter.shows("Queued")
    with vision.server.kubelet.paused(vision.name):
        for member in members[:2]:
            vision.server.call("DELETE", member)
        replacements = create_members(vision, trainer, 2)
        waits(vision, 2, "Queued: .*terminating pod")
        vision.server.call("DELETE", members[0], {"gracePeriodSeconds": 0})
        becomes(lambda: len(standbys(pool)), 1)
        waits(vision, 2, "Queued: .*terminating pod")
    becomes(lambda: running(vision), {*members[2:], *replacements})
    assert waiter.status().startswith("Queued")


def test_the_next_run_of_a_group_does_not_inherit_its_room(live_kube):
    pool, vision = connect(live_kube)
    first = create_members(vision, owner(vision, "first"), 4)
    runs(vision, 4)
    waiter = Job(vision, gang(1, 4))
    waiter.shows("Queued")
    create_members(vision, owner(vision, "second"), 4)
    for member in first:
        vision.server.kubelet.finish(member, "Failed")
    waiter.runs(1)
    assert standbys(pool) == []


def test_failing_open_ungates_only_replacements(live_kube, node):
    pool, vision = connect(live_kube, "--fail=open")
    path = vision.create(deployment(2, 1, queued()))
    runs(vision, 2)
    evicted = running(vision).pop()
    node.kill()
    vision.server.call("PATCH", path, {"spec": {"replicas": 3}})
    vision.server.call("DELETE", evicted)
    becomes(lambda: (len(running(vision)), len(vision.pods())), (2, 3))
    waits(vision, 1, "Submitted")
    node.start()
    node.leader()
    runs(vision, 3)
    pool.uses(3)
    assert pool.peak() == 3


def test_failing_open_spends_standbys_but_ungates_no_larger_pod(live_kube, node):
    pool, vision = connect(live_kube, "--fail=open")
    trainer = owner(vision, "trainer")
    members = create_members(vision, trainer, 4)
    runs(vision, 4)
    vision.server.kubelet.finish(members[0], "Failed")
    becomes(lambda: len(standbys(pool)), 1)
    node.kill()
    # The outage may come before the step that finds the hold shrunk.
    lease = f"{LEASES}/{records(vision)[0]}"
    record = json.loads(vision.server.call("GET", lease).json()["metadata"]["annotations"][RECORD])
    record["batches"][0]["phase"] = "Shrinking"
    vision.server.call("PATCH", lease, {"metadata": {"annotations": {RECORD: json.dumps(record)}}})
    larger = vision.create(gpu_pod(2, ownerReferences=[trainer], **queued(4)))
    (equal,) = create_members(vision, trainer, 1)
    becomes(lambda: running(vision), {equal, *members[1:]})
    vision.server.kubelet.finish(members[1], "Failed")
    (second,) = create_members(vision, trainer, 1)
    becomes(lambda: running(vision), {equal, second, *members[2:]})
    vision.server.call("DELETE", larger)
    node.start()
    node.leader()
    becomes(lambda: standbys(pool), [])
    pool.uses(4)
    assert running(vision) == {equal, second, *members[2:]}


def test_a_plain_pod_counts_past_a_max_run(live_kube, node):
    pool, vision = connect(live_kube)
    node.run("quota", "set", "pool", GPUS, "8", "--replace", "--max-run", "6s")
    assert "outlives it" in vision.try_create(gpu_pod(4)).headers["Warning"]
    becomes(lambda: live_kube.metric('changes_total{action="renew"}') >= 3, True)
    assert "exceeded quota" in refusal(vision.try_create(gpu_pod(1)))
    assert (pool.peak(), events(node, "--kind", "expired")) == (4, [])
    vision.server.call("DELETE", running(vision).pop())
    becomes(pool.holds, [])


def test_the_scheduler_clears_a_node_of_preemptible_pods(live_kube, node):
    server, classes = live_kube.server, "/apis/scheduling.k8s.io/v1/priorityclasses"
    server.kubectl("apply", "-f", MANIFESTS / "preemptible-class.yaml")
    live_kube.stack.callback(server.call, "DELETE", f"{classes}/quorate-preemptible")
    _, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    node.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    for name in ("left", "right"):
        live_kube.stack.enter_context(server.kubelet.node(name, 4, {"rack": "small", "side": name}))
    # The two newest, which are the ledger's victims, lie on different nodes.
    for count, side in enumerate(["left", "right", "left", "right"], 1):
        spec = pod_spec(2) | {"nodeSelector": {"side": side}}
        if count % 2:
            vision.create(gpu_pod(2, **queued(preemptible=True)) | {"spec": spec})
        else:
            vision.create(gang(1, 2, {"template": {"spec": spec}}, preemptible=True))
        runs(vision, count)
    speech.create(gpu_pod(4, **queued()) | {"spec": pod_spec(4) | {"nodeSelector": {"rack": "small"}}})
    runs(speech, 1)
    assert "priorityClassName" not in speech.pods()[0]["spec"]


def test_a_narrower_role_still_works_and_is_told_what_it_lacks(control_plane, node):
    with prepare_kube(control_plane, node) as kube:
        (role,) = (it for it in yaml.safe_load_all((MANIFESTS / "rbac.yaml").read_text()) if "rules" in it)
        control_plane.call("PATCH", ROLE, {"rules": role["rules"][:1]})
        kube.stack.callback(control_plane.call, "DELETE", ROLE)
        pool, vision = connect(kube)
        assert "may not get deployments.apps" in kube.log.read_text()
        assert kube.metric("missing_permissions") > 0
        _, job = serve_beside_a_waiter(vision, queued(), RECREATE)
        evicted = running(vision).pop()
        vision.server.call("DELETE", evicted)
        is_replaced(vision, {evicted})
        pool.uses(4)
        assert job.status().startswith("Queued")


def stateful_group(size):
    service = deployment(size, 1, queued(size)) | {"kind": "StatefulSet"}
    service["spec"]["podManagementPolicy"] = "Parallel"
    return service


def test_a_waiting_group_takes_its_size_from_its_newest_pod(live_kube):
    _, vision = connect(live_kube)
    blocker = Job(vision, gang(1, 2))
    blocker.runs(1)
    path = vision.create(stateful_group(4))
    waits(vision, 4, "Queued: .*requested 4")
    # Creation times are in whole seconds.
    newest = max(pod["metadata"]["creationTimestamp"] for pod in vision.pods())
    becomes(lambda: time.strftime("%FT%TZ", time.gmtime()) > newest, True)
    # A smaller run of another owner must not split the group.
    other = vision.create(gpu_pod(1, ownerReferences=[owner(vision, "other")], **queued(2)))
    becomes(lambda: "to start" in vision.server.call("GET", other).text, True)
    assert len(running(vision)) == 1
    vision.server.call("DELETE", other)
    vision.server.call("PATCH", path, stateful_group(2))
    runs(vision, 3)


def test_a_group_with_too_few_replicas_is_blocked_and_keeps_no_room(live_kube):
    pool, vision = connect(live_kube)
    path = vision.create(stateful_group(4))
    runs(vision, 4)
    vision.server.call("PATCH", path, {"spec": {"replicas": 3}})
    pool.uses(3)
    with vision.server.kubelet.paused(vision.name):
        for member in running(vision):
            vision.server.call("DELETE", member)
    waits(vision, 3, "Blocked: its group has the size 4, but only 3 replicas")
    becomes(pool.holds, [])
    vision.server.call("PATCH", path, {"spec": {"replicas": 4}})
    runs(vision, 4)


def test_a_denied_bare_pod_reclaims_for_a_retry_of_its_size(live_kube):
    pool, vision = connect(live_kube)
    speech = live_kube.namespace("pool/speech")
    for _ in range(4):
        Job(speech, gang(1, 2, preemptible=True)).runs(1)
    refusal(vision.try_create(gpu_pod(5)))
    assert standbys(pool) == []
    refusal(vision.try_create(gpu_pod(2)))
    becomes(lambda: [hold["state"] for hold in standbys(pool)], ["HOLD_STATE_HELD"])
    vision.create(gpu_pod(0))
    vision.create(gpu_pod(2))
    pool.uses(8)
    assert (len(running(speech)), standbys(pool), pool.peak()) == (3, [], 8)


def test_a_replacement_passes_a_later_cut_within_its_run_but_no_limit(live_kube, node):
    pool, vision = connect(live_kube)
    node.run("quota", "set", "pool", GPUS, "8", "--replace", "--max-run", "1h")
    # Beside free room, the replacement could start a run of its own before its predecessor has gone.
    node.run("quota", "set", "pool/vision", GPUS, "2", "--replace")
    vision.create(deployment(1, 2, queued()))
    runs(vision, 1)
    (before,), evicted = pool.holds(), running(vision)
    node.run("quota", "set", "pool/vision", GPUS, "0", "--at", "+30m")
    vision.server.call("DELETE", *evicted)
    is_replaced(vision, evicted, 1)
    pool.uses(2)
    (after,) = pool.holds()
    assert after["ends_at_ms"] < after["created_at_ms"] + before["ends_at_ms"] - before["created_at_ms"]
    node.run("quota", "set", "pool/vision", GPUS, "1", "--force")
    vision.server.call("DELETE", *running(vision))
    waits(vision, 1, "Blocked")
    pool.uses(0)

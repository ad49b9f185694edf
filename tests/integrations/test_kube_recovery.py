"""Workloads keep their room through a restore of the ledger, and give it up on a lost node."""

import pytest
from queued_jobs import GPUS, Job, Pool, becomes, gang, gpu_pod
from queued_pods import deployment, queued, running, runs, waits


@pytest.fixture
def pool(live_kube, node):
    pool = Pool(node)
    pool.connect_pods(live_kube)
    return pool


def test_a_restore_stops_no_pod_and_a_release_does(pool, live_kube, node, tmp_path):
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    blocker = node.json("reserve", f"pool/vision:{GPUS}=8", "--preemptible", "--commit")["hold_id"]
    vision.create(deployment(1, 1, queued(preemptible=True)))
    waits(vision, 1, "Queued")
    node.run("backup", "create", "-o", tmp_path / "backup")
    node.run("release", str(blocker))
    speech.create(deployment(2, 1, queued()))
    speech.create(gpu_pod(1))
    job = Job(vision, gang(2, 1, preemptible=True))
    runs(vision, 3)
    runs(speech, 3)
    pool.uses(6)
    before = running(vision) | running(speech)

    def terms():
        granted = [hold for hold in pool.holds() if hold["state"] != "HOLD_STATE_WAITING" and hold["consumer"]]
        return sorted((hold["consumer"], hold["preemptible"], hold["lines"][0]["used"]) for hold in granted)

    granted = terms()
    node.restore(tmp_path / "backup")
    becomes(terms, granted)
    node.run("release", str(blocker))
    pool.uses(6)
    assert running(vision) | running(speech) == before

    (hold,) = (hold for hold in pool.holds() if hold["consumer"] == "kube-jobs/eu")
    stopped = {pod["metadata"]["uid"] for pod in job.pods()}
    node.run("release", str(hold["hold_id"]))
    becomes(lambda: stopped & {pod["metadata"]["uid"] for pod in job.pods()}, set())


def test_a_restored_waiter_shows_the_epoch_that_its_conditional_release_needs(node, tmp_path):
    pool = Pool(node)
    node.run("reserve", f"pool/vision:{GPUS}=8", "--preemptible")
    node.run("reserve", f"pool/vision:{GPUS}=8", "--preemptible", "--wait=1h", "--no-block")
    node.run("backup", "create", "-o", tmp_path / "backup")
    node.restore(tmp_path / "backup")
    hold, waiter = pool.holds()
    assert waiter["state"] == "HOLD_STATE_WAITING"
    assert waiter["epoch_id"] == hold["epoch_id"] != 0


@pytest.mark.parametrize("flavor", ["job", "pods"])
def test_a_preempted_pod_on_a_lost_node_passes_its_room_on(pool, live_kube, node, flavor):
    vision, speech = live_kube.namespace("pool/vision"), live_kube.namespace("pool/speech")
    node.run("quota", "set", "pool", GPUS, "8", "--notice", "0s")
    borrower = gang(2, 4, preemptible=True) if flavor == "job" else deployment(2, 4, queued(preemptible=True))
    vision.create(borrower)
    runs(vision, 2)
    with vision.server.kubelet.paused(vision.name):
        Job(speech, gang(1, 4)).runs(1)
        assert 1 in [pod["metadata"].get("deletionGracePeriodSeconds") for pod in vision.pods("Running")]
    assert (pool.peak(), pool.forced()) == (8, [])

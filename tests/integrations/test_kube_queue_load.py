"""The time and the requests that the queue adds."""

import re
import time

import pytest
import requests
from control_plane import start_control_plane
from queued_jobs import GPUS, Job, Pool, gang, pod_spec
from queued_pods import queued

pytestmark = pytest.mark.bench

PODS = 500


@pytest.fixture
def control_plane(tmp_path_factory):
    """Not shared: deleting the pods of one measurement would slow the next."""
    with start_control_plane(tmp_path_factory.mktemp("control-plane")) as started:
        yield started


def total(metrics, series):
    return sum(map(float, re.findall(rf"(?m)^{series}\S* (\S+)", metrics)))


def api_requests(server):
    """Only `quorate kube` has a service account here."""
    series = 'apiserver_flowcontrol_dispatched_requests_total{flow_schema="service-accounts"'
    return total(server.call("GET", "/metrics").text, series)


@pytest.mark.parametrize("kind", ["plain", "job", "group"])
def test_a_large_gang(live_kube, node, kind):
    pool = Pool(node)
    pool.connect_pods(live_kube)
    node.run("quota", "set", "pool", GPUS, "1000")
    vision, server = live_kube.namespace("pool/vision"), live_kube.server
    body = gang(PODS, 1, {"template": {"metadata": queued(PODS) if kind == "group" else {}, "spec": pod_spec(1)}})
    before, start = api_requests(server), time.monotonic()
    job = Job(vision, body if kind == "job" else body | {"metadata": {"name": kind}})
    ready = f"--for=jsonpath={{.status.ready}}={PODS}"
    server.kubectl("wait", "-n", vision.name, f"job/{job.name}", ready, "--timeout=5m")
    print(f"\n{kind}: {time.monotonic() - start:.0f} s, {api_requests(server) - before:.0f} API requests")
    assert live_kube.metric('admissions_total{outcome="failed_closed"}') == 0


def test_blocked_jobs(live_kube, node):
    pool = Pool(node)
    pool.connect(live_kube)
    vision, seconds = live_kube.namespace("pool/vision"), 20

    def counts():
        headers = {"Authorization": f"Bearer {node.env['QUORATE_TOKEN']}"}
        metrics = requests.get(f"http://{node.http[1]}/metrics", headers=headers, timeout=10).text
        return api_requests(live_kube.server), total(metrics, "quorate_request_duration_seconds_count")

    for count in (0, 50):
        for job in [Job(vision, gang(9, 1)) for _ in range(count)]:
            job.shows("Blocked")
        before = counts()
        time.sleep(seconds)
        api, ledger = ((new - old) / seconds for old, new in zip(before, counts(), strict=True))
        print(f"\n{count} blocked Jobs: {api:.1f} API requests and {ledger:.1f} calls to the ledger a second")

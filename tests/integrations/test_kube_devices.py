"""Device claims and GPU types of queued Jobs and pods."""

import pytest
from kube_setup import refusal, settles
from queued_jobs import GPUS, Job, Pool, becomes, gang, gpu_pod, pod_spec
from queued_pods import deployment, queued, runs, waits

pytestmark = pytest.mark.full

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


def test_the_granted_type_sets_the_node_selector(live_kube, node):
    pool = Pool(node)
    for name in ("h100", "a100"):
        node.run("resource", "register", name, "--unit", "count", "--kind", "capacity")
        node.run("quota", "set", "pool", name, "2")
    vision = connect(pool, live_kube, TYPES)
    pinned = gpu_pod(2) | {"spec": pod_spec(2) | {"nodeSelector": {"model": "H"}}}

    def selected():
        return sorted(pod["spec"].get("nodeSelector", {}).get("model", "-") for pod in vision.pods("Pending"))

    assert "under no type" in vision.try_create(gpu_pod(1), "?dryRun=All").headers["Warning"]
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

"""Devices that no quota counts: the warning, and the refusal of GPUs."""

import re

from harness import ROOT
from kube_setup import refusal, set_quotas, settles
from queued_jobs import becomes, gpu_pod

CLAIMS = "resourceclaims.resource.k8s.io"


def warnings(namespace, body):
    response = namespace.try_create(body, "?dryRun=All")
    assert response.ok, response.text
    return response.headers.get("Warning", "")


def pod_with(device, **spec):
    pod = gpu_pod(1)
    pod["spec"]["containers"][0]["resources"]["limits"] = {device: "1"}
    pod["spec"] |= spec
    return pod


def cron_job(pod):
    spec = {"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec": pod["spec"]}}}}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"generateName": "nightly-"}, "spec": spec}


def register(node, *resources):
    for resource in resources:
        node.run("resource", "register", resource, "--unit", "gpu", "--kind", "capacity")


def test_the_user_and_the_log_are_warned_and_the_advice_enforces_the_limit(kube, node, tmp_path):
    register(node, "gpus")
    set_quotas(node, "pool", gpus=64)
    set_quotas(node, "pool/vision")
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    node.run("auth", "role", "put", "kube", "check,reserve,settle,force,view")
    token = node.json("auth", "key", "create", "kube", "--role", "kube", "--scope", "pool/vision")["token"]
    kube.enforce("--token", token)
    vision = kube.namespace("pool/vision")

    warning = re.search(r"Warning: (.*)", (ROOT / "docs/integrations/kubernetes-counting.md").read_text())[1]
    for body in (gpu_pod(1000), cron_job(gpu_pod(1000))):
        becomes(lambda body=body: warning in warnings(vision, body), True)
    edited = kube.server.call("PATCH", vision.create(cron_job(gpu_pod(0))), cron_job(gpu_pod(1)))
    assert warning in edited.headers["Warning"]
    assert kube.log.read_text().count(warning) == 1
    assert "register and set a quota on the resource requests.a.io/fpga," in warnings(vision, pod_with("a.io/fpga"))
    claiming = pod_with("cpu", resourceClaims=[{"name": "a", "resourceClaimTemplateName": "a"}])
    assert f"--count {CLAIMS}" in warnings(vision, claiming)

    advice = re.search("'.*'RESOURCE'", warning)[0].replace("RESOURCE", "gpus")
    config = tmp_path / "kube.toml"
    config.write_text(f"[resources]\n{advice}\n'requests.amd.com/gpu' = ''\n'count/{CLAIMS}' = ''")
    kube.kill()
    kube.log.unlink()
    kube.start("--token", token, "--config", config)
    assert "requested 1000" in refusal(vision.try_create(gpu_pod(1000)))
    for body in (gpu_pod(1), cron_job(gpu_pod(1)), pod_with("amd.com/gpu"), claiming):
        assert warnings(vision, body) == ""


def test_only_a_device_that_escapes_every_quota_of_a_tree_is_warned_of(kube, node, tmp_path):
    register(node, "h100_gpus", "limits.amd.com/gpu")
    set_quotas(node, "empty")
    set_quotas(node, "pool")
    set_quotas(node, "pool/vision", h100_gpus=8, **{"limits.amd.com/gpu": 8})
    set_quotas(node, "pool/speech")
    (tmp_path / "kube.toml").write_text("gpu_types.h100_gpus.model = 'H'")
    kube.count(CLAIMS)
    kube.enforce("--config", tmp_path / "kube.toml")
    vision, speech = kube.namespace("pool/vision"), kube.namespace("pool/speech")
    h100, other = (pod_with("nvidia.com/gpu", nodeSelector={"model": model}) for model in "HA")

    for namespace in (vision, kube.namespace("empty"), kube.namespace(None)):
        for body in (h100, cron_job(h100), pod_with("amd.com/gpu", nodeSelector={"model": "M"}), gpu_pod(0)):
            assert warnings(namespace, body) == ""
    assert "no quota of" not in kube.log.read_text()

    assert "no quota of pool/speech" in warnings(speech, h100)
    assert "no quota of pool/vision" in warnings(vision, other)
    devices = {"devices": {"requests": [{"name": "a", "exactly": {"deviceClassName": "fpga"}}]}}
    claim = {"apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": {"name": "a"}, "spec": devices}
    assert "counts fpga.deviceclass" in warnings(vision, claim)
    node.run("quota", "set", "pool", "concurrent_gpus", "unlimited")
    becomes(lambda: warnings(speech, h100), "")


def test_under_a_gpu_quota_whole_gpus_count_and_other_gpus_are_refused_until_they_are_mapped(kube, node, tmp_path):
    set_quotas(node, "pool", concurrent_gpus=3)
    set_quotas(node, "office", instances=9)
    kube.enforce()
    pool, office, mig = kube.namespace("pool"), kube.namespace("office"), "nvidia.com/mig-1g.10gb"
    for device in "nvidia.com/gpu", "amd.com/gpu", "gpu.intel.com/xe", "nvidia.com/hostdev":
        pool.create(pod_with(device))
    settles(node, "pool", concurrent_gpus=3)
    assert " concurrent_gpus hard limit" in refusal(pool.try_create(pod_with("amd.com/gpu")))
    for device in mig, "nvidia.com/gpu.shared", "example.com/vgpu":
        for body in pod_with(device), cron_job(pod_with(device)):
            assert f"which cannot count requests.{device}" in refusal(pool.try_create(body))
        assert "no quota of office counts" in warnings(office, pod_with(device))

    register(node, "nvidia.com/gpu.shared")
    node.run("quota", "set", "pool", "nvidia.com/gpu.shared", "1")
    (tmp_path / "kube.toml").write_text(f"resources.'requests.{mig}' = ''")
    kube.kill()
    kube.log.unlink()
    kube.start("--config", tmp_path / "kube.toml")
    for device in mig, "nvidia.com/gpu.shared":
        assert warnings(pool, pod_with(device)) == ""

"""The commands of the three Kubernetes guides, under the plan of examples/gpu-pool."""

import re
import shutil
from pathlib import Path

import pytest
import yaml
from guide import blocks, run_guide, run_script
from harness import PATIENCE, ROOT, eventually, running
from kube_setup import MANIFESTS, SCOPE, SET_UP_GUIDE, Kube, events
from nodes import Nodes
from queued_jobs import MUTATING, Pool, becomes, register
from serve_control_plane import CONFIG, gpu_nodes

JOBS_GUIDE = "docs/integrations/kubernetes-jobs.md"
PODS_GUIDE = "docs/integrations/kubernetes-pods.md"
MUTATING_WEBHOOKS = ("submitters-webhook.yaml", "gpu-types-webhook.yaml")


def guide_block(containing: str) -> str:
    found = re.findall(r"(?ms)^```\w+\n(.*?)^```", (ROOT / SET_UP_GUIDE).read_text())
    return next(block for block in found if containing in block)


def set_up_gpu_pool(kube: Kube) -> None:
    """The example's plan and nodes, and a namespace for each team, by the commands of the guide."""
    server, teams = kube.server, ("namespace", "vision", "speech", "serving")
    # Those of an earlier test may still be terminating.
    server.kubectl("delete", *teams, "--ignore-not-found")
    kube.stack.callback(server.kubectl, "delete", *teams, "--wait=false")
    run_guide(SET_UP_GUIDE, server.env | kube.nodes.env, kube.nodes.directory, "pool")
    kube.stack.callback(server.kubectl, "annotate", *teams, f"{SCOPE}-")
    for name, labels in gpu_nodes():
        kube.stack.enter_context(server.kubelet.node(name, 8, labels))


def await_stamps(kube: Kube) -> None:
    """The API server learns of a webhook a moment after storing it."""
    path = "/api/v1/namespaces/vision/pods?dryRun=All"
    pod = yaml.safe_load((MANIFESTS / "example-pod.yaml").read_text())
    becomes(lambda: 'quorate.io/submitter":' in kube.server.call("POST", path, pod, check=False).text, True)


@pytest.fixture
def pool(live_kube: Kube, node: Nodes) -> Pool:
    """With the flags of the set-up guide, and not connected yet."""
    pool = Pool(node)
    # The guide's plan replaces the small pool.
    for team in ("vision", "speech"):
        node.run("quota", "delete", f"pool/{team}", "concurrent_gpus")
    set_up_gpu_pool(live_kube)
    pool.flags += [f"--config={CONFIG}", "--follow-nodes=pool"]
    return pool


def register_other_webhooks(kube: Kube) -> None:
    for name in MUTATING_WEBHOOKS:
        register(kube, name)
    await_stamps(kube)


def test_the_set_up_guide_works(live_kube: Kube, node: Nodes, tmp_path: Path) -> None:
    kube = live_kube
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    env, manifests = kube.server.env | node.env, tmp_path / "deploy/kubernetes"
    shutil.copytree(MANIFESTS, manifests)
    for name, file in {"tls.crt": kube.certificate, "tls.key": kube.key, "kubeconfig": kube.kubeconfig}.items():
        shutil.copy(file, tmp_path / name)
    set_up_gpu_pool(kube)
    run_guide(SET_UP_GUIDE, env, tmp_path, "key")

    write_secret, start = guide_block("quorate kube").split("\n", 1)
    run_script(write_secret, env, tmp_path)
    secret = (tmp_path / "webhook.secret").read_text().strip()
    registration = kube.webhook(secret)
    (manifests / "webhook.yaml").write_text(yaml.safe_dump(registration))
    for name in MUTATING_WEBHOOKS:
        config = yaml.safe_load((manifests / name).read_text())
        (webhook,) = config["webhooks"]
        url = f"https://{kube.address}/{secret}{webhook['clientConfig']['service']['path']}"
        webhook["clientConfig"] = registration["webhooks"][0]["clientConfig"] | {"url": url}
        (manifests / name).write_text(yaml.safe_dump(config))
        kube.stack.callback(kube.server.call, "DELETE", f"{MUTATING}/{config['metadata']['name']}", check=False)
    start, replaced = re.subn(r"--listen \S+", f"--listen {kube.address}", start)
    assert replaced == 1
    command = ["env", "-i", "-C", tmp_path, *map("=".join, env.items()), "bash", "-c", f"exec {start}"]
    kube.process = kube.stack.enter_context(running(command, kube.log))
    eventually(kube.ready)
    run_script(guide_block("kubectl apply"), env, tmp_path)
    eventually(kube.called)
    await_stamps(kube)

    output = run_guide(SET_UP_GUIDE, env, tmp_path)
    assert "pods/vision/example-" in output
    assert "pool/vision/admin" in output
    assert re.search("denied the request: .* concurrent_gpus hard limit 64, .* requested 1000", output), output
    assert [event["principal"] for event in events(node, "--kind", "reserved")] == ["kube"]

    def withheld() -> list[tuple[str, str]]:
        found = node.json("hold", "list", "--consumer", "kube-nodes/eu")["holds"]
        return [(line["resource"], line["used"]) for hold in found for line in hold["lines"]]

    kube.server.kubectl("cordon", "h100-1")
    # The control plane's own large node has GPUs of neither type, which fill the total.
    becomes(withheld, [("h100_gpus", "8")])
    kube.process.terminate()
    assert kube.process.wait(PATIENCE) == 0


def test_the_guide_of_jobs_works(pool: Pool, live_kube: Kube, node: Nodes, tmp_path: Path) -> None:
    server, env = live_kube.server, live_kube.server.env | node.env
    pool.connect(live_kube)
    register_other_webhooks(live_kube)
    run_guide(JOBS_GUIDE, env, tmp_path)

    def explains() -> None:
        described = server.kubectl("describe", "-n", "vision", "job/sweep").stdout
        for line in [*blocks(JOBS_GUIDE, "status")[0].splitlines(), "it was preempted"]:
            assert line in described, described

    eventually(explains)
    assert [(hold["consumer"], hold["job"], hold["lines"][0]["scope"], hold["state"]) for hold in pool.holds()] == [
        ("kube-jobs/eu", "jobs.batch/speech/train", "pool/speech/admin", "HOLD_STATE_COMMITTED"),
        ("kube-jobs/eu", "jobs.batch/vision/sweep", "pool/vision/admin", "HOLD_STATE_WAITING"),
    ]
    assert (pool.peak(), pool.forced()) == (24, [])
    actions = {"queue": 3, "resume": 2, "suspend": 1, "release": 1, "force": 0}
    assert {action: live_kube.metric(f'jobs_total{{action="{action}"}}') for action in actions} == actions
    run_guide(JOBS_GUIDE, env, tmp_path, "clean-up")
    becomes(pool.holds, [])


def test_the_guide_of_pods_works(pool: Pool, live_kube: Kube, node: Nodes, tmp_path: Path) -> None:
    server, env = live_kube.server, live_kube.server.env | node.env
    pool.connect_pods(live_kube)
    register_other_webhooks(live_kube)
    run_guide(PODS_GUIDE, env, tmp_path)

    def explains() -> None:
        described = server.kubectl("describe", "-n", "vision", "pods").stdout
        for line in blocks(PODS_GUIDE, "status")[0].splitlines():
            assert described.count(line) >= 7, described

    eventually(explains)
    assert (pool.peak(), pool.forced()) == (32, [])
    run_guide(PODS_GUIDE, env, tmp_path, "clean-up")
    becomes(pool.holds, [])

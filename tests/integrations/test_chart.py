"""The objects that the Helm chart renders. test_deploy.py installs and runs them."""

import re
import tomllib
from base64 import b64decode
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography import x509
from guide import blocks
from harness import ROOT
from nodes import execute, isolated_env
from test_deploy import CHART, GUIDE, IMAGE, WEBHOOK

pytestmark = pytest.mark.gate

DAY = timedelta(days=1)
PATH_SECRET = "Secret/quorate-kube-path"


def by_name(manifests: str) -> dict[str, Any]:
    return {f"{it['kind']}/{it['metadata']['name']}": it for it in yaml.safe_load_all(manifests) if it}


def render(home: Path, marker: str | None, *flags: str) -> dict[str, Any]:
    """With the webhook, and the values of a block of the guide."""
    command = ["helm", "template", "quorate", CHART, "-nquorate", IMAGE, WEBHOOK, "-f-", *flags]
    return by_name(execute(command, isolated_env(home), stdin=blocks(GUIDE, marker)[0] if marker else "").stdout)


def path_secret(objects: dict[str, Any]) -> str:
    return b64decode(objects[PATH_SECRET]["data"]["secret"]).decode()


def selector(component: str = "") -> dict[str, dict[str, str]]:
    labels = {"name": "quorate", "instance": "quorate", "component": component}
    return {"matchLabels": {f"app.kubernetes.io/{key}": value for key, value in labels.items() if value}}


def test_pods_get_labels_spread_constraints_and_a_digest(tmp_path: Path) -> None:
    digest, own = f"sha256:{'a' * 64}", "webhook.topologySpreadConstraints[0].labelSelector.matchLabels.team=platform"
    objects = render(tmp_path, "pods", f"--set=image.digest={digest},{own}")
    pods = {it["kind"]: it["spec"]["template"] for it in objects.values() if "template" in it.get("spec", {})}
    for kind, component, spread in (
        ("StatefulSet", "node", [selector("node")]),
        ("Deployment", "webhook", [{"matchLabels": {"team": "platform"}}]),
        ("Job", "bootstrap", []),
    ):
        assert pods[kind]["metadata"]["labels"] == selector(component)["matchLabels"] | {"team": "platform"}
        assert pods[kind]["spec"]["containers"][0]["image"].endswith(f"@{digest}")
        assert [it["labelSelector"] for it in pods[kind]["spec"].get("topologySpreadConstraints", [])] == spread
    assert objects["StatefulSet/quorate"]["spec"]["selector"] == selector("node")


def test_network_policies_admit_only_the_release_and_the_listed_peers(tmp_path: Path) -> None:
    def admitted(*flags: str) -> dict[int, list[Any]]:
        objects, ports = render(tmp_path, "network", *flags), {}
        for name, component in ("quorate", "node"), ("quorate-kube", "webhook"):
            spec = objects[f"NetworkPolicy/{name}"]["spec"]
            assert spec["podSelector"] == selector(component)
            for rule in spec["ingress"]:
                for port in rule["ports"]:
                    ports.setdefault(port["port"], []).extend(rule["from"] or ["everyone"])
        return ports

    peers = yaml.safe_load(blocks(GUIDE, "network")[0])["networkPolicy"]
    clients = [{"podSelector": selector()}, *peers["clients"]]
    least = {7101: clients, 7201: [{"podSelector": selector("node")}], 7301: clients, 8443: peers["apiServer"]}
    assert admitted("--set-json=networkPolicy.monitoring=[]") == least
    assert admitted() == least | {port: least[port] + peers["monitoring"] for port in (7301, 8443)}


def test_monitors_set_the_labels_that_the_rules_expect(tmp_path: Path) -> None:
    objects = render(tmp_path, "monitoring")
    rules = objects["PrometheusRule/quorate"]
    assert rules["spec"] == yaml.safe_load((ROOT / "deploy/monitoring/alerts.yml").read_text())
    for job, cluster in ("quorate", "quorate"), ("quorate-kube", "eu"):
        monitor = objects[f"ServiceMonitor/{job}"]
        assert monitor["metadata"]["labels"]["release"] == rules["metadata"]["labels"]["release"] == "prometheus"
        labels = {it["targetLabel"]: it.get("replacement") for it in monitor["spec"]["endpoints"][0]["relabelings"]}
        assert (labels["job"], labels["cluster"]) == (job, cluster)


def test_wider_permissions_are_opt_in_and_match_the_plain_manifests(tmp_path: Path) -> None:
    def powers(objects: dict[str, Any]) -> dict[str, list[Any]]:
        found: dict[str, list[Any]] = {}
        prefix = f"/{path_secret(objects)}" if PATH_SECRET in objects else ""
        for it in objects.values():
            for webhook in it.get("webhooks", []):
                del webhook["clientConfig"]["caBundle"]
                service = webhook["clientConfig"]["service"]
                service["path"] = service["path"].removeprefix(prefix)
            for power in it.get("rules", []) + it.get("webhooks", []) + it.get("subjects", []):
                found.setdefault(it["kind"], []).append(power)
        return found

    def plain(*names: str) -> dict[str, list[Any]]:
        return powers(by_name("---\n".join((ROOT / f"deploy/kubernetes/{name}.yaml").read_text() for name in names)))

    assert powers(render(tmp_path, None)) == plain("rbac", "webhook")
    with_types = plain("rbac", "webhook", "gpu-types-webhook", "pods-rbac", "pods-webhook")
    assert powers(render(tmp_path, "pod-queue")) == with_types
    lab = render(tmp_path, None, "--set=webhook.submitters=true,webhook.followNodes=lab")
    assert "--follow-nodes=lab" in lab["Deployment/quorate-kube"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert powers(lab) == plain("rbac", "webhook", "submitters-webhook")
    expected = plain("rbac", "webhook", "jobs-rbac", "jobs-webhook")
    kinds = [{"apiGroups": [""], "resources": ["secrets"]}, {"apiGroups": ["batch"], "resources": ["jobs"]}]
    expected["ClusterRole"][5:5] = [kind | {"verbs": ["get", "list", "watch"]} for kind in kinds]
    creation = {"apiVersions": ["*"], "operations": ["CREATE"], "scope": "Namespaced"}
    expected["ValidatingWebhookConfiguration"][0]["rules"] += [kind | creation for kind in kinds]
    objects = render(tmp_path, "permissions", "--set=webhook.missingRequests=warn")
    assert powers(objects) == expected
    flags = objects["Deployment/quorate-kube"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert flags[-4:] == ["--count=secrets", "--count=jobs.batch", "--missing-requests=warn", "--queue-jobs=quorate"]


def test_gpu_types_extend_the_configuration_and_restart_the_webhook(tmp_path: Path) -> None:
    own = '--set=webhook.config=[gpu_types.a100]\npool = "a"'
    tokens = f"--set=auth.existingSecret=tokens,auth.adminTokenHash={'a' * 64},webhook.pathSecret={'b' * 32}"
    renders = [render(tmp_path, marker, own, tokens) for marker in (None, "pod-queue")]
    plain, extended = (it["ConfigMap/quorate-kube"]["data"]["kube.toml"] for it in renders)
    assert own == f"--set=webhook.config={plain}"
    types = {"a100": {"pool": "a"}, "h100_gpus": {"nvidia.com/gpu.product": "NVIDIA-H100"}}
    assert tomllib.loads(extended) == {"gpu_types": types}
    before, after = (it["Deployment/quorate-kube"]["spec"]["template"] for it in renders)
    assert before["metadata"]["annotations"] != after["metadata"]["annotations"]
    flags = ["--ready-timeout=1h", "--queue-pods=quorate"]
    assert after["spec"]["containers"][0]["args"] == before["spec"]["containers"][0]["args"] + flags


def test_every_webhook_has_the_secret_in_its_path_unless_there_is_a_client_ca(tmp_path: Path) -> None:
    def protection(*flags: str) -> tuple[str, list[str]]:
        objects = render(tmp_path, "pod-queue", "--set=webhook.queueJobs=true", *flags)
        prefix = f"/{path_secret(objects)}" if PATH_SECRET in objects else ""
        paths = {hook["clientConfig"]["service"]["path"] for it in objects.values() for hook in it.get("webhooks", [])}
        assert paths == {f"{prefix}/{path}" for path in ("validate", "mutate", "place", "warn")}
        pod = objects["Deployment/quorate-kube"]["spec"]["template"]["spec"]
        assert ({"secretName": "quorate-kube-path"} in [it.get("secret") for it in pod["volumes"]]) == bool(prefix)
        return prefix, re.findall(r"--webhook-(secret-file|client-ca)=", " ".join(pod["containers"][0]["args"]))

    generated, flags = protection()
    assert re.fullmatch("/[0-9a-f]{48}", generated)
    assert flags == ["secret-file"]
    assert protection()[0] != generated
    assert protection(f"--set=webhook.pathSecret={'a' * 32}") == (f"/{'a' * 32}", ["secret-file"])
    assert protection("--set=webhook.clientCa=PEM") == ("", ["client-ca"])


@pytest.mark.parametrize(("days", "generated", "managed"), [(0, 3650, 365), (30, 30, 30)])
def test_the_lifetime_of_certificates(tmp_path: Path, days: int, generated: int, managed: int) -> None:
    flags = [f"--set=tls.days={days}"] if days else []
    objects = render(tmp_path, None, *flags)
    for name, key in [("quorate-kube", "tls.crt"), *(("quorate-tls", f"node{n}.pem") for n in (1, 2, 3))]:
        certificate = x509.load_pem_x509_certificate(b64decode(objects[f"Secret/{name}"]["data"][key]))
        assert round((certificate.not_valid_after_utc - certificate.not_valid_before_utc) / DAY) == generated
    requests = [it for it in render(tmp_path, "cert-manager", *flags).values() if it["kind"] == "Certificate"]
    assert {it["spec"]["duration"] for it in requests} == {f"{managed * 24}h0m0s"}


def test_only_a_release_with_a_webhook_requires_its_token(tmp_path: Path) -> None:
    for enabled in True, False:
        [job] = [
            it for it in render(tmp_path, None, f"--set=webhook.enabled={enabled}").values() if it["kind"] == "Job"
        ]
        [token] = [it for it in job["spec"]["template"]["spec"]["containers"][0]["env"] if it["name"] == "KUBE_TOKEN"]
        assert token["valueFrom"]["secretKeyRef"]["optional"] != enabled


def test_an_old_helm_is_told_the_minimum(tmp_path: Path) -> None:
    refused = execute(["helm-3.16", "template", CHART, IMAGE, WEBHOOK], isolated_env(tmp_path), code=1)
    assert "needs Helm 3.17 or later" in refused.stderr


def test_a_parent_chart_switches_the_subchart_and_includes_it_twice(tmp_path: Path) -> None:
    parent, env = tmp_path / "parent", isolated_env(tmp_path)
    parent.mkdir()
    (tmp_path / "deploy").symlink_to(ROOT / "deploy")
    chart = {"apiVersion": "v2", "name": "parent", "version": "9.0.0"} | yaml.safe_load(blocks(GUIDE, "subchart")[0])
    chart["dependencies"].append(chart["dependencies"][0] | {"alias": "second", "condition": "second.enabled"})
    shared = {"enabled": True, "image": {"repository": "quorate"}}
    values = {"global": {"region": "eu"}, "quorate": shared, "second": shared | {"fullnameOverride": "second"}}
    (parent / "Chart.yaml").write_text(yaml.safe_dump(chart))
    (parent / "values.yaml").write_text(yaml.safe_dump(values))
    execute(["helm", "dependency", "build", parent], env)

    both = by_name(execute(["helm", "template", "shop", parent], env).stdout)
    assert both["Service/shop-quorate"]["spec"]["selector"] != both["Service/second"]["spec"]["selector"]
    assert both["Secret/shop-quorate-ca"]["data"] != both["Secret/second-ca"]["data"]
    assert both["Secret/second-tls"]["data"]["ca.pem"] == both["Secret/second-ca"]["data"]["ca.pem"]
    one = by_name(execute(["helm", "template", "shop", parent, "--set=quorate.enabled=false"], env).stdout)
    assert set(one) == {name for name in both if "/second" in name}


def test_a_restore_gets_only_the_given_flags(tmp_path: Path) -> None:
    for flags, expected in [
        ([], ["--roll-forward"]),
        (["--set=restoreArgs={--no-roll-forward}"], ["--no-roll-forward"]),
    ]:
        [nodes] = [it for it in render(tmp_path, "restore", *flags).values() if it["kind"] == "StatefulSet"]
        [restore] = nodes["spec"]["template"]["spec"]["initContainers"]
        assert restore["args"][1:] == ["/restore/main.backup", *expected]
        assert 'restore "$@"' in restore["command"][-1]

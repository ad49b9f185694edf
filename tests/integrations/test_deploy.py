"""The Helm chart and the compose file. docs/operations/deployment.md says what these tests cannot show."""

import json
import re
import shutil
import socket
import ssl
import subprocess
import tomllib
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
import requests
import yaml
from apiserver import ApiServer
from containers import Container, Kubelet, Network, Pod
from guide import blocks, run_guide
from harness import PATIENCE, ROOT, call, eventually
from issuer import start_issuer
from nodes import execute, isolated_env
from pki import ISSUER, ROOT_CA, Certificate

GUIDE = "docs/operations/deployment.md"
CHART = ROOT / "deploy/helm/quorate"
IMAGE = "--set=image.repository=quorate"
WEBHOOK = "--set=webhook.enabled=true,webhook.cluster=eu"
SERVICE = "quorate.ledger.svc"
REGISTRATION = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/quorate-kube.ledger"


class Release:
    """The guide's release. Its Service leads to the first pod."""

    def __init__(self, server: ApiServer, network: Network) -> None:
        self.server = server
        self.directory = network.directory
        self.kubelet = Kubelet(server, "ledger", network)
        network.aliases[SERVICE] = "quorate-0.quorate-members.ledger.svc.cluster.local"
        self.endpoint = network.address(SERVICE, 7101)
        self.env = server.env | {"REPOSITORY": "quorate", "QUORATE_ENDPOINTS": self.endpoint}
        self.ca = self.directory / "trusted.pem"

    def install(self) -> None:
        self.guide("install")
        self.ca.write_text(self.kubelet.secret("quorate-tls")["ca.pem"])
        self.env |= {"QUORATE_TOKEN": self.token("admin"), "QUORATE_CA_CERT": str(self.ca)}

    def guide(self, marker: str) -> str:
        replace = {"localhost:7101": self.endpoint} if marker == "connect" else {}
        return run_guide(GUIDE, self.env, self.directory, marker, replace)

    def helm(self, verb: str, *arguments: str | Path, code: int = 0, stdin: str = "") -> str:
        return execute(["helm", "-n", "ledger", verb, "quorate", *arguments], self.env, code=code, stdin=stdin).stderr

    def quorate(self, *arguments: str | Path, code: int = 0) -> str:
        return execute(["quorate", "--output=json", *arguments], self.env, code=code).stdout

    def token(self, name: str) -> str:
        return self.kubelet.secret("quorate-tokens")[name]

    def statefulset(self) -> Any:
        return self.kubelet.get("statefulsets/quorate", "apis/apps/v1")

    def node(self, ordinal: int) -> Pod:
        return Pod(self.kubelet, f"quorate-{ordinal}", self.statefulset())

    def job(self) -> Pod:
        (job,) = self.kubelet.get("jobs", "apis/batch/v1")["items"]
        return Pod(self.kubelet, "bootstrap", job)

    def start(self) -> list[Pod]:
        job = self.job()
        pods = [self.node(ordinal) for ordinal in range(self.statefulset()["spec"]["replicas"])]
        job.completes()
        return pods

    def voters(self) -> set[int]:
        nodes = json.loads(self.quorate("cluster", "status"))["nodes"]
        return {node["member"]["node_id"] for node in nodes if node["role"] in ("ROLE_LEADER", "ROLE_FOLLOWER")}

    def certificate(self, pod: Pod, hostname: str) -> bytes | None:
        host, port = pod.address("https").split(":")
        context = ssl.create_default_context(cafile=self.ca)
        with context.wrap_socket(
            socket.create_connection((host, int(port)), PATIENCE), server_hostname=hostname
        ) as tls:
            return tls.getpeercert(binary_form=True)


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    with ExitStack() as stack:
        yield Network(tmp_path, stack)


@pytest.fixture
def release(apiserver: ApiServer, network: Network) -> Iterator[Release]:
    release = Release(apiserver, network)
    yield release
    release.helm("uninstall", "--ignore-not-found")
    apiserver.call("DELETE", "/api/v1/namespaces/ledger/secrets")
    # The API server drops a webhook a moment after its deletion.
    eventually(create_pod, apiserver, "default", "?dryRun=All")


def create_pod(server: ApiServer, namespace: str, query: str = "", refusal: str = "") -> None:
    pod = yaml.safe_load((ROOT / "deploy/kubernetes/example-pod.yaml").read_text())
    response = server.call("POST", f"/api/v1/namespaces/{namespace}/pods{query}", pod, check=not refusal)
    assert refusal in response.text


def a_backup_verifies(folder: Path, env: dict[str, str]) -> None:
    backups = list(folder.rglob("*.backup"))
    assert backups
    execute(["quorate", "backup", "verify", max(backups)], env)


@pytest.mark.gate
def test_the_chart_passes_lint_and_has_the_version_of_the_program(tmp_path: Path) -> None:
    execute(["helm", "lint", "--strict", CHART, IMAGE, WEBHOOK], isolated_env(tmp_path))
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == version


def test_an_upgrade_keeps_the_installed_volume_sizes(release: Release) -> None:
    release.helm("install", CHART, IMAGE, "--create-namespace", "--set=storage.size=20Gi")
    release.helm("upgrade", CHART, IMAGE, "--reset-values")
    claims = release.statefulset()["spec"]["volumeClaimTemplates"]
    assert [claim["spec"]["resources"]["requests"]["storage"] for claim in claims] == ["20Gi", "250Gi"]


@pytest.mark.gate
def test_the_installed_chart_forms_a_closed_cluster(release: Release) -> None:
    release.install()
    pods = [release.node(ordinal) for ordinal in range(3)]
    for pod in pods:
        eventually(pod.probe, "startup", release.ca)
        pod.probe("liveness", release.ca)
        pod.probe("readiness", release.ca, 503)
    # Since unformed nodes are not ready, nothing may wait for that.
    spec = release.statefulset()["spec"]
    members = release.kubelet.get(f"services/{spec['serviceName']}")["spec"]
    assert spec["podManagementPolicy"] == "Parallel"
    assert members["publishNotReadyAddresses"]
    budget = release.kubelet.get("poddisruptionbudgets/quorate", "apis/policy/v1")["spec"]
    clients = release.kubelet.get("services/quorate")["spec"]
    for selector in members["selector"], clients["selector"], budget["selector"]["matchLabels"]:
        assert selector == spec["template"]["metadata"]["labels"]

    release.job().completes()
    release.guide("connect")
    assert release.voters() == {1, 2, 3}
    # For the webhooks of other clusters: this release has none.
    assert "helm-kube" in release.quorate("auth", "whoami", "--token", release.token("kube"))
    for pod in pods:
        eventually(pod.probe, "readiness", release.ca)
        assert release.certificate(pod, pod.host) == release.certificate(pod, SERVICE)
    url = f"https://{pods[0].address('https')}/metrics"
    for headers, status in ({}, 401), ({"Authorization": f"Bearer {release.token('metrics')}"}, 200):
        response = requests.get(url, headers=headers | {"Host": SERVICE}, verify=str(release.ca), timeout=PATIENCE)
        assert response.status_code == status


def test_the_chart_accepts_staff_and_service_accounts(release: Release, network: Network) -> None:
    server, staff = release.server, network.stack.enter_context(start_issuer())
    network.addresses |= {address: address for address in (server.address, staff.address)}
    network.addresses["kubernetes.default.svc:443"] = server.address
    values = yaml.safe_load(blocks("docs/operations/oidc.md", "chart")[0])
    values["oidc"]["provider"]["issuer"], values["oidc"]["serviceAccounts"]["issuer"] = staff.url, server.url
    release.install()
    release.helm("upgrade", CHART, IMAGE, "-f-", stdin=json.dumps(values))
    server.kubectl("-nledger", "create", "secret", "generic", "sso", "--from-literal=client-secret=secret")
    # Otherwise made by the controller manager.
    server.kubectl("-nledger", "create", "configmap", "kube-root-ca.crt", f"--from-file={server.authority.path}")
    release.start()
    for token, expected in (
        (staff.token("ann", groups=["ml"]), ("oidc:ann", ["ml"])),
        (
            server.token_of("ledger", "quorate", "quorate"),
            ("oidc/kubernetes:system:serviceaccount:ledger:quorate", ["ledger"]),
        ),
    ):
        identity = json.loads(release.quorate("auth", "whoami", "--token", token))
        assert (identity["principal"], identity["token_groups"]) == expected


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("image.repository=", "no image is published"),
        ("image.repository=quorate:1", "/image/repository"),
        ("replicas=5", "'replicas' not allowed"),
        ("nodes={1,2,2}", "/nodes"),
        ("nodes={2,1,3}", "must stay at position 2"),
        ("nodes={1}", "would never form"),
        ("nodes={1,2,4}", "would never form"),
        ("config=workers: 2", "config: toml: line 1"),
        ("auth.existingSecret=tokens", "auth.adminTokenHash"),
        ("tls.issuerRef.kind=Issuer", "set tls.issuerRef.name"),
        ("tls.secretPrefix=a,tls.existingSecret=b", "excludes"),
        ("tls.caSecret=a", "tls.caSecret needs"),
        ("backup.storage.enabled=false", "backups need"),
        ("webhook.enabled=true", "set webhook.cluster"),
        ("oidc.provider.audience=quorate", "needs issuer and audience"),
        ("oidc.existingSecret=sso", "needs oidc.provider.client_id"),
        ("image.digest=abc", "/image/digest"),
        (r"podLabels.app\.kubernetes\.io/name=other", "selects its pods by"),
        ("webhook.count={*}", "/webhook/count"),
        ("webhook.enabled=true,webhook.cluster=eu,networkPolicy.enabled=true", "set networkPolicy.apiServer"),
        ("webhook.gpuTypes.h100=NVIDIA-H100", "/webhook/gpuTypes/h100"),
        ("webhook.gpuTypes.h100.count=8", "/webhook/gpuTypes/h100/count"),
        ("webhook.gpuTypes.h100.pool=a,webhook.config=[gpu_types.h100]", "already been defined"),
        ("webhook.fail=never", "/webhook/fail"),
        ("webhook.pathSecret=short", "/webhook/pathSecret"),
    ],
)
def test_bad_values_are_explained(tmp_path: Path, setting: str, message: str) -> None:
    command = ["helm", "template", CHART, IMAGE, "--set", setting]
    assert message in execute(command, isolated_env(tmp_path), code=1).stderr


@pytest.mark.parametrize("marker", ["remote", "bucket", "restore"])
def test_the_values_of_the_guide_install_and_make_restricted_pods(release: Release, marker: str) -> None:
    release.helm("install", CHART, IMAGE, "--create-namespace", "-f-", stdin=blocks(GUIDE, marker)[0])
    release.server.kubectl("label", "namespace", "ledger", "pod-security.kubernetes.io/enforce=restricted")
    try:
        found = release.server.kubectl("get", "-nledger", "statefulsets,deployments,jobs", "-ojson").stdout
        workloads = json.loads(found)["items"]
        assert len(workloads) == (1 if marker == "remote" else 2)
        for workload in workloads:
            pod = workload["spec"]["template"]
            pod["metadata"]["name"] = "pod"
            claims = workload["spec"].get("volumeClaimTemplates", [])
            pod["spec"]["volumes"] += [{"name": claim["metadata"]["name"]} for claim in claims]
            release.server.call("POST", "/api/v1/namespaces/ledger/pods?dryRun=All", pod)
    finally:
        release.server.kubectl("label", "namespace", "ledger", "pod-security.kubernetes.io/enforce-")


@pytest.mark.parametrize(("guard", "rendered"), [("clientCa=PEM", 0), (f"pathSecret={'a' * 32}", 1)])
def test_with_existing_secrets_nothing_is_generated(release: Release, guard: str, rendered: int) -> None:
    secrets = (
        f"--set=tls.existingSecret=a,webhook.existingSecret=b,auth.existingSecret=c,auth.adminTokenHash={'a' * 64}"
    )
    arguments = [CHART, IMAGE, WEBHOOK, secrets, f"--set-file=webhook.ca={release.server.authority.path}"]
    arguments.append(f"--set=webhook.{guard}")
    first, second = (execute(["helm", "template", *arguments], release.env).stdout for _ in range(2))
    assert first == second
    assert first.count("kind: Secret") == rendered
    release.helm("install", *arguments, "--create-namespace")


def test_the_released_chart_gains_a_path_secret_that_later_upgrades_keep(release: Release) -> None:
    def upgrade(*flags: str) -> tuple[str, Any]:
        release.helm("upgrade", CHART, *flags)
        secret = release.kubelet.secret("quorate-kube-path")["secret"]
        webhooks = release.server.call("GET", REGISTRATION).json()["webhooks"]
        assert [it["clientConfig"]["service"]["path"] for it in webhooks] == [f"/{secret}/validate", f"/{secret}/warn"]
        return secret, release.kubelet.get("deployments/quorate-kube", "apis/apps/v1")["spec"]["template"]

    commit, released = (ROOT / "tests/compat/baseline/commit").read_text().strip(), release.directory / "released"
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", commit, "deploy"])
    released.mkdir()
    subprocess.run(["tar", "-xC", released], input=archive, check=True)
    release.helm("install", released / CHART.relative_to(ROOT), IMAGE, WEBHOOK, "--create-namespace")
    generated, pod = upgrade("--reuse-values")
    released_default = "--set=webhook.missingRequests=warn"
    assert upgrade("--reuse-values") == upgrade("--reset-values", IMAGE, WEBHOOK, released_default) == (generated, pod)
    chosen, restarted = upgrade("--reuse-values", f"--set=webhook.pathSecret={'a' * 32}")
    assert chosen == "a" * 32
    assert restarted["metadata"]["annotations"] != pod["metadata"]["annotations"]


def test_an_upgrade_renews_certificates_and_replaces_a_token_and_a_node_without_restarts(release: Release) -> None:
    release.install()
    pods = release.start()
    template, token = release.statefulset()["spec"]["template"], release.token("metrics")
    certificate = release.certificate(pods[0], SERVICE)
    assert "must stay 3" in release.helm("upgrade", CHART, IMAGE, "--set=initialNodes=1", code=1)

    release.server.call("PATCH", "/api/v1/namespaces/ledger/secrets/quorate-tokens", {"data": {"metrics": None}})
    pods.pop().stop()
    shutil.rmtree(release.kubelet.claim("data-quorate-2"))
    release.guide("replace")
    assert release.statefulset()["spec"]["template"] == template
    for pod in pods:
        pod.sync_volumes()
    replacement = release.node(2)
    release.job().completes()
    release.job().completes()

    def is_upgraded() -> None:
        replacement.probe("readiness", release.ca)
        assert release.voters() == {1, 2, 4}
        assert release.certificate(pods[0], SERVICE) != certificate

    eventually(is_upgraded)
    release.quorate("auth", "whoami", "--token", token, code=6)
    assert "helm-metrics" in release.quorate("auth", "whoami", "--token", release.token("metrics"))


def define_kind(server: ApiServer, group: str, kind: str) -> None:
    """A custom resource without a schema."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1", "served": True, "storage": True, "schema": schema}
    spec = {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]}
    definition = {"metadata": {"name": f"{plural}.{group}"}, "spec": spec}
    server.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    eventually(server.kubectl, "get", plural)


def issue_certificates(release: Release) -> None:
    """Stands in for cert-manager with an intermediate CA: writes the Secret of each Certificate."""
    secrets = "/api/v1/namespaces/ledger/secrets"
    for resource in release.kubelet.get("certificates", "apis/cert-manager.io/v1")["items"]:
        spec = resource["spec"]
        issued = Certificate("", ISSUER, spec["dnsNames"], spec["usages"])
        data = {"tls.crt": issued.chain, "tls.key": issued.key, "ca.crt": ROOT_CA.pem}
        secret = {"metadata": {"name": spec["secretName"]}, "type": "kubernetes.io/tls", "stringData": data}
        release.server.call("DELETE", f"{secrets}/{spec['secretName']}", check=False)
        release.server.call("POST", secrets, secret)


def test_the_secrets_of_cert_manager_form_renew_and_grow_a_cluster_without_restarts(release: Release) -> None:
    server = release.server
    define_kind(server, "cert-manager.io", "Certificate")
    release.helm("install", CHART, IMAGE, WEBHOOK, "--create-namespace", "-f-", stdin=blocks(GUIDE, "cert-manager")[0])
    assert "quorate-ca" not in server.kubectl("get", "-nledger", "secrets").stdout
    issue_certificates(release)
    release.ca.write_text(ROOT_CA.pem)
    release.env |= {"QUORATE_TOKEN": release.token("admin"), "QUORATE_CA_CERT": str(release.ca)}
    pods = release.start()
    template, old = release.statefulset()["spec"]["template"], release.certificate(pods[0], SERVICE)

    deployment = release.kubelet.get("deployments/quorate-kube", "apis/apps/v1")
    kubeconfig = server.kubeconfig_of("ledger", "quorate-kube")
    webhook = Pod(release.kubelet, "webhook", deployment, f"--kubeconfig={kubeconfig}")
    eventually(webhook.probe, "readiness", release.ca)
    assert release.certificate(webhook, "quorate-kube.ledger.svc")
    registration = server.kubectl("get", "validatingwebhookconfigurations", "-oyaml").stdout
    assert "cert-manager.io/inject-ca-from: ledger/quorate-kube-tls" in registration

    release.helm("upgrade", CHART, "--reuse-values", "--set=nodes={1,2,3,7}")
    issue_certificates(release)
    for pod in pods:
        pod.sync_volumes()
    release.node(3)
    release.job().completes()

    def is_upgraded() -> None:
        assert release.voters() == {1, 2, 3, 7}
        assert release.certificate(pods[0], SERVICE) != old

    eventually(is_upgraded)
    assert release.statefulset()["spec"]["template"] == template
    release.helm("upgrade", CHART, IMAGE, "--set=tls.secretPrefix=quorate-tls-,tls.caSecret=quorate-tls-0")
    assert release.statefulset()["spec"]["template"] == template
    assert "needs its own" in release.helm("upgrade", CHART, IMAGE, "--set=tls.existingSecret=quorate-tls-0", code=1)


def test_the_job_accepts_a_cluster_that_is_formed_already(release: Release) -> None:
    release.install()
    for ordinal in range(3):
        eventually(release.node(ordinal).probe, "startup", release.ca)
    eventually(release.quorate, "cluster", "init")
    release.job().completes()
    assert json.loads(release.quorate("auth", "whoami"))["principal"] == "admin"


def test_a_new_install_restores_a_scheduled_backup_once(release: Release) -> None:
    release.install()
    release.helm("upgrade", CHART, IMAGE, "--set=backup.intervalSeconds=1")
    pods = release.start()
    release.quorate("scope", "create", "before")
    folder = release.kubelet.claim("backups-quorate-0")
    earlier = set(folder.rglob("*.backup"))

    def later_backup() -> Path:
        later = set(folder.rglob("*.backup")) - earlier
        # The first may have begun before the command.
        assert len(later) > 1
        return max(later)

    shutil.copy(eventually(later_backup), release.kubelet.claim("restore") / "main.backup")
    for pod in pods:
        pod.stop()
        shutil.rmtree(pod.volumes["data"])
    release.helm("uninstall")
    release.helm("install", CHART, IMAGE, "-f-", stdin=blocks(GUIDE, "restore")[0])
    pods = release.start()
    release.quorate("scope", "create", "before/after")
    for pod in pods:
        pod.stop()
    release.start()
    release.quorate("scope", "create", "before/after", code=4)


def test_the_webhook_enforces_a_quota_and_never_blocks_its_own_namespace(release: Release) -> None:
    server = release.server
    release.install()
    release.guide("webhook")
    eventually(create_pod, server, "training", "?dryRun=All", "failed calling webhook")
    for namespace in "ledger", "kube-system":
        create_pod(server, namespace, "?dryRun=All")

    deployment = release.kubelet.get("deployments/quorate-kube", "apis/apps/v1")
    kubeconfig = server.kubeconfig_of("ledger", deployment["spec"]["template"]["spec"]["serviceAccountName"])
    # All pods start together, so the webhook has to wait for its API key.
    for ordinal in range(3):
        release.node(ordinal)
    job = release.job()
    webhook = Pod(release.kubelet, "webhook", deployment, f"--kubeconfig={kubeconfig}")
    eventually(webhook.probe, "liveness", release.ca)
    job.completes()
    release.guide("connect")
    eventually(webhook.probe, "readiness", release.ca)

    registration = server.call("GET", REGISTRATION).json()
    client = registration["webhooks"][0]["clientConfig"]
    service = client.pop("service")
    (port,) = release.kubelet.get(f"services/{service['name']}")["spec"]["ports"]
    assert port["port"] == service["port"]
    assert release.certificate(webhook, f"{service['name']}.{service['namespace']}.svc")
    client["url"] = f"https://{webhook.address(port['targetPort'])}{service['path']}"
    server.call("PUT", REGISTRATION, registration)
    try:
        eventually(create_pod, server, "training")
        eventually(create_pod, server, "training", "?dryRun=All", "acme vcpus hard limit")
    finally:
        server.call("DELETE", "/api/v1/namespaces/training/pods")
        server.kubectl("label", "namespace", "training", "quorate.io/scope-")


def scrape(release: Release, name: str, pod: Pod) -> str:
    """Stands in for the Prometheus Operator: reads the pod's metrics as the ServiceMonitor says."""
    kubelet = release.kubelet
    spec = kubelet.get(f"servicemonitors/{name}", "apis/monitoring.coreos.com/v1")["spec"]
    selector = ",".join(map("=".join, spec["selector"]["matchLabels"].items()))
    (service,), (endpoint,) = kubelet.get(f"services?labelSelector={selector}")["items"], spec["endpoints"]
    (port,) = (port["targetPort"] for port in service["spec"]["ports"] if port["name"] == endpoint["port"])
    ((kind, ca),) = endpoint["tlsConfig"]["ca"].items()
    data = kubelet.secret(ca["name"]) if kind == "secret" else kubelet.get(f"configmaps/{ca['name']}")["data"]
    release.ca.write_text(data[ca["key"]])
    assert release.certificate(pod, endpoint["tlsConfig"]["serverName"])
    token = endpoint.get("authorization", {}).get("credentials")
    headers = {"Authorization": f"Bearer {kubelet.secret(token['name'])[token['key']]}"} if token else {}
    url = f"{endpoint['scheme']}://{pod.address(port)}/metrics"
    return requests.get(url, headers=headers, verify=str(release.ca), timeout=PATIENCE).text


def test_with_every_option_the_webhook_starts_and_its_alerts_have_their_series(release: Release) -> None:
    server = release.server
    for kind in "ServiceMonitor", "PrometheusRule":
        define_kind(server, "monitoring.coreos.com", kind)
    release.install()
    values = "".join(blocks(GUIDE, marker)[0] for marker in ("permissions", "pods", "network", "monitoring"))
    release.helm("upgrade", CHART, IMAGE, WEBHOOK, "--set=webhook.missingRequests=refuse", "-f-", stdin=values)
    assert "quorate_scopes 0" in scrape(release, "quorate", release.start()[0])

    deployment = release.kubelet.get("deployments/quorate-kube", "apis/apps/v1")
    kubeconfig = server.kubeconfig_of("ledger", "quorate-kube")
    webhook = Pod(release.kubelet, "webhook", deployment, f"--kubeconfig={kubeconfig}")
    eventually(webhook.probe, "readiness", release.ca)
    metrics = scrape(release, "quorate-kube", webhook)
    execute(["promtool", "check", "metrics"], release.env, stdin=metrics)
    groups = release.kubelet.get("prometheusrules/quorate", "apis/monitoring.coreos.com/v1")["spec"]["groups"]
    (rules,) = (group["rules"] for group in groups if group["name"] == "quorate-webhook")
    selected = {name for rule in rules for name in re.findall(r"quorate_\w+", rule["expr"])}
    assert selected <= set(re.findall(r"(?m)^\w+", metrics))
    assert {"quorate_kube_ready 1", "quorate_kube_errors_total 0"} <= set(metrics.splitlines())


def compose_services(network: Network) -> Any:
    command = ["docker-compose", "-f", ROOT / "deploy/compose/compose.yaml", "config", "--format=json"]
    return json.loads(execute(command, isolated_env(network.directory)).stdout)["services"]


def start_service(network: Network, name: str, service: Any) -> Container:
    volumes = service.get("volumes", [])
    mounts = {volume["target"]: network.directory / Path(volume["source"]).name for volume in volumes}
    container = Container(network, name, mounts)
    for volume in volumes:
        if volume["type"] == "bind":
            mounts[volume["target"]].write_text(container.translate(Path(volume["source"]).read_text()))
        else:
            mounts[volume["target"]].mkdir(exist_ok=True)
    image = dict(re.findall(r"(?m)^(ENTRYPOINT|CMD) (.*)", (ROOT / "deploy/Containerfile").read_text()))
    entrypoint = [name] if name == "prometheus" else service.get("entrypoint") or json.loads(image["ENTRYPOINT"])
    container.start(entrypoint + (service.get("command") or json.loads(image["CMD"])), service.get("environment", {}))
    return container


@pytest.mark.gate
def test_the_open_cluster_of_the_compose_file_is_published_on_loopback_only(network: Network) -> None:
    services = compose_services(network)
    assert {port["host_ip"] for service in services.values() for port in service.get("ports", [])} == {"127.0.0.1"}
    build = services["node1"]["build"]
    assert Path(build["context"], build["dockerfile"]).is_file()


def test_the_compose_services_form_back_up_are_scraped_and_restart(network: Network) -> None:
    services, env = compose_services(network), isolated_env(network.directory)

    def up() -> list[Container]:
        init = start_service(network, "init", services["init"])
        nodes = [start_service(network, name, services[name]) for name in services["init"]["depends_on"]]
        init.completes()
        for node in nodes:
            eventually(execute, [*map(node.translate, services[node.host]["healthcheck"]["test"][1:])], env)
        return nodes

    def all_are_scraped() -> None:
        query = {"query": 'quorate_scopes{job="quorate",cluster="compose"}'}
        answer = call("GET", f"http://{network.address('prometheus', 9090)}/api/v1/query", params=query)
        assert len(answer.json()["data"]["result"]) == 3

    nodes = up()
    start_service(network, "prometheus", services["prometheus"])
    assert "rules found" in execute(["promtool", "check", "config", network.directory / "prometheus.yml"], env).stdout
    create = ["quorate", "scope", "create", "acme", "--endpoints", network.address("node1", 7101)]
    execute(create, env)
    eventually(all_are_scraped)
    eventually(a_backup_verifies, network.directory / "backups", env)
    for node in nodes:
        node.stop()
    up()
    execute(create, env, code=4)

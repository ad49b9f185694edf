"""`quorate kube` between a real API server and real nodes, set up with the manifests of deploy/kubernetes."""

import base64
import re
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import requests
import yaml
from apiserver import ApiServer
from control_plane import ControlPlane
from harness import PATIENCE, PROGRAM, ROOT, eventually, running
from nodes import Nodes, free_address, listening

Object = dict[str, Any]

MANIFESTS = ROOT / "deploy/kubernetes"
SET_UP_GUIDE = "docs/integrations/kubernetes.md"
SCOPE = "quorate.io/scope"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


def released_program(*flags: str) -> Path:
    """The last release; built on first use, with these flags of build-commit.sh."""
    commit = (ROOT / "tests/compat/baseline/commit").read_text().strip()
    return Path(subprocess.check_output([ROOT / "scripts/build-commit.sh", *flags, commit], text=True).strip())


def manifest(kind: str, spec: Object, **metadata: Any) -> Object:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"generateName": "test-", **metadata}, "spec": spec}


def container(name: str, cpu: str, **fields: Any) -> Object:
    return {"name": name, "image": "none", "resources": {"requests": {"cpu": cpu}}, **fields}


def pod(cpu: str, **metadata: Any) -> Object:
    return manifest("Pod", {"containers": [container("main", cpu)]}, **metadata)


def rule_for(kind: str, **fields: list[str]) -> Object:
    """A rule of a role or a webhook, for RESOURCE[.GROUP]."""
    resource, _, group = kind.partition(".")
    return {"apiGroups": [group], "resources": [resource], **fields}


def set_quotas(nodes: Nodes, scope: str, **limits: object) -> None:
    """Creates the scope too."""
    nodes.run("scope", "create", scope)
    for resource, limit in limits.items():
        nodes.run("quota", "set", scope, resource, str(limit))


def usage(nodes: Nodes, scope: str = "acme", resource: str = "vcpus") -> tuple[str, str]:
    """Used and held."""
    counters = nodes.json("quota", "get", scope, resource)["quota"]["counters"]
    return counters["used"], counters["held"]


def settles(nodes: Nodes, scope: str = "acme", **used: object) -> None:
    """Waits until so much is used and nothing is held."""

    def check() -> None:
        for resource, amount in used.items():
            found = usage(nodes, scope, resource)
            assert found == (str(amount), "0"), f"{scope} {resource}: used and held are {found}, not {amount} and 0"

    eventually(check)


def holds(nodes: Nodes) -> list[Object]:
    return [hold for page in nodes.json_lines("hold", "list") for hold in page["holds"]]


def events(nodes: Nodes, *filters: str) -> list[Object]:
    return nodes.json_lines("events", "list", "--limit", "100000", *filters)


def refusal(response: requests.Response, status: int = 403) -> str:
    assert response.status_code == status, response.text
    return response.json()["message"]


class Namespace:
    """A new one, with a unique name."""

    def __init__(self, server: ApiServer, metadata: Object) -> None:
        self.server = server
        self.name = f"test-{secrets.token_hex(4)}"
        self.path = f"/api/v1/namespaces/{self.name}"
        server.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.name, **metadata}})

    def collection(self, body: Object) -> str:
        root = "apis" if "/" in body["apiVersion"] else "api"
        return f"/{root}/{body['apiVersion']}/namespaces/{self.name}/{body['kind'].lower()}s"

    def try_create(self, body: Object, query: str = "") -> requests.Response:
        return self.server.call("POST", self.collection(body) + query, body, check=False)

    def create(self, body: Object, query: str = "") -> str:
        """Returns the object's path."""
        response = self.try_create(body, query)
        assert response.ok, response.text
        return f"{self.collection(body)}/{response.json()['metadata']['name']}"

    def pods(self, phase: str | None = None) -> list[Object]:
        pods = self.server.call("GET", f"{self.path}/pods").json()["items"]
        return [found for found in pods if phase in (None, found["status"]["phase"])]

    def map_to(self, scope: str | None) -> None:
        self.server.call("PATCH", self.path, {"metadata": {"annotations": {SCOPE: scope}, "labels": {SCOPE: None}}})


class Kube:
    """One replica, which has only the rights of rbac.yaml."""

    def __init__(self, server: ApiServer, nodes: Nodes, name: str, stack: ExitStack) -> None:
        self.server, self.nodes, self.name, self.stack = server, nodes, name, stack
        self.program = PROGRAM
        self.endpoints = nodes.endpoints
        self.address = free_address(stack)
        self.counted: list[str] = []
        replica = f"kube-{secrets.token_hex(4)}"
        self.log = nodes.directory / f"{replica}.log"
        self.certificate, self.key = server.authority.issue(replica)
        server.kubectl("apply", "--server-side", "-f", MANIFESTS / "rbac.yaml")
        self.kubeconfig = server.kubeconfig_of("quorate", "quorate-kube")
        stack.callback(server.call, "DELETE", f"{WEBHOOKS}/quorate", check=False)

    def count(self, *kinds: str) -> None:
        """Adds the flag, the permissions and the webhook's rules for more kinds. Call it before `enforce`."""
        self.counted += kinds
        rbac, metadata = "/apis/rbac.authorization.k8s.io/v1", {"name": f"count-{secrets.token_hex(4)}"}
        role = {"rules": [rule_for(kind, verbs=["get", "list", "watch"]) for kind in kinds]}
        binding = {
            "roleRef": {"kind": "ClusterRole", **metadata},
            "subjects": [{"kind": "ServiceAccount", "namespace": "quorate", "name": "quorate-kube"}],
        }
        for plural, body in [("clusterroles", role), ("clusterrolebindings", binding)]:
            self.server.call("POST", f"{rbac}/{plural}", {"metadata": metadata, **body})
            self.stack.callback(self.server.call, "DELETE", f"{rbac}/{plural}/{metadata['name']}")

    def arguments(self) -> list[str]:
        return [
            "kube",
            f"--cluster={self.name}",
            f"--listen={self.address}",
            f"--webhook-cert={self.certificate}",
            f"--webhook-key={self.key}",
            f"--kubeconfig={self.kubeconfig}",
            f"--endpoints={self.endpoints}",
            *(f"--count={kind}" for kind in self.counted),
        ]

    def launch(self, *flags: str | Path) -> None:
        self.process = self.stack.enter_context(running([self.program, *self.arguments(), *flags], self.log))

    def start(self, *flags: str | Path) -> None:
        self.launch(*flags)
        eventually(self.ready)

    def ready(self) -> None:
        listening(self.address, self.process, self.log)
        assert f"ready at {self.address}" in self.log.read_text(), self.log.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def webhook(self, secret: str = "") -> Object:
        config = yaml.safe_load((MANIFESTS / "webhook.yaml").read_text())
        bundle = base64.b64encode(self.server.authority.path.read_bytes()).decode()
        for webhook in config["webhooks"]:
            path = (secret and f"/{secret}") + webhook["clientConfig"]["service"]["path"]
            webhook["clientConfig"] = {"url": f"https://{self.address}{path}", "caBundle": bundle}
        rules = config["webhooks"][0]["rules"]
        rules += [rule_for(kind, apiVersions=["*"], operations=["CREATE"]) for kind in self.counted]
        return config

    def called(self) -> None:
        """For `eventually`: the API server learns of a webhook a moment after storing it."""
        before = self.metric("admissions_total")
        self.server.call("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod("1"))
        assert self.metric("admissions_total") > before

    def enforce(self, *flags: str | Path) -> None:
        """Starts it and registers the webhook."""
        self.start(*flags)
        self.server.call("POST", WEBHOOKS, self.webhook())
        eventually(self.called)

    def namespace(self, scope: str | None = "acme", by: str = "annotations") -> Namespace:
        namespace = Namespace(self.server, {by: {SCOPE: scope}} if scope else {})
        # Deleting it needs the controller manager, and takes a while even then.
        if isinstance(self.server, ControlPlane):
            self.stack.callback(self.server.call, "DELETE", namespace.path, check=False)
            # The next test's replica would take them up.
            self.stack.callback(self.server.call, "DELETE", f"/apis/batch/v1/namespaces/{namespace.name}/jobs")
        self.stack.callback(namespace.map_to, None)
        return namespace

    def request(self, method: str, path: str, **options: Any) -> requests.Response:
        url, authority = f"https://{self.address}{path}", str(self.server.authority.path)
        return requests.request(method, url, verify=authority, timeout=PATIENCE, **options)

    def metric(self, series: str) -> float:
        """Summed over its labels, unless they are given."""
        pattern = rf"(?m)^quorate_kube_{re.escape(series)}(?:{{.*}})? (\S+)"
        return sum(map(float, re.findall(pattern, self.request("GET", "/metrics").text)))

    def await_reconcile(self) -> None:
        """One that begins after this call."""
        wanted = self.metric("reconciles_total") + 2

        def check() -> None:
            assert self.metric("reconciles_total") >= wanted

        eventually(check)


@contextmanager
def prepare_kube(server: ApiServer, nodes: Nodes, name: str = "eu") -> Iterator[Kube]:
    with ExitStack() as stack:
        yield Kube(server, nodes, name, stack)

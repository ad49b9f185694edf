"""Runs what a container would as a local process, with its addresses on loopback and its mounts in folders."""

import base64
import re
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import requests
from apiserver import ApiServer
from harness import PATIENCE, running
from nodes import free_address, isolated_env


class Network:
    """A loopback address for each HOST:PORT. Addresses and processes end with `stack`."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory = directory
        self.stack = stack
        self.aliases: dict[str, str] = {}
        self.addresses: dict[str, str] = {}

    def address(self, host: str, port: int | str) -> str:
        key = f"{self.aliases.get(host, host)}:{port}"
        if key not in self.addresses:
            self.addresses[key] = free_address(self.stack)
        return self.addresses[key]


class Container:
    def __init__(self, network: Network, host: str, mounts: Mapping[str, Path]) -> None:
        self.network = network
        self.host = host
        self.mounts = mounts
        self.log = network.directory / f"{host}.log"

    def translate(self, text: str) -> str:
        def address(match: re.Match[str]) -> str:
            return self.network.address(self.host if match[1] in ("0.0.0.0", "localhost") else match[1], match[2])

        text = re.sub(r"([\w.-]+):(\d{2,5})\b", address, text)
        for path, local in self.mounts.items():
            text = re.sub(rf"(?<![\w/]){re.escape(path)}(?![\w.-])", str(local), text)
        assert not re.search(r"(?<![\w/])/(etc|var/lib|var/backups)/", text), f"a path is not mounted: {text}"
        return text

    def start(self, command: Sequence[str], env: Mapping[str, str]) -> None:
        variables = isolated_env(self.network.directory) | {key: self.translate(value) for key, value in env.items()}
        line = ["env", "-i", *map("=".join, variables.items()), *map(self.translate, command)]
        self.process: subprocess.Popen[bytes] = self.network.stack.enter_context(running(line, self.log))

    def completes(self) -> None:
        try:
            self.process.wait(PATIENCE)
        finally:
            assert self.process.returncode == 0, self.log.read_text()[-4000:]

    def stop(self) -> None:
        self.process.terminate()
        self.completes()


class Kubelet:
    """Runs the pods of one namespace from what the API server has stored."""

    def __init__(self, server: ApiServer, namespace: str, network: Network) -> None:
        self.server = server
        self.namespace = namespace
        self.network = network

    def get(self, path: str, group: str = "api/v1") -> Any:
        return self.server.call("GET", f"/{group}/namespaces/{self.namespace}/{path}").json()

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self.get(f"secrets/{name}")["data"].items()}

    def claim(self, name: str) -> Path:
        path = self.network.directory / "volumes" / name
        (path / "lost+found").mkdir(parents=True, exist_ok=True)
        return path

    def files(self, volume: Any) -> dict[str, str]:
        if "configMap" in volume:
            return self.get(f"configmaps/{volume['configMap']['name']}")["data"]
        if "projected" in volume:
            present = {secret["metadata"]["name"] for secret in self.get("secrets")["items"]}
            sources = [source["secret"] for source in volume["projected"]["sources"] if "secret" in source]
            sources = [source for source in sources if source["name"] in present or not source.get("optional")]
            return {item["path"]: self.secret(it["name"])[item["key"]] for it in sources for item in it["items"]}
        if "secret" not in volume:
            return {}
        data = self.secret(volume["secret"]["secretName"])
        return {item["path"]: data[item["key"]] for item in volume["secret"].get("items", [])} or data


class Pod(Container):
    """A pod of `workload`, which has one container."""

    def __init__(self, kubelet: Kubelet, name: str, workload: Any, *more_arguments: str) -> None:
        self.kubelet = kubelet
        self.name = name
        self.spec = workload["spec"]["template"]["spec"]
        (self.container,) = self.spec["containers"]
        self.volumes = {}
        claims = [claim["metadata"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
        for volume in self.spec["volumes"] + claims:
            shared = volume.get("persistentVolumeClaim", {}).get("claimName")
            self.volumes[volume["name"]] = kubelet.claim(shared or f"{volume['name']}-{name}")
        service = workload["spec"].get("serviceName")
        host = f"{name}.{service}.{kubelet.namespace}.svc.cluster.local" if service else name
        mounts = {mount["mountPath"]: self.volumes[mount["name"]] for mount in self.container["volumeMounts"]}
        super().__init__(kubelet.network, host, mounts)
        self.sync_volumes()
        for container in self.spec.get("initContainers", []):
            self.run(container)
            self.completes()
        self.run(self.container, *more_arguments)

    def sync_volumes(self) -> None:
        for volume in self.spec["volumes"]:
            for name, text in self.kubelet.files(volume).items():
                (self.volumes[volume["name"]] / name).write_text(
                    self.translate(text) if "configMap" in volume else text
                )
            for source in volume.get("projected", {}).get("sources", []):
                files = {} if "secret" in source else self.kubelet.files(source)
                if token := source.get("serviceAccountToken"):
                    account = self.kubelet.namespace, self.spec["serviceAccountName"]
                    files = {token["path"]: self.kubelet.server.token_of(*account)}
                for name, text in files.items():
                    (self.volumes[volume["name"]] / name).write_text(text)

    def run(self, container: Any, *more_arguments: str) -> None:
        env: dict[str, str] = {}
        for variable in container["env"]:
            match variable.get("valueFrom"):
                case {"fieldRef": {"fieldPath": "metadata.name"}}:
                    value = self.name
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self.kubelet.secret(name)[key]
                case _:
                    value = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], variable.get("value", ""))
            env[variable["name"]] = value
        self.start([*container["command"], *container.get("args", []), *more_arguments], env)

    def address(self, port_name: str) -> str:
        (port,) = (port["containerPort"] for port in self.container["ports"] if port["name"] == port_name)
        return self.network.address(self.host, port)

    def probe(self, kind: str, ca: Path, status: int = 200) -> None:
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} has ended:\n{self.log.read_text()[-4000:]}")
        get = self.container[f"{kind}Probe"]["httpGet"]
        url = f"{get['scheme']}://{self.address(get['port'])}{get['path']}"
        assert requests.get(url, verify=str(ca), timeout=PATIENCE).status_code == status, self.log.read_text()[-4000:]

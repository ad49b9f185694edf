"""Three real nodes, and a real Prometheus that scrapes them as deploy/monitoring/prometheus.yml says."""

import contextlib
import subprocess
from dataclasses import dataclass
from pathlib import Path

import yaml
from harness import PATIENCE, PROGRAM, ROOT, TOOLS, call, eventually, free_addresses, running

MONITORING = ROOT / "deploy/monitoring"

NODE = """\
cluster = "monitored"
node_id = {id}
data_dir = "{folder}/data{id}"
workers = 1
client.listen = "{client}"
peer.listen = "{peer}"
http.listen = "{http}"
disk.reserve_bytes = 16777216
log.format = "json"
# Each backup is an event, and the projections must catch up in between.
backup = {{ destination = "{folder}/backups", interval_ms = 15000, keep = 2 }}
archive = {{ destination = "{folder}/archive", interval_ms = 2000 }}
# For its metrics; no alert uses it.
channels = [{{ name = "ops", kind = "slack", url = "http://{http}/unused" }}]
# A busy machine must not cause elections.
raft = {{ heartbeat_ms = 500, election_timeout_min_ms = 1500, election_timeout_max_ms = 2000 }}
# For the metric of its expiry.
[tls]
certificate = "pki/node{id}/node.pem"
key = "pki/node{id}/node.key"
ca = "pki/ca.pem"
clients = "optional"
"""

MEMBER = """
[[members]]
node_id = {id}
client_address = "{client}"
peer_address = "{peer}"
"""


@dataclass
class Node:
    id: int
    instance: str
    log: Path
    process: subprocess.Popen

    def call(self, method, path, body=None, **options):
        return call(method, f"http://{self.instance}{path}", body, **options)


@contextlib.contextmanager
def cluster(folder):
    addresses = iter(free_addresses(9))
    members = [
        {"id": n, "client": next(addresses), "peer": next(addresses), "http": next(addresses)} for n in (1, 2, 3)
    ]
    hosts = ",".join(member["client"].split(":")[0] for member in members)
    new = [PROGRAM, "cluster", "new", "--name", "monitored", "--nodes", hosts, "-o", folder / "pki"]
    subprocess.run(new, check=True, timeout=PATIENCE)
    with contextlib.ExitStack() as stack:
        nodes = []
        for member in members:
            config, log = folder / f"node{member['id']}.toml", folder / f"node{member['id']}.log"
            config.write_text(NODE.format(folder=folder, **member) + "".join(MEMBER.format(**m) for m in members))
            process = stack.enter_context(running([PROGRAM, "start", "--config", config], log))
            nodes.append(Node(member["id"], member["http"], log, process))
        for node in nodes:
            eventually(node.call, "GET", "/health")
        subprocess.run([PROGRAM, "cluster", "init", "--endpoints", members[0]["client"]], check=True, timeout=PATIENCE)
        for node in nodes:
            eventually(node.call, "GET", "/ready")
        yield nodes


@dataclass
class Prometheus:
    address: str

    def api(self, path, **params):
        return call("GET", f"http://{self.address}/api/v1/{path}", params=params).json()["data"]

    def series(self, query):
        """The labels and the value of each."""
        return [(series["metric"], float(series["value"][1])) for series in self.api("query", query=query)["result"]]

    def values(self, query, *labels):
        """By the values of `labels`, joined with spaces."""
        series = self.series(query)
        values = {" ".join(metric[label] for label in labels): value for metric, value in series}
        assert len(values) == len(series), f"{labels} do not tell the series of {query} apart: {series}"
        return values


@contextlib.contextmanager
def prometheus(folder, nodes):
    config = yaml.safe_load((MONITORING / "prometheus.yml").read_text())
    config["global"] = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    config["rule_files"] = [str(MONITORING / name) for name in config["rule_files"]]
    config["scrape_configs"][0]["static_configs"][0]["targets"] = [node.instance for node in nodes]
    (folder / "prometheus.yml").write_text(yaml.safe_dump(config))
    [address] = free_addresses(1)
    command = [
        TOOLS / "prometheus",
        f"--config.file={folder}/prometheus.yml",
        f"--storage.tsdb.path={folder}/tsdb",
        f"--web.listen-address={address}",
    ]
    with running(command, folder / "prometheus.log"):
        eventually(call, "GET", f"http://{address}/-/ready")
        yield Prometheus(address)

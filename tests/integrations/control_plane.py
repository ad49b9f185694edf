"""An API server with the real kube-controller-manager and kube-scheduler, and a stand-in for the kubelet."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from apiserver import ApiServer
from harness import TOOLS, eventually, running
from kubelet import Kubelet, start_kubelet

# Without the node lifecycle controller, which would evict the pods of a node that sends no heartbeats.
CONTROLLERS = [
    "cronjob",
    "deployment",
    "disruption",
    "garbage-collector",
    "job",
    "namespace",
    "pod-garbage-collector",
    "replicaset",
    "resourceclaim",
    "resourcequota",
    "statefulset",
    "ttl-after-finished",
]


class ControlPlane(ApiServer):
    kubelet: Kubelet

    def start_component(self, program: str, *flags: str) -> None:
        common = [f"--kubeconfig={self.kubeconfig}", "--secure-port=0", "--leader-elect=false"]
        self.stack.enter_context(running([TOOLS / program, *common, *flags], self.directory / f"{program}.log"))

    def await_components(self) -> None:
        """They serve no health checks here, but a Job's pod runs only if all of them work."""
        jobs = "/apis/batch/v1/namespaces/kube-system/jobs"
        spec = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "none"}]}
        self.call("POST", jobs, {"metadata": {"name": "probe"}, "spec": {"template": {"spec": spec}}})

        def runs() -> None:
            pods = self.call("GET", "/api/v1/namespaces/kube-system/pods").json()["items"]
            assert [pod["status"]["phase"] for pod in pods] == ["Running"], f"see the logs in {self.directory}"

        eventually(runs)
        self.call("DELETE", f"{jobs}/probe?propagationPolicy=Background")


@contextmanager
def start_control_plane(directory: Path) -> Iterator[ControlPlane]:
    with ExitStack() as stack:
        plane = ControlPlane(directory, stack)
        plane.start_etcd()
        plane.start()
        controllers = ",".join(f"{name}-controller" for name in CONTROLLERS)
        # No event makes the quota controller recount a pod that outlives its grace.
        recount = "--resource-quota-sync-period=1s"
        # As in a real cluster, each controller has its own account, which the webhook tells from users.
        accounts = "--use-service-account-credentials"
        plane.start_component("kube-controller-manager", f"--controllers={controllers}", recount, accounts)
        plane.start_component("kube-scheduler")
        plane.kubelet = stack.enter_context(start_kubelet(plane))
        plane.await_components()
        yield plane

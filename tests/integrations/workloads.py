"""Workloads for the teams of three_teams.yaml: what each wants, and its manifest."""

from dataclasses import dataclass

from kube_setup import Object
from queued_jobs import QUEUE, gang, pod_spec
from queued_pods import queued

# It has only preemptible work, and the other teams only firm work, so it is always clear who may reclaim.
BORROWER = "speech"
MAX_REPLICAS = 3


@dataclass(eq=False)
class Workload:
    team: str
    name: str
    # Job, Group (a Job whose pods queue), StatefulSet, or the strategy of a Deployment.
    kind: str
    gpus: int
    pods: int = 2
    plain: bool = False
    revision: int = 0
    awaits_first_run: bool = False
    user: str = ""
    node_selector: Object | None = None

    @property
    def serves(self) -> bool:
        return self.kind not in ("Job", "Group")

    @property
    def collection(self) -> str:
        body = self.manifest()
        return f"/apis/{body['apiVersion']}/namespaces/{self.team}/{body['kind'].lower()}s"

    @property
    def path(self) -> str:
        return f"{self.collection}/{self.name}"

    def manifest(self) -> Object:
        app, named = {"app": self.name}, {"metadata": {"name": self.name}}
        labels = app | {"revision": str(self.revision)}
        spec = pod_spec(self.gpus) | {"terminationGracePeriodSeconds": 1, "nodeSelector": self.node_selector}
        if not self.node_selector:
            # It must not take the place of the pods that a test puts on a small node.
            terms = [{"matchExpressions": [{"key": "rack", "operator": "DoesNotExist"}]}]
            spec["affinity"] = {
                "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
            }
        spec["containers"][0]["resources"]["requests"] = {"cpu": "0"}
        template = {"metadata": {"labels": labels}, "spec": spec}
        if not self.serves:
            fields = {"template": template, "backoffLimit": 9}
            job = gang(self.pods, self.gpus, fields, preemptible=self.team == BORROWER)
            if self.kind == "Job":
                return job | {"metadata": job["metadata"] | named["metadata"]}
            labels |= queued(self.pods)["labels"]
            return job | named
        labels |= {} if self.plain else {QUEUE: "true"}
        spec["restartPolicy"] = "Always"
        body = {"replicas": self.pods, "selector": {"matchLabels": app}, "template": template}
        if self.kind == "StatefulSet":
            return {"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": body} | named
        # A full quota has no room for surge, so a rollout needs maxUnavailable.
        rolling = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}} if self.kind == "RollingUpdate" else {}
        body["strategy"] = {"type": self.kind} | rolling
        return {"apiVersion": "apps/v1", "kind": "Deployment", "spec": body} | named


def services_and_group() -> list[Workload]:
    """At MAX_REPLICAS they still fit their team's guarantee, so only Jobs can keep them waiting."""
    return [
        Workload("vision", "queued-rolling", "RollingUpdate", 4),
        Workload("vision", "plain-recreate", "Recreate", 2, plain=True),
        Workload("vision", "queued-stateful", "StatefulSet", 2),
        Workload("vision", "group", "Group", 4),
        Workload("serving", "plain-rolling", "RollingUpdate", 2, plain=True),
        Workload("serving", "queued-recreate", "Recreate", 2),
        Workload("serving", "plain-stateful", "StatefulSet", 1, plain=True),
    ]

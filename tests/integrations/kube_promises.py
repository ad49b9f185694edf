"""What `quorate kube` promises, checked against the pods in the API server and the arithmetic of the pool's plan."""

from collections import Counter

import pytest
from apiserver import ApiServer
from kube_setup import Object
from queued_jobs import GPUS, Pool
from workloads import BORROWER, Workload

GUARANTEES = {"vision": 32, "speech": 16, "serving": 16}
LIMIT, UNLENT_BY_SERVING = 64, 8
TEAMS_WITH_USERS = ("vision", BORROWER)
STANDBY = "kube-standby/eu"


class Pods:
    """The teams' pods that have not finished, at one moment."""

    def __init__(self, server: ApiServer) -> None:
        listed = server.call("GET", "/api/v1/pods?fieldSelector=status.phase!=Succeeded,status.phase!=Failed").json()
        self.all = [pod for pod in listed["items"] if pod["metadata"]["namespace"] in GUARANTEES]
        self.ungated = [pod for pod in self.all if not pod["spec"].get("schedulingGates")]
        self.live = [pod for pod in self.ungated if "deletionTimestamp" not in pod["metadata"]]
        self.gpus = Counter[str]()
        for pod in self.live:
            limits = pod["spec"]["containers"][0]["resources"]["limits"]
            self.gpus[pod["metadata"]["namespace"]] += int(limits["nvidia.com/gpu"])

    def of(self, workload: Workload) -> list[Object]:
        return [pod for pod in self.live if pod["metadata"]["labels"]["app"] == workload.name]

    def uids(self, workload: Workload) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.of(workload)}

    def lacking(self, workload: Workload) -> int:
        return workload.pods - len(self.of(workload))

    def free(self, team: str) -> int:
        """Negative over the limit. The guarantees add up to the limit, so firm work never borrows."""
        if team == BORROWER:
            return LIMIT - self.gpus.total() - max(0, UNLENT_BY_SERVING - self.gpus["serving"])
        excess = sum(max(0, self.gpus[other] - GUARANTEES[other]) for other in GUARANTEES.keys() - {team, BORROWER})
        return -excess if excess else GUARANTEES[team] - self.gpus[team]


def amounts(holds: list[Object], *fields: str) -> Counter[str]:
    found = Counter[str]()
    for line in (line for hold in holds for line in hold["lines"] if line["resource"] == GPUS):
        found[line["scope"].split("/")[1]] += sum(int(line[field]) for field in fields)
    return found


def read_holds(pool: Pool) -> tuple[list[Object], list[Object], list[Object]]:
    """The holds of pods, the granted standbys, and the waiters. A standby that costs fails the test at once."""
    holds = pool.holds()
    waiters = [hold for hold in holds if hold["state"] == "HOLD_STATE_WAITING"]
    standbys = [hold for hold in holds if hold["consumer"] == STANDBY and hold not in waiters]
    if amounts(standbys, "used").total() or not all(hold["defer_cost"] for hold in standbys):
        pytest.fail(f"a standby is committed or pays: {standbys}")
    return [hold for hold in holds if hold not in waiters + standbys], standbys, waiters


def check_workloads(pods: Pods, workloads: list[Workload]) -> None:
    assert pods.ungated == pods.live, "pods are terminating"
    assert all(pod["status"]["phase"] == "Running" for pod in pods.live), "pods are starting"
    assert len(pods.live) == sum(len(pods.of(workload)) for workload in workloads), "an ended workload has pods"
    for workload in workloads:
        lacking, revisions = (
            pods.lacking(workload),
            {pod["metadata"]["labels"]["revision"] for pod in pods.of(workload)},
        )
        assert lacking >= 0, f"too many pods: {workload}"
        assert revisions <= {str(workload.revision)}, f"the rollout is stuck: {workload}"
        assert workload.serves or lacking in (0, workload.pods), f"only a part runs: {workload}"
        if workload.awaits_first_run:
            assert not pods.of(workload), f"it runs beside the first run: {workload}"
        elif lacking:
            needed = workload.gpus * (1 if workload.serves else workload.pods)
            assert needed > pods.free(workload.team), f"it fits, but is not admitted: {workload}"


def check_ledger(pool: Pool, pods: Pods, workloads: list[Workload]) -> None:
    granted, standbys, waiters = read_holds(pool)
    assert amounts(granted, "used") == pods.gpus, f"running pods are not counted once: {pods.gpus}"
    # After a restore the sums can be right before any repair, since a replaced pod has the size of its replacement.
    counted = {hold["labels"]["uid"] for hold in granted if hold["consumer"] == "kube/eu"}
    assert counted <= {pod["metadata"]["uid"] for pod in pods.live}, "a pod that is gone has a hold"
    assert not standbys and not amounts(granted, "held").total(), "room is kept that no pod takes"
    assert not any(hold["defer_cost"] for hold in granted), "running pods do not pay"
    jobs, others = Counter[str](), Counter[str]()
    for workload in workloads:
        (jobs if workload.kind == "Job" else others)[workload.team] += pods.lacking(workload) * workload.gpus
    of_jobs = [hold for hold in waiters if hold["consumer"] == "kube-jobs/eu"]
    assert amounts(of_jobs, "held") == jobs, "the queue does not match the waiting Jobs"
    assert amounts(waiters, "held") <= jobs + others, "room is requested that no workload wants"


def check_submitters(pool: Pool, pods: Pods, workloads: list[Workload]) -> None:
    """Serving has one scope, and the other teams have one for each user."""
    expected, found = Counter[str](), Counter[str]()
    for workload in workloads:
        scope = f"pool/{workload.team}" + (f"/{workload.user}" if workload.team in TEAMS_WITH_USERS else "")
        expected[scope] += len(pods.of(workload)) * workload.gpus
    for line in (line for hold in read_holds(pool)[0] for line in hold["lines"] if line["resource"] == GPUS):
        found[line["scope"]] += int(line["used"])
    assert found == expected, "pods are not charged to their submitters"


def check_limits(events: list[Object]) -> None:
    limits = {"pool": LIMIT} | {f"pool/{team}": gpus for team, gpus in GUARANTEES.items() if team != BORROWER}
    for event in events:
        for counters in (c for c in event["touched"] if c["resource"] == GPUS and c["scope"] in limits):
            assert int(counters["used"]) + int(counters["held"]) <= limits[counters["scope"]], f"over a limit: {event}"

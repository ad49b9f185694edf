"""Random operations and faults in a full pool, with the promises of kube_promises.py checked after each.

QUORATE_KUBE_SEED sets the seed, and QUORATE_KUBE_STEPS the number of steps. An odd seed runs with `--fail open`.
A seed repeats the steps, but not their races.
"""

import os
import time
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest
from harness import eventually
from kube_promises import (
    GUARANTEES,
    TEAMS_WITH_USERS,
    Pods,
    amounts,
    check_ledger,
    check_limits,
    check_submitters,
    check_workloads,
    read_holds,
)
from kube_setup import SCOPE, events
from kubelet import path_of
from lab import RACK, allow_users, stamp_submitters
from queued_jobs import GPUS, Pool, becomes, gpu_pod
from workloads import BORROWER, MAX_REPLICAS, Workload, services_and_group

STEPS = ["roll_out", "scale_up", "scale_down", "drain", "fail", "lose_node", "delete", "rerun", "restart", "outage"]
STEPS += ["kill_node", "exhaust_budget"]
USERS = ["ada", "bob"]
# Above the 10 s that a Job waits before it replaces a failed pod, with room for a busy machine.
READY_TIMEOUT = "30s"


class Trial:
    def __init__(self, kube, fail):
        self.kube, self.server, self.nodes, self.fails_open = kube, kube.server, kube.nodes, fail == "open"
        self.pool = Pool(self.nodes)
        self.pool.connect_pods(kube, f"--fail={fail}", f"--ready-timeout={READY_TIMEOUT}")
        self.set_up_teams()
        self.nodes.run("quota", "set", "pool", GPUS, "64", "--notice", "2s")
        # A head of the queue would keep out work that fits.
        self.nodes.run("cluster", "settings", "--backfill-window", "24h")
        self.workloads, self.replaced, self.jobs, self.revision = [], set(), 0, 0
        self.pods = Pods(self.server)
        for workload in services_and_group():
            self.create(workload)
        self.submit(BORROWER, 16)
        self.settle()

    def set_up_teams(self):
        self.nodes.run("apply", "-f", Path(__file__).with_name("three_teams.yaml"))
        stamp_submitters(self.kube)
        namespaces = ("namespace", *GUARANTEES)
        # Those of an earlier test may still be terminating.
        self.server.kubectl("delete", *namespaces, "--ignore-not-found")
        self.kube.stack.callback(self.server.kubectl, "delete", *namespaces, "--wait=false")
        for team in GUARANTEES:
            scope = f"pool/{team}"
            if team in TEAMS_WITH_USERS:
                allow_users(self.nodes, scope, 64)
                scope += "/{user}"
            self.server.call("POST", "/api/v1/namespaces", {"metadata": {"name": team, "annotations": {SCOPE: scope}}})
        self.kube.stack.callback(self.server.kubectl, "annotate", *namespaces, f"{SCOPE}-")

    def settle(self, *stopped, keeps=None, may_preempt=True, over_limit=False):
        """Only the workloads `stopped` and preempted Jobs may lose pods, and `keeps` must run whole again."""

        def check():
            self.cut_backoffs()
            pods = Pods(self.server)
            assert not keeps or pods.lacking(keeps) <= 0, f"it lost its room: {keeps}"
            check_workloads(pods, self.workloads)
            check_ledger(self.pool, pods, self.workloads)
            check_submitters(self.pool, pods, self.workloads)
            return pods

        before, self.pods = self.pods, eventually(check)
        history = events(self.nodes)
        recent = [event for event in history if event["revision"] > self.revision]
        self.revision = history[-1]["revision"]
        if not over_limit:
            check_limits(recent)
        preempted = may_preempt and any("preempted" in event for event in recent)
        for workload in self.workloads:
            if workload not in stopped and not (preempted and workload.team == BORROWER):
                assert before.uids(workload) <= self.pods.uids(workload), f"pods were stopped: {workload}"

    def cut_backoffs(self):
        """Any update makes a controller try again, which could otherwise take minutes."""
        for plural in ("replicasets", "statefulsets", "deployments"):
            for owner in self.server.call("GET", f"/apis/apps/v1/{plural}").json()["items"]:
                # Kubernetes overlooks the end of the old pods of a Recreate rollout while a failed pod remains.
                may_wait = plural != "deployments" or owner["spec"]["strategy"]["type"] == "Recreate"
                if may_wait and owner["spec"]["replicas"] > owner["status"].get("replicas", 0):
                    path = "/apis/apps/v1/namespaces/{namespace}/{0}/{name}".format(plural, **owner["metadata"])
                    self.server.call(
                        "PATCH", path, {"metadata": {"annotations": {"at": str(time.time())}}}, check=False
                    )

    def create(self, workload):
        workload.user = USERS[len(self.workloads) % len(USERS)]
        print("  create", workload)
        self.server.call("POST", workload.collection, workload.manifest(), user=workload.user)
        self.workloads.append(workload)

    def change(self, workload, **fields):
        print("  change", workload.name, fields)
        vars(workload).update(fields)
        self.server.call("PATCH", workload.path, {"spec": workload.manifest()["spec"]}, user=workload.user)

    def end(self, workload, succeed=False):
        print("  finish" if succeed else "  delete", workload.name)
        self.workloads.remove(workload)
        if succeed:
            for pod in Pods(self.server).of(workload):
                self.server.kubelet.finish(pod)
        else:
            self.server.call("DELETE", f"{workload.path}?propagationPolicy=Background")

    def submit(self, team, gpus):
        self.jobs += 1
        pods = 2 - gpus % 2
        self.create(Workload(team, f"job-{self.jobs}", "Job", gpus // pods, pods))

    def jobs_of(self, *teams):
        return [workload for workload in self.workloads if workload.kind == "Job" and workload.team in teams]

    def end_jobs(self, *teams, **options):
        """Waiting ones go first, or they would start."""
        for job in sorted(self.jobs_of(*teams), key=self.pods.lacking, reverse=True):
            self.end(job, succeed=not self.pods.lacking(job))
        self.settle(**options)

    def pick(self, suits=lambda workload: workload.serves):
        """A service or group that runs whole, usually in a full pool where Jobs wait for its room."""
        suitable = [workload for workload in self.workloads if workload.kind != "Job" and suits(workload)]
        workload = self.random.choice(sorted(suitable, key=lambda workload: workload.name))
        crowded = self.random.random() < 0.8
        if self.pods.lacking(workload) or not crowded:
            self.end_jobs(workload.team)
        for team in [workload.team, BORROWER] if crowded else [BORROWER]:
            if self.pods.free(team):
                self.submit(team, self.pods.free(team))
                self.settle()
            if not any(self.pods.lacking(job) for job in self.jobs_of(team)):
                self.submit(team, workload.gpus)
                self.settle()
        return workload

    def stop_pod(self, workload, evict=True):
        pod = self.random.choice(self.pods.of(workload))
        print("  evict" if evict else "  fail", path_of(pod))
        self.replaced.add(workload)
        if evict:
            eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod["metadata"]["name"]}}
            self.server.call("POST", f"{path_of(pod)}/eviction", eviction)
        else:
            self.server.kubelet.finish(pod, "Failed")

    def replaces_soon(self, workload):
        """A Job replaces its first failed pod after 10 s, and doubles that for each further one."""
        return workload.serves or workload not in self.replaced

    def roll_out(self):
        service = self.pick()
        self.change(service, revision=service.revision + 1)
        self.settle(service, keeps=service)

    def scale_up(self):
        self.change(self.pick(), pods=MAX_REPLICAS)
        self.settle()

    def scale_down(self):
        service = self.pick()
        self.change(service, pods=self.random.randrange(service.pods))
        self.settle(service, keeps=service)
        if not service.pods:
            self.change(service, pods=2)
            self.settle()

    def drain(self):
        workload = self.pick(self.replaces_soon)
        self.stop_pod(workload)
        self.settle(workload, keeps=workload)

    def fail(self):
        workload = self.pick(self.replaces_soon)
        jobs = [job for job in self.jobs_of(workload.team) if self.pods.of(job) and self.replaces_soon(job)]
        if self.random.random() < 0.2 and jobs:
            workload = jobs[0]
        self.stop_pod(workload, evict=False)
        self.settle(workload, keeps=workload)

    def lose_node(self):
        workload = self.pick(self.replaces_soon)

        def uncounted():
            granted, _, _ = read_holds(self.pool)
            assert amounts(granted, "used", "held") == Pods(self.server).gpus, "a pod counts past its grace period"

        with self.server.kubelet.paused(workload.team):
            self.stop_pod(workload)
            eventually(uncounted)
        self.settle(workload, keeps=workload)

    def kill_node(self):
        """No Job holds or pays for capacity that it cannot use for longer than the ready timeout."""
        team, kubelet = self.random.choice(["vision", BORROWER]), self.server.kubelet
        self.end_jobs(team)
        self.jobs += 1
        job = Workload(team, f"job-{self.jobs}", "Job", 1, node_selector=RACK)

        def holds():
            granted, _, _ = read_holds(self.pool)
            return {hold["hold_id"] for hold in granted if hold["labels"].get("name") == job.name}

        if team == BORROWER:
            self.end_jobs("vision", "serving")
        with kubelet.node("a-0", 1, RACK), kubelet.node("a-1", 1, RACK):
            self.create(job)
            self.settle(keeps=job)
            before = holds()
            with kubelet.dead("a-0"):
                kubelet.evict_pods("a-0")
                becomes(lambda: holds() & before, set())
            self.settle(job, keeps=job)
            self.end(job)
            self.settle()

    def exhaust_budget(self):
        """It stops the team's Jobs and groups, while its services run on and replace their pods."""
        service = self.pick()
        batch = [it for it in self.workloads if it.team == service.team and not it.serves]
        quota = ("quota", "set", f"pool/{service.team}", "cost_usd")
        self.nodes.run(*quota, "0")
        becomes(lambda: [it.name for it in batch if Pods(self.server).of(it)], [])
        self.pods, before = Pods(self.server), self.pods
        for other in (it for it in self.workloads if it.serves):
            assert before.uids(other) <= self.pods.uids(other), f"a service was stopped: {other}"
        self.stop_pod(service)

        def is_replaced():
            self.cut_backoffs()
            pods = Pods(self.server)
            assert pods.lacking(service) == 0 and pods.uids(service) != before.uids(service)

        eventually(is_replaced)
        self.nodes.run(*quota, "25000")
        self.settle(service, *batch, keeps=service)

    def delete(self):
        """Just after a failure, so that there may be a standby to release."""
        workload = self.pick(lambda _: True)
        self.stop_pod(workload, evict=False)
        self.end(workload)
        self.settle()
        self.create(replace(workload))
        self.settle()

    def rerun(self):
        first = self.pick(lambda workload: workload.kind == "Group")
        second = replace(first, name=f"{first.name}x", awaits_first_run=True)
        self.create(second)
        becomes(lambda: sum(pod["metadata"]["labels"]["app"] == second.name for pod in Pods(self.server).all), 2)
        if self.replaces_soon(first):
            self.stop_pod(first)
        self.settle(first, keeps=first)
        self.end(first, succeed=True)
        second.awaits_first_run = False
        self.settle()

    def restart(self):
        service = self.pick()
        self.kube.kill()
        self.stop_pod(service)
        becomes(lambda: len(Pods(self.server).ungated), len(self.pods.live) - 1)
        self.kube.start(*self.pool.flags)
        self.settle(service, keeps=service)

    def outage(self):
        service = self.pick(lambda workload: workload.serves and not (self.fails_open and workload.plain))
        self.make_plain_services_whole()
        self.nodes.kill()
        self.stop_pod(service)
        # Its answer shows that the webhook has given up on the ledger.
        probe = self.server.call("POST", "/api/v1/namespaces/vision/pods?dryRun=All", gpu_pod(1), check=False)
        assert probe.status_code == (201 if self.fails_open else 503), probe.text
        if self.fails_open:
            becomes(lambda: Pods(self.server).gpus, self.pods.gpus)
        self.nodes.start()
        self.nodes.leader()
        self.settle(service, keeps=service, may_preempt=False)

    def make_plain_services_whole(self):
        """Failing open would admit their missing pods over the limit."""
        if self.fails_open:
            self.end_jobs(*(service.team for service in self.workloads if service.plain and self.pods.lacking(service)))

    def back_up(self):
        self.nodes.run("backup", "create", "-o", self.nodes.directory / "backup")

    def restore(self):
        self.make_plain_services_whole()
        self.nodes.restore(self.nodes.directory / "backup")
        self.settle(may_preempt=False, over_limit=True)
        # A restored waiter can be granted before a lost grant is forced back.
        if min(self.pods.free("vision"), self.pods.free(BORROWER)) < 0:
            self.end_jobs("vision", "serving", BORROWER, over_limit=True)


def run(kube, seed, count):
    """Each round has every kind of step once."""
    count = int(os.environ.get("QUORATE_KUBE_STEPS", count))
    print(f"QUORATE_KUBE_SEED={seed} QUORATE_KUBE_STEPS={count}")
    random = Random(seed)
    steps = [step for _ in range(0, count, len(STEPS)) for step in random.sample(STEPS, len(STEPS))][:count]
    restore = random.randint(count // 2, count)
    steps.insert(restore, "restore")
    steps.insert(random.randint(0, restore // 2), "back_up")
    trial = Trial(kube, "open" if seed % 2 else "closed")
    try:
        for number, step in enumerate(steps):
            print(time.strftime("%T"), step)
            # A race that changes one step's draws leaves those of the next alone.
            trial.random = Random(f"{seed}/{number}")
            getattr(trial, step)()
    except BaseException:
        print(kube.server.kubectl("get", "pods", "--all-namespaces").stdout)
        print(kube.nodes.run("hold", "list", "--include-waiters", code=None).stdout)
        print(*kube.nodes.run("events", "list", "--limit", "100000", code=None).stdout.splitlines()[-80:], sep="\n")
        raise


def test_random_steps_keep_the_promises(live_kube):
    run(live_kube, int(os.environ.get("QUORATE_KUBE_SEED", "1")), len(STEPS))


@pytest.mark.parametrize("offset", range(4))
def test_longer_runs_keep_the_promises(live_kube, offset):
    run(live_kube, int(os.environ.get("QUORATE_TEST_SEED", "2")) + offset, 2 * len(STEPS))

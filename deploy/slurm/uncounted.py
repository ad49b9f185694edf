"""Tells the owner of a job and the log of devices that no quota counts, and how to map them."""

import logging
from collections.abc import Iterator
from contextlib import suppress

from allocation import Estimate, Size, Unsizable, allocated
from cluster import OTHER_GRES, Cluster, SlurmError
from demand import GPU_TYPES, GRES, IGNORE_GRES, RESOURCES, Gang
from ledger import LedgerError, Rejection, has_quotas

log = logging.getLogger("quorate")
logged: set[str] = set()


def log_once(subject: str, text: str) -> None:
    if text not in logged:
        logged.add(text)
        log.warning("%s: %s", subject, text)


def how_to_map(device: str) -> str:
    name, _, kind = device.partition(":")
    return f"put {kind}=RESOURCE in GPU_TYPES" if kind else f"put {name}=RESOURCE in GRES"


def unmapped(size: Size) -> Iterator[tuple[str, str]]:
    """Each device that becomes no line, with the cause."""
    for name in +size:
        if name.startswith(OTHER_GRES) and name not in RESOURCES:
            yield name.removeprefix(OTHER_GRES), "GRES has no resource for it"
    if "gpu" in RESOURCES or "gpu" in IGNORE_GRES:
        return
    cause = "RESOURCES omits concurrent_gpus"
    typed = [name for name in +size if name.startswith("gpu:") and (GPU_TYPES or name in IGNORE_GRES)]
    yield from ((name, f"{cause}, and GPU_TYPES this type") for name in typed if name not in RESOURCES)
    if size["gpu"] > sum(size[name] for name in typed):
        yield "gpu", cause


def warnings(size: Size) -> list[str]:
    return [
        f"no quota counts {device}: {cause}. In slurm.env, {how_to_map(device)}, or {device} in IGNORE_GRES"
        for device, cause in unmapped(size)
        if device not in IGNORE_GRES and has_quotas()
    ]


def warn(gang: Gang, gpu_type: str = "") -> None:
    """For jobs that have started or are about to. A short one may start and end between two passes."""
    for job in gang:
        # A warning must not stop a job. The next pass tries again.
        with suppress(LedgerError, SlurmError, Unsizable):
            texts = warnings(allocated(job) if job.has_started else Estimate(job, gpu_type).size())
            for text in texts:
                log_once(f"job {job.id}", text)
            # The submit plugin accepts no addition to the comment of a pending job's grant.
            if job.has_started:
                job.add_comments([f"quorate: {text}" for text in texts])


def explain_missing_quotas(subject: str, error: Exception) -> str:
    """Logs and returns the remedy if the settings name a resource that has no quota. Returns "" for other errors."""
    details = error.details if isinstance(error, Rejection) else {}
    causes = {name: "is not registered. Register it and set a quota" for name in details.get("unknown_resources", {}).get("resources", [])}
    for quota in details.get("unknown_quotas", {}).get("quotas", []):
        causes[quota["resource"]] = f"has none at or above {quota['scope']}. Set a quota"
    texts = []
    # Devices come first, since a comment is cut.
    for name, resource in sorted(RESOURCES.items(), key=lambda pair: pair[0] in ("node", "cpu", "mem")):
        if resource in causes:
            device = name.removeprefix(OTHER_GRES)
            remedy = "take it out of RESOURCES" if name in ("node", "cpu", "mem") else how_to_map(device)
            cause = f"{resource} {causes[resource]}"
            texts.append(f"no quota counts {device}: {cause}, or in slurm.env {remedy}")
            log_once(subject, texts[-1])
    return "; ".join(texts)


def warn_of_absent_devices(cluster: Cluster) -> None:
    """A misspelt name would leave its quota without effect."""
    kinds = {kind for node in cluster.node_types for kind in node.gpus}
    names = {name.removeprefix(OTHER_GRES) for node in cluster.node_types for name in node.other_gres}
    if kinds:
        names.add("gpu")
    for setting, mapped, present in ("GPU_TYPES", GPU_TYPES, kinds), ("GRES", GRES, names):
        for name in sorted(mapped.keys() - present):
            log.warning("%s maps %s to %s, but no node has it", setting, name, mapped[name])

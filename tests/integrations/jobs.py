"""Jobs under `quorate run`, as real processes."""

import os
import select
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from harness import PATIENCE, PROGRAM
from nodes import Nodes

# Prints its process id, and ends with its input.
IDLE = "echo $$; exec cat"
# Prints its process id and each SIGINT, SIGTERM or SIGURG; SIGUSR1 ends it. A trap of bash can lose an early signal.
STUBBORN = f"""exec "{sys.executable}" -uc '
import os, signal
signals = [signal.SIGINT, signal.SIGTERM, signal.SIGURG, signal.SIGUSR1]
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
print(os.getpid())
while (received := signal.sigwait(signals)) != signal.SIGUSR1:
    print(received.name)
os._exit(9)'"""
# Less than the minute after which a waiter checks without being woken.
TIMEOUT = PATIENCE / 2


@contextmanager
def job(
    nodes: Nodes,
    flags: str,
    script: str = IDLE,
    terminal: int | None = None,
    shell: Sequence[str] = ("bash", "--posix"),
) -> Iterator[subprocess.Popen[bytes]]:
    # The tests may run in the background, with SIGINT ignored.
    session = ["env", "--default-signal", "setsid", *(["--ctty"] if terminal else [])]
    command = [*session, PROGRAM, "run", *flags.split(), "--", *shell, "-c", script]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=nodes.env, stdin=terminal or pipe, stdout=pipe, stderr=pipe, bufsize=0) as run:
        try:
            yield run
        finally:
            with suppress(ProcessLookupError):
                os.killpg(run.pid, signal.SIGKILL)


def line(stream: IO[bytes] | None) -> str:
    assert stream
    assert select.select([stream], [], [], TIMEOUT)[0], "nothing was written"
    return stream.readline().decode().strip()


def holds(nodes: Nodes) -> list[Any]:
    return nodes.json("hold", "list")["holds"]


def events(nodes: Nodes, kind: str, at_least: int = 0) -> int:
    count = nodes.run("--output", "json", "events", "list", "--kind", kind).stdout.count('"log_time_ms"')
    assert count >= at_least
    return count


def is_gone(pid: str) -> None:
    assert not Path(f"/proc/{int(pid)}").exists()

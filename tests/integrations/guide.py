"""Runs the commands of a guide: the fenced blocks that follow a line `<!-- MARKER -->`.

Every command has to succeed, except one whose trailing comment says `exit code N`.
"""

import os
import re
import signal
import subprocess
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from harness import PATIENCE, ROOT
from nodes import Nodes

PRELUDE = """set -euo pipefail
trap 'echo "failed: $BASH_COMMAND"' ERR
expect_code() { (($1 == $2)) || { echo "exit code $1 instead of $2"; exit 1; }; }
"""


def blocks(page: str, marker: str = "tested") -> list[str]:
    """`page` is a path from the root of the repository."""
    found = re.findall(rf"(?ms)^<!-- {re.escape(marker)} -->\s*^```[^\n]*\n(.*?)^```", (ROOT / page).read_text())
    assert found, f"{page} has no block after <!-- {marker} -->"
    return found


def run_script(script: str, env: Mapping[str, str], cwd: Path) -> str:
    """Returns stdout and stderr together. Links `deploy` and `examples` into `cwd`; kills background jobs."""
    script = re.sub(r"(?m)(?<=\S) +# .*exit code (\d+).*$", r" && expect_code 0 \1 || expect_code $? \1", script)
    for folder in ("deploy", "examples"):
        if not (cwd / folder).exists():
            (cwd / folder).symlink_to(ROOT / folder)
    log = cwd / "guide.log"
    with log.open("w") as output:
        command = ["bash", "-c", PRELUDE + script]
        shell = subprocess.Popen(
            command, env=env, cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    try:
        assert shell.wait(2 * PATIENCE) == 0, log.read_text()
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
    return log.read_text()


def run_guide(
    page: str, env: Mapping[str, str], cwd: Path, marker: str = "tested", replace: Mapping[str, str] | None = None
) -> str:
    """All blocks in one shell. `replace` swaps the guide's addresses for the test's."""
    script = "".join(blocks(page, marker))
    for old, new in (replace or {}).items():
        assert old in script, f"the commands of {page} do not contain {old}"
        script = script.replace(old, new)
    return run_script(script, env, cwd)


def run_next_month(page: str, node: Nodes, cwd: Path) -> str:
    """Goes on with a guide that ran in `cwd`, whose files and functions it keeps."""
    node.restart_next_month()
    functions = re.findall(r"(?m)^\w+\(\) \{(?:.*\}\n|.*\n(?:  .*\n)+\}\n)", "".join(blocks(page)))
    return run_script("".join(functions + blocks(page, "tested next month")), node.env, cwd)

"""Runs the commands of a guide: the fenced blocks that follow a line `<!-- MARKER -->`.

Every command has to succeed, except one whose trailing comment says `exit code N`. A block after
`<!-- file NAME -->` is a file that the reader saves.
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
BLOCK = r"^```(\w*)\n((?:(?!```).*\n)*)```\n"
STEP = re.compile(rf"(?m)^<!-- tested -->\n{BLOCK}(?:\s*<!-- output -->\n{BLOCK})?")
END_OF_STEP = "-- end of step --"
TIMES = r"\d{4}-\d\d-\d\dT[\d:.]+Z|(?<=retry-after: )\d+|(?<=;t=)\d+"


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


def save_files(page: str, cwd: Path) -> None:
    for name, _, content in re.findall(rf"(?m)^<!-- file (\S+) -->\n{BLOCK}", (ROOT / page).read_text()):
        (cwd / name).write_text(content)


def replaced(script: str, replace: Mapping[str, str] | None) -> str:
    for old, new in (replace or {}).items():
        assert old in script, f"the commands do not contain {old}:\n{script}"
        script = script.replace(old, new)
    return script


def run_guide(
    page: str, env: Mapping[str, str], cwd: Path, marker: str = "tested", replace: Mapping[str, str] | None = None
) -> str:
    """All blocks in one shell. `replace` swaps the guide's addresses and placeholders for the test's."""
    save_files(page, cwd)
    return run_script(replaced("".join(blocks(page, marker)), replace), env, cwd)


def pattern(line: str) -> str:
    """A line of shown output, in which "…" is any text, and times and the width of columns may differ."""
    text = re.sub(TIMES, "…", " ".join(line.split()))
    return ".*".join(map(re.escape, text.split("…")))


def assert_prints(shown: str, printed: str) -> None:
    """The shown lines must come in their order, with any others between them."""
    lines = (" ".join(line.split()) for line in printed.splitlines())
    for promised in shown.splitlines():
        assert any(re.fullmatch(pattern(promised), line) for line in lines), f"missing: {promised}\n{printed}"


def follow(page: str, node: Nodes, cwd: Path, replace: Mapping[str, str] | None = None) -> str:
    """Runs the page in one shell, and checks each output block against the commands above it.

    A Python block is a whole program, and the comment of each `print` is its output.
    """
    steps = STEP.findall((ROOT / page).read_text())
    assert [code for _, code, _, _ in steps] == blocks(page)
    outputs = [shown for *_, shown in steps if shown]
    assert outputs == (blocks(page, "output") if "<!-- output -->" in (ROOT / page).read_text() else [])
    script, promises = "", []
    for language, code, _, shown in steps:
        if language == "python":
            script += f"python - <<'END'\n{code}END\n"
            promises.append("\n".join(re.findall(r"print\(.*\)  # (.*)", code)))
        else:
            script += code
            promises.append(shown)
        script += f"echo; echo '{END_OF_STEP}'\n"
    script = replaced(script, replace).replace("127.0.0.1:7301", node.http[1]).replace("127.0.0.1:7101", node.grpc[1])
    save_files(page, cwd)
    output = run_script(script, node.env | {"USER": "ada"}, cwd)
    for shown, printed in zip(promises, output.split(END_OF_STEP)[:-1], strict=True):
        assert_prints(shown, printed)
    return output

"""examples/gpu-pool, whose run.sh checks its own story, and examples/story.sh, on which it is built."""

import os
import re
import shutil
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import requests
from guide import run_script
from harness import PATIENCE, PROGRAM, ROOT, eventually
from nodes import execute

EXAMPLE = ROOT / "examples/gpu-pool"
RUN = EXAMPLE / "run.sh"


def session_members(session):
    """Without zombies."""
    found = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            state, _, _, its_session, *_ = stat.read_text().rpartition(")")[2].split()
            if int(its_session) == session and state != "Z":
                found.append(int(stat.parent.name))
    return found


@contextmanager
def started(directory, *command, code=0, **variables):
    """The script must end with `code`, and leave no process and no temporary file."""
    (temporary := directory / "tmp").mkdir(exist_ok=True)
    env = os.environ | {"TMPDIR": str(temporary)} | variables
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    command = ["env", "--default-signal", *command]

    def nothing_is_left():
        assert (session_members(script.pid), list(temporary.iterdir())) == ([], [])

    with subprocess.Popen(command, env=env, cwd=directory, start_new_session=True, **pipes) as script:
        try:
            yield script
            rest, _ = script.communicate(timeout=PATIENCE)
            assert script.returncode == code, rest
            eventually(nothing_is_left)
        finally:
            for pid in session_members(script.pid):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)


def read_until(script, pattern):
    """The script bounds its own waits."""
    output = ""
    while not re.search(pattern, output):
        line = script.stdout.readline()
        assert line, output
        output += line
    return output


def story(commands):
    return "bash", "-c", f"set -euo pipefail; source '{ROOT}/examples/story.sh'\n{commands}"


@pytest.mark.gate
def test_the_borrower_resumes_with_an_installed_program_and_foreign_settings(tmp_path):
    (tmp_path / "quorate").write_text(f"#!/bin/sh\ntouch '{tmp_path}/used'\nexec '{PROGRAM}' \"$@\"\n")
    (tmp_path / "quorate").chmod(0o755)
    installed = {"QUORATE_BIN": "", "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    with started(tmp_path, RUN, QUORATE_TOKEN_FILE="missing", QUORATE_OUTPUT="json", **installed) as script:
        read_until(script, r"(?s)sweep saved step (\d+)\n.*asr is done.*sweep resumes from step \1\n")
    assert (tmp_path / "used").exists()


@pytest.mark.gate
def test_the_same_plan_queues_jobs_and_keeps_running_until_ctrl_c(tmp_path):
    with started(tmp_path, RUN, "--kubernetes", "--keep") as script:
        output = read_until(script, r"export KUBECONFIG.*\n.*\n")
        assert "requested 1000: short by 936" in output
        assert "Warning" not in output
        ((console, token),) = re.findall(r"Console: (\S+), with the token (\S+)", output)
        for headers, status in [({}, 401), ({"Authorization": f"Bearer {token}"}, 200)]:
            assert requests.get(f"{console}api/v1/quotas", headers=headers, timeout=PATIENCE).status_code == status
        commands = output.partition("In another terminal:\n")[2]
        commands += "quorate diff -f plan.yaml; kubectl auth whoami --kubeconfig webhook.kubeconfig"
        env = {"HOME": str(tmp_path), "PATH": os.environ["PATH"]}
        assert "system:serviceaccount:quorate:quorate-kube" in run_script(commands, env, tmp_path)
        os.killpg(script.pid, signal.SIGINT)


def test_a_job_that_loses_its_checkpoint_fails_the_story(tmp_path):
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    for name in ("scripts", "Cargo.lock"):
        (tmp_path / name).symlink_to(ROOT / name)
    job = tmp_path / "examples/gpu-pool/train.sh"
    job.write_text(job.read_text().replace('step=$(<"$name.checkpoint")', ""))
    with started(tmp_path, job.with_name("run.sh"), code=1) as script:
        read_until(script, "the output lacks: from step")


def test_a_cancelled_job_saves_its_work_and_is_not_requeued(node, tmp_path):
    node.run("apply", "-f", EXAMPLE / "plan.yaml")
    command = [EXAMPLE / "submit.sh", "pool/vision:concurrent_gpus=1", "--", EXAMPLE / "train.sh", "sweep"]
    with started(tmp_path, *command, code=130, **node.env) as script:
        read_until(script, "sweep starts")
        os.killpg(script.pid, signal.SIGINT)
    assert (tmp_path / "sweep.checkpoint").exists()
    assert node.json("hold", "list")["holds"] == []


def test_ctrl_c_stops_the_newest_service_first_and_kills_a_stubborn_one(tmp_path):
    commands = """
        start_ledger
        serve stubborn bash -c 'trap "" TERM; sleep infinity & echo ready; wait'
        wait_for stubborn grep ready stubborn.log
        serve newest sleep infinity
        stop_seconds=1
        kill() { [[ $1 == -* ]] || echo "stopping ${services[$1]}"; builtin kill "$@"; }
        echo started
        wait_for Ctrl-C false
    """
    with started(tmp_path, *story(commands), code=130) as script:
        read_until(script, "started")
        os.killpg(script.pid, signal.SIGINT)
        script.wait(PATIENCE)
        assert re.findall(r"stopping (\w+)", script.stdout.read()) == ["newest", "stubborn", "ledger"]


def test_a_crashed_service_ends_the_example_and_leaves_no_child(tmp_path):
    commands = "start_ledger; serve proxy bash -c 'sleep infinity & echo out of memory'; keep_running"
    with started(tmp_path, *story(commands), code=1) as script:
        read_until(script, "(?s)proxy has ended.*out of memory")


@pytest.mark.parametrize("is_given", [False, True])
def test_a_cached_program_is_rebuilt_unless_it_was_given(is_given, tmp_path):
    cached = tmp_path / "debug/quorate"
    cached.parent.mkdir()
    cached.symlink_to(PROGRAM)
    *shell, commands = story("build_quick() { echo built; }; start_ledger")
    hide_installed = 'command() { [[ $2 != quorate ]] && builtin command "$@"; }\n'
    variables = {"CARGO_TARGET_DIR": str(tmp_path), "QUORATE_BIN": str(cached) if is_given else ""}
    with started(tmp_path, *shell, hide_installed + commands, **variables) as script:
        assert script.stdout.read() == ("" if is_given else "built\n")


def test_help_and_bad_input():
    assert "[--kubernetes] [--keep]" in execute(["env", "-C", EXAMPLE, "./run.sh", "--help"], os.environ).stdout
    assert "unknown argument: --slurm" in execute([RUN, "--slurm"], os.environ, code=2).stderr
    assert "is not a program" in execute([RUN], os.environ | {"QUORATE_BIN": str(EXAMPLE)}, code=1).stderr

"""schemathesis finds no 5xx, and no answer that differs from the OpenAPI document."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from furnishing import furnish
from harness import PROGRAM, call, eventually, running

HERE = Path(__file__).parent

CHECKS = [
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
]

EXCLUDED = {
    # Their answers never end.
    "Watch",
    "Live",
    # The node would connect to generated addresses.
    "AddNode",
    "MoveNode",
}

# These are tested, but cannot succeed on a new cluster of one node, with authentication and without a provider.
NEVER_SUCCEED = {"Initialize", "RemoveNode", "InitAuth", "ExchangeCode", "GetStatement"}

if os.environ.get("QUORATE_HTTP_FULL"):
    EFFORT = ["--phases=coverage,fuzzing", "--max-examples=15"]
else:
    EFFORT = ["--phases=fuzzing", "--max-examples=5"]
SEED = os.environ.get("QUORATE_HTTP_SEED", "1")


@pytest.fixture
def url(tmp_path):
    log = tmp_path / "node.log"
    listen = ["--client-listen", "127.0.0.1:0", "--http-listen", "127.0.0.1:0"]

    def announced():
        found = re.search(r"^Dashboard: (http://\S+)/$", log.read_text(), re.MULTILINE)
        assert found, log.read_text()
        call("GET", f"{found[1]}/ready")
        return found[1]

    with running([PROGRAM, "dev", "--data-dir", tmp_path / "data", *listen], log):
        yield eventually(announced)
        print(log.read_text()[-4_000:])


def test_answers_conform_to_the_document(url, tmp_path, capsys):
    # So that the routes of keys and grants succeed, and no generated request closes the node.
    call("POST", f"{url}/api/v1/auth/init", {"keep_open": True})
    furnish(url, "acme")
    paths = call("GET", f"{url}/openapi.json").json()["paths"]
    operations = {operation["operationId"] for path in paths.values() for operation in path.values()}
    assert EXCLUDED <= operations, "an excluded operation was renamed"

    answers = tmp_path / "answers"
    command = [
        *(sys.executable, "-m", "schemathesis.cli", f"--config-file={HERE}/schemathesis.toml"),
        *("run", f"{url}/openapi.json", *EFFORT, f"--seed={SEED}"),
        f"--checks={','.join(CHECKS)}",
        *(f"--exclude-operation-id={name}" for name in EXCLUDED),
    ]
    hooks = {"SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": str(HERE), "PYTHONHASHSEED": "0"}
    env = os.environ | hooks | {"QUORATE_URL": url, "QUORATE_ANSWERS": str(answers), "QUORATE_HTTP_SEED": SEED}
    code = subprocess.run(command, cwd=tmp_path, env=env, check=False).returncode
    assert code == 0, "see the output of schemathesis"

    answered = [line.split() for line in answers.read_text().splitlines()]
    successes = [name for name, status in answered if status.startswith("2")]
    tested = operations - EXCLUDED
    with capsys.disabled():
        reached = f"{len(set(successes))} of {len(tested)} operations"
        print(f"\nschemathesis, seed {SEED}: {len(answered)} requests, {len(successes)} with a 2xx, from {reached}")
    assert {name for name, _ in answered} == tested
    assert tested - set(successes) <= NEVER_SUCCEED, "furnishing.py needs a valid request for these"
    assert {status for _, status in answered} >= {"200", "201", "202", "400", "409", "423", "429"}

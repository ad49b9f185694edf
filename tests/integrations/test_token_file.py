"""`--token-file`, and with it the token file of the Rust client."""

from collections.abc import Callable
from pathlib import Path

import pytest
from harness import PATIENCE, PROGRAM, eventually, running
from nodes import Nodes


@pytest.fixture
def acme(closed: Callable[[str], Nodes]) -> Nodes:
    return closed("")


@pytest.fixture
def path(acme: Nodes, tmp_path: Path) -> Path:
    """Has the token of the key `first`."""
    (tmp_path / "token").write_text(key(acme, "first") + "\n")
    return tmp_path / "token"


def key(node: Nodes, name: str) -> str:
    return node.json("auth", "key", "create", name, "--role", "admin", "--scope", "/")["token"]


def command(node: Nodes, path: Path, *arguments: str) -> list[str]:
    home = f"HOME={node.directory}"
    return ["env", "-i", home, PROGRAM, f"--endpoints={node.endpoints}", f"--token-file={path}", *arguments]


def test_a_job_outlives_its_first_token(acme: Nodes, path: Path) -> None:
    def has_renewed(principal: str, more_than: int = 0) -> int:
        count = acme.run("events", "list", "--principal", principal).stdout.count("renewed")
        assert count > more_than
        return count

    acme.run("quota", "set", "acme", "vcpus", "1")
    run = command(acme, path, "run", "acme:vcpus=1", "--ttl=8s", "--", "/bin/sleep", "600")
    with running(run, path.with_name("run.log")) as job:
        eventually(has_renewed, "first")
        path.write_text(key(acme, "second"))
        acme.run("auth", "key", "revoke", "first")
        eventually(has_renewed, "second")
        path.write_text("")
        eventually(has_renewed, "second", has_renewed("second"))
        job.terminate()
        job.wait(PATIENCE)
    assert "released" in acme.run("events", "list", "--principal", "second").stdout


def test_a_watch_resumes_with_the_new_token_until_that_ends(acme: Nodes, path: Path) -> None:
    log = path.with_name("events.log")

    def shows(scope: str) -> None:
        assert sum(scope in line for line in log.read_text().splitlines()) == 1

    acme.run("scope", "create", "before")
    with running(command(acme, path, "events", "tail", "--from", "1"), log) as follower:
        eventually(shows, "before")
        path.write_text(key(acme, "second"))
        acme.run("auth", "key", "revoke", "first")
        acme.run("scope", "create", "after")
        eventually(shows, "after")
        shows("before")
        acme.run("auth", "key", "revoke", "second")
        assert follower.wait(PATIENCE) == 6


def test_a_flag_wins_over_a_variable_and_that_over_a_context(acme: Nodes, path: Path) -> None:
    def principal(*flags: str | Path) -> str:
        return acme.json("auth", "whoami", *flags)["principal"]

    assert principal("--token-file", path) == "first"
    acme.run("context", "set", "test")
    acme.run("context", "set", "test", "--token-file", path)
    assert principal() == "admin"
    acme.env["QUORATE_TOKEN_FILE"] = str(path)
    assert principal() == "admin"
    assert "not both" in acme.run("auth", "whoami", "--token=x", "--token-file", path, code=2).stderr
    admin = acme.env.pop("QUORATE_TOKEN")
    assert (principal(), principal("--token", admin)) == ("first", "admin")
    acme.env["QUORATE_TOKEN_FILE"] = ""
    assert principal() == "first"


def test_a_pipe_will_do_and_an_unusable_file_is_a_usage_error(acme: Nodes, path: Path) -> None:
    acme.run("auth", "whoami", "--token-file=/dev/stdin", stdin=path.read_text())
    for text, problem in ("", "empty"), ("two secrets", "characters"), ("secret" * 20_000, "longer"):
        path.write_text(text)
        told = acme.run("auth", "whoami", "--token-file", path, code=2).stderr
        assert problem in told
        assert "secret" not in told
    path.unlink()
    assert "No such file" in acme.run("auth", "whoami", "--token-file", path, code=2).stderr


def test_a_new_token_is_saved_and_never_lost(acme: Nodes, tmp_path: Path) -> None:
    file = tmp_path / "ci.token"
    create = ("auth", "key", "create", "--role", "consumer", "--scope", "acme", "--save-token")
    acme.run(*create, file, "ci", "--preview")
    assert not file.exists()
    assert "qrt_" not in acme.run(*create, file, "ci").stdout
    assert file.stat().st_mode & 0o777 == 0o600
    first = file.read_text()

    assert "already exists" in acme.run(*create, file, "other", code=2).stderr
    assert "has the token of ci" in acme.run("auth", "key", "rotate", "admin", "--save-token", file, code=2).stderr
    assert file.read_text() == first
    acme.run("auth", "key", "rotate", "ci", "--save-token", file)
    assert file.read_text() != first
    assert acme.json("--token-file", file, "auth", "whoami")["principal"] == "ci"

    printed = acme.run(*create, tmp_path / "missing" / "other.token", "other", code=1).stdout.split()[-1]
    assert acme.json("--token", printed, "auth", "whoami")["principal"] == "other"

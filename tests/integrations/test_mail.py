"""The e-mail channel against Mailpit, with recipients that it refuses."""

import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from harness import TOOLS, call, eventually, running
from nodes import free_address, listening, start_nodes


class Mail:
    """Mailpit takes mail for the addresses that begin with "ok"."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory, self.stack = directory, stack

    def start(self, names: list[str], keys: str = "", *flags: str) -> None:
        smtp, self.web, log = free_address(self.stack), free_address(self.stack), self.directory / "mailpit.log"
        command = [TOOLS / "mailpit", f"--smtp={smtp}", f"--listen={self.web}", f"--database={self.directory}/mail.db"]
        command += ["--disable-version-check", "--smtp-disable-rdns", "--smtp-allowed-recipients=^ok", *flags]
        eventually(listening, smtp, self.stack.enter_context(running(command, log)), log)
        config = (
            f"[[channels]]\nname = 'mail'\nkind = 'email'\nserver = '{smtp}'\ntls = 'off'\nretry_ms = 10\n"
            f"from = 'quorate@mail_relay'\nto = {[f'{name}@example.com' for name in names]}\n{keys}"
        )
        self.node = self.stack.enter_context(start_nodes(self.directory / "node", config=config))
        self.node.run("scope", "create", "acme")
        self.node.run("alert", "put", "full", "--scope=acme", "--channel=mail")

    def send(self) -> None:
        self.node.run("alert", "test", "full", "--scope=acme", "--wait=1s", code=None)

    def received(self, count: int) -> list[str]:
        """The header Received of each mail, which has the greeting and the first recipient."""
        mails = call("GET", f"http://{self.web}/api/v1/messages").json()["messages"]
        assert len(mails) == count
        urls = [f"http://{self.web}/api/v1/message/{mail['ID']}/headers" for mail in mails]
        return [call("GET", url).json()["Received"][0] for url in urls]

    def has_status(self, **expected: Any) -> None:
        (channel,) = call("GET", f"{self.node.api}/alerts/channels").json()["channels"]
        assert {key: channel[key] for key in expected} == expected


@pytest.fixture
def mail(tmp_path: Path) -> Iterator[Mail]:
    with ExitStack() as stack:
        yield Mail(tmp_path, stack)


@pytest.mark.gate
def test_a_dead_mailbox_is_named_and_stops_no_other(mail: Mail) -> None:
    mail.start(["gone", "ok"])
    mail.send()
    mail.send()
    problem = "did not deliver to gone@example.com (SMTP 550)"
    eventually(lambda: mail.has_status(undelivered=0, last_error=problem))
    assert eventually(mail.received, 2)[0].startswith(f"from {socket.gethostname()} ")
    assert problem in mail.node.json("cluster", "status", code=None)["nodes"][0]["problem"]


def test_mail_that_reaches_nobody_stays_in_the_backlog(mail: Mail) -> None:
    mail.start(["gone"])
    mail.send()
    problem = "every recipient is refused: gone@example.com (SMTP 550)"
    eventually(lambda: mail.has_status(undelivered=1, breaker="open", last_error=problem))


def test_only_deferred_recipients_are_retried(mail: Mail) -> None:
    mail.start(["ok1", "ok2", "ok3"], "hello_name = 'q1.example.com'", "--smtp-max-recipients=1")
    mail.send()
    for number, header in zip([3, 2, 1], eventually(mail.received, 3), strict=True):
        assert header.startswith("from q1.example.com ")
        assert f"<ok{number}@" in header
    eventually(lambda: mail.has_status(undelivered=0, last_error=""))


def test_a_scope_gets_its_own_mail_within_the_allowed_domains(mail: Mail) -> None:
    mail.start(["ok-ops"], "to_label = 'email'\nto_domains = ['Example.com']")
    run = mail.node.run
    # By scope: its label, and who gets its mail. The closed mailbox must not stop the mail behind it.
    users = {
        "gone": ("gone@example.com", None),
        "ada": ("ok-ada@example.com", "ok-ada@example.com"),
        "ok-bob@example.com": (None, "ok-bob@example.com"),
        "eve": ("ok-eve@example.com.example.org", "ok-ops@example.com"),
        "routed": ("ok%example.org@example.com", "ok-ops@example.com"),
        "nameless": (None, "ok-ops@example.com"),
    }
    for name, (label, _) in users.items():
        run("scope", "create", f"acme/{name}", *([f"--label=email={label}"] if label else []))
        run("quota", "set", f"acme/{name}", "api_calls", "10")
        run("consume", f"acme/{name}:api_calls=9")

    def recipients() -> dict[str, list[str]]:
        mails = call("GET", f"http://{mail.web}/api/v1/messages").json()["messages"]
        assert len(mails) == len(users) - 1
        return {name: [to["Address"] for it in mails if f"acme/{name} " in it["Subject"] for to in it["To"]] for name in users}

    assert eventually(recipients) == {name: [to] if to else [] for name, (_, to) in users.items()}
    eventually(lambda: mail.has_status(undelivered=0))

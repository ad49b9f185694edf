import socket
import traceback
from concurrent.futures import ThreadPoolExecutor

import pytest

from quorate import CircuitBreaker, Client, Fault, Line, Rejected


@pytest.mark.parametrize("amount", [0.1, True, None])
def test_an_inexact_amount_is_refused(amount):
    with pytest.raises(TypeError, match="not exact"):
        Line("acme", "vcpus", amount)


@pytest.mark.parametrize("endpoints", ["", "{0}/path", "https://{0},http://{0}"])
def test_a_bad_endpoint_is_refused(node, endpoints):
    with pytest.raises(ValueError, match="endpoint"):
        Client(endpoints.format(node.address))


def test_a_misspelt_option_is_refused(node):
    with pytest.raises(TypeError, match="ca_cert"):
        Client(node.address, ca_cert="ca.pem")


@pytest.mark.parametrize(("token", "error"), [("qrt_secret", Rejected), ("qrt_\nsecret", ValueError)])
def test_no_token_is_shown(cluster, token, error):
    with Client(cluster.urls, ca=cluster.options["ca"], token=token) as client, pytest.raises(error) as raised:
        client.usage("acme", "vcpus")
    assert "secret" not in repr((client, vars(client), vars(raised.value), traceback.format_exception(raised.value)))


# 0.0.0.0 is no loopback address, but a connection to it arrives at one.
@pytest.mark.parametrize(
    ("host", "option", "is_tls"),
    [
        ("0.0.0.0", "token", True),
        ("0.0.0.0", "token_file", True),
        ("0.0.0.0", None, False),
        ("http://0.0.0.0", "token", False),
        ("127.0.0.1", "token", False),
        ("localhost", "token", False),
    ],
)
def test_a_token_needs_tls_beyond_loopback_unless_the_endpoint_says_http(tmp_path, host, option, is_tls):
    (tmp_path / "token").write_text("qrt_secret")
    options = {option: {"token": "qrt_secret", "token_file": tmp_path / "token"}[option]} if option else {}
    with ThreadPoolExecutor(1) as pool, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        with Client(f"{host}:{listener.getsockname()[1]}", timeout=30, **options) as client:
            pool.submit(client.usage, "acme", "vcpus")
            with listener.accept()[0] as connection:
                assert connection.recv(2, socket.MSG_WAITALL) == (b"\x16\x03" if is_tls else b"PR")


def test_an_untrusted_certificate_does_not_fail_open(cluster):
    client = Client(cluster.urls, timeout=1.5, breaker=CircuitBreaker(threshold=1, fail_open=True))
    with client, pytest.raises(Fault) as raised, client.hold(Line("acme", "vcpus", 1)):
        pytest.fail("it failed open")
    assert (raised.value.reason, client.breaker.state) == ("TLS", "closed")


def test_a_token_callback_and_an_actor_reach_the_ledger(cluster):
    scope = cluster.scope(vcpus=1)
    client = Client(cluster.urls, ca=cluster.options["ca"], token=lambda: cluster.options["token"], actor="José")
    with client, client.watch(scope=scope) as watch:
        client.reserve(Line(scope, "vcpus", 1))
        event = watch.next(30)
    assert (event.principal, event.actor) == ("admin", "José")

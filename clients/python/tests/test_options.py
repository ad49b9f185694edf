import traceback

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

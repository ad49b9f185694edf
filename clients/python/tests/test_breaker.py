import pytest

from quorate import CircuitBreaker, Denied, Fault

OUTAGE = Fault("down", is_outage=True)


def fail(breaker, error):
    with pytest.raises(type(error)) as raised, breaker.guard():
        raise error
    return raised.value


def test_only_outages_in_a_row_open_it():
    breaker = CircuitBreaker(threshold=2, clock=lambda: 0)
    for error in (OUTAGE, Denied("full"), OUTAGE, OUTAGE):
        assert fail(breaker, error) is error
    assert fail(breaker, OUTAGE).reason == "CIRCUIT_OPEN"


@pytest.mark.parametrize("first_probe", [OUTAGE, KeyboardInterrupt()])
def test_one_probe_passes_per_cooldown_until_one_succeeds(first_probe):
    now = 0
    breaker = CircuitBreaker(threshold=1, cooldown=5, clock=lambda: now)
    fail(breaker, OUTAGE)
    now = 5
    assert fail(breaker, first_probe) is first_probe
    assert breaker.state == "open"
    now = 10
    with breaker.guard():
        assert fail(breaker, OUTAGE).reason == "CIRCUIT_OPEN"
    assert breaker.state == "closed"

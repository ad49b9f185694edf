from quorate._balance import BACKOFF_SECONDS, MAX_AMOUNT, MIN_SPENDS, Balance, Close, Grant, Open, Report

TTL = 4


def spend(balance: Balance, times: int, now: float = 0) -> int:
    taken = 0
    for _ in range(times):
        balance.count_demand(1, now)
        taken += balance.take(1, now)
    return taken


def leased(ttl: float = TTL) -> Balance:
    balance = Balance(TTL)
    assert spend(balance, 100) == 0
    assert balance.next(0) == Open(100)
    balance.granted(100, Grant(7, 100, ttl, sent_at=0), 0)
    return balance


def test_rare_spends_get_no_lease() -> None:
    balance = Balance(TTL)
    for second in range(10):
        spend(balance, MIN_SPENDS - 1, second)
        assert balance.next(second) is None


def test_no_more_is_asked_than_a_request_may_name() -> None:
    balance = Balance(TTL)
    for _ in range(MIN_SPENDS):
        balance.count_demand(MAX_AMOUNT, 0)
    assert balance.next(0) == Open(MAX_AMOUNT)


def test_a_lease_is_refilled_at_half_and_spent_meanwhile_up_to_its_total() -> None:
    balance = leased()
    spend(balance, 49)
    assert (balance.next(0), balance.due_at) == (None, 2)
    spend(balance, 1)
    assert balance.next(0) == Report(7, used=50, top_up=100)
    assert spend(balance, 60) == 50
    balance.granted(100, Grant(7, 200, TTL, sent_at=0), 0)
    assert spend(balance, 300) == 100
    assert balance.close() == Close(7, used=200)


def test_the_deadline_counts_from_the_sending() -> None:
    balance = leased()
    balance.granted(0, Grant(7, 100, TTL, sent_at=0), 3.5)
    assert spend(balance, 1, 3.5) == 0
    assert balance.next(3.5) == Close(7, used=0)


def test_a_lease_in_use_is_renewed_and_an_idle_one_closed() -> None:
    balance = leased()
    spend(balance, 3)
    assert balance.next(2) == Report(7, used=3, top_up=0)
    balance.granted(0, Grant(7, 100, TTL, sent_at=2), 2)
    assert balance.next(4) == Close(7, used=3)


def test_a_lease_that_a_boundary_cuts_short_is_closed_before_it() -> None:
    balance = leased(ttl=3)
    spend(balance, 3)
    assert (balance.next(2), balance.due_at) == (None, 2.5)
    assert balance.next(2.5) == Close(7, used=3)


def test_near_the_end_of_the_budget_no_more_is_asked_for_a_while() -> None:
    balance = leased()
    spend(balance, 100)
    assert balance.next(0) == Report(7, used=100, top_up=200)
    balance.granted(200, Grant(7, 102, TTL, sent_at=0), 0)
    assert spend(balance, 5) == 2
    assert balance.next(0) is None
    assert balance.next(BACKOFF_SECONDS) == Report(7, used=102, top_up=205)

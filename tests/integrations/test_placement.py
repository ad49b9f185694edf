"""Placement, held against what Reserve decides."""

import json
from decimal import Decimal
from pathlib import Path
from typing import Any

import requests
from guide import blocks, run_guide
from harness import PATIENCE
from nodes import Nodes


def prepare(node: Nodes, scopes: str, commands: str = "") -> None:
    creations = [{"create_scope": {"path": path}} for path in scopes.split()]
    assert post(node, "batch", commands=creations, atomic=True).ok
    for command in commands.strip().splitlines():
        node.run(*command.split())


def post(node: Nodes, route: str, **body: Any) -> requests.Response:
    token = node.env.get("QUORATE_TOKEN")
    headers = {"authorization": f"Bearer {token}"} if token else {}
    return requests.post(f"{node.api}/{route}", json=body, headers=headers, timeout=PATIENCE)


def lines(amounts: dict[str, str], times: int = 1, **more: str) -> list[dict[str, str]]:
    return [{"resource": name, "amount": str(Decimal(amount) * times), **more} for name, amount in amounts.items()]


def place(node: Nodes, scopes: list[str], amounts: dict[str, str], **options: Any) -> list[Any]:
    answer = post(node, "placements/check", scopes=scopes, lines=lines(amounts), **options)
    assert answer.ok, answer.text
    candidates = answer.json()["candidates"]
    assert [candidate["scope"] for candidate in candidates] == scopes
    return list(candidates)


def digest(node: Nodes) -> tuple[int, str]:
    status = node.json("cluster", "status", "--digest")["nodes"][0]
    assert status["digest"]
    return status["revision"], status["digest"]


def assert_agreement(node: Nodes, expected: dict[str, int | str], amounts: dict[str, str], **options: Any) -> None:
    """`expected` has each scope's count or reason. Reserve's dry run must grant that count, and not one more."""
    before = digest(node)
    candidates = place(node, list(expected), amounts, **options)
    assert digest(node) == before
    assert {it["scope"]: it["count"] if it["fits"] else it["reason"] for it in candidates} == expected
    for candidate in candidates:
        scope, count = candidate["scope"], candidate["count"]
        assert not candidate["count_is_lower_bound"]
        assert post(node, "holds/check", lines=lines(amounts, count, scope=scope), **options).ok == candidate["fits"]
        refusal = post(node, "holds/check", lines=lines(amounts, count + 1, scope=scope), **options).json()
        assert refusal["reason"] == (candidate.get("reason") or "DENIED")


def test_the_guide_prints_what_it_shows(node: Nodes, tmp_path: Path) -> None:
    output = run_guide("docs/integrations/placement.md", node.env, tmp_path, replace={"127.0.0.1:7301": node.http[1]})
    assert blocks("docs/integrations/placement.md", "output")[0] in output
    assert [candidate["count"] for candidate in json.loads(output.splitlines()[-1])["candidates"]] == [0, 7]


def test_limits_locks_and_rates_count_as_for_reserve(node: Nodes) -> None:
    prepare(
        node,
        "a a/free a/small a/full a/locked a/burst a/warn a/brief bare",
        """
        quota set a vcpus 40
        quota set a api_calls 1000 --period month
        quota set a/small vcpus 7.4 --soft 1
        quota set a/small api_calls 100 --rate 35/24h
        quota set a/full vcpus 6
        reserve a/full:vcpus=5
        quota set a/locked vcpus 9
        quota lock a/locked vcpus --reason audit
        quota set a/burst vcpus 5 --burst 10 --max-burst 1h
        quota set a/warn vcpus 1 --enforcement warn
        quota set a/brief vcpus 9 --max-ttl 1m
        """,
    )
    counts = {"a/free": 14, "a/small": 2, "a/burst": 4, "a/warn": 14}
    reasons = {"a/full": "DENIED", "a/locked": "LOCKED", "a/brief": "TTL_TOO_LONG", "bare": "UNKNOWN_QUOTA"}
    assert_agreement(node, {**counts, **reasons, "gone": "UNKNOWN_SCOPE"}, {"vcpus": "2.5"}, ttl="1h")
    assert_agreement(node, {"a/free": 35, "a/small": 3}, {"vcpus": "1", "api_calls": "10"}, commit=True)
    small, full = node.json("place", "vcpus=2500m", "--max-lag", "1m", "--among", "a/small", "a/full")["candidates"]
    assert (small["count"], small["available"]) == (2, lines({"vcpus": "7.4"}))
    assert small["explanation"].startswith("warning: a/small")
    assert full["available"] == lines({"vcpus": "1"})
    assert node.run("place", "vcpus=1", "--best", "--among", "a/small", "a/warn", "a/free").stdout == "a/warn\n"
    assert node.run("place", "vcpus=99", "--best", "--among", "a/small", code=3).stdout == ""


def test_bookings_and_prices_lower_the_count(node: Nodes) -> None:
    prepare(
        node,
        "booked priced",
        """
        quota set booked vcpus 100
        booking create booked:vcpus=30 --from +1d --until +2d
        booking create booked:vcpus=80 --from +3d --until +4d
        quota set priced api_calls unlimited
        quota set priced cost_usd 10
        price set api_calls 0.003 --scope priced
        """,
    )
    for ttl, count in (("1h", 33), ("36h", 23), ("100h", 6)):
        assert_agreement(node, {"booked": count}, {"vcpus": "3"}, ttl=ttl)
    assert_agreement(node, {"booked": "DENIED"}, {"vcpus": "21"})
    assert_agreement(node, {"priced": 476}, {"api_calls": "7"})


def test_each_of_a_thousand_scopes_that_a_rule_would_create_is_judged_alone(node: Nodes) -> None:
    prepare(node, "a", "scope update a --default-template free --auto-create 1")
    before = digest(node)
    candidates = place(node, [f"a/user-{number}" for number in range(1000)], {"vcpus": "1"})
    assert digest(node) == before
    (count,) = {candidate["count"] for candidate in candidates}
    node.run("reserve", f"a/user-7:vcpus={count}")
    assert_agreement(node, {"a/user-7": "DENIED", "a/user-8": "AUTO_CREATE_LIMIT"}, {"vcpus": "1"})


def test_a_tenant_learns_nothing_of_other_scopes_or_of_the_figures_above(node: Nodes) -> None:
    prepare(
        node,
        "org org/own org/other",
        """
        quota set org vcpus 977
        quota set org/own vcpus 500
        reserve org/other:vcpus=864
        price set api_calls 0.1
        """,
    )
    node.env["QUORATE_TOKEN"] = node.json("auth", "init")["token"]
    key = node.json("auth", "key", "create", "own", "--role", "viewer", "--scope", "org/own")
    node.env["QUORATE_TOKEN"] = key["token"]
    own, other, missing = place(node, ["org/own", "org/other", "org/missing"], {"vcpus": "1"})
    assert (own["count"], own["available"]) == (500, lines({"vcpus": "500"}))
    assert json.dumps(other).replace("org/other", "org/missing") == json.dumps(missing)
    (denied,) = place(node, ["org/own"], {"vcpus": "200"})
    assert denied["reason"] == "DENIED"
    assert [figure for figure in ("977", "864", "113", "87") if figure in json.dumps(denied)] == []


def test_a_bad_request_fails_as_a_whole_and_says_why(node: Nodes) -> None:
    prepare(node, "a", "quota set a vcpus 4")
    one = lines({"vcpus": "1"})
    for change, status, words in (
        ({"scopes": []}, 400, "1 to 1000"),
        ({"scopes": ["a"] * 1001}, 400, "1 to 1000"),
        ({"scopes": ["a"] * 1000, "lines": one * 9}, 400, "8000"),
        ({"scopes": ["a", "a//b"]}, 400, "scopes[1]"),
        ({"scopes": ["b", "c"]}, 404, "UNKNOWN_SCOPE"),
        ({"lines": []}, 400, "lines"),
        ({"lines": one * 2}, 400, "twice"),
        ({"lines": lines({"vcpus": "0"})}, 400, "zero"),
        ({"lines": lines({"vcpus": "0.00001"})}, 400, "decimals"),
        ({"lines": lines({"nothing": "1"})}, 404, "UNKNOWN_RESOURCE"),
        ({"ttl": "1h", "commit": True}, 400, "does not expire"),
        ({"read": {"at_revision": 1}}, 400, "past"),
    ):
        answer = post(node, "placements/check", **{"scopes": ["a"], "lines": one, **change})
        assert (answer.status_code, words in answer.text) == (status, True), answer.text


def test_the_survivors_of_a_leader_count_what_it_granted(cluster: Nodes) -> None:
    prepare(cluster, "a", "quota set a vcpus 9\nreserve a:vcpus=4")
    cluster.kill_leader()
    assert cluster.json("place", "vcpus=1", "--among", "a")["candidates"][0]["count"] == 5

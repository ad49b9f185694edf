"""Runs the shared scenarios with both clients. The short tests run only the first scenario."""

import asyncio
import inspect
import json
from concurrent.futures import Future
from contextlib import AsyncExitStack
from decimal import Decimal
from pathlib import Path

import pytest

from quorate import AsyncClient, CircuitBreaker, Client, Fault, HoldLost, Line, OutcomeUnknown, Rejected, rpc, v1

SCENARIOS = json.loads((Path(__file__).parents[2] / "conformance/scenarios.json").read_text())
ERRORS = {"rejection": Rejected, "fault": Fault, "unknown": OutcomeUnknown}
PATIENCE_SECONDS = 30


async def result(value):
    return await value if inspect.isawaitable(value) else value


async def enter(stack, manager):
    if hasattr(manager, "__enter__"):
        return await asyncio.to_thread(stack.enter_context, manager)
    return await stack.enter_async_context(manager)


class Runner:
    def __init__(self, cluster, kind, scenario, stack):
        self.cluster, self.kind, self.stack = cluster, kind, stack
        self.leader = cluster.execute("restart")["leader"]
        self.scope = cluster.scope(**scenario["quotas"])
        for team, quotas in scenario.get("teams", {}).items():
            for resource, limit in quotas.items():
                cluster.execute(f"quota {self.scope}/{team} {resource} {limit}")
        self.admin = AsyncClient(cluster.urls, **cluster.options)
        stack.push_async_exit(self.admin)
        self.entries, self.notices = {}, {}
        self.ids, self.holds, self.revision = {}, {}, 0

    async def run(self, step):
        action = getattr(self, f"do_{step['do']}")
        if error := step.get("error"):
            with pytest.raises(ERRORS[error["type"]]) as raised:
                await action(step)
            assert raised.value.reason == error.get("reason", raised.value.reason)
            assert error.get("contains", "") in str(raised.value)
            for name, value in error.get("blocking", {}).items():
                assert str(getattr(raised.value.blocking[0], name)) == value
            return
        actual = await action(step)
        for name, value in step.get("expect", {}).items():
            assert actual[name] == (Decimal(value) if step["do"] == "usage" else value), step

    def scope_of(self, step: dict) -> str:
        return f"{self.scope}/{step['team']}" if "team" in step else self.scope

    def lines(self, step):
        return [
            Line(self.scope_of(step), resource, Decimal(amount)) for resource, amount in step.get("lines", {}).items()
        ]

    async def do_client(self, step):
        options = dict(self.cluster.options)
        if "token" in step:
            options["token"] = step["token"]
        if "consumer" in step:
            options["token"] = self.cluster.execute(f"consumer {self.scope_of(step)}")["token"]
        if "timeout_ms" in step:
            options["timeout"] = step["timeout_ms"] / 1000
        if breaker := step.get("breaker"):
            options["breaker"] = CircuitBreaker(
                threshold=breaker["threshold"], cooldown=breaker["cooldown_ms"] / 1000, fail_open=breaker["fail_open"]
            )
        urls, first = self.cluster.urls, self.leader - 1
        self.client = await enter(self.stack, self.kind(urls[first:] + urls[:first], **options))

    async def do_cluster(self, step):
        answer = await asyncio.to_thread(self.cluster.execute, step["command"])
        self.leader = answer.get("leader", self.leader)

    async def do_reserve(self, step):
        ttl = step["ttl_ms"] / 1000 if "ttl_ms" in step else None
        key = self.scope + step["key"] if "key" in step else ""
        response = await result(self.client.reserve(*self.lines(step), ttl=ttl, key=key))
        self.ids[step.get("as")] = response.hold_id
        return {"replayed": response.replayed, "id": response.hold_id}

    async def do_consume(self, step):
        await result(self.client.consume(*self.lines(step)))

    async def do_commit(self, step):
        await result(self.client.commit(self.ids[step["hold"]], *self.lines(step)))

    async def do_release(self, step):
        await result(self.client.release(self.ids[step["hold"]], *self.lines(step)))

    async def do_renew(self, step):
        await result(self.client.renew(self.ids[step["hold"]], step["ttl_ms"] / 1000))

    async def do_usage(self, step):
        return vars(await result(self.client.usage(self.scope, step["resource"])))

    async def do_hold(self, step):
        block = await enter(self.stack, AsyncExitStack())
        terms = {name: step[name] for name in ("priority", "preemptible", "confirm_release") if name in step}
        terms |= {name: step[f"{name}_ms"] / 1000 for name in ("ttl", "wait") if f"{name}_ms" in step}
        key = self.scope + step["key"] if "key" in step else ""
        notice = self.notices[step.get("as")] = Future()
        hold = await enter(block, self.client.hold(*self.lines(step), key=key, on_notice=notice.set_result, **terms))
        self.ids[step.get("as")], self.holds[step.get("as")] = hold.id, (hold, block)
        return {"granted": hold.granted}

    async def do_enqueue(self, step: dict) -> None:
        now = (await self.admin.call(rpc.Query.ListQueue, v1.ListQueueRequest(scope=self.scope))).revision
        async with self.admin.watch(scope=self.scope, kinds=["queued"], from_revision=now + 1) as events:
            self.entries[step["as"]] = asyncio.create_task(self.do_hold(step))
            self.ids[step["as"]] = (await events.next(PATIENCE_SECONDS)).queued.hold_id

    async def do_join(self, step: dict) -> dict:
        return await asyncio.wait_for(self.entries[step["hold"]], PATIENCE_SECONDS)

    async def do_give_up(self, step: dict) -> None:
        self.entries[step["hold"]].cancel()
        with pytest.raises(asyncio.CancelledError):
            await self.do_join(step)

    async def do_state(self, step: dict) -> dict:
        hold = (await self.admin.call(rpc.Query.GetHold, v1.GetHoldRequest(hold_id=self.ids[step["hold"]]))).hold
        return {"state": v1.HoldState.Name(hold.state).removeprefix("HOLD_STATE_").lower(), "overdue": hold.overdue}

    async def do_notice(self, step: dict) -> dict:
        notice = await asyncio.wait_for(asyncio.wrap_future(self.notices[step["hold"]]), PATIENCE_SECONDS)
        hold = self.holds[step["hold"]][0]
        assert (notice, notice.hold_id) == (hold.notice, hold.id)
        return {"has_time": notice.remaining > 0, "lost": hold.lost is not None}

    async def do_leave(self, step):
        await self.holds[step["hold"]][1].aclose()

    async def do_lost(self, step):
        assert await result(self.holds[step["hold"]][0].wait_lost(PATIENCE_SECONDS))
        with pytest.raises(HoldLost):
            await self.do_leave(step)

    async def do_watch(self, step):
        subject = {"hold_id": self.ids[step["hold"]]} if "hold" in step else {"scope": self.scope}
        self.watch = await enter(self.stack, self.client.watch(**subject, kinds=step["kinds"], from_revision=1))

    async def do_events(self, step):
        kinds = []
        for _ in step["expect"]["kinds"]:
            event = await result(self.watch.next(PATIENCE_SECONDS))
            assert event.revision > self.revision
            self.revision = event.revision
            kinds.append(event.WhichOneof("body"))
        return {"kinds": kinds}

    async def do_load(self, step):
        command = asyncio.get_running_loop().run_in_executor(None, self.cluster.execute, step["command"])
        try:
            ids = {(await self.do_reserve(step))["id"] for _ in range(step["count"] - 1)}
        finally:
            await command
        # However the race went, one reservation meets the command's effect.
        ids.add((await self.do_reserve(step))["id"])
        assert len(ids) == step["count"]

    async def do_breaker(self, _):
        return {"state": self.client.breaker.state}


# A thread cannot be cancelled; test_queue.py interrupts the blocking client with a signal.
CASES = [
    pytest.param(kind, scenario, id=f"{scenario['name']}-{kind.__name__}", marks=pytest.mark.full if number else ())
    for number, scenario in enumerate(SCENARIOS)
    for kind in (Client, AsyncClient)
    if kind is AsyncClient or all(step["do"] != "give_up" for step in scenario["steps"])
]


@pytest.mark.parametrize(("kind", "scenario"), CASES)
def test_scenario(cluster, kind, scenario, caplog, run_async):
    async def run():
        async with AsyncExitStack() as stack:
            runner = Runner(cluster, kind, scenario, stack)
            for step in [{"do": "client"}, *scenario["steps"]]:
                for _ in range(step.get("times", 1)):
                    await runner.run(step)

    run_async(run())
    assert not caplog.records

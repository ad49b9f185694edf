import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Mode } from "@quorate/client/v1/command";
import { WaitEnd } from "@quorate/client/v1/events";
import { Outcome } from "@quorate/client/v1/ledger";
import { HoldState, Pricing } from "@quorate/client/v1/types";
import { failure, fakeNode } from "./fake-node.js";

const waiting = { holdId: 7n, revision: 7n, outcome: Outcome.WAITING };
const script = {
  getTime: [{ clusterVersion: 16, logTimeMs: 1000n }],
  reserve: [waiting],
  watch: [failure("RESOURCE_EXHAUSTED", "OVERLOADED")],
};
const stream = (body) => (call) =>
  call.write({ revision: 8n, item: { case: "events", value: { events: [{ revision: 8n, body }] } } });
const ids = (requests) => requests.map(({ holdId }) => holdId);

test("a wait of no time is refused", async (t) => {
  const { client } = await fakeNode(t, {});
  await assert.rejects(client.hold({ waitMs: 0 }), RangeError);
});

test("polling finds a grant and its notice, whose end no renewal outlasts", async (t) => {
  const getHold = [{ hold: { state: HoldState.WAITING } }, { hold: { state: HoldState.HELD, noticeEndsAtMs: 1100n } }];
  const { client, requests } = await fakeNode(t, { ...script, getHold });
  const notices = [];
  const hold = await client.hold({
    waitMs: 2 ** 32,
    preemptible: true,
    onNotice: ({ endsAtMs }) => notices.push(endsAtMs),
  });
  assert.deepEqual(ids(requests.renew), [7n]);
  await once(hold.signal, "abort");
  assert.deepEqual([notices, hold.signal.reason.message], [[1100n], "hold 7 is lost: it was preempted"]);
});

test("a hold that confirms its release is lost at the end of its run time", { timeout: 30_000 }, async (t) => {
  // The node never tells of the expiry, as if the client were cut off.
  for (const [endsAtMs, why] of [
    [1100n, "its run time ended"],
    [1200n, "it was preempted"],
  ]) {
    const getHold = [{ hold: { state: HoldState.HELD, noticeEndsAtMs: 1100n, endsAtMs } }];
    const { client } = await fakeNode(t, { ...script, getHold });
    const hold = await client.hold({ ttlMs: 3_600_000, waitMs: 60_000, preemptible: true, confirmRelease: true });
    await once(hold.signal, "abort");
    assert.equal(hold.signal.reason.message, `hold 7 is lost: ${why}`);
  }
});

test("polling finds an alternative, and a withdrawn notice does not end the hold", async (t) => {
  const held = (noticeEndsAtMs) => ({ hold: { state: HoldState.HELD, alternative: 1, noticeEndsAtMs } });
  const getHold = [held(3_600_000n), held(0n), held(1001n)];
  const { client, requests } = await fakeNode(t, { ...script, watch: [failure("UNIMPLEMENTED")], getHold });
  const hold = await client.hold({ ttlMs: 3_600_000, waitMs: 60_000, preemptible: true });
  await once(hold.signal, "abort");
  assert.deepEqual([hold.alternative, hold.notice.endsAtMs, requests.renew.length], [1, 1001n, 2]);
});

test("a waiter that is rejected says why", async (t) => {
  const rejection = { reason: { case: "preconditionFailed", value: { violations: ["no price"] } } };
  const watch = [stream({ case: "dequeued", value: { cause: WaitEnd.REJECTED, rejection } })];
  const { client, requests } = await fakeNode(t, { ...script, watch });
  await assert.rejects(client.hold({ waitMs: 60_000 }), { reason: "WAIT_REJECTED", message: /no price$/ });
  assert.deepEqual([requests.watch[0].start.value, requests.release], [8n, []]);
});

const overdraft = { mode: Mode.OVERDRAFT, waitMs: 60_000 };
const polled = { ...script, getTime: [{ clusterVersion: 17 }], watch: [failure("UNIMPLEMENTED")] };

for (const [source, answer] of Object.entries({ polling: waiting, "a replay": { holdId: 7n, replayed: true } })) {
  test(`the terms of an overdraft are read from its hold after ${source}`, async (t) => {
    const terms = { covered: { cost_usd: "1" }, pricing: Pricing.REPORTED_COST };
    const lines = [{ resource: "cost_usd", held: "5.5" }];
    const getHold = [{ hold: { state: HoldState.HELD, overdraft: terms, lines } }];
    const { client } = await fakeNode(t, { ...polled, reserve: [answer], getHold });
    const { covered, pricing, heldCost } = await client.hold(overdraft);
    assert.deepEqual({ covered, pricing, heldCost }, { ...terms, heldCost: "5.5" });
  });
}

test("a dry run finds the denial of a polled overdraft", async (t) => {
  const check = [failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true })];
  const { client, requests } = await fakeNode(t, {
    ...polled,
    getHold: [{ hold: { state: HoldState.EXPIRED } }],
    check,
  });
  await assert.rejects(client.hold({ ...overdraft, key: "call-1" }), { reason: "DENIED" });
  assert.deepEqual([requests.check[0].key, requests.check[0].waitMs], ["", 60_000n]);
});

for (const outcome of ["WAITING", "GRANTED"]) {
  test(`an abort before the answer ${outcome} releases its hold`, async (t) => {
    const controller = new globalThis.AbortController();
    const reserve = () => {
      controller.abort();
      return { ...waiting, outcome: Outcome[outcome] };
    };
    const { client, requests } = await fakeNode(t, { ...script, reserve: [reserve] });
    await assert.rejects(client.hold({ waitMs: 60_000, signal: controller.signal }), { name: "AbortError" });
    assert.deepEqual(ids(requests.release), [7n]);
  });
}

test("a waiter does not fail open", async (t) => {
  const down = [failure("UNAVAILABLE")];
  const { client } = await fakeNode(
    t,
    { ...script, getHold: down, release: down },
    { timeoutMs: 2000, breaker: { failOpen: true } },
  );
  await assert.rejects(client.hold({ waitMs: 1 }), {
    name: "UnknownOutcomeError",
    message: /hold 7 was not cancelled/,
  });
});

test("a grant replaces the first answer, and stands if its first renewal is denied", async (t) => {
  const overruns = [{ blocking: { scope: "acme" } }];
  const watch = [stream({ case: "reserved", value: { expiresAtMs: 3_601_000n, overruns } })];
  const renew = [failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true })];
  const { client, requests } = await fakeNode(t, { ...script, watch, renew });
  const hold = await client.hold({ waitMs: 60_000, ttlMs: 3_600_000 });
  const { outcome, revision, expiresAtMs, warnings } = hold.reservation;
  assert.deepEqual([outcome, revision, expiresAtMs, warnings[0].scope], [Outcome.GRANTED, 8n, 3_601_000n, "acme"]);
  assert.deepEqual([ids(requests.renew), requests.release], [[7n], []]);
  await hold.close();
});

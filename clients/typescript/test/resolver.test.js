// What a hold's caller cannot finish is finished in the background. Closing a client waits for that.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import process from "node:process";
import { test } from "node:test";
import { Outcome } from "@quorate/client/v1/ledger";
import { failure, fakeNode } from "./fake-node.js";

const [granted, proxy, down] = [{ holdId: 7n }, failure("NOT_FOUND"), failure("UNAVAILABLE")];
const unknown = { name: "UnknownOutcomeError" };
const ids = (requests) => requests.map(({ requestId }) => requestId);
const released = ({ release }) => release.map(({ holdId }) => holdId);
const close = (client) => client[Symbol.asyncDispose]();

test("an unknown reservation is released after the outage, although the circuit is open", async (t) => {
  const events = new EventEmitter();
  const script = { reserve: [down], release: [down, () => events.emit("released") && {}] };
  const breaker = { threshold: 1, cooldownMs: 3_600_000, failOpen: true };
  const { client, requests } = await fakeNode(t, script, { timeoutMs: 2000, breaker });
  assert.deepEqual([(await client.hold({})).granted, client.breakerState], [false, "open"]);
  script.reserve = [granted];
  await once(events, "released", { signal: globalThis.AbortSignal.timeout(30_000) });
  assert.deepEqual([new Set(ids(requests.reserve)).size, released(requests)], [1, [7n, 7n]]);
});

for (const [what, answer, releases] of [
  ["a grant", granted, [7n]],
  ["a waiter", { ...granted, outcome: Outcome.WAITING }, [7n]],
  ["an ended hold", { ...granted, replayed: true, holdEnded: true }, []],
  ["a denial", failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true }), []],
]) {
  test(`an unknown reservation is resolved as ${what}`, async (t) => {
    const warn = t.mock.method(process, "emitWarning", () => {});
    const { client, requests } = await fakeNode(t, { reserve: [proxy, answer] });
    const { requestId } = await client.hold({}).catch((error) => error);
    await close(client);
    assert.deepEqual([ids(requests.reserve), released(requests)], [[requestId, requestId], releases]);
    assert.equal(warn.mock.callCount(), 0);
  });
}

for (const identity of [{ key: "mine" }, { requestId: "mine" }]) {
  test(`the caller's ${Object.keys(identity)} is left for its retry`, async (t) => {
    const controller = new globalThis.AbortController();
    const reserve = [proxy, { ...granted, replayed: true }, () => (controller.abort(), granted)];
    const { client, requests } = await fakeNode(t, { reserve, renew: [proxy] });
    for (const name of ["UnknownOutcomeError", "HoldLostError", "AbortError"])
      await assert.rejects(client.hold({ ...identity, signal: controller.signal }), { name });
    await close(client);
    assert.deepEqual([requests.reserve.length, released(requests)], [3, []]);
  });
}

test("a caller that repeats an unknown reservation keeps the hold", async (t) => {
  const { client, requests } = await fakeNode(t, { reserve: [proxy, granted] });
  const { requestId } = await client.hold({}).catch((error) => error);
  await client.withHold({ requestId }, (hold) => hold.commit());
  await close(client);
  assert.deepEqual(released(requests), []);
});

test("a grant whose first renewal fails is released", async (t) => {
  const { client, requests } = await fakeNode(t, { reserve: [{ ...granted, replayed: true }], renew: [proxy] });
  await assert.rejects(client.hold({}), { name: "HoldLostError" });
  await close(client);
  assert.deepEqual(released(requests), [7n]);
});

test("closing waits for a request that was just aborted", async (t) => {
  const controller = new globalThis.AbortController();
  const reserve = () => (controller.abort(), client.close(), granted);
  const { client, requests } = await fakeNode(t, { reserve: [reserve] });
  await assert.rejects(client.hold({ signal: controller.signal }), { name: "AbortError" });
  assert.deepEqual(released(requests), [7n]);
});

test("an unknown commit is repeated in the background under its id, and never released", async (t) => {
  const { client, requests } = await fakeNode(t, { commit: [proxy, down, {}] });
  await assert.rejects(
    client.withHold({}, (hold) => hold.commit()),
    unknown,
  );
  await close(client);
  assert.deepEqual([requests.commit.length, new Set(ids(requests.commit)).size, released(requests)], [3, 1, []]);
});

test("a release outlasts an outage", async (t) => {
  const events = new EventEmitter();
  const script = { release: [down] };
  const { client } = await fakeNode(t, script, { timeoutMs: 2000 });
  await assert.rejects((await client.hold({})).close(), unknown);
  script.release = [() => events.emit("released") && {}];
  await once(events, "released", { signal: globalThis.AbortSignal.timeout(30_000) });
});

test("the repeats end with the time to live, or when the client is closed", async (t) => {
  const events = new EventEmitter();
  const warn = t.mock.method(process, "emitWarning", () => events.emit("warned"));
  const { client } = await fakeNode(t, { reserve: [proxy, down] }, { timeoutMs: 1000 });
  await assert.rejects(client.hold({ ttlMs: 1 }), unknown);
  await once(events, "warned", { signal: globalThis.AbortSignal.timeout(30_000) });
  await assert.rejects(client.hold({ ttlMs: 3_600_000 }), unknown);
  await close(client);
  const warnings = warn.mock.calls.map((call) => call.arguments[0].split(":")[0]);
  assert.deepEqual(warnings, ["a hold was not settled in the background", "unsettled holds are left to expire"]);
});

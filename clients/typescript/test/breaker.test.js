import assert from "node:assert/strict";
import { performance } from "node:perf_hooks";
import { test } from "node:test";
import { failure, fakeNode } from "./fake-node.js";

// This method is not retried, so the breaker opens without waiting for a deadline.
const script = { rebuildProjection: [failure("UNAVAILABLE")] };
const fail = (client) => assert.rejects(client.query.rebuildProjection({}), { reason: "UNAVAILABLE" });

test("the breaker opens after consecutive failures, and one probe closes it", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const { client } = await fakeNode(t, script, { breaker: { threshold: 2, cooldownMs: 100 } });
  await fail(client);
  await client.query.getQuota({});
  await fail(client);
  assert.equal(client.breakerState, "closed");
  await fail(client);
  now += 100;
  assert.equal(client.breakerState, "half-open");
  await fail(client);
  assert.equal(client.breakerState, "open");
  now += 100;
  const probe = client.query.getQuota({});
  await assert.rejects(client.query.getQuota({}), { reason: "CIRCUIT_OPEN" });
  await probe;
  assert.equal(client.breakerState, "closed");
});

test("a granted hold is released while the breaker is open", async (t) => {
  const { client, requests } = await fakeNode(t, script, { breaker: { threshold: 1 } });
  await client.withHold({}, () => fail(client));
  assert.equal(requests.release.length, 1);
});

test("an outage fails open, with a hold that cannot pass for a grant", async (t) => {
  const reserve = [failure("UNAVAILABLE", "NOT_TRIED")];
  const { client } = await fakeNode(t, { reserve }, { timeoutMs: 500, breaker: { failOpen: true } });
  const hold = await client.hold({});
  assert.deepEqual([hold.granted, hold.id, hold.commit], [false, undefined, undefined]);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { failure, fakeNode } from "./fake-node.js";

const lost = failure("UNAVAILABLE");
const overloaded = failure("UNAVAILABLE", "OVERLOADED");
const revoked = failure("UNAUTHENTICATED", "UNAUTHENTICATED");
const denied = failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true });
const expired = failure("FAILED_PRECONDITION", "REQUEST_ID_EXPIRED", { rejection: true });

test("retries keep one id, and the next command gets another", async (t) => {
  const { client, requests } = await fakeNode(t, { reserve: [lost, overloaded, {}] });
  const request = {};
  await client.ledger.reserve(request);
  await client.ledger.reserve(request);
  const ids = requests.reserve.map(({ requestId }) => requestId);
  assert.deepEqual(
    ids.map((id) => ids.indexOf(id)),
    [0, 0, 0, 3],
  );
});

for (const [sentence, reserve, name] of [
  ["a denial after a lost answer is the outcome", [lost, denied], "RejectionError"],
  ["a revocation after a lost answer leaves the outcome unknown", [lost, revoked], "UnknownOutcomeError"],
  ["an expired id after a lost answer leaves the outcome unknown", [lost, expired], "UnknownOutcomeError"],
  ["a revocation after overload is a rejection", [overloaded, revoked], "RejectionError"],
  ["a proxy's status leaves the outcome unknown", [failure("NOT_FOUND")], "UnknownOutcomeError"],
  ["a full disk is a fault", [failure("RESOURCE_EXHAUSTED", "DISK_NEARLY_FULL")], "FaultError"],
  ["a caught panic is a fault", [failure("INTERNAL", "PANICKED")], "FaultError"],
]) {
  test(`${sentence}, and does not fail open`, async (t) => {
    const { client, requests } = await fakeNode(t, { reserve }, { breaker: { threshold: 1, failOpen: true } });
    await assert.rejects(client.hold({}), { name });
    assert.equal(requests.reserve.length, reserve.length);
    assert.equal(client.breakerState, "closed");
  });
}

test("a read has no unknown outcome", async (t) => {
  const { client } = await fakeNode(t, { check: [lost, failure("NOT_FOUND")] });
  await assert.rejects(client.ledger.check({}), { name: "FaultError" });
});

test("a change without an id is sent once", async (t) => {
  const { client } = await fakeNode(t, { rebuildProjection: [lost, {}] });
  await assert.rejects(client.query.rebuildProjection({}), { name: "UnknownOutcomeError" });
});

test("a reconcile is retried as a read unless it repairs", async (t) => {
  const { client } = await fakeNode(t, { reconcile: [lost, { leaked: 2 }, lost, {}] });
  assert.equal((await client.ledger.reconcile({})).leaked, 2);
  await assert.rejects(client.ledger.reconcile({ apply: true }), { name: "UnknownOutcomeError" });
});

test("a failing token function does not hide an unknown outcome", async (t) => {
  const tokens = ["version-check", "first-attempt", ""];
  const { client } = await fakeNode(t, { reserve: [lost] }, { token: () => tokens.shift() });
  await assert.rejects(client.ledger.reserve({}), { name: "UnknownOutcomeError", reason: "TOKEN_FAILED" });
});

test("a floating-point amount is never sent", async (t) => {
  const { client, requests } = await fakeNode(t, {});
  await assert.rejects(client.ledger.consume({ lines: [{ amount: 0.1 }] }), TypeError);
  assert.deepEqual(requests.consume, []);
});

test("a long-running read gets the whole timeout in one attempt", async (t) => {
  const isLong = [];
  const answer = (call) => {
    isLong.push(call.getDeadline() - Date.now() > 100_000);
    return {};
  };
  const { client } = await fakeNode(t, { getCostReport: [answer], listHolds: [answer] }, { timeoutMs: 1_000_000 });
  await client.query.getCostReport({});
  await client.query.listHolds({});
  assert.deepEqual(isLong, [true, false]);
});

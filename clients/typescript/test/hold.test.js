import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { failure, fakeNode } from "./fake-node.js";

const closed = failure("FAILED_PRECONDITION", "HOLD_CLOSED", { rejection: true });

test("a hold is lost at its deadline while its renewal hangs", async (t) => {
  const { client } = await fakeNode(t, { renew: [() => new Promise(() => {})] });
  await assert.rejects(
    client.withHold({ ttlMs: 300 }, ({ signal }) => once(signal, "abort")),
    { name: "HoldLostError" },
  );
});

test("a loss that only the release finds is reported", async (t) => {
  const { client } = await fakeNode(t, { release: [closed] });
  await assert.rejects(
    client.withHold({}, () => "done"),
    { name: "HoldLostError" },
  );
});

test("closing the client loses its holds", async (t) => {
  const { client } = await fakeNode(t, {});
  const hold = await client.hold({});
  client.close();
  assert.equal(hold.signal.reason.cause.reason, "CLIENT_CLOSED");
});

test("an unknown commit is not released, and is repeated under its id", async (t) => {
  const { client, requests } = await fakeNode(t, { commit: [failure("NOT_FOUND"), {}] });
  const hold = await client.hold({});
  await assert.rejects(hold.commit(), { name: "UnknownOutcomeError" });
  await hold.close();
  await hold.commit();
  assert.deepEqual(requests.release, []);
  assert.equal(requests.commit[0].requestId, requests.commit[1].requestId);
});

test("a failed release does not hide the failure of the work", async (t) => {
  const { client } = await fakeNode(t, { release: [failure("NOT_FOUND")] });
  const { errors } = await client.withHold({}, () => Promise.reject(new RangeError())).catch((error) => error);
  assert.deepEqual(
    errors.map(({ name }) => name),
    ["RangeError", "UnknownOutcomeError"],
  );
});

test("the signal aborts when the outcome of a commit is unknown", async (t) => {
  const { client } = await fakeNode(t, { commit: [failure("UNAVAILABLE")] }, { timeoutMs: 2000 });
  const hold = await client.hold({});
  await assert.rejects(hold.commit(), { name: "UnknownOutcomeError" });
  assert.equal(hold.signal.aborted, true);
});

test("actual use is sent only at cluster version 14, and its hold is not released meanwhile", async (t) => {
  const { client, requests } = await fakeNode(t, { getTime: [{}, { clusterVersion: 13 }, { clusterVersion: 14 }] });
  const refusal = { name: "RejectionError", reason: "UPGRADE_REQUIRED" };
  const value = { actual: true };
  const hold = await client.hold({});
  await assert.rejects(hold.commit(value), refusal);
  await assert.rejects(client.ledger.batch({ commands: [{ command: { case: "commit", value } }] }), refusal);
  await hold.close();
  assert.deepEqual([requests.commit, requests.batch, requests.release], [[], [], []]);
  await hold.commit(value);
  await client.ledger.commit(value);
  assert.deepEqual([requests.commit.length, requests.getTime.length], [2, 3]);
});

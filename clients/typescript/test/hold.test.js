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

test("a hold is not released after its actual use was refused", async (t) => {
  const refused = failure("FAILED_PRECONDITION", "PRICE_REQUIRED", { rejection: true });
  const { client, requests } = await fakeNode(t, { commit: [refused] });
  const hold = await client.hold({});
  await assert.rejects(hold.commit({ actual: true }), { name: "RejectionError" });
  await hold.close();
  assert.deepEqual(requests.release, []);
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { failure, fakeNode } from "./fake-node.js";

const message = (kind, revision) => ({ revision, epochId: 7n, item: { case: kind, value: {} } });
const sendAndEnd = (response) => (call) => {
  call.write(response);
  call.end();
};

test("a watch restarts a cut snapshot, resumes after a whole one, and reports compaction", async (t) => {
  const watch = [
    sendAndEnd(message("snapshot", 4n)),
    sendAndEnd(message("snapshotEnd", 5n)),
    failure("OUT_OF_RANGE", "EVENTS_COMPACTED"),
  ];
  const { client, requests } = await fakeNode(t, { watch });
  const events = client.events({ start: { case: "snapshot", value: true } });
  await assert.rejects(events.next(), { name: "RejectionError", reason: "EVENTS_COMPACTED" });
  assert.deepEqual(
    requests.watch.map(({ start }) => start.value),
    [true, true, 6n],
  );
  assert.equal(requests.watch[2].epochId, 7n);
});

test("a watch leaves a silent node", async (t) => {
  const { client } = await fakeNode(t, { watch: [{}, sendAndEnd(message("bookmark", 9n))] });
  assert.equal((await client.watch({ bookmarkIntervalMs: 100 }).next()).value.revision, 9n);
});

test("a watch that no node serves is a fault", async (t) => {
  const { client } = await fakeNode(t, { watch: [failure("UNAVAILABLE")] }, { timeoutMs: 1 });
  await assert.rejects(client.watch({}).next(), { name: "FaultError" });
});

test("a signal ends a waiting watch", async (t) => {
  const controller = new AbortController();
  const { client } = await fakeNode(t, { watch: [() => controller.abort()] });
  await assert.rejects(client.watch({ bookmarkIntervalMs: 600_000 }, controller.signal).next(), { name: "AbortError" });
});

test("leaving a watch cancels its stream", async (t) => {
  let cancelled;
  const serve = (call) => {
    cancelled = once(call, "cancelled");
    call.write(message("bookmark", 9n));
  };
  const { client } = await fakeNode(t, { watch: [serve] });
  for await (const { revision } of client.watch({})) {
    assert.equal(revision, 9n);
    break;
  }
  await cancelled;
});

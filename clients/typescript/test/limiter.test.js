import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { EventEmitter, once } from "node:events";
import process, { execPath } from "node:process";
import { test } from "node:test";
import { promisify } from "node:util";
import { failure, fakeNode } from "./fake-node.js";

const OPTIONS = { scope: "acme", resource: "api_calls", ttlMs: 600_000, job: "edge" };
const LEASE = { holdId: 7n, granted: ["1000000000000000000.5"], ttlMs: 600_000n };
const SCRIPT = { reserve: [LEASE], reportLease: [{ closed: true }] };

async function leased(t, script) {
  const { client, requests } = await fakeNode(t, { ...SCRIPT, ...script });
  const limiter = client.limiter(OPTIONS);
  for (let spends = 0; requests.consume.length === spends; spends++) await limiter.spend();
  return { client, limiter, requests };
}

test("a limiter reports exact amounts, and spends singly once it is closed", async (t) => {
  const { limiter, requests } = await leased(t);
  await limiter.spend(2n ** 53n);
  await limiter[Symbol.asyncDispose]();
  assert.deepEqual(
    requests.reportLease.map(({ used, close }) => [used, close]),
    [["9007199254740993", true]],
  );
  requests.consume.length = 0;
  for (let count = 0; count < 10; count++) await limiter.spend();
  assert.deepEqual([requests.consume.length, requests.reserve.length], [10, 1]);
  assert.deepEqual([requests.consume[0].job, requests.reserve[0].job], ["edge", "edge"]);
});

test("a limiter does not size its lease by a denied spend", async (t) => {
  const denial = failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true });
  const { limiter, requests } = await leased(t, {
    reserve: [{ ...LEASE, granted: ["1000"] }],
    consume: [({ request }) => (request.lines[0].amount === "1" ? {} : denial)],
  });
  await assert.rejects(limiter.spend(2_000_000), { reason: "DENIED" });
  assert.deepEqual(
    requests.reportLease.map(({ close }) => close),
    [true],
  );
});

test("a limiter reports a failed close", async (t) => {
  const { limiter } = await leased(t, { reportLease: [failure("NOT_FOUND")] });
  await assert.rejects(limiter.close(), { name: "UnknownOutcomeError" });
});

test("a client closes its limiter, which stops at once", async (t) => {
  const { client, limiter, requests } = await leased(t);
  client.close();
  await assert.rejects(limiter.spend(), { reason: "CLIENT_CLOSED" });
  await client[Symbol.asyncDispose]();
  assert.deepEqual([requests.reportLease[0].used, requests.reportLease[0].close], ["1", true]);
});

test("a client reports a limiter's failed close, and still disconnects", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => {});
  const { client } = await leased(t, { reportLease: [failure("NOT_FOUND")] });
  client.close();
  await assert.rejects(client[Symbol.asyncDispose](), { name: "UnknownOutcomeError" });
  assert.match(warn.mock.calls[0].arguments[0], /lease was not closed/);
  await assert.rejects(client.watch({}).next(), { reason: "CLIENT_CLOSED" });
});

test("a limiter waits for its lease in flight after a denial", async (t) => {
  const events = new EventEmitter();
  const denial = failure("RESOURCE_EXHAUSTED", "DENIED", { rejection: true });
  const { client, requests } = await fakeNode(t, {
    ...SCRIPT,
    consume: [() => (requests.reserve.length > 0 ? denial : {})],
    reserve: [() => once(events, "denied").then(() => LEASE)],
  });
  const { consume } = client.ledger;
  let isDenied = false;
  client.ledger.consume = (request) =>
    consume(request).catch((error) => {
      isDenied = events.emit("denied");
      throw error;
    });
  const limiter = client.limiter(OPTIONS);
  while (!isDenied) await limiter.spend();
  await limiter.close();
  assert.equal(requests.reportLease[0].used, "1");
});

test("a limiter closes its lease at the deadline without a further spend", async (t) => {
  const events = new EventEmitter();
  const reported = once(events, "report");
  const { client, requests } = await fakeNode(t, {
    ...SCRIPT,
    reserve: [{ ...LEASE, ttlMs: 800n }],
    reportLease: [({ request }) => events.emit("report", request) && { closed: true }],
  });
  const limiter = client.limiter(OPTIONS);
  while (requests.reserve.length === 0) await limiter.spend();
  assert.equal((await reported)[0].close, true);
  await limiter.close();
});

test("a limiter that cannot close at exit warns, and lets the process end", async () => {
  const program = `
    import { fakeNode } from "./test/fake-node.js";
    const script = { reserve: [{ granted: ["1000"], ttlMs: 600000n }] };
    const { client, requests, server } = await fakeNode({ after() {} }, script);
    const limiter = client.limiter(${JSON.stringify(OPTIONS)});
    for (let spends = 0; requests.consume.length === spends; spends++) await limiter.spend();
    server.forceShutdown();`;
  const { stderr } = await promisify(execFile)(execPath, ["--input-type=module", "--eval", program], {
    timeout: 60_000,
  });
  assert.match(stderr, /lease was not closed/);
});

test("a limiter refuses bad arguments", async (t) => {
  const { client, requests } = await fakeNode(t, {});
  assert.throws(() => client.limiter({ ...OPTIONS, ttlMs: 99 }), RangeError);
  const limiter = client.limiter(OPTIONS);
  for (const amount of [0.5, 2 ** 53, "1"]) await assert.rejects(limiter.spend(amount), TypeError);
  await assert.rejects(limiter.spend(-1n), RangeError);
  await limiter.spend(0);
  assert.deepEqual(requests.consume, []);
});

// Alternatives, run times and withdrawn notices, on the nodes of cluster.test.js.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";

const ttlMs = 3_600_000;

export function jobTests(cluster) {
  async function pool(t, scope) {
    await cluster.command(`quota ${scope} vcpus 2`);
    const client = cluster.client(t);
    const quota = { scope, resource: "vcpus" };
    const setQuota = (value, more) =>
      client.quotas.setQuota({ ...quota, policy: { limit: { limit: { case: "amount", value } }, ...more } });
    const next = async (kind, { revision }, filter = { scope }) => {
      const start = { case: "fromRevision", value: revision + 1n };
      for await (const { body } of client.events({ start, filter: { ...filter, kinds: [kind] } })) return body.value;
    };
    return { client, quota, setQuota, next, lines: [{ ...quota, amount: "2" }] };
  }

  test("a waiter learns its alternative", async (t) => {
    const { client, quota, next, lines } = await pool(t, "either");
    const one = { lines: [{ ...quota, amount: "1" }] };
    const taken = await client.ledger.reserve({ lines });
    const waiting = client.hold({ lines, alternatives: [one], waitMs: 60_000 });
    await next("queued", taken);
    await client.ledger.release({ holdId: taken.holdId, ...one });
    const hold = await waiting;
    assert.deepEqual([hold.alternative, hold.lines], [1, one.lines]);
  });

  test("an extended hold keeps its time to live", async (t) => {
    const { client, lines } = await pool(t, "extended");
    const hold = await client.hold({ lines, ttlMs, runMs: 600_000 });
    await assert.rejects(hold.extend(0), RangeError);
    await hold.extend(2 ** 32);
    const { expiresAtMs, endsAtMs } = (await client.query.getHold({ holdId: hold.id })).hold;
    assert.ok(hold.reservation.expiresAtMs < expiresAtMs && expiresAtMs < endsAtMs);
  });

  for (const source of ["request", "quota"]) {
    test(`a firm hold is told of the end of the run time of its ${source}`, async (t) => {
      const { client, setQuota, lines } = await pool(t, `run-${source}`);
      if (source === "quota") await setQuota("2", { maxRunMs: 500n });
      const hold = await client.hold({ lines, ttlMs, runMs: source === "request" ? 500 : undefined });
      await once(hold.signal, "abort");
      assert.match(hold.signal.reason.message, /its run time ended/);
      assert.equal(hold.notice.endsAtMs, hold.reservation.expiresAtMs);
    });
  }

  test("a hold outlasts a withdrawn notice, and gets another", async (t) => {
    const { client, quota, setQuota, next, lines } = await pool(t, "withdrawn");
    const notices = new EventEmitter();
    const hold = await client.hold({ lines, ttlMs, preemptible: true, onNotice: (it) => notices.emit("notice", it) });
    for (let round = 0; round < 2; round++) {
      await setQuota("1");
      const [[{ endsAtMs }]] = await Promise.all([once(notices, "notice"), client.ledger.reclaim(quota)]);
      const clamped = await client.ledger.renew({ holdId: hold.id, ttlMs: BigInt(ttlMs) });
      assert.equal(clamped.expiresAtMs, endsAtMs);
      await setQuota("2");
      assert.ok((await next("renewed", clamped, { holdId: hold.id })).expiresAtMs > endsAtMs);
    }
    await hold.close();
  });
}

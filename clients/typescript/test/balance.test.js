import assert from "node:assert/strict";
import { test } from "node:test";
// The package does not export it.
import { Balance } from "../node_modules/@quorate/client/dist/balance.js";

const TTL_MS = 4000;
const grant = (total, sentAt = 0, ttlMs = TTL_MS) => ({ holdId: 7n, total, ttlMs, sentAt });
const report = (used, asked) => ({ kind: "report", holdId: 7n, used, asked });
const close = (used) => ({ kind: "close", holdId: 7n, used });

function spend(balance, times, now = 0) {
  let taken = 0;
  for (let count = 0; count < times; count++) {
    balance.countDemand(1n, now);
    if (balance.take(1n, now)) taken++;
  }
  return taken;
}

function leased(ttlMs) {
  const balance = new Balance(TTL_MS);
  assert.equal(spend(balance, 100), 0);
  assert.deepEqual(balance.next(0), { kind: "open", asked: 100n });
  balance.granted(100n, grant(100n, 0, ttlMs), 0);
  return balance;
}

test("rare spends get no lease", () => {
  const balance = new Balance(TTL_MS);
  for (let now = 0; now < 10_000; now += 1000) {
    spend(balance, 3, now);
    assert.equal(balance.next(now), undefined);
  }
});

test("no more is asked than a request may name", () => {
  const balance = leased();
  balance.close();
  balance.countDemand(10n ** 18n, 0);
  assert.equal(balance.next(0).asked, 10n ** 18n);
});

test("a lease is refilled at half, and spent meanwhile up to its total", () => {
  const balance = leased();
  spend(balance, 49);
  assert.deepEqual([balance.next(0), balance.dueAt], [undefined, 2000]);
  spend(balance, 1);
  assert.deepEqual(balance.next(0), report(50n, 100n));
  assert.equal(spend(balance, 60), 50);
  balance.granted(100n, grant(200n), 0);
  assert.equal(spend(balance, 300), 100);
  assert.deepEqual(balance.close(), close(200n));
});

test("the deadline of a lease counts from the sending", () => {
  const balance = leased();
  balance.granted(0n, grant(100n), 3500);
  assert.equal(spend(balance, 1, 3500), 0);
  assert.deepEqual(balance.next(3500), close(0n));
});

test("a lease in use is renewed, and an idle one closed", () => {
  const balance = leased();
  spend(balance, 3);
  assert.deepEqual(balance.next(2000), report(3n, 0n));
  balance.granted(0n, grant(100n, 2000), 2000);
  assert.deepEqual(balance.next(4000), close(3n));
});

test("a lease that a boundary cuts short is closed before it", () => {
  const balance = leased(3000);
  spend(balance, 3);
  assert.deepEqual([balance.next(2000), balance.dueAt], [undefined, 2500]);
  assert.deepEqual(balance.next(2500), close(3n));
});

test("near the end of the budget no more is asked for a while", () => {
  const balance = leased();
  spend(balance, 100);
  assert.deepEqual(balance.next(0), report(100n, 200n));
  balance.granted(200n, grant(102n), 0);
  assert.equal(spend(balance, 5), 2);
  assert.equal(balance.next(0), undefined);
  assert.deepEqual(balance.next(500), report(102n, 205n));
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { Decimal } from "@quorate/client";

test("decimal arithmetic is exact", () => {
  assert.equal(`${Decimal.from("9007199254740993.1").plus("0.21")}`, "9007199254740993.31");
  assert.equal(`${Decimal.from("0.1").minus("0.105")}`, "-0.005");
  assert.equal(JSON.stringify(Decimal.from("-0.25").times(-400n)), '"100"');
  assert.deepEqual(
    ["10", "2.00", "-3"].map((other) => Decimal.from(2).compare(other)),
    [-1, 0, 1],
  );
});

test("an inexact or malformed decimal is refused", () => {
  for (const value of [0.1, 2 ** 53, NaN, "", "1.", "0x10", "3Gi"]) assert.throws(() => Decimal.from(value), TypeError);
});

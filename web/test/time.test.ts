import assert from "node:assert/strict";
import type { Quota } from "../src/api/types.ts";
import { button, card, field, sees } from "./support/browser.ts";
import { acme } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario(
  "a period, a rate, their cost and a booking show, and a new limit keeps the policy",
  {},
  async (page, node) => {
    await acme(node);
    const budget = { scope: "acme/ml", resource: "api_calls" };
    const { id } = await node.call<Quota>("POST", "/quotas", {
      ...budget,
      limit: "1000",
      period: "3650d",
      rate: "1/24h",
      rate_burst: "400",
    });
    await node.call("PUT", "/prices/api_calls", { amount: "0.5" });
    await node.call("POST", "/consume", {
      lines: [{ ...budget, amount: "300" }],
      consumer: "research",
      labels: { app: "chat" },
    });
    await node.call("POST", "/consume", { lines: [{ ...budget, amount: "800" }] }, { status: 429 });
    await node.call("POST", "/bookings", {
      lines: [{ scope: "acme/ml", resource: "vcpus", amount: "8" }],
      start: "2040-01-03T20:00:00Z",
      end: "2040-01-04T06:00:00Z",
      purpose: "training",
    });

    await page.goto(`/#/quota/${id}`);
    await sees(card(page, "Burn-down"), "700 of 1,000 left", "Dashed");
    await sees(card(page, "Over time"), /Period ends\s*in/, /Lifetime total\s*300/, /Tokens\s*100/);
    await sees(card(page, "Recent denials"), "over the period limit of 1,000");
    await sees(card(page, "Lifetime usage"), "300 used");
    await sees(card(page, "History"), "Consumed");
    await button(page, "Edit policy").click();
    await field(page, "Limit").fill("2000");
    await sees(card(page, "Preview"), "2,000");
    const before = await node.call<Quota>("GET", `/quotas/${id}`);
    await button(page.getByRole("dialog"), "Apply").click();
    await sees(card(page, "Burn-down"), "1,700 of 2,000 left");
    const after = await node.call<Quota>("GET", `/quotas/${id}`);
    assert(before.period && before.rate);
    assert.deepEqual([after.period, after.rate, after.rate_burst], [before.period, before.rate, "400"]);

    await page.goto("/#/cost");
    await sees(card(page, "Report"), "Total $150.00", "acme/ml");
    await sees(card(page, "Prices"), "api_calls", "0.5", "Current");
    await field(page, "Group by").selectOption("consumer");
    await sees(card(page, "Report"), /research\s*\$150/);
    await page.goto("/#/cost?by=label&label=app&days=7");
    await sees(card(page, "Report"), /chat\s*\$150/);

    await page.goto("/#/bookings?week=2040-01-04");
    await sees(page.getByRole("group", { name: "Tue, Jan 3" }), "20:00–24:00", "training", "8 at acme/ml vcpus");
    await sees(page.getByRole("group", { name: "Wed, Jan 4" }), "00:00–06:00");
    await button(page, "Next").click();
    await sees(card(page, "Week of Jan 9, 2040"), "Nothing is booked");
  },
);

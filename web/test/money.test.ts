import assert from "node:assert/strict";
import { test } from "node:test";
import { estimatedFigure } from "../src/lib/money.ts";
import { button, card, field, link, sees } from "./support/browser.ts";
import { quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("a custom budget in USD reads as money", {}, async (page, node) => {
  const [scope, resource] = ["acme", "travel"];
  const quotas = [{ resource, policy: { limit: "60.5" } }];
  const plan = {
    resources: [{ name: resource, unit: "USD", decimals: 3, kind: "budget" }],
    templates: [{ name: "small", quotas }],
    scopes: [{ path: scope, quotas }],
  };
  await node.call("POST", "/plans/apply", { plan });
  for (const amount of ["60.496", "0.004"])
    await node.call("POST", "/consume", { lines: [{ scope, resource, amount }] });
  for (const kind of ["forecast", "utilization"]) {
    await node.call("POST", "/alerts", { alert: { scope, name: kind, kind } });
  }

  await page.goto("/#/templates");
  await sees(page.locator("main"), "limit $60.50");
  await page.goto("/#/alerts?scope=acme");
  await sees(card(page, "Firing"), "has run out: $60.50 of $60.50 is taken", "100% is spent ($60.50 of $60.50)");
  await page.goto(quotaPage(scope, resource));
  await sees(card(page, "Usage"), /Limit\s*\$60\.50/);
  await sees(card(page, "History"), "$0.004 travel");
  await link(page, "Forecast").click();
  await field(page, "Limit").fill("50");
  await button(page, "Replay").click();
  await sees(card(page, "What if"), "With $50.00 travel");
});

test("a small estimate of money keeps its digits", () => {
  const texts = [0, 0.004321, 0.5, 1234.567].map((value) => estimatedFigure(value, "USD"));
  assert.deepEqual(texts, ["$0.00", "$0.0043", "$0.50", "$1,234.57"]);
});

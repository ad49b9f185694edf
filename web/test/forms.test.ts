import assert from "node:assert/strict";
import { test } from "node:test";
import type { Quota } from "../src/api/types.ts";
import { withoutDollars } from "../src/lib/money.ts";
import { button, card, confirm, field, sees } from "./support/browser.ts";
import { fill } from "./support/console.ts";
import { acme, quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

test("dollar signs and thousands separators are removed from amounts only", () => {
  for (const [typed, plain] of [
    ["$25", "25"],
    ["$ 1,250.50", "1250.50"],
    ["$1,000/day $5/hour", "1000/day 5/hour"],
    ["$1,50", "1,50"],
    ["$1,0000", "1,0000"],
    ["$5/month,plan=over $9\n$2/day,user=*", "5/month,plan=over $9\n2/day,user=*"],
  ] as const)
    assert.equal(withoutDollars(typed), plain);
});

scenario("a duration needs its unit", {}, async (page, node) => {
  await acme(node);
  await page.goto(quotaPage("acme/ml"));
  const dialog = page.getByRole("dialog");
  await button(page, "Book").click();
  await fill(dialog, { "Lapses if unused for": "30", Amount: "4", Until: "2040-01-05T00:00" });
  await sees(card(page, "Preview"), "Lapses if unused for needs a unit, such as 30m");
  assert(await button(dialog, "Book").isDisabled());
  await fill(dialog, { "Lapses if unused for": "30m" });
  await sees(card(page, "Equivalent command"), "--lapse-after 30m");
  await confirm(page, "Book");

  await button(page, "Edit policy").click();
  await fill(dialog, { Grace: "4", "Soft limit": "15" });
  await sees(card(page, "Preview"), "Grace needs a unit");
});

scenario("Balances adds a credit, and money may have its sign", { expected: /status of 400/ }, async (page, node) => {
  await acme(node);
  const { id } = await node.call<Quota>("POST", "/quotas", { scope: "acme/ml", resource: "cost_usd", limit: "0" });
  const dialog = page.getByRole("dialog");
  await page.goto("/#/balances");
  await button(page, "Add credit").click();
  await fill(dialog, { Scope: "acme/ml", Name: "pay-1" });
  await field(dialog, "Amount").pressSequentially("$1,025");
  await sees(card(page, "Preview"), "of $1,025.00");
  assert.equal(await field(dialog, "Amount").inputValue(), "$1,025");
  await confirm(page, "Add");
  await button(page, "Top up acme/ml cost_usd").click();
  await fill(dialog, { Amount: "$25", Name: "pay-2" });
  await confirm(page, "Add");
  await sees(card(page, "Credits and debts"), "$1,050.00");

  await page.goto(`/#/quota/${id}`);
  await button(page, "Edit policy").click();
  await fill(dialog, { Limit: "$25", "Period and caps": true, Caps: "$5/day" });
  await sees(card(page, "Equivalent command"), "cost_usd 25 --cap 5/day");
  await confirm(page, "Apply");

  await page.goto(quotaPage("acme/ml"));
  await button(page, "Edit policy").click();
  await fill(dialog, { Limit: "$25" });
  await sees(card(page, "Preview").getByRole("alert"), "Limit");
});

scenario(
  "an error has the form's labels and time zone",
  { expected: /status of 400/, browser: { timezoneId: "America/New_York" } },
  async (page, node) => {
    await node.shell("quorate scope create llm; quorate quota set llm cost_usd 0");
    await page.goto(quotaPage("llm", "cost_usd"));
    await button(page, "Add credit").click();
    await fill(page.getByRole("dialog"), {
      Amount: "5",
      Name: "pay-1",
      "Expires (default: never)": "2020-01-05T09:30",
    });
    await sees(card(page, "Preview").getByRole("alert"), /^Expires .*Jan 5, 2020, 9:30:00\sAM EST/);
  },
);

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { button, card, confirm, sees } from "./support/browser.ts";
import { type Entries, fill } from "./support/console.ts";
import { acme, quotaPage, smallTemplate } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

async function preview(page: Page, opener: string, entries: Entries, ...texts: (string | RegExp)[]): Promise<void> {
  await button(page, opener).click();
  await fill(page.getByRole("dialog"), entries);
  await sees(card(page, "Preview"), ...texts);
}

const toast = (page: Page) => page.locator(".toast");

scenario("a command that changes nothing says so, and why", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 0
    quorate credit add llm cost_usd 25 --name pay-1`);
  await page.goto(quotaPage("llm", "cost_usd"));
  await preview(page, "Add credit", { Amount: "25", Name: "pay-1" }, "Nothing would change: a credit with this name");
  await confirm(page, "Add");
  await sees(toast(page), "Nothing changed: a credit with this name and amount was added before");

  await preview(page, "Add credit", { Amount: "9", Name: "pay-2" }, "Credit added");
  await node.shell("quorate credit add llm cost_usd 9 --name pay-2");
  await confirm(page, "Add");
  assert.match(await toast(page).innerText(), /^Nothing changed/);

  await page.goto("/#/statements");
  await preview(page, "Close a month", { Month: "2020-01" }, "Nothing would change: no customer there");
  await confirm(page, "Issue statements");
  await sees(toast(page), "Nothing changed: no customer there");

  await node.shell("quorate invoice enable llm; quorate credit add llm cost_usd 3 --name sorry --discount");
  await page.goto("/#/statements?state=open");
  await card(page, "Open months").locator("[data-row]").click();
  await preview(page, "Give a discount", { Amount: "$3", Name: "sorry" }, "Nothing would change: a discount");
  await confirm(page, "Give");
  await sees(toast(page), "Nothing changed: a discount with this name and amount was given before");
});

scenario("the preview of voiding a credit has what is left of it", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 0
    quorate credit add llm cost_usd 100 --name pay-1
    quorate consume llm:cost_usd=30
    quorate reserve llm:cost_usd=10 --ttl 1h`);
  await page.goto(quotaPage("llm", "cost_usd"));
  await preview(page, "Void", {}, "$60.00 of the $100.00 issued", "$30.00 is already spent", "$10.00 is reserved");
  await node.shell("quorate consume llm:cost_usd=5");
  await sees(card(page, "Preview"), "$55.00 of the $100.00 issued");
  await confirm(page, "Void");
  await sees(card(page, "Credits"), /Voided.*\$55\.00/);
  await sees(card(page, "History"), "the rest of pay-1, which was issued as $100.00");
});

scenario("the preview of a lower limit says that the raise ends, and what applies then", {}, async (page, node) => {
  await acme(node);
  const asked = { scope: "acme/ml/vision", resource: "vcpus", amount: "15", reason: "a deadline" };
  const { increase_id } = await node.call<{ increase_id: number }>("POST", "/increases", asked);
  await node.call("POST", `/increases/${increase_id}/approve`, {});
  await page.goto(quotaPage("acme/ml/vision"));
  await preview(page, "Edit policy", { Limit: "8" }, /Effective limit\s*15\s*8/, "raise to 15 with no end would end");
  await fill(page.getByRole("dialog"), { Limit: "12" });
  await sees(card(page, "Preview"), /Limit\s*10\s*12/, "raise to 15 with no end stays");
});

scenario(
  "the preview of a deletion names all that goes with it",
  { expected: /status of 40[149]/ },
  async (page, node) => {
    await acme(node);
    const admin = await initAuth(node);
    node.token = await createKey(node, "lee", "admin", "/");
    await createKey(node, "lees-bot", "viewer", "acme");
    await page.goto("/#/tree?scope=acme");
    await signIn(page, admin);
    await preview(
      page,
      "Delete",
      { "Also the scopes below": true },
      "acme, and 3 scopes below it",
      "Deleted with it: acme/ml, acme/ml/vision, acme/web.",
    );

    await page.goto("/#/access");
    const row = card(page, "API keys").getByRole("row", { name: /^lee admin/ });
    await button(row, "Revoke").click();
    await fill(page.getByRole("dialog"), { "Also the keys that it made": true });
    await sees(card(page, "Preview"), "revoked with it: lees-bot");
  },
);

scenario("a scope shows the tier that it follows, and a template that is applied is a copy", {}, async (page, node) => {
  await smallTemplate(node);
  await node.shell(`quorate scope create --parents lab/ada
    quorate rule put everyone --scope lab --template small
    quorate scope create other`);
  await page.goto("/#/tree?scope=lab/ada");
  await sees(page.locator(".title"), /follows tier small$/);
  await node.shell("quorate quota set lab/ada vcpus 9");
  await sees(page.locator(".title"), "follows tier small, except vcpus");

  await page.goto("/#/tree?scope=other");
  await preview(page, "Apply template", { Template: "small" }, "limit 4");
  await sees(page.getByRole("dialog"), "This makes a copy");
  await confirm(page, "Apply");
  await sees(page.locator(".title"), "copy of template small");
});

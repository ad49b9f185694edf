import assert from "node:assert/strict";
import type { AlertStatus, Quota } from "../src/api/types.ts";
import { button, card, field, sees } from "./support/browser.ts";
import { acme, quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("caps, credits and actual use show, and a new limit keeps the caps", {}, async (page, node) => {
  await acme(node);
  const budget = { scope: "acme/ml", resource: "api_calls" };
  const lines = (amount: string) => [{ ...budget, amount }];
  const policy = { limit: "10", caps: ["50/1000w"], rate: "100/1s", rate_refund: true };
  const { id, caps } = await node.call<Quota>("POST", "/quotas", { ...budget, ...policy });
  await node.call("PUT", "/prices/api_calls", { amount: "0.5", labels: { model: "large" } });
  await node.call("PUT", "/prices/api_calls", { amount: "0" });
  await node.call("POST", "/scopes/acme%2Fml/quotas/api_calls/credits", { name: "payment-1", amount: "90" });
  const { hold_id } = await node.call<{ hold_id: number }>("POST", "/holds", { lines: lines("5") });
  await node.call("POST", `/holds/${hold_id}/commit`, { lines: lines("30"), actual: true });
  await node.call("POST", "/consume", { lines: lines("21") }, { status: 429 });

  await page.goto(`/#/quota/${id}`);
  await sees(card(page, "Caps"), /50\/\d+[dw]\s*30\s*20/);
  await sees(card(page, "Credits"), "Balance 70, paid 20", /payment-1\s*–\s*Active\s*50\s*90\s*20\s*0\s*70/);
  await sees(card(page, "Recent denials"), "over the cap of 50");
  await sees(card(page, "History"), "Credit added", "payment-1 of 90", "Consumed", "used 30 api_calls");
  await node.call("POST", "/scopes/acme%2Fml/quotas/api_calls/credits/void", { name: "payment-1" });
  await sees(card(page, "Credits"), "Balance 0", /payment-1\s*–\s*Voided/);

  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("2000");
  await sees(card(page, "Preview"), "2,000");
  await button(page.getByRole("dialog"), "Apply").click();
  await sees(card(page, "Policy"), "2,000", /Unused tokens\s*refunded/);
  assert.deepEqual((await node.call<Quota>("GET", `/quotas/${id}`)).caps, caps);

  await page.goto("/#/cost");
  await sees(card(page, "Prices"), "model=large");

  await page.goto("/#/alerts?scope=acme");
  await button(page, "New alert").click();
  const dialog = page.getByRole("dialog");
  await field(dialog, "Name").fill("low");
  await field(dialog, "Kind").selectOption("balance");
  await field(dialog, "Below").fill("5");
  await sees(card(page, "Preview"), "below 5");
  await button(dialog, "Save").click();
  await dialog.waitFor({ state: "hidden" });
  const { alerts } = await node.call<{ alerts: AlertStatus[] }>("GET", "/alerts");
  assert.deepEqual(
    alerts.map(({ alert }) => [alert?.kind, alert?.count]),
    [["balance", 5]],
  );
});

scenario("a reached cap shows in lists, and money has its sign", {}, async (page, node) => {
  await node.call("POST", "/quotas", { scope: "llm", resource: "cost_usd", limit: "100", caps: ["60.031/1000w"] });
  await node.call("POST", "/alerts", { alert: { scope: "llm", name: "half", kind: "budget", warning_percent: 50 } });
  await node.shell("quorate consume llm:cost_usd=60.031");
  await page.goto(quotaPage("llm", "cost_usd"));
  await sees(page.locator(".title"), "Cap reached");
  await sees(card(page, "Policy"), "$100.00", "$60.031/");
  for (const [path, name, text] of [
    ["tree?scope=llm", "Quotas", "Cap reached"],
    ["", "Fullest quotas", "Nothing available"],
    ["tree", "Scopes", "Nothing available"],
    ["alerts", "Firing", "($60.03 of $60.03)"],
  ] as const) {
    await page.goto(`/#/${path}`);
    await sees(card(page, name), text);
  }
  await page.getByTitle("$60.031").first().waitFor();
});

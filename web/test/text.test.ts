import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { button, card, field, link, sees } from "./support/browser.ts";
import { allocate, deny, quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

const HOSTILE = `<img src=x onerror=alert(1)> "&?#%20+é`;

scenario("users' text stays text, and survives links", {}, async (page, node) => {
  await node.call("POST", "/quotas", { scope: HOSTILE, resource: "vcpus", limit: "10" }, { actor: HOSTILE });
  await allocate(node, HOSTILE, "8", HOSTILE, { consumer: HOSTILE });
  await deny(node, HOSTILE, "8", HOSTILE);
  const shownIn = async (...cards: string[]) => {
    for (const name of cards) await sees(card(page, name), HOSTILE);
    assert.equal(await page.locator("main img").count(), 0);
  };

  const policy = (await page.goto("/"))?.headers()["content-security-policy"] ?? "";
  assert.match(policy, /default-src 'none'.*require-trusted-types-for 'script'/);
  assert.doesNotMatch(policy, /unsafe/);
  await shownIn("Fullest quotas", "Needs attention", "Latest denials");
  await link(card(page, "Latest denials"), HOSTILE).click();
  await shownIn("Denials", "Holds", "History");
  await link(page, `${HOSTILE} vcpus`).click();
  await button(page, "Lock").click();
  await field(page, "Reason").fill(HOSTILE);
  await button(page.getByRole("dialog"), "Lock").click();
  await sees(page.getByRole("status"), `Locked by dashboard: ${HOSTILE}`);
  await shownIn("Recent denials", "Largest holders", "Holds", "History");
  await link(page.getByRole("navigation", { name: "Path" }), HOSTILE).click();
  await sees(page.getByRole("heading", { level: 1 }), HOSTILE);
  await shownIn("Quotas");
  await link(page.getByRole("main"), "Events").click();
  await shownIn("Feed");
});

scenario("amounts are shown exactly, and no cell of the CSV is a formula", {}, async (page, node) => {
  const scope = "=1+1";
  await node.call("POST", "/quotas", { scope, resource: "vcpus", limit: "999999999999999999.999" });
  await allocate(node, scope, "9007199254740993.001", "large");
  await page.goto(quotaPage(scope));
  await sees(page.locator(".stats"), "9,007,199,254,740,993.001", "999,999,999,999,999,999.999");

  const [download] = await Promise.all([page.waitForEvent("download"), link(page, "CSV").click()]);
  const csv = await readFile(await download.path(), "utf8");
  assert.match(download.suggestedFilename(), /\.csv$/);
  assert.match(csv, /9007199254740993\.001/);
  assert.doesNotMatch(csv, /(^|,)"?[=+\-@]/m);
});

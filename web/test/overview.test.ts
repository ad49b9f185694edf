import assert from "node:assert/strict";
import { card, counts, link, sees } from "./support/browser.ts";
import { acme, allocate, deny } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("the overview opens on the quotas that need attention", { gate: true }, async (page, node) => {
  await acme(node);
  await page.goto("/");
  const attention = card(page, "Needs attention");
  await sees(attention, "No quota is locked or nearly full");
  assert.equal(await page.locator(".card").first().getAttribute("aria-label"), "Needs attention");

  await allocate(node, "acme/ml", "17", "train-1");
  await deny(node, "acme/web", "41", "shop");
  await node.shell(`quorate quota set acme api_calls unlimited
    quorate quota lock acme api_calls --reason abuse
    quorate quota set acme memory_gb 100 --soft 10
    quorate reserve acme:memory_gb=11`);
  await page.reload();
  const rows = attention.getByRole("row");
  await sees(rows.nth(1), "acme api_calls", "Locked");
  await sees(rows.nth(2), "acme/web vcpus", "1 denial");
  await sees(rows.nth(3), "acme/ml vcpus", "Nearly full", "17 of 20");
  await sees(rows.nth(4), "acme memory_gb", "Over soft limit");
  await counts(rows, 5);
  await link(attention, "1 denial").click();
  await sees(card(page, "Feed"), "shop");
});

scenario("the overview has alerts and waiters, and the tree counts held amounts", {}, async (page, node) => {
  await node.shell(`quorate scope create lab
    quorate scope create lab/vision
    quorate quota set lab vcpus 64
    quorate quota set lab/vision vcpus inherit --guarantee 16
    quorate alert put full --scope lab --critical 80
    quorate reserve lab/vision:vcpus=56 --ttl 1h`);
  await node.call("POST", "/allocations", {
    scope: "lab/vision",
    resource: "vcpus",
    amount: "9",
    job: "next",
    wait: "1h",
  });
  await page.goto("/");
  await sees(card(page, "Firing alerts"), "Critical full at lab vcpus", "Show all (1)");
  await sees(card(page, "Queue"), "next waits for 9 vcpus");
  await page.goto("/#/tree");
  await sees(page.getByRole("row").filter({ hasText: "vision" }), "56 used or held");
});

scenario("the spend chart leaves out the estimates that are held", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 1000
    quorate consume llm:cost_usd=2.5
    quorate reserve llm:cost_usd=400 --ttl 1h`);
  for (const [range, name] of Object.entries({ "24h": "Spent per hour", "7d": "Spent per day" })) {
    await page.goto(`/#/?range=${range}`);
    await page
      .getByRole("list", { name })
      .getByTitle(/: \$2\.50$/)
      .waitFor();
  }
});

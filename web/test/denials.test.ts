import assert from "node:assert/strict";
import { button, card, counts, field, link, sees } from "./support/browser.ts";
import { acme, allocate, deny, noise, quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("a denied job leads to the quota in its way and to who holds that", { gate: true }, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "16", "train-1", { consumer: "research", ttl: "1h" });
  await deny(node, "acme/ml/vision", "8", "train-2");
  await deny(node, "acme/ml/vision", "9", "train-3");
  await deny(node, "acme/web", "41", "too-large");
  await noise(node, 600);

  await page.goto("/");
  await sees(card(page, "Fullest quotas").getByRole("row").nth(1), "acme/ml vcpus", "80%");
  await sees(card(page, "Needs attention").getByRole("row").nth(1), "acme/ml vcpus", "2 denials");
  await sees(card(page, "Latest denials"), "Waiting cannot help");

  await field(page, "Job name").fill("train-2");
  await page.keyboard.press("Enter");
  const denials = card(page, "Denials");
  await sees(
    denials,
    "asked for 8 vcpus at acme/ml/vision",
    "short by 4",
    "0 used + 16 held + 8 requested is over the limit of 20",
    /Expected to fit in \d+m/,
  );
  await counts(denials.getByRole("article"), 1);
  await sees(page.getByRole("status"), "would still be denied");

  await link(denials, "acme/ml vcpus").click();
  await sees(card(page, "Recent denials"), "train-2", "2 denials by this quota");
  await sees(card(page, "Largest holders"), "research");
  await sees(card(page, "Limits above"), "16%");
  await sees(card(page, "History"), "train-1", "limit 20");

  await card(page, "Holds").getByRole("button", { name: "Release hold" }).click();
  await sees(card(page, "Preview"), "16 vcpus goes back to acme/ml");
  await button(page.getByRole("dialog"), "Release").click();
  await sees(card(page, "Holds"), "No live holds");

  await page.goBack();
  await sees(page.getByRole("status"), "would be granted now");
  await allocate(node, "acme/ml/vision", "8", "train-2");
  await page.reload();
  await sees(page.getByRole("status"), "latest request was granted");
});

scenario("a quota shows its clocks by the node's time, whatever the browser's says", {}, async (page, node) => {
  await node.call("POST", "/quotas", {
    scope: "acme",
    resource: "vcpus",
    limit: "10",
    soft: "8",
    grace: "4h",
    burst: "15",
    max_burst: "30m",
  });
  await allocate(node, "acme", "12", "spike");
  await page.clock.setSystemTime(new Date("2001-01-01"));
  await page.goto(quotaPage("acme"));
  await sees(card(page, "Clocks"), /Burst\s*ends in (2\d|30)m/, /Grace\s*ends in [34]h/);
  await sees(page.locator(".page-header"), "Over limit");
  await sees(page.getByRole("figure"), /Usage\s*12/, /Soft limit\s*8/, /Burst\s*15/);
});

scenario("no quota promises room beside one that cannot be waited for", {}, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "16", "train-1");
  await allocate(node, "acme", "80", "batch", { ttl: "1h" });
  await deny(node, "acme/ml/vision", "11", "train-2");
  await page.goto("/");
  const denials = card(page, "Latest denials");
  await sees(denials, "limit of 100", "limit of 20", "Waiting cannot help");
  assert.doesNotMatch(await denials.innerText(), /It fits|Expected to fit/);
});

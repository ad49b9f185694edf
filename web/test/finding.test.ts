import assert from "node:assert/strict";
import { button, card, counts, field, link, sees } from "./support/browser.ts";
import { acme, allocate, noise } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("a heading sorts the whole list by value, and the link keeps the order", {}, async (page, node) => {
  const teams = Array.from({ length: 120 }, (_, index) => ({
    path: `org/t${index + 1000}`,
    quotas: [{ resource: "vcpus", policy: { limit: String(index + 2) } }],
  }));
  await node.call("POST", "/plans/apply", { plan: { scopes: [{ path: "org" }, ...teams] } });
  await page.goto("/#/quotas?status=all");
  const rows = page.locator("[data-row]");
  await button(page, "Limit").click();
  await sees(rows.first(), "org/t1119");
  await sees(page.locator("[aria-sort=descending] :focus"), "Limit");
  await counts(rows, 50);
  await page.reload();
  await button(page, "Show more").click();
  await sees(rows.nth(99), "org/t1020");
  await button(page, "Limit").click();
  await sees(rows.first(), "org/t1000");
  await button(page, "Limit").click();
  await page.waitForURL(/status=all$/);
});

scenario("filters and forms complete scopes", {}, async (page, node) => {
  await acme(node);
  const options = page.locator("input:focus + datalist option");
  const offered = () => options.evaluateAll((all) => all.map((option) => option.getAttribute("value")));
  await page.goto("/#/quotas");
  await field(page, "At and below scope").focus();
  await options.first().waitFor({ state: "attached" });
  assert.deepEqual(await offered(), ["acme"]);
  await button(page, "New quota").click();
  await field(page, "Scope").fill("acme/");
  await options.nth(2).waitFor({ state: "attached" });
  assert.deepEqual(await offered(), ["acme/ml", "acme/web", "acme/ml/vision"]);
});

scenario(
  "events are filtered by a local time, which the link has in UTC",
  { date: "2024-05-01 12:00 UTC", browser: { timezoneId: "Asia/Tokyo" } },
  async (page, node) => {
    await acme(node);
    await allocate(node, "acme/ml", "1", "long-ago");
    await node.restartToday();
    await noise(node, 20);
    await allocate(node, "acme/ml", "1", "today");
    const feed = card(page, "Feed");
    await page.goto("/#/events");
    await field(page, "Before").fill("2024-05-01T23:00");
    await page.waitForURL(/to=2024-05-01T14%3A00%3A00Z/);
    await page.reload();
    await sees(feed, "long-ago");
    assert.doesNotMatch(await feed.innerText(), /today|noise/);
    assert.equal(await field(page, "Before").inputValue(), "2024-05-01T23:00");
    await field(page, "From").fill("2024-05-01T22:00");
    await sees(feed, "No event matches.");
    await field(page, "Before").fill("");
    await link(feed, "today").waitFor();
    assert.doesNotMatch(await feed.innerText(), /long-ago|Show older/);
  },
);

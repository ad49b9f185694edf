import assert from "node:assert/strict";
import { button, card, confirm, field, link, sees } from "./support/browser.ts";
import { withLongHistory } from "./support/history.ts";
import { acme, allocate, deny, quotaPage, quotaPath, readQuota } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("a young quota has no forecast, but a what-if and a recommendation that applies", {}, async (page, node) => {
  await acme(node);
  await node.call("PATCH", quotaPath("acme/ml"), { max_ttl: "2h" });
  await allocate(node, "acme/ml", "19", "train-1", { ttl: "1h" });
  await deny(node, "acme/web", "41", "shop");
  await page.goto(quotaPage("acme/web"));
  await link(page, "Forecast").click();
  await field(page, "Limit").fill("50");
  await button(page, "Replay").click();
  await sees(card(page, "What if"), "0 newly denied, 1 newly admitted", "scheduler");
  assert.equal((await readQuota(node, "acme/web")).limit, "40");

  await page.goto("/#/insight");
  await link(card(page, "Trends and efficiency"), "acme/ml vcpus").click();
  await sees(card(page, "Forecast"), "Too little history", "19 of 20");
  const advice = card(page, "Recommendations").locator("article", { has: link(page, "acme/ml vcpus") });
  await sees(advice, "Raise limit", "Plan: vcpus with limit");
  await sees(advice.getByRole("listitem"), "19");
  await button(advice, "Apply plan").click();
  await sees(card(page, "Preview"), "limit 20 →");
  await confirm(page, "Apply");
  const after = await readQuota(node, "acme/ml");
  assert(Number(after.limit) > 20);
  assert.equal(after.max_ttl_ms, 7_200_000);
});

scenario(
  "the chart has the band, the limit, the run-out and the anomalies with their reasons",
  {},
  async (page, node) => {
    await acme(node);
    await withLongHistory(page);
    await page.goto("/#/insight?scope=acme/ml&resource=vcpus");
    const forecast = card(page, "Forecast");
    const chart = forecast.getByRole("figure");
    await sees(forecast, "Runs out Jan 17, 04:00", "back-test is 0.4", "Anomaly on Jan 13, 12:00: lower than ever");
    const spike = button(chart, "Anomaly on Jan 5, 04:00: higher than ever");
    await spike.focus();
    await sees(forecast, "higher than ever");

    // The legend tells which hour is under a mark.
    const below = await spike.boundingBox();
    const runOut = await chart.getByText("Runs out").boundingBox();
    assert(below && runOut);
    await page.mouse.move(below.x + below.width / 2, below.y + 40);
    await sees(chart, "Jan 5, 04:00", /Hourly peak\s*19/);
    await page.mouse.move(runOut.x + runOut.width, below.y);
    await sees(chart, "Jan 17, 04:00", /Forecast\s*20\s*90% from\s*18\s*to\s*22\s*Limit\s*20/);
  },
);

scenario("a full pool is told to add capacity, which no plan can do", {}, async (page, node) => {
  await acme(node);
  await allocate(node, "acme", "99", "batch", { ttl: "1h" });
  await page.goto("/#/insight");
  const advice = card(page, "Recommendations").locator("article", { has: link(page, "acme vcpus") });
  await sees(advice, "Needs more capacity", "add capacity to the pool of vcpus at acme");
  assert.equal(await advice.getByRole("button").count(), 0);
  await sees(page.locator(".stats"), "of the busiest resource");
});

scenario(
  "a what-if with the present limit finds no difference, and one of an unknown resource fails",
  { flags: ["--demo"], expected: /status of 404/ },
  async (page) => {
    const whatIf = card(page, "What if");
    for (const [scope, resource, limit] of [
      ["demo-gpus", "gpus", "64"],
      ["demo-llm/translator", "cost_usd", "$150"],
    ] as const) {
      await page.goto(`/#/insight?scope=${scope}&resource=${resource}`);
      await sees(card(page, "Forecast"), `${scope} ${resource}`);
      await field(whatIf, "Limit").fill(limit);
      await button(page, "Replay").click();
      await sees(whatIf, `at ${scope}, of`);
      assert.match(await whatIf.innerText(), /: 0 newly denied, 0 newly admitted\./);
    }
    await page.goto("/#/insight?scope=demo-gpus&resource=tpus");
    await sees(card(page, "Forecast").getByRole("alert"), "tpus");
    await field(whatIf, "Limit").fill("64");
    await button(page, "Replay").click();
    await sees(whatIf.getByRole("alert"), "no resource tpus");
  },
);

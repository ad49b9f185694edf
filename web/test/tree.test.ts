import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { button, card, field, gone, link, meter, sees } from "./support/browser.ts";
import { acme, allocate, noise } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

async function followOnlyTheSocket(page: Page) {
  const following = page
    .waitForEvent("websocket", (socket) => socket.url().includes("usage_updated"))
    .then((socket) => socket.waitForEvent("framereceived"));
  await page.goto("/#/tree");
  await meter(page, "acme/ml vcpus", "0%").waitFor();
  await following;
  // Polling gets no more answers.
  await page.route(/api\/v1\/tree\?/, () => undefined);
}

scenario("the bars of the tree follow the socket", {}, async (page, node) => {
  await acme(node);
  await followOnlyTheSocket(page);
  const { id } = await allocate(node, "acme/ml", "15", "train-1");
  await meter(page, "acme/ml vcpus", "75%").waitFor();
  await meter(page, "acme vcpus", "15%").waitFor();
  await node.call("DELETE", `/allocations/${id}`);
  await meter(page, "acme/ml vcpus", "0%").waitFor();
});

scenario("a live update does not make a freed quota look blocked", {}, async (page, node) => {
  await acme(node);
  const { id } = await allocate(node, "acme/web", "40", "shop");
  await followOnlyTheSocket(page);
  await meter(page, "acme/web vcpus", "100%").waitFor();
  await node.call("DELETE", `/allocations/${id}`);
  await meter(page, "acme/web vcpus", "0%").waitFor();
  assert.equal(await page.getByText("Nothing available").count(), 0);
});

scenario("the tree opens, pages and searches, and its links can be shared", {}, async (page, node) => {
  await acme(node);
  await noise(node, 121);
  await page.goto("/#/tree");
  await button(page, "Children of acme/ml").click();
  await sees(card(page, "Scopes"), "50 of 120");
  await button(page, "Show more").click();
  await sees(card(page, "Scopes"), "100 of 120", "n0099");
  await button(page, "Children of noise").click();
  await page.reload();
  await link(page, "vision").waitFor();
  assert.equal(await button(page, "Children of noise").getAttribute("aria-expanded"), "false");

  await field(page, "Search scopes").fill("VIS");
  await link(card(page, "Matching scopes"), "acme/ml/vision").waitFor();
  await gone(link(page, "noise"));
  await page.reload();
  assert.equal(await field(page, "Search scopes").inputValue(), "VIS");
  await link(page, "acme/ml/vision").click();
  await sees(card(page, "Quotas"), "vcpus", "10");

  await page.goto("/#/tree?q=nothing");
  await sees(card(page, "Matching scopes"), "No scope matches");
});

scenario("the tree keeps the limits of teams, however many roots there are", {}, async (page, node) => {
  await node.shell(`quorate scope create --parents lab/vision
    quorate quota set lab/vision vcpus 8
    quorate scope create other
    for resource in memory_gb storage_gb api_calls instances; do quorate quota set other $resource 5; done`);
  await page.goto("/#/tree");
  await meter(page, "lab/vision vcpus", "0%").waitFor();

  await node.shell("for root in a b c d; do quorate scope create $root; done");
  await page.reload();
  await button(page, "Children of lab").click();
  await meter(page, "lab/vision vcpus", "0%").waitFor();
});

scenario("100,000 scopes stay usable", {}, async (page, node) => {
  const quotas = (limit: string) => [{ resource: "vcpus", policy: { limit } }];
  await node.call("POST", "/plans/apply", { plan: { scopes: [{ path: "big", quotas: quotas("1000000") }] } });
  for (let from = 0; from < 100_000; from += 2000) {
    const scopes = Array.from({ length: 2000 }, (_, index) => ({
      path: `big/t${String(from + index).padStart(5, "0")}`,
      quotas: quotas("10"),
    }));
    await node.call("POST", "/plans/apply", { plan: { scopes } });
  }
  await allocate(node, "big/t99999", "9", "last");

  await page.goto("/");
  await sees(page.locator(".stats"), "100,001");
  await sees(card(page, "Fullest quotas").getByRole("row").nth(1), "big/t99999");
  await link(page, "Tree").click();
  await sees(card(page, "Scopes"), "50 of 100,000");
  assert((await page.locator("*").count()) < 2000, "only a page of the tree is in the document");
  await field(page, "Search scopes").fill("t99999");
  await meter(page, "big/t99999 vcpus", "90%").waitFor();
  await allocate(node, "big/t99999", "1", "more");
  await meter(page, "big/t99999 vcpus", "100%").waitFor();
});

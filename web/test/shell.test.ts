import assert from "node:assert/strict";
import { button, card, field, gone, link, meter, sees } from "./support/browser.ts";
import { acme, allocate, quotaPage, readQuota } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario(
  "an empty ledger says how to begin, and dead links say so",
  { expected: /status of 40[04]/ },
  async (page, node) => {
    await page.goto("/");
    await sees(card(page, "The ledger is empty"), "Create the first scope");
    assert.equal(await page.getByText("Demo data").count(), 0);
    await acme(node);
    await sees(card(page, "Fullest quotas"), "acme");

    await page.goto(quotaPage("nowhere"));
    await sees(page.getByRole("alert"), "nowhere");
    await page.goto("/#/nonsense");
    await sees(page.getByRole("heading"), "No such page");
  },
);

scenario("the menu is grouped by task", {}, async (page) => {
  await page.goto("/");
  const groups = page.getByRole("navigation", { name: "Pages" }).getByRole("group");
  await groups.first().waitFor();
  const entries = (await groups.all()).map(async (group) => [
    await group.getAttribute("aria-label"),
    (await group.getByRole("link").allInnerTexts()).join(" "),
  ]);
  assert.deepEqual(await Promise.all(entries), [
    ["Set limits", "Tree Quotas Requests Templates Rules"],
    ["Run jobs", "Jobs Queue Bookings"],
    ["Bill", "Cost Statements Balances"],
    ["Monitor", "Alerts Insight Events"],
    ["Administer", "Access Cluster"],
  ]);
});

scenario("a slow answer shows as loading", {}, async (page) => {
  await page.route(/quotas\/overview/, () => undefined);
  await page.goto("/");
  await page.getByRole("status", { name: "Loading" }).waitFor();
});

scenario(
  "it recovers when its node is killed and restarted",
  { expected: /net::ERR_|WebSocket connection|status of 503/ },
  async (page, node) => {
    await acme(node);
    await allocate(node, "acme/ml", "5", "before");
    await page.goto(quotaPage("acme/ml"));
    await sees(card(page, "Holds"), "before");
    await node.kill();
    await sees(page.getByRole("alert"), "Disconnected");
    await meter(page, "Utilization", "25%").waitFor();

    await node.start();
    await allocate(node, "acme/ml", "5", "after");
    await sees(page.locator(".connection"), "Live");
    await meter(page, "Utilization", "50%").waitFor();
    await sees(card(page, "Holds"), "after");
    await gone(page.getByRole("alert"));
  },
);

scenario("a limit can be found and changed with the keyboard alone", {}, async (page, node) => {
  await acme(node);
  await page.goto("/#/cluster");
  await card(page, "Nodes").waitFor();
  const press = async (...keys: string[]) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  const focused = page.locator(":focus");
  await press("?");
  await sees(page.getByRole("dialog"), "Go to Tree");
  await press("Escape");
  await gone(page.getByRole("dialog"));
  await press("g", "t");
  await link(page, "ml").waitFor();
  await press("j", "ArrowDown", "ArrowRight");
  await link(page, "vision").waitFor();
  await press("ArrowLeft");
  await gone(link(page, "vision"));

  await press("/");
  await field(page, "Search scopes").and(focused).waitFor();
  await page.keyboard.type("web");
  await press("ArrowDown");
  await link(page, "acme/web").and(focused).waitFor();
  await press("Tab", "Enter");
  await button(page, "Book").waitFor();
  await press(...Array<string>(10).fill("Tab"), "Enter");
  await field(page, "Limit").and(focused).waitFor();
  await press("Control+a", "5", "0");
  await sees(card(page, "Preview"), /Limit\s*40\s*50/);
  await press("Enter");
  await button(page, "Edit policy").and(focused).waitFor();
  assert.equal((await readQuota(node, "acme/web")).limit, "50");
});

scenario("the focus moves to the results of the whole search, not of its beginning", {}, async (page, node) => {
  await acme(node);
  await page.goto("/#/tree?q=we");
  await link(page, "acme/web").waitFor();
  await field(page, "Search scopes").press("End");
  const searched = page.waitForResponse(/search=web/);
  await page.keyboard.press("b");
  await page.keyboard.press("ArrowDown");
  await searched;
  await link(page, "acme/web").and(page.locator(":focus")).waitFor();
});

scenario("the theme follows the system until one is chosen", { browser: { colorScheme: "dark" } }, async (page) => {
  const isDark = () =>
    page.evaluate(() => Number(/\d+/.exec(getComputedStyle(document.body).backgroundColor)?.[0]) < 128);
  await page.goto("/");
  await button(page, "Switch to light").waitFor();
  assert(await isDark());
  await button(page, "Switch to light").click();
  await page.reload();
  await button(page, "Switch to dark").waitFor();
  assert(!(await isDark()));
});

/** The words of the page that are split over two lines. */
function brokenWords(): string[] {
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const broken = [];
  while (texts.nextNode()) {
    for (const { 0: word, index } of texts.currentNode.textContent?.matchAll(/\w+/g) ?? []) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) broken.push(word);
    }
  }
  return broken;
}

scenario(
  "the demo is labelled, and every page fits a phone",
  { gate: true, flags: ["--demo"], browser: { viewport: { width: 390, height: 800 } } },
  async (page) => {
    await page.goto("/");
    const fits = async (name: string) => {
      await page.locator(".card").first().waitFor();
      await gone(page.getByRole("status", { name: "Loading" }));
      await sees(page.locator(".banner"), "Demo data, simulated traffic");
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, name);
      assert.deepEqual(await page.evaluate(brokenWords), [], name);
    };
    await card(page, "Fullest quotas").getByRole("link", { name: /^demo/ }).first().click();
    await card(page, "Usage").waitFor();
    await fits("a quota");
    for (const name of [
      "Overview",
      "Tree",
      "Quotas",
      "Jobs",
      "Queue",
      "Requests",
      "Cost",
      "Statements",
      "Balances",
      "Bookings",
      "Insight",
      "Alerts",
      "Events",
      "Rules",
      "Templates",
      "Cluster",
    ]) {
      await link(page.getByRole("navigation", { name: "Pages" }), name).click();
      await page.getByRole("heading", { name, level: 1 }).waitFor();
      await fits(name);
    }
    await page.goto("/#/tree?open=demo-gpus&open=demo-llm");
    await sees(card(page, "Scopes"), "support-bot");
    assert.equal(await page.locator(".scroll").evaluate((box) => box.scrollWidth - box.clientWidth), 0);
  },
);

scenario("Swagger UI lists the operations without another host", {}, async (page) => {
  await page.goto("/");
  await link(page, "API reference").click();
  await sees(page.locator(".opblock"), "/api/v1/quotas/{id}");
});

scenario("without a socket it polls, and does not claim to be disconnected", {}, async (page, node) => {
  await acme(node);
  await page.routeWebSocket(/live/, (socket) => socket.close());
  await page.goto("/");
  await sees(page.locator(".connection"), "Polling");
  await meter(page, "acme/ml vcpus", "0%").waitFor();
  await allocate(node, "acme/ml", "5", "train-1");
  await meter(page, "acme/ml vcpus", "25%").waitFor();
  assert.equal(await page.getByRole("alert").count(), 0);
});

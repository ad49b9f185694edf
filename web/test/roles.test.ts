import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { createKey, grant, initAuth, menu, signIn } from "./support/auth.ts";
import { button, card, field, gone, link, sees } from "./support/browser.ts";
import { fill } from "./support/console.ts";
import { acme, allocate, deny, quotaPage, readQuota, smallTemplate } from "./support/ledger.ts";
import type { Node } from "./support/node.ts";
import { scenario } from "./support/scenario.ts";

// The 401 is that of the first visit. A 403 or 404 means that the dashboard asked for what the person may not have.
const FIRST_VISIT = { expected: /status of 401/ };
const EDITS =
  /^(Add|Apply|Approve|Ask|Deny|Import|Book|Change|Close|Delete|Disable|Edit|Enable|Extend|Labels|Lend|Lock|Move|New|Override|Release|Replay|Set|Silence|Top|Unlock)/;

async function enterAs(page: Page, node: Node, role: string, scope: string, ...others: string[]): Promise<void> {
  await acme(node);
  await initAuth(node);
  await allocate(node, "acme/ml/vision", "5", "train-1");
  const token = await createKey(node, "kim", role, scope);
  for (const other of others) await grant(node, "kim", role, other);
  await page.goto("/");
  await signIn(page, token);
  await card(page, "Account").waitFor();
}

async function automate(node: Node, scope: string, name: string): Promise<void> {
  await smallTemplate(node);
  await node.call("POST", "/rules", { rule: { scope, name, selector: "trial", template: "small" } });
  await node.call("POST", "/alerts", { alert: { scope, name } });
}

const edits = (page: Page) => page.getByRole("button", { name: EDITS }).allInnerTexts();

async function loaded(page: Page): Promise<void> {
  await page.locator(".card").first().waitFor();
  await gone(page.getByRole("status", { name: "Loading" }));
  assert.deepEqual(await page.getByRole("alert").allInnerTexts(), []);
}

async function visitEveryPage(page: Page, check: () => Promise<void>): Promise<void> {
  for (const name of await menu(page)) {
    await link(page.getByRole("navigation", { name: "Pages" }), name).click();
    await page.getByRole("heading", { name, level: 1 }).waitFor();
    if (name === "Jobs") {
      await field(page, "Job name").fill("train-1");
      await button(page, "Look up").click();
      await card(page, "Holds").waitFor();
    }
    await loaded(page);
    await check();
  }
}

scenario("a viewer is offered no edits and no events", FIRST_VISIT, async (page, node) => {
  await enterAs(page, node, "viewer", "/");
  await automate(node, "acme", "everyone");
  await allocate(node, "acme/web", "39", "worth-a-recommendation");
  const pages = [
    "Overview",
    "Tree",
    "Quotas",
    "Requests",
    "Templates",
    "Rules",
    "Jobs",
    "Queue",
    "Bookings",
    "Cost",
    "Statements",
    "Balances",
    "Alerts",
    "Insight",
    "Cluster",
  ];
  assert.deepEqual(await menu(page), pages);
  await visitEveryPage(page, async () => assert.deepEqual(await edits(page), []));

  await page.goto(quotaPage("acme/ml"));
  await sees(card(page, "Holds"), "train-1");
  assert.deepEqual(await edits(page), []);
  assert.equal(await card(page, "History").count(), 0);
  await page.goto("/#/tree?scope=acme");
  await link(page, "web").waitFor();
  assert.deepEqual(await edits(page), []);
  await page.goto("/#/events");
  await sees(page.getByRole("alert"), "needs the permission events");
});

scenario(
  "a tenant's manager changes quotas below its scope, and sees nothing beside it",
  FIRST_VISIT,
  async (page, node) => {
    await enterAs(page, node, "manager", "acme/ml");
    await allocate(node, "acme/web", "40", "other-tenant");
    await allocate(node, "acme", "54", "other-tenant");
    await deny(node, "acme/ml/vision", "2", "train-2");
    await automate(node, "acme/web", "other-tenant");
    await automate(node, "acme/ml", "own");
    assert.deepEqual(await menu(page), [
      "Overview",
      "Tree",
      "Quotas",
      "Requests",
      "Templates",
      "Rules",
      "Jobs",
      "Queue",
      "Bookings",
      "Cost",
      "Statements",
      "Balances",
      "Alerts",
      "Insight",
      "Events",
    ]);
    await visitEveryPage(page, async () =>
      assert.doesNotMatch(await page.locator("main").innerText(), /web|other-tenant/),
    );

    await page.goto("/#/alerts");
    await button(page, "Silence").waitFor();
    assert.deepEqual(await edits(page), ["New alert", "Silence", "Edit", "Delete"]);

    await page.goto("/#/jobs?name=train-2");
    await sees(card(page, "Denials"), "acme vcpus had too little available", "its figures are not shown");
    await sees(page.getByRole("status"), "would still be denied: acme vcpus has too little available");
    assert.equal(await link(page, "acme vcpus").count(), 0);

    await page.goto(quotaPage("acme/ml"));
    await sees(card(page, "Holds"), "train-1");
    await button(page, "Book").waitFor();
    assert.deepEqual(await edits(page), ["Book", "Ask for more"]);
    assert.deepEqual(await page.getByRole("navigation", { name: "Path" }).getByRole("link").allInnerTexts(), [
      "Tree",
      "ml",
    ]);

    await page.goto(quotaPage("acme/ml/vision"));
    await sees(card(page, "Limits above"), "acme/ml");
    await button(page, "Edit policy").click();
    await field(page, "Limit").fill("12");
    await button(page, "Apply").click();
    await sees(card(page, "History").getByRole("row").nth(1), "limit 10 → 12", /kim$/);
    assert.equal((await readQuota(node, "acme/ml/vision")).limit, "12");
    await card(page, "History").locator("[data-row]").first().click();
    await sees(card(page, "Record"), /Principal\s*kim/);
  },
);

scenario("what is refused is shown as such", { expected: /status of 40[134]/ }, async (page, node) => {
  await enterAs(page, node, "manager", "acme/ml");
  await page.goto("/#/templates");
  await button(card(page, "developer"), "Apply…").click();
  await field(page, "Scope").fill("acme/ml");
  await sees(card(page, "Preview").getByRole("alert"), /^Permission denied: this needs the permission own_limit/);
  await page.goto(quotaPage("acme/web"));
  await sees(page.getByRole("alert"), "acme/web");
  await page.goto("/#/cluster");
  await sees(page.getByRole("alert"), "needs the permission view cluster-wide");
});

scenario("a person with several subtrees picks one", FIRST_VISIT, async (page, node) => {
  await enterAs(page, node, "manager", "acme/ml", "acme/web");
  await sees(card(page, "Fullest quotas"), "acme/ml/vision");
  await field(page, "Subtree").selectOption("acme/web");
  await sees(card(page, "Fullest quotas"), "acme/web");
  await visitEveryPage(page, async () => {
    if (page.url().includes("tree")) await sees(card(page, "Scopes"), "acme/ml", "acme/web");
    else if (page.url().includes("events")) await sees(card(page, "Feed"), "acme/ml", "acme/web");
    else assert.equal(await field(page, "Subtree").inputValue(), "acme/web");
  });
  await page.goto("/#/tree?q=vis");
  await sees(card(page, "Matching scopes"), "acme/ml/vision");
});

scenario("a consumer has the consumer view, until it is granted more", FIRST_VISIT, async (page, node) => {
  await enterAs(page, node, "consumer", "acme/ml");
  assert.deepEqual(await menu(page), ["Quota status"]);
  await sees(card(page, "vcpus"), /At most 15 .*available/, "15 of 20 left", /Used or held\s*5/);
  await field(page, "Scope").fill("acme/ml/vision");
  await sees(card(page, "vcpus"), /At most 5 .*available/, "5 of 10 left", /Used or held\s*5/);
  await grant(node, "kim", "viewer", "acme/ml");
  await page.reload();
  await sees(card(page, "Fullest quotas"), "acme/ml/vision");
});

scenario(
  "a tenant's administrator manages keys and credits within its subtree only",
  FIRST_VISIT,
  async (page, node) => {
    await enterAs(page, node, "admin", "acme/ml");
    await createKey(node, "other-tenant", "viewer", "acme/web");
    await node.shell(`for scope in acme/ml acme/ml/vision acme/web; do
    quorate quota set $scope cost_usd 0
    quorate credit add $scope cost_usd 5 --name welcome
  done`);
    assert.deepEqual((await menu(page)).slice(-2), ["Events", "Access"]);
    await visitEveryPage(page, async () =>
      assert.doesNotMatch(await page.locator("main").innerText(), /web|other-tenant/),
    );

    await button(page, "New API key").click();
    await fill(page.getByRole("dialog"), { Name: "ci", Role: "consumer" });
    await button(page.getByRole("dialog"), "Create").click();
    await card(page, "Token").waitFor();
    await button(page, "Close").click();
    await sees(card(page, "API keys"), "consumer at acme/ml");

    await page.goto("/#/balances");
    await button(page, "Top up acme/ml/vision cost_usd").waitFor();
    assert.deepEqual(await page.getByRole("button", { name: /^Top up/ }).count(), 1);
  },
);

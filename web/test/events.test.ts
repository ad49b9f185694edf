import assert from "node:assert/strict";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { button, card, counts, field, gone, link, sees } from "./support/browser.ts";
import { acme, allocate, deny, noise } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

const FIRST_VISIT = { expected: /status of 401/ };

scenario("the feed is newest first and without gaps, and keeps its filters in the link", {}, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "16", "granted-ml");
  await deny(node, "acme/ml", "16", "denied-ml");
  await deny(node, "acme/web", "50", "denied-web");
  await noise(node, 300);
  await page.goto("/#/events");
  const feed = card(page, "Feed");
  await button(feed, "Show older").click();
  await feed.getByRole("row").nth(100).waitFor();
  await allocate(node, "acme/web", "1", "just-now");
  await sees(feed.getByRole("row").nth(1), "just-now");
  const revisions = (await feed.locator("[data-row]").allInnerTexts()).map(Number);
  assert.deepEqual(
    revisions,
    Array.from({ length: 100 }, (_, index) => (revisions[0] ?? 0) - index),
  );

  await field(page, "Kind").selectOption("Denials");
  await sees(feed, "denied-web", "denied-ml");
  await field(page, "At and below scope").fill("acme/ml");
  await page.waitForURL(/scope=acme\/ml/);
  await page.reload();
  await sees(feed, "denied-ml: acme/ml vcpus short by 12");
  await counts(feed.locator("[data-row]"), 1);
  await field(page, "Actor").fill("somebody else");
  await sees(feed, "No event matches");
  await page.goto("/#/events?kind=denied&scope=acme/ml");
  await feed.locator("[data-row]").click();
  await sees(card(page, "Why"), "short by 12");
  await gone(link(page, "denied-web"));
});

scenario(
  "policy changes include approved increases, and name who scheduled a change",
  FIRST_VISIT,
  async (page, node) => {
    await acme(node);
    const admin = await initAuth(node);
    const [kim, lee] = [
      await createKey(node, "kim", "consumer", "acme"),
      await createKey(node, "lee", "manager", "acme"),
    ];
    node.token = kim;
    const ask = (scope: string, amount: string) =>
      node.call<{ increase_id: number }>("POST", "/increases", {
        scope,
        resource: "vcpus",
        amount,
        reason: "a deadline",
      });
    const [{ increase_id }] = [await ask("acme/ml", "30"), await ask("acme/web", "55")];
    node.token = lee;
    await node.call("POST", `/increases/${increase_id}/approve`, {});
    await node.shell("quorate quota set acme/ml/vision vcpus 12 --at +5s");

    await page.goto("/#/events?kind=policy");
    await signIn(page, admin);
    const rows = card(page, "Feed").getByRole("row");
    await sees(rows.filter({ hasText: "Increase approved" }), "limit 30", "approved by lee");
    await sees(rows.filter({ hasText: "limit 10 → 12" }), /lee.*scheduled earlier/);
    assert.equal(await rows.filter({ hasText: "Increase asked" }).count(), 0);
  },
);

scenario(
  "a row of a moved or deleted scope leads on, or is no link",
  { expected: /status of 404/ },
  async (page, node) => {
    await node.shell(`for scope in llm/old/ada llm/gone llm/stays; do quorate scope create --parents $scope; done
    quorate quota set llm cost_usd 100
    quorate quota set llm/old/ada cost_usd 5
    for scope in llm/old/ada llm/gone llm/stays; do quorate consume $scope:cost_usd=2; done
    ! quorate consume llm/old/ada:cost_usd=9
    ! quorate consume llm/stays:cost_usd=900
    quorate scope create llm/team
    quorate scope move llm/old llm/team/new
    quorate scope delete llm/gone`);
    await page.goto("/#/cost");
    const report = card(page, "Report");
    await sees(report, "llm/old Moved or deleted", "llm/gone Moved or deleted");
    assert.deepEqual(await report.getByRole("link").allInnerTexts(), ["llm/stays"]);

    await page.goto("/");
    await sees(card(page, "Needs attention"), "llm cost_usd");
    assert.doesNotMatch(await card(page, "Needs attention").innerText(), /old/);
    await link(card(page, "Latest denials"), "llm/old/ada cost_usd").click();
    await sees(page.getByRole("status"), "llm/old/ada was moved to");
    await link(page, "llm/team/new/ada").click();
    await sees(card(page, "Policy"), "$5.00");

    await page.goto("/#/events?kind=scopes");
    await link(card(page, "Feed"), "llm/gone").click();
    await sees(page.getByRole("status"), "llm/gone was deleted");
  },
);

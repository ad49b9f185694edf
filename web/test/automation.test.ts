import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { AlertStatus } from "../src/api/types.ts";
import { button, card, confirm, field, link, sees } from "./support/browser.ts";
import { acme, allocate, quotaPage, quotaPath, readQuota, smallTemplate } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario(
  "a rule is previewed, saved, explained with its drift, edited and deleted",
  { expected: /status of 400/ },
  async (page, node) => {
    await acme(node);
    await smallTemplate(node);
    await node.call("POST", "/scopes", { path: "acme/kim", labels: { tier: "trial" } });
    await page.goto("/#/rules?scope=acme");
    await button(page, "New rule").click();
    await field(page, "Name").fill("trials");
    await field(page, "Template").selectOption("small");
    await field(page, "Label selector").fill("tier in (");
    await sees(card(page, "Preview").getByRole("alert"), "selector");
    await field(page, "Label selector").fill("tier=trial");
    await sees(card(page, "Preview"), "acme/kim vcpus: limit 4");
    await node.call("GET", quotaPath("acme/kim"), undefined, { status: 404 });
    await confirm(page, "Save");
    assert.equal((await readQuota(node, "acme/kim")).limit, "4");

    await page.goto(quotaPage("acme/kim"));
    await button(page, "Edit policy").click();
    await field(page, "Soft limit").fill("3");
    await sees(page.getByRole("dialog"), "becomes an exception");
    await confirm(page, "Apply");
    await page.goto("/#/templates");
    await sees(card(page, "Drift"), /Exceptions: soft(?!,)/);
    await page.goto("/#/rules?scope=acme");
    await field(page, "Explain scope").fill("acme/kim");
    await sees(card(page, "Explanation"), "gets the template small", "Wins");
    await sees(card(page, "Drift"), "By rule", /Exceptions: soft(?!,)/);
    await node.call("PATCH", quotaPath("acme/kim"), { limit: "6" });
    await sees(card(page, "Drift"), "Set by hand", "limit 4 → 6");
    await button(page, "Apply template").click();
    await confirm(page, "Apply");
    await sees(card(page, "Drift"), "By rule", "no difference");

    await button(page, "Edit").click();
    await field(page, "Priority").fill("7");
    await confirm(page, "Save");
    await sees(card(page, "Definitions"), /labels tier=trial\s*small\s*7/);
    await button(page, "Delete").click();
    await confirm(page, "Delete");
    await sees(card(page, "Explanation"), "matched by no rule");
    await page.goto("/#/events?kind=rules");
    await sees(page.locator("main"), "template small, by the rule trials at acme", "Rule deleted");
  },
);

scenario(
  "an alert fires, waits for its channel, and is tested, silenced, edited and deleted",
  {},
  async (page, node) => {
    let status = 503;
    const webhook = createServer((request, response) =>
      request.resume().on("end", () => response.writeHead(status).end()),
    );
    await once(webhook.listen(0, "127.0.0.1"), "listening");
    page.on("close", () => webhook.close().closeAllConnections());
    await node.restartWith(`[[channels]]
    name = "ops"
    kind = "webhook"
    url = "http://127.0.0.1:${(webhook.address() as AddressInfo).port}/"
    secret = "whsec_${randomBytes(32).toString("base64")}"
    retry_ms = 10`);
    await acme(node);
    await allocate(node, "acme/ml", "17", "train-1");

    await page.goto("/#/alerts?scope=acme");
    await button(page, "New alert").click();
    await field(page, "Name").fill("full");
    await field(page, "Message").fill("<b>{scope}</b> has {used}");
    await field(page, "ops").check();
    await sees(card(page, "Preview"), "warning at 80%, critical at 95%");
    await confirm(page, "Save");
    await sees(card(page, "Firing"), "Warning", "<b>acme/ml</b> has 17");
    await button(page, "Test").click();
    await confirm(page, "Send");
    await sees(card(page, "Undelivered"), "Fired", "full Test", "ops");
    await sees(card(page, "Channels"), /webhook\s*2/, "503");
    status = 204;

    await button(page, "Silence").click();
    await confirm(page, "Silence");
    await sees(card(page, "Definitions"), "Silence ends in");
    await button(page, "End silence").click();
    await confirm(page, "End silence");
    await button(page, "Silence").waitFor();
    await button(page, "Edit").click();
    await field(page, "Kind").selectOption("denials");
    await field(page, "Within").fill("90s");
    await confirm(page, "Save");
    await sees(card(page, "Definitions"), "warning at 1 denial in 1m30s", "to ops");
    const { alerts } = await node.call<{ alerts: AlertStatus[] }>("GET", "/alerts");
    assert.equal(alerts[0]?.alert?.message, "<b>{scope}</b> has {used}");

    await button(page, "Delete").click();
    await confirm(page, "Delete");
    await sees(card(page, "Firing"), "Nothing is firing");
    await sees(card(page, "Undelivered"), "Nothing waits");
    await link(page, "History").click();
    await sees(page.locator("main"), "Alert resolved", "Alert tested", "the silence was ended", "Alert deleted");
  },
);

scenario("autoscaling shows with its decisions, and a new limit keeps it", {}, async (page, node) => {
  await acme(node);
  await node.call("PATCH", quotaPath("acme/ml"), { autoscale: { min: "20", max: "40", for: "1s", cooldown: "1h" } });
  await allocate(node, "acme/ml", "18", "train-1");
  await page.goto(quotaPage("acme/ml"));
  await sees(card(page, "Policy"), /Autoscale\s*20 to 40/, /cool-down\s*1h/);

  await sees(card(page, "Policy"), /Limit\s*25/);
  const before = await readQuota(node, "acme/ml");
  await button(page, "Edit policy").click();
  await sees(page.getByRole("dialog"), "Autoscaling stays on");
  await field(page, "Limit").fill("30");
  await confirm(page, "Apply");
  const after = await readQuota(node, "acme/ml");
  assert.deepEqual([after.limit, after.autoscale], ["30", before.autoscale]);
  await link(page, "Scaling decisions").click();
  await sees(card(page, "Feed"), /Limit scaled\s*acme\/ml vcpus: limit 20 → 25/, "90%");
});

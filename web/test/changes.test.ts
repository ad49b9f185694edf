import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import type { ApiKey, ListEventsResponse, Scope } from "../src/api/types.ts";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { button, card, confirm, field, gone, meter, sees } from "./support/browser.ts";
import { fill } from "./support/console.ts";
import { acme, allocate, deny, quotaPage, quotaPath, readQuota, smallTemplate } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("a limit is previewed before it is changed", { expected: /status of 4(00|09|22)/ }, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "16", "train-1");
  await page.goto(quotaPage("acme/ml"));
  await button(page, "Edit policy").click();

  for (const [refused, why] of [
    ["plenty", "limit"],
    ["500", "acme"],
  ] as const) {
    await field(page, "Limit").fill(refused);
    await sees(card(page, "Preview").getByRole("alert"), why);
    assert(await button(page, "Apply").isDisabled());
  }
  await field(page, "Limit").fill("12");
  await sees(card(page, "Preview"), "133%", "Usage would be over the limit");
  await field(page, "Limit").fill("32000m");
  await field(page, "Soft limit").fill("24");
  await sees(card(page, "Preview"), /Soft limit\s*none\s*24/, /80%\s*50%/, "16 vCPU would be available");
  assert.equal((await readQuota(node, "acme/ml")).limit, "20");

  await field(page, "Reason").fill("Größere Läufe — Q3");
  await button(page, "Apply").click();
  await meter(page, "Utilization", "50%").waitFor();
  await sees(card(page, "History").getByRole("row").nth(1), "limit 20 → 32", "Größere Läufe — Q3", "dashboard");

  await button(page, "Edit policy").click();
  await field(page, "Soft limit").fill("");
  await button(page, "Apply").click();
  await sees(card(page, "History"), "soft limit 24 → none");
});

scenario("a change against a stale version is not made", { expected: /status of 412/ }, async (page, node) => {
  await acme(node);
  await page.goto(quotaPage("acme/ml"));
  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("30");
  await sees(card(page, "Preview"), /Limit\s*20\s*30/);
  await node.call("PATCH", quotaPath("acme/ml"), { limit: "25", soft: "22" });

  await button(page, "Apply").click();
  await sees(page.getByRole("dialog"), "changed meanwhile", "limit 20 → 25", /Limit\s*25\s*30/);
  assert.equal((await readQuota(node, "acme/ml")).limit, "25");
  await button(page, "Apply").click();
  await gone(page.getByRole("dialog"));
  const { limit, soft } = await readQuota(node, "acme/ml");
  assert.deepEqual({ limit, soft }, { limit: "30", soft: "22" });
});

scenario(
  "a change with an unknown outcome is retried under the same key",
  { expected: /ERR_FAILED|status of 503/ },
  async (page, node) => {
    await acme(node);
    await page.goto(quotaPage("acme/ml"));
    const keys: string[] = [];
    await page.route(`**/api/v1${quotaPath("acme/ml")}`, async (route) => {
      const key = route.request().headers()["idempotency-key"];
      if (!key || keys.push(key) > 2) return route.fallback();
      await route.fetch();
      if (keys.length === 1) return route.abort();
      return route.fulfill({
        status: 503,
        contentType: "application/problem+json",
        json: { status: 503, reason: "OUTCOME_UNKNOWN", detail: "" },
      });
    });
    await button(page, "Edit policy").click();
    await field(page, "Limit").fill("30");
    await button(page, "Apply").click();
    await sees(page.getByRole("dialog"), "The outcome is unknown");
    assert(await field(page, "Limit").isDisabled());
    await Promise.all([page.waitForResponse((response) => response.status() === 503), button(page, "Retry").click()]);
    await button(page, "Retry").click();
    await gone(page.getByRole("dialog"));

    assert.deepEqual(keys, [keys[0], keys[0], keys[0]]);
    assert.equal((await node.call<ListEventsResponse>("GET", "/events?actor=dashboard")).events.length, 1);
  },
);

scenario("a change in flight cannot be cancelled, and its outcome is told after leaving", {}, async (page, node) => {
  await acme(node);
  await page.goto(quotaPage("acme/ml"));
  // The request fails as the dialog leaves the page, before the next paint.
  await page.evaluate(() => {
    const send = fetch;
    window.fetch = (url, init) => {
      if (!new Headers(init?.headers).has("idempotency-key")) return send(url, init);
      return new Promise((_, fail) => {
        const observer = new MutationObserver(() => document.querySelector("dialog") ?? fail(new TypeError()));
        observer.observe(document.body, { childList: true, subtree: true });
      });
    };
  });
  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("30");
  await button(page, "Apply").click();
  await button(page, "Sending…").waitFor();
  assert(await button(page, "Cancel").isDisabled());
  await page.evaluate(() => (location.hash = "#/cluster"));
  await page.getByText("the outcome is unknown").waitFor();
});

scenario("a quota is locked and unlocked", { gate: true }, async (page, node) => {
  await acme(node);
  await page.goto(quotaPage("acme/ml"));
  const dialog = page.getByRole("dialog");
  await button(page, "Lock").click();
  assert(await button(dialog, "Lock").isDisabled());
  await field(dialog, "Reason").fill("maintenance");
  await field(dialog, "Your name").fill("opérations");
  await button(dialog, "Lock").click();
  await sees(page.getByRole("status"), "Locked by opérations: maintenance");
  await deny(node, "acme/ml/vision", "1", "train-1", 423);
  await sees(card(page, "Recent denials"), "train-1", "was locked by opérations: maintenance");

  await button(page, "Unlock").click();
  await button(dialog, "Unlock").click();
  await button(page, "Lock").waitFor();
  await allocate(node, "acme/ml/vision", "1", "train-1");
  await page.goto("/#/quotas?status=locked");
  await sees(card(page, "Locked"), "No quota matches");
});

scenario("a template is previewed and applied, and drift from it shows", {}, async (page, node) => {
  await acme(node);
  await page.goto("/#/templates");
  await button(card(page, "developer"), "Apply…").click();
  await field(page, "Scope").fill("acme/web");
  await sees(card(page, "Preview"), /vcpus\s*limit 40 → 8/, /memory_gb\s*new: limit 16/);
  await node.call("PATCH", quotaPath("acme/web"), { limit: "41" });
  await button(page, "Apply").click();
  await sees(page.getByRole("dialog"), "the preview was out of date", /vcpus\s*limit 41 → 8/);
  assert.equal((await readQuota(node, "acme/web")).limit, "41");
  await button(page, "Apply").click();
  await gone(page.getByRole("dialog"));
  assert.equal((await readQuota(node, "acme/web")).limit, "8");

  await node.call("PATCH", quotaPath("acme/web"), { limit: "9" });
  await page.reload();
  await sees(card(page, "Drift"), "acme/web", "limit 8 → 9");
  await button(page, "Apply again…").click();
  await button(page, "Apply").click();
  await sees(card(page, "Drift"), "No scope has drifted");
});

scenario("notes are shown in the preview, or afterwards if they are new", {}, async (page, node) => {
  await acme(node);
  await allocate(node, "acme", "97", "fills-the-parent");
  await page.goto(quotaPage("acme/ml"));
  await sees(page.getByRole("main"), /Available here\s*20\s*vCPU\s*Available overall\s*3/);
  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("60");
  await sees(card(page, "Preview"), /Limit\s*20\s*60/);
  const tomorrow = new Date(Date.now() + 86_400_000).toISOString();
  await node.call("PUT", "/scopes/acme/quotas/vcpus", { policy: { limit: "50" }, effective_at: tomorrow });
  await button(page, "Apply").click();
  await sees(page.getByRole("dialog"), "The quota was changed", "takes effect anyway");
  await button(page, "Close").click();

  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("70");
  await sees(card(page, "Preview"), "takes effect anyway");
  await button(page, "Apply").click();
  await gone(page.getByRole("dialog"));
});

scenario("no dialog opens on a version that our own change outdated", {}, async (page, node) => {
  await acme(node);
  await page.goto(quotaPage("acme/ml"));
  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("30");
  const reads = new EventEmitter();
  const resumed = once(reads, "resume");
  await page.route(`**/api/v1${quotaPath("acme/ml")}*`, async (route) => {
    if (route.request().method() === "GET") await resumed;
    await route.fallback();
  });
  await confirm(page, "Apply");
  await button(page, "Edit policy").dispatchEvent("click");
  assert.equal(await page.getByRole("dialog").count(), 0);
  reads.emit("resume");
  await button(page, "Edit policy").click();
  assert.equal(await field(page, "Limit").inputValue(), "30");
});

scenario("concurrent edits of labels and templates are shown", { expected: /status of 409/ }, async (page, node) => {
  await acme(node);
  await page.goto("/#/tree?scope=acme");
  await button(page, "Labels").click();
  await node.call("POST", "/plans/apply", { plan: { scopes: [{ path: "acme", labels: { tier: "pro" } }] } });
  await sees(page.getByRole("dialog"), "changed meanwhile, to tier=pro");

  await smallTemplate(node);
  await page.goto("/#/templates");
  await button(card(page, "small"), "Edit").click();
  await node.call("PUT", "/quotas/templates/small", { quotas: [{ resource: "vcpus", policy: { limit: "5" } }] });
  await field(page, "Limit").fill("6");
  await sees(page.getByRole("dialog"), "The template was changed meanwhile");
  assert(await button(page, "Save").isDisabled());
});

scenario("errors name fields by their labels", { expected: /status of 4(00|22)/ }, async (page, node) => {
  await acme(node);
  const dialog = page.getByRole("dialog");
  await page.goto(quotaPage("acme/ml"));
  await button(page, "Edit policy").click();
  await fill(dialog, { "Enforcement and holds": true, "Default TTL": "2h", "Longest TTL": "1h" });
  await sees(dialog.getByRole("alert"), "Default TTL is 2 h, over Longest TTL of 1 h");
  await page.goto("/#/templates");
  await button(card(page, "developer"), "Edit").click();
  await fill(dialog.getByRole("group", { name: "memory_gb" }), { "Soft limit": "max_ttl" });
  await sees(dialog.getByRole("alert"), 'memory_gb: Soft limit "max_ttl"');
});

scenario(
  "a rotated key takes a new expiry, or keeps its own",
  { gate: true, expected: /status of 401/ },
  async (page, node) => {
    await initAuth(node);
    await createKey(node, "reports", "viewer", "/");
    await page.goto("/#/access");
    await signIn(page, node.token);
    for (const expiry of ["2040-01-01T00:00", ""]) {
      await button(page.getByRole("row").filter({ hasText: "reports" }), "Rotate").click();
      await field(page, "Expires (default: as before)").fill(expiry);
      await button(page.getByRole("dialog"), "Rotate").click();
      await confirm(page, "Close");
      const { keys } = await node.call<{ keys: ApiKey[] }>("GET", "/auth/keys");
      assert.equal(keys.find(({ name }) => name === "reports")?.expires_at, "2040-01-01T00:00:00.000Z");
    }
  },
);

scenario("an edit of labels names only its differences", {}, async (page, node) => {
  await node.shell("quorate scope create acme --label same=1 --label tier=free --label gone=1");
  await page.goto("/#/tree?scope=acme");
  await button(page, "Labels").click();
  await node.shell("quorate scope update acme --label theirs=1");
  await field(page.getByRole("dialog"), "Labels").fill("same=1\ntier=pro");
  await sees(card(page, "Equivalent command"), "scope update acme --label tier=pro --label gone-");
  await confirm(page, "Save");
  const labels = async () => (await node.call<{ scope: Scope }>("GET", "/scopes/acme")).scope.labels;
  assert.deepEqual(await labels(), { same: "1", theirs: "1", tier: "pro" });
});

scenario(
  "a rotated key shows the notes of its answer beside its token",
  { expected: /status of 401/ },
  async (page, node) => {
    await initAuth(node);
    await createKey(node, "kim", "viewer", "/");
    await page.route("**/rotate", async (route) => {
      const answer = (await (await route.fetch()).json()) as object;
      await route.fulfill({ json: { ...answer, notes: ["its links end"] } });
    });
    await page.goto("/#/access");
    await signIn(page, node.token);
    await button(page.getByRole("row").filter({ hasText: "kim" }), "Rotate").click();
    await sees(card(page, "Preview"), "its links end");
    await button(page.getByRole("dialog"), "Rotate").click();
    await card(page, "Token").waitFor();
    await sees(page.getByRole("dialog"), "its links end");
  },
);

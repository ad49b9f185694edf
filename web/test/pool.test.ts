import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { button, card, confirm, field, gone, link, sees } from "./support/browser.ts";
import { quotaPage, readQuota } from "./support/ledger.ts";
import type { Node } from "./support/node.ts";
import { scenario } from "./support/scenario.ts";

/** A waiter may leave between the read of the queue and that of its obstacle. */
const expected = /status of 4.*\/queue\/\d+/;

async function pool(node: Node, more = {}): Promise<void> {
  const policies = {
    pool: { limit: "16", notice: "1h", half_life: "3650d" },
    "pool/a": { limit: "inherit", guarantee: "8" },
    "pool/b": { limit: "12", guarantee: "8", lend: "6", weight: "2.5", notice: "0s", ...more },
  };
  const scopes = Object.entries(policies).map(([path, policy]) => ({ path, quotas: [{ resource: "vcpus", policy }] }));
  await node.call("POST", "/plans/apply", { plan: { scopes } });
}

async function reserve(node: Node, scope: string, amount: string, terms: object, status?: number): Promise<number> {
  const body = { lines: [{ scope, resource: "vcpus", amount }], ...terms };
  return (await node.call<{ hold_id: number }>("POST", "/holds", body, { status })).hold_id;
}

/** Runs the equivalent command of the open dialog as a dry run. */
async function triesCommand(page: Page, node: Node, text: RegExp): Promise<void> {
  const line = await page.getByRole("dialog").getByText(text).innerText();
  await node.shell(line.replace(/^quorate \w+ \w+/, "$& --preview"));
}

scenario("a pool shows its shares, its queue and a reclaim", { expected }, async (page, node) => {
  await pool(node);
  await reserve(node, "pool/a", "12", {}, 429);
  await reserve(node, "pool/a", "15", { preemptible: true }, 429);
  const sweep = await reserve(node, "pool/a", "12", { job: "sweep", preemptible: true });
  await page.goto(quotaPage("pool"));
  await sees(card(page, "Pool"), "pool/b", "Preemption grace period 1h");
  const rows = await card(page, "Pool").locator("tbody tr").allInnerTexts();
  assert.deepEqual(
    rows.map((row) => row.trim().replace(/\s+/g, " ")),
    ["pool 16 0 – 4 12 0", "pool/a 8 4 0 0 12 0", "pool/b 8 0 0 8 0 0"],
  );
  await sees(card(page, "Holds"), /Preemptible\s*sweep/);
  await sees(
    card(page, "Recent denials"),
    "non-preemptible capacity of 8",
    "A preemptible request would have fitted",
    "who do not lend it",
  );

  const later = await reserve(node, "pool/a", "10", { job: "later", preemptible: true, priority: -1, wait: "1h" });
  const serve = await reserve(node, "pool/b", "8", { job: "serve", wait: "1h" });
  await sees(card(page, "Holds"), /Preempted\s*sweep.*grace period ends in/);
  await sees(
    card(page, "Pending requests").getByRole("row"),
    /^1serve.*8 of pool\/b.*Within its guarantee.*The end of 1 preempted hold.*times out in/,
    /^2later.*Priority -1.*pool vcpus short by 6/,
  );

  await link(card(page, "Pending requests"), "later").click();
  await link(page, "the queue").click();
  await button(page, `Cancel pending request ${later}`).click();
  await sees(card(page, "Preview"), "cancelled");
  await confirm(page, "Remove from the queue");
  await sees(card(page, "Pending requests"), "No request is waiting");

  await node.call("POST", `/holds/${sweep}/release`, {});
  await page.goto("/#/events?kind=queue");
  await sees(
    page.getByRole("row"),
    /Queued.*waits for 8 vcpus at pool\/b/,
    `must yield to hold ${serve} by`,
    "as a guarantee is reclaimed",
    /Capacity set aside.*the capacity of the jobs that it preempts/,
    /Dequeued.*later.*cancelled/,
  );
  await page.goto("/#/jobs?name=serve");
  await sees(page.getByRole("main"), "Its latest request was granted", "from the queue");
});

scenario("an edit keeps the sharing fields that it does not change", {}, async (page, node) => {
  await pool(node, { max_run: "4h", half_life: "2h" });
  await page.goto(quotaPage("pool/b"));
  await sees(
    card(page, "Policy"),
    /Guarantee\s*8\s*Lending limit\s*6\s*Weight\s*2.5\s*Preemption grace period\s*0s/,
    /Longest time limit\s*4h\s*Half-life\s*2h/,
  );
  const edit = async (label: string, value: string) => {
    await button(page, "Edit policy").click();
    await field(page, label).fill(value);
    await confirm(page, "Apply");
    const quota = await readQuota(node, "pool/b");
    await sees(card(page, "Policy"), `Version ${quota.version}`);
    return [quota.limit, quota.guarantee, quota.lend, quota.weight, quota.notice_ms];
  };
  assert.deepEqual(await edit("Limit", "14"), ["14", "8", "6", "2.5", 0]);
  assert.deepEqual(await edit("Guarantee", "7"), ["14", "7", "6", "2.5", 0]);
  assert.deepEqual(await edit("Preemption grace period", ""), ["14", "7", "6", "2.5", undefined]);
  await sees(card(page, "Policy"), /Longest time limit\s*4h\s*Half-life\s*2h/);
  await button(page, "Edit policy").click();
  await field(page, "Longest time limit").fill("1h");
  await field(page, "Half-life").fill("");
  await triesCommand(page, node, /--max-run 1h --half-life none/);
  await confirm(page, "Apply");
  const { max_run_ms, half_life_ms } = await readQuota(node, "pool/b");
  assert.deepEqual([max_run_ms, half_life_ms], [3_600_000, undefined]);
});

const SHARE_PRIORITY = "Share priority across the scopes below";

scenario("an operator sets and clears a minimum run and shared priority", {}, async (page, node) => {
  await pool(node);
  await page.goto(quotaPage("pool"));
  await button(page, "Edit policy").click();
  await field(page, "Minimum run").fill("30m");
  await field(page, SHARE_PRIORITY).check();
  await triesCommand(page, node, /--min-run 30m --shared-priority=true/);
  await confirm(page, "Apply");
  await sees(card(page, "Policy"), /Minimum run\s*30m/, /Priority\s*shared/);

  await button(page, "Edit policy").click();
  assert.equal(await field(page, "Minimum run").inputValue(), "30m");
  await field(page, "Minimum run").fill("");
  await field(page, SHARE_PRIORITY).uncheck();
  await triesCommand(page, node, /--min-run none --shared-priority=false/);
  await confirm(page, "Apply");
  const { min_run_ms, shared_priority } = await readQuota(node, "pool");
  assert.equal(min_run_ms, undefined);
  assert(!shared_priority);
});

scenario(
  "a minimum run below the pool is refused with the reason",
  { expected: /status of 400/ },
  async (page, node) => {
    await pool(node);
    await page.goto(quotaPage("pool/a"));
    await button(page, "Edit policy").click();
    await field(page, "Minimum run").fill("30m");
    await sees(page.getByRole("dialog"), "applies to a whole pool; set it on pool");
  },
);

// A cluster that is not yet upgraded refuses any request that names one of them.
scenario("a minimum run and shared priority are sent only when they change", {}, async (page, node) => {
  await pool(node, { shared_priority: true });
  const bodySent = async (method: string, action: string) => {
    const [request] = await Promise.all([
      page.waitForRequest((request) => request.method() === method),
      confirm(page, action),
    ]);
    return request.postData() ?? "";
  };
  await page.goto(quotaPage("pool/b"));
  await button(page, "Edit policy").click();
  await field(page, "Guarantee").fill("7");
  assert.doesNotMatch(await bodySent("PATCH", "Apply"), /min_run|shared_priority/);
  assert.equal((await readQuota(node, "pool/b")).shared_priority, true);

  await node.call("POST", "/scopes", { path: "lab" });
  await page.goto("/#/quotas");
  await button(page, "New quota").click();
  const dialog = page.getByRole("dialog");
  await field(dialog, "Scope").fill("lab");
  await field(dialog, "Resource").selectOption("vcpus");
  await field(dialog, "Limit").fill("4");
  assert.doesNotMatch(await bodySent("PUT", "Create"), /min_run|shared_priority/);
});

scenario("an operator sees when a waiter starts, and changes its priority", { expected }, async (page, node) => {
  await pool(node);
  await reserve(node, "pool/a", "8", { job: "train", run: "4h" });
  const alternatives = [{ lines: [{ scope: "pool/a", resource: "vcpus", amount: "4" }] }];
  const next = await reserve(node, "pool/a", "8", { job: "next", wait: "1d", run: "2h", alternatives });
  await page.goto(quotaPage("pool"));
  await sees(card(page, "Holds"), /train.*time limit in/);
  await sees(
    card(page, "Pending requests"),
    /8 of pool\/a.*or 4 of pool\/a.*for 2h.*Reclaims nothing: .+Estimated start in/,
  );
  await button(page, `Change the priority of pending request ${next}`).click();
  await field(page, "Priority").fill("-3");
  await triesCommand(page, node, /quorate queue prioritize.*-3/);
  await confirm(page, "Apply");
  await sees(card(page, "Pending requests"), "Priority -3");
  await page.goto("/#/events?kind=queue");
  await sees(page.getByRole("row"), /Hold updated.*now has priority -3/, "or 4 vcpus at pool/a, to run for 2h");
});

scenario("an operator reclaims after a cut, and a raise withdraws the notice", {}, async (page, node) => {
  await pool(node);
  await reserve(node, "pool/a", "12", { job: "sweep", preemptible: true });
  const limit = (limit: string) =>
    node.call("PUT", "/scopes/pool%2Fa/quotas/vcpus", { policy: { limit, guarantee: "8" } });
  await limit("10");
  await page.goto(quotaPage("pool/a"));
  await button(page, "Reclaim").click();
  await sees(card(page, "Preview"), /Preempted.*sweep.*as a quota is over its limit/);
  await triesCommand(page, node, /quorate queue reclaim/);
  await confirm(page, "Preempt");
  await sees(card(page, "Holds"), /Preempted\s*sweep/);
  await limit("12");
  await gone(button(page, "Reclaim"));
  await page.goto("/#/events?kind=queue");
  await sees(page.getByRole("row"), /Preemption withdrawn.*sweep.*runs on/);
});

scenario("an overdue hold is marked, and can be alerted on", {}, async (page, node) => {
  await pool(node);
  await reserve(node, "pool/b", "12", { job: "stuck", preemptible: true, confirm_release: true });
  await reserve(node, "pool/a", "8", { wait: "1h" });
  await page.goto("/#/jobs?name=stuck");
  await sees(card(page, "Holds"), /Overdue.*grace period ended/);
  await sees(card(page, "History"), "not released by the end of its grace period");
  await page.goto("/#/alerts?scope=pool");
  await button(page, "New alert").click();
  await field(page.getByRole("dialog"), "Name").fill("stuck");
  await field(page.getByRole("dialog"), "Kind").selectOption("overdue");
  await confirm(page, "Save");
  await sees(page.getByRole("main"), "warning when a preempted hold is overdue");
});

scenario(
  "a tenant sees its waiter, without the figures of the pool",
  { expected: /status of 401/ },
  async (page, node) => {
    await pool(node);
    await initAuth(node);
    await reserve(node, "pool/a", "8", {});
    await reserve(node, "pool/a", "1", { wait: "1h" });
    const token = await createKey(node, "ada", "viewer", "pool/a");
    await page.goto("/#/queue");
    await signIn(page, token);
    await sees(card(page, "Pending requests"), "has too little available (guaranteed to others)", "No estimated start");
    assert.equal(await card(page, "Pending requests").getByRole("button").count(), 0);
  },
);

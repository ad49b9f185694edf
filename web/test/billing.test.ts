import assert from "node:assert/strict";
import { test } from "node:test";
import type { GetStatementResponse, ListStatementsResponse, Statement } from "../src/api/types.ts";
import { csvCell, csvRow } from "../src/lib/csv.ts";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { violations } from "./support/axe.ts";
import { button, card, confirm, counts, field, gone, link, meter, saved, sees } from "./support/browser.ts";
import { Console, fill } from "./support/console.ts";
import { quotaPage } from "./support/ledger.ts";
import type { Node } from "./support/node.ts";
import { scenario } from "./support/scenario.ts";

/** The previous month: day 0 is its last day. */
const MONTH = new Date(new Date().setUTCDate(0)).toISOString().slice(0, 7);
const date = `${MONTH}-15T12:00:00Z`;
const labels = { model: "x;=1+1" };
const lines = (amount: string) => [{ scope: "llm/ada", resource: "api_calls", amount }];

async function customers(node: Node, names: string[]): Promise<void> {
  const scopes = ["llm", ...names.map((name) => `llm/${name}`)].map((path) => ({ path }));
  await node.call("POST", "/plans/apply", { plan: { scopes } });
  for (const resource of ["api_calls", "cost_usd"])
    await node.call("POST", "/quotas", { scope: "llm", resource, limit: "unlimited" });
  await node.call("POST", "/scopes/llm/invoices/enable", { each_child: true });
  await node.call("PUT", "/prices/api_calls", { amount: "0.501", labels });
}

scenario(
  "an accountant closes a month, and prints and saves its statement",
  { date, expected: /status of 401/, browser: { colorScheme: "dark" } },
  async (page, node) => {
    await customers(node, ["ada", "bob"]);
    await node.call("POST", "/quotas", { scope: "llm/ada", resource: "cost_usd", limit: "5" });
    await node.call("POST", "/scopes/llm%2Fada/quotas/cost_usd/credits", { name: "promotion", amount: "10" });
    const { charge_id } = await node.call<{ charge_id: number }>("POST", "/consume", { lines: lines("10"), labels });
    await node.call("POST", "/consume", { lines: lines("2"), labels, estimated: true });
    await node.call("POST", "/consume", { lines: [{ scope: "llm/bob", resource: "cost_usd", amount: "1.004" }] });
    await node.call("POST", "/holds", { lines: lines("1"), labels, lease: true, ttl_ms: 60_000 });
    await node.restartToday();
    await initAuth(node);

    await page.goto(`/#/statements?state=open&month=${MONTH}`);
    await signIn(page, await createKey(node, "books", "accountant", "llm"));
    await sees(card(page, "Open months"), "$6.51");
    await button(page, "Close a month").click();
    await sees(card(page, "Preview"), "2 statements in llm, $6.00 due");
    const command = await card(page, "Equivalent command").locator("pre").innerText();
    await confirm(page, "Issue statements");
    await sees(card(page, "Open months"), "No open month");
    await field(page, "Show").selectOption("");
    await sees(card(page, "Closed months"), "llm/bob");
    assert.equal((await saved(page, "CSV")).text, await node.shell(`${command} --csv`));

    await link(page, "No. 1").click();
    await sees(card(page, "Lines"), /model=x;=1\+1\s*10\$0\.501\$5\.01/, /Estimated\s*2/, /Forfeited\s*1/);
    await sees(card(page, "Total"), "Cost$6.513", "Credits applied-$1.513", "Amount due$5.00");
    const { statement } = await node.call<GetStatementResponse>("GET", "/statements/1");
    assert.deepEqual(JSON.parse((await saved(page, "JSON")).text), statement);
    assert.match((await saved(page, "CSV")).text, /model=x;'=1\+1/);
    const focus = await node.shell("quorate invoice get 1 --focus");
    assert.deepEqual(await saved(page, "FOCUS"), { name: "statement-1-focus.csv", text: focus });

    assert.deepEqual(await violations(page), []);
    await page.emulateMedia({ media: "print" });
    await gone(page.getByRole("button").or(page.getByRole("navigation")));
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), "light");
    await page.emulateMedia({ media: "screen" });
    await page.goto("/#/statement/2");
    await sees(card(page, "Total"), "next statement-$0.004", "Amount due$1.00");

    await node.shell(`quorate refund --charge ${charge_id}`);
    await page.goto("/#/statements?state=open&scope=llm/ada");
    await link(page, "Draft").first().click();
    await sees(card(page, "Lines"), `Refunded Adjusts ${MONTH}`, "-$5.01");
    await sees(page.locator("main"), "This month is open", "favour$5.00", "Amount due$0.00");
  },
);

scenario(
  "a closing in steps survives a lost answer, and all its statements are listed",
  { date, expected: /ERR_FAILED/ },
  async (page, node) => {
    const names = Array.from({ length: 1100 }, (_, index) => `c${index}`);
    await customers(node, names);
    await node.restartToday();
    await page.route(/\/api\/v1\/statements\?/, (route) => {
      const url = route.request().url();
      if (url.includes("page_token=")) return route.continue({ url: url.replace("&page_token=first", "") });
      const json: ListStatementsResponse = { statements: [], csv: "", next_page_token: "first", revision: 1 };
      return route.fulfill({ json });
    });
    await page.goto(`/#/statements?month=${MONTH}`);
    await button(page, "Close a month").click();
    await sees(card(page, "Preview"), "more steps follow");
    await page.route(/invoices\/close/, (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await button(page, "Issue statements").click();
    await confirm(page, "Retry");

    await counts(page.locator("[data-row]"), 50);
    await button(page, "Show more").click();
    await counts(page.locator("[data-row]"), 100);
    assert.equal((JSON.parse((await saved(page, "JSON")).text) as Statement[]).length, names.length);
    assert.equal((await saved(page, "CSV")).text, await node.shell("quorate invoice list --csv"));
  },
);

scenario(
  "invoices are enabled and disabled, and a credit is extended and voided in part",
  { expected: /status of 401/ },
  (page, node) =>
    Console.use(page, node, async (admin) => {
      await admin.run(`quorate scope create llm; quorate quota set llm cost_usd 0
      quorate credit add llm cost_usd 25 --name promotion --until 2040-01-01`);
      await admin.go("Statements");
      const terms = {
        Scope: "llm",
        "Time zone": "Asia/Tokyo",
        "Each present and future child is a customer": true,
      } as const;
      await admin.change("Enable invoices", terms, "each child of llm, in Asia/Tokyo");
      await admin.change("Disable invoices", { Scope: "llm" }, "Invoices disabled llm");
      await admin.go("Balances");
      await sees(card(page, "Credits and debts"), "$25.00", "Jan 1, 2040");
      await link(page, "llm cost_usd").click();
      await admin.change("Extend", { Expires: "2040-02-01T00:00" }, "promotion until Feb 1, 2040");
      await admin.change("Extend", { "Never expires": true }, "promotion never expires");
      await admin.change("Void", { Amount: "5" }, "promotion by $5.00");
      await sees(card(page, "Credits"), "Balance $20.00");
      await page.goto("/#/events?kind=credits");
      await sees(page.locator("main"), "Credit prolonged", "Credit reduced");
      await page.goto("/#/events?kind=invoices");
      await sees(page.locator("main"), "Invoices enabled", "Invoices disabled");
      await admin.go("Access");
      await sees(card(page, "Roles"), /accountant.*invoices/);
    }),
);

scenario(
  "a customer without a quota gets a discount, which is voided in two parts",
  { expected: /status of 401/ },
  (page, node) =>
    Console.use(page, node, async (admin) => {
      await admin.run(`quorate scope create llm; quorate scope create llm/ada; quorate quota set llm cost_usd unlimited
      quorate invoice enable llm --each-child; quorate consume llm/ada:cost_usd=30`);
      await page.goto("/#/statements?state=open");
      await link(page, "Draft").click();
      await sees(card(page, "Discounts"), "no discount");
      await admin.change("Give a discount", { Amount: "12", Name: "goodwill" }, "discount goodwill of $12.00");
      await sees(card(page, "Total"), "Discounts-$12.00", "Amount due$18.00");
      assert.deepEqual(await violations(page), []);
      await page.emulateMedia({ media: "print" });
      await gone(card(page, "Discounts"));
      await page.emulateMedia({ media: "screen" });

      await admin.change("Void", { Amount: "2" }, "discount goodwill by $2.00");
      await sees(card(page, "Total"), "Amount due$20.00");
      await sees(card(page, "Discounts"), /goodwill.*\$12\.00\s*\$2\.00/);
      await admin.change("Void", {}, "$10.00 of the $12.00 issued would be voided");
      await sees(card(page, "Total"), "Amount due$30.00");
      await gone(button(page, "Void"));
    }),
);

scenario(
  "credits show their kinds, and a tenant cannot change its discounts",
  { date, expected: /status of 401/ },
  async (page, node) => {
    await customers(node, ["ada", "ada/team"]);
    await node.shell(`quorate quota set llm/ada cost_usd 0; quorate quota set llm/ada/team cost_usd 0
    quorate credit add llm/ada cost_usd 20 --name top-up; quorate credit add llm/ada/team cost_usd 5 --name share
    quorate credit add llm/ada cost_usd 3 --name goodwill --discount`);
    await node.restartToday();
    await node.shell(`quorate invoice close llm --month ${MONTH}`);
    await page.goto(quotaPage("llm/ada", "cost_usd"));
    await sees(card(page, "Credits"), /top-up\s*Payment/, /goodwill\s*Discount/, new RegExp(`carry-${MONTH}\\s*Carry`));
    await button(card(page, "Credits").getByRole("row", { name: "goodwill" }), "Void").click();
    await sees(page.getByRole("dialog"), "Void discount goodwill");
    await button(page, "Cancel").click();
    await page.goto(quotaPage("llm/ada/team", "cost_usd"));
    await sees(card(page, "Credits"), /share\s*Allotment/);
    await page.goto("/#/events?kind=credits");
    await sees(
      page.locator("main"),
      "payment top-up of",
      "allotment share of",
      "discount goodwill of",
      `carry carry-${MONTH} of $3.00`,
    );

    await initAuth(node);
    await page.goto("/#/statements?state=open");
    await page.reload();
    await signIn(page, await createKey(node, "tenant", "admin", "llm/ada"));
    await link(page, "Draft").click();
    await sees(card(page, "Discounts"), "goodwill");
    await gone(card(page, "Discounts").getByRole("button"));
  },
);

scenario("a prepaid account shows its balance, its debt and its use since the top-up", {}, async (page, node) => {
  const stat = (name: string) => page.getByRole("group", { name, exact: true });
  await node.shell(`quorate scope create llm; quorate quota set llm cost_usd 0
    quorate credit add llm cost_usd 500 --name first; quorate consume llm:cost_usd=500
    quorate credit add llm cost_usd 25 --name second; quorate consume llm:cost_usd=5`);
  await page.goto("/");
  await sees(card(page, "Fullest quotas"), "$20.00 left");
  await page.goto(quotaPage("llm", "cost_usd"));
  await sees(stat("Credit balance"), "$20.00");
  assert.equal(await meter(page, "Utilization", "20%").locator(".used").getAttribute("style"), "width: 20%;");
  await button(page, "Edit policy").click();
  await field(page, "Limit").fill("25");
  await meter(page, "Before", "20%").waitFor();
  await button(page, "Cancel").click();

  const cost = (amount: string) => [{ scope: "llm", resource: "cost_usd", amount }];
  const { hold_id } = await node.call<{ hold_id: number }>("POST", "/holds", { lines: cost("5"), ttl_ms: 3_600_000 });
  await meter(page, "Utilization", "40%").waitFor();
  await node.call("POST", `/holds/${hold_id}/commit`, { lines: cost("23"), actual: true });
  await sees(stat("Debt"), "$3.00");
  await page.goto("/#/balances");
  await sees(card(page, "Credits and debts"), "In debt", "$3.00");
  await page.goto("/#/cost");
  await sees(stat("Credit balance"), "$0.00");
  await sees(stat("Debt"), "$3.00");
  assert.equal(await stat("Limit").count(), 0);
});

scenario("the report's CSV names a month only if it covers all of it", { date }, async (page, node) => {
  await customers(node, ["ada"]);
  await node.call("POST", "/consume", { lines: lines("10"), labels });
  await page.goto(`/#/cost?by=label&label=model&from=${MONTH}-10&to=${MONTH}-20`);
  await sees(card(page, "Report"), "$5.01");
  const { name, text } = await saved(page, "Report CSV");
  assert.equal(name, `cost-${MONTH}-10-to-${MONTH}-20.csv`);
  assert(text.includes(`\n${MONTH}-15,llm/ada,x;'=1+1,`), text);
  await fill(page.locator("main"), { Time: MONTH });
  await page.getByTitle("Exact figures by month").waitFor();
  const report = "quorate cost report llm --by month --by scope --by label:model --by resource --csv";
  assert.equal((await saved(page, "Report CSV")).text, await node.shell(report));
});

scenario("the report shows free use, and who spent most on one model", {}, async (page, node) => {
  await node.shell(`quorate scope create llm; quorate scope create llm/ada; quorate scope create llm/bob
    quorate quota set llm api_calls unlimited; quorate price markup 50% --scope llm
    quorate consume llm/ada:api_calls=3 --cost 2 --label model=large
    quorate consume llm/bob:api_calls=4321 --cost 0 --label model=free`);
  await page.goto("/#/cost");
  await sees(card(page, "Report"), "Reported cost", "$3.00", "$2.00", "api_calls", "bob", "4,321");
  await field(page, "Only labels").fill("model=large");
  await gone(card(page, "Report").getByText("bob"));
  await sees(card(page, "Report"), "ada");
  const report = "quorate cost report llm --by day --by scope --by resource --label model=large --csv";
  assert.equal((await saved(page, "Report CSV")).text, await node.shell(report));
  await field(page, "Only labels").fill("model=");
  await sees(card(page, "Report"), "Nothing was used");
  await field(page, "Only labels").fill("large");
  await sees(page.locator("main"), "Write each label as key=value");
});

test("no CSV cell begins a formula, and a negative figure stays a number", () => {
  for (const formula of ["=1+1", "+1", "-1", "@SUM(A1)", "  =1", "＝1"]) assert.equal(csvCell(formula), `'${formula}`);
  assert.equal(csvCell('a; "+1;=2'), `a;' "+1;'=2`);
  assert.equal(csvCell("\t=1\n=2\u202e"), "\\u0009=1\\n=2\\u202e");
  assert.equal(csvCell("acme/a-b; tier=pro"), "acme/a-b; tier=pro");
  assert.equal(csvRow(['-a,"b"'], ["-1", undefined]), `"'-a,""b""",-1,\n`);
});

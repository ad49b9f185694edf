// The daily work of the two guides, from an empty ledger.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { button, card, counts, field, gone, link, sees } from "./support/browser.ts";
import { Console, type Entries, fill } from "./support/console.ts";
import { quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

// The 401 is that of the first visit. A form that is half filled in may get a preview, which is refused.
const OPTIONS = { expected: /status of 4(00|01|04|09|22)/ };

const row = (page: Page, name: string, hasText: string) => card(page, name).getByRole("row").filter({ hasText });

async function createKey(admin: Console, entries: Entries): Promise<string> {
  await admin.change("New API key", entries, "created");
  const token = await admin.dialog.getByRole("region", { name: "Token" }).locator("pre").innerText();
  await button(admin.dialog, "Close").click();
  return token;
}

scenario("a GPU pool is set up and run in the browser", OPTIONS, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.change("New resource", { Name: "gpus", Unit: "GPU" }, "gpus");
    await admin.change("Create the first scope", { Path: "pool", Reason: "it's new" }, "Scope created");
    await admin.go("Tree");
    for (const team of ["vision", "speech"])
      await admin.change("New scope", { Path: `pool/${team}`, Kind: "team", Labels: "site=eu, west" }, team);
    await admin.go("Quotas");
    const quota = (Scope: string, Limit: string, more: Entries) =>
      admin.change("New quota", { Scope, Resource: "gpus", Limit, "Sharing a pool": true, ...more }, `limit ${Limit}`);
    await quota("pool", "64", {
      "Preemption grace period": "5m",
      "Enforcement and holds": true,
      "Allow transfers between the scopes below": true,
    });
    await quota("pool/vision", "56", { Guarantee: "32", Weight: "2" });
    await quota("pool/speech", "48", { Guarantee: "32", "Lending limit": "24" });

    await admin.go("Bookings");
    const window = { "From (default: now)": "2040-01-03T09:00", Until: "2040-01-03T11:00" };
    const booking = { Scope: "pool/speech", Resource: "gpus", Amount: "16", ...window, Purpose: "the launch" };
    await admin.change(
      "New booking",
      { ...booking, Repeat: "weekly", "Windows in all": "2" },
      "16 gpus at pool/speech",
    );
    await page.goto("/#/bookings?week=2040-01-02");
    await admin.change("Extend", { Until: "2040-01-03T12:30" }, "Booking extended");
    await sees(page.getByRole("article"), "09:00–12:30", "the launch");
    await admin.change("Cancel all", {}, "cancelled");
    await gone(page.getByRole("article"));

    await page.goto(quotaPage("pool/speech", "gpus"));
    await admin.change(
      "Lend",
      {
        "To scope": "pool/vision",
        Amount: "4",
        "Until (default: permanently)": "2040-01-01T00:00",
      },
      "4 from pool/speech, until Jan 1, 2040",
    );
    await sees(card(page, "Clocks"), "4 lent to pool/vision");
    await admin.change("Edit policy", { Limit: "50" }, "Limit after loans", "48", "54");
    await admin.change("End the loan", {});
    await admin.change("Override", { Limit: "60", Until: "2040-01-01T00:00", Reason: "a deadline" }, "override");
    await sees(page.getByRole("group", { name: "Effective limit" }), "60");
    await admin.change("End the override", {});
    await admin.change("Lock", { Reason: "new drivers" });
    await admin.change("Unlock", {});

    await admin.run("quorate reserve pool/vision:gpus=56 --preemptible --job sweep");
    await admin.run("quorate reserve pool/speech:gpus=16 --wait 1h --no-block --job asr");
    await admin.go("Jobs");
    await sees(row(page, "Running", "sweep"), "Preempted");
    await sees(card(page, "Pending requests"), "asr");
    await admin.change(row(page, "Running", "sweep").getByRole("button"), {}, "56 gpus goes back");
    await sees(card(page, "Running"), "asr");

    await admin.go("Access");
    await admin.change("New role", { Name: "planner", book: true, view: true }, "planner");
    const token = await createKey(admin, { Name: "calendar", Role: "planner", Scope: "pool" });
    const asPlanner = () => node.shell(`QUORATE_TOKEN=${token} quorate booking list pool`);
    await asPlanner();
    await admin.change("New grant", { Principal: "group:ops", Role: "viewer", Scope: "pool" }, "group:ops");
    await admin.change(button(row(page, "Grants", "group:ops"), "Revoke"), {}, "revoked");
    await admin.change(button(row(page, "API keys", "calendar"), "Revoke"), {}, "key calendar revoked");
    await assert.rejects(asPlanner, { code: 6 });
    await admin.change(button(row(page, "Roles", "planner"), "Delete"), {}, "deleted");
  }),
);

scenario("an LLM gateway is set up and invoiced in the browser", OPTIONS, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.change("New resource", { Name: "tokens", Unit: "token", Kind: "budget" });
    await admin.change("Create the first scope", { Path: "llm" });
    await admin.go("Quotas");
    await admin.change("New quota", { Scope: "llm", Resource: "tokens", Limit: "unlimited" });
    await admin.go("Cost");
    await admin.change("Set a price", { Resource: "tokens", Price: "required" }, "a price is required");
    const labels = { "Only for requests with these labels": "model=large" };
    await admin.change("Set a price", { Resource: "tokens", Price: "2", Quoted: "million", ...labels }, "model=large");
    await admin.change(
      button(row(page, "Prices", "$2.00 per million"), "Change"),
      { Price: "2.50" },
      "$2.50 per million",
    );

    await admin.go("Templates");
    await button(page, "New template").click();
    await fill(admin.dialog, { Name: "monthly", "Add a resource": "cost_usd" });
    await fill(admin.dialog, { Limit: "300", "Period and caps": true, Period: "year", Caps: "200/month 100/day" });
    await fill(admin.dialog, { "Add a resource": "tokens" });
    const rate = { Limit: "unlimited", "Rate limit": true, Rate: "50000000/1m", "Refund unused tokens": true } as const;
    await fill(admin.dialog.getByRole("group", { name: "tokens" }), rate);
    await admin.confirm("monthly, version 1");
    await button(card(page, "monthly"), "Edit").click();
    await fill(admin.dialog.getByRole("group", { name: "cost_usd" }), { Limit: "400" });
    await admin.confirm("monthly, version 2", "cost_usd: limit $300.00 → $400.00");
    await sees(card(page, "monthly"), "limit $400.00, period year", "$100.00/day", "unused tokens refunded");
    await admin.go("Rules");
    const rule = { "Below scope": "llm", Name: "default", Template: "monthly", "Path pattern": "*" };
    await admin.change("New rule", { ...rule, Priority: "7", "Auto-create up to": "5000" });
    await admin.go("Access");
    await createKey(admin, {
      Name: "gateway",
      Role: "gateway",
      Scope: "llm",
      "Expires (default: never)": "2040-01-01T00:00",
    });

    await admin.run("quorate consume llm/ada:tokens=24012345 --label model=large");
    await admin.run("quorate consume 'llm/=x,y:cost_usd=0.00025'");
    await admin.run("quorate consume llm/ada:cost_usd=101 || test $? = 3");
    await admin.go("Quotas");
    await sees(page.getByRole("row").filter({ hasText: "llm/ada tokens" }), "rate 50,000,000/1m");
    await link(page, "llm/ada cost_usd").click();
    await button(page, "Edit policy").click();
    await sees(admin.dialog, "A rule gives this quota the template monthly");
    await button(admin.dialog, "Cancel").click();
    await admin.change("Add credit", { Amount: "25", Name: "payment-1042" }, "payment-1042 of $25.00");
    await sees(card(page, "Credits"), "Balance $25.00");
    await admin.change("Void", {}, "$25.00 of the $25.00 issued would be voided");
    await sees(card(page, "Credits"), "Balance $0.00");

    await admin.go("Overview");
    await page.getByRole("list", { name: "Denials per hour" }).getByTitle(/: 1$/).waitFor();
    await page
      .getByRole("list", { name: "Used or held per hour" })
      .getByTitle(/: 24,012,345$/)
      .waitFor();
    await admin.go("Cost");
    await sees(row(page, "Report", "llm/ada").getByTitle("$60.0308625"), /^\$60\.03$/);
    await sees(row(page, "Report", "=x,y"), "<$0.01");
    await counts(page.getByRole("list", { name: "Cost by day" }).getByRole("listitem"), 30);
    await fill(page.locator("main"), { "Group by": "label", "Label key": "model", Time: "all" });
    await sees(card(page, "Report"), "Label:model");
    await page.getByRole("list", { name: "Cost by month" }).getByTitle(": $60.0311125").waitFor();
    const [download] = await Promise.all([page.waitForEvent("download"), button(page, "Report CSV").click()]);
    const invoice = await node.shell(
      "quorate cost report llm --by month --by scope --by label:model --by resource --csv",
    );
    assert.equal(readFileSync(await download.path(), "utf8"), invoice);
    await fill(page.locator("main"), { Time: "custom", "First day": "2020-01-01", "Last day": "2020-01-31" });
    await sees(card(page, "Report"), "Nothing was used");
    await field(page, "Last day").fill("");
    await sees(card(page, "Report"), "Total $60.03");
  }),
);

scenario("every field of a policy is set and cleared, and scopes are moved and deleted", OPTIONS, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.run("quorate scope create a; quorate scope create a/b; quorate quota set a/b vcpus 10");
    await admin.run("quorate quota set a/b api_calls 100");
    const setAndClear = async (resource: string, sections: string[], entries: Entries) => {
      await page.goto(quotaPage("a/b", resource));
      await page.getByRole("heading", { name: resource }).waitFor();
      const before = await card(page, "Policy").locator("dl").innerText();
      const version = Number(/Version (\d+)/.exec(await card(page, "Policy").innerText())?.[1]);
      await admin.change("Edit policy", { ...Object.fromEntries(sections.map((name) => [name, true])), ...entries });
      await sees(card(page, "Policy"), `Version ${version + 1}`);
      const unset: Entries = { Enforcement: "enforce", "On reduce": "freeze" };
      const cleared = Object.entries(entries).map(([label, value]) => [label, value === true || (unset[label] ?? "")]);
      await admin.change("Edit policy", Object.fromEntries(cleared) as Entries);
      await sees(card(page, "Policy"), `Version ${version + 2}`);
      assert.equal(await card(page, "Policy").locator("dl").innerText(), before);
    };
    await setAndClear("vcpus", ["Enforcement and holds"], {
      "Soft limit": "8",
      Grace: "1h",
      Burst: "30",
      "Longest burst": "5m",
      Enforcement: "warn",
      "On reduce": "drain",
      Overcommit: "1.5",
      "Default TTL": "10m",
      "Longest TTL": "1h",
      "Allow transfers between the scopes below": true,
    });
    await setAndClear("vcpus", ["Autoscaling"], {
      Minimum: "4",
      Maximum: "40",
      "Up at %": "90",
      "Down below %": "10",
      "Sustained for": "1h",
      Step: "2",
      "Cool-down": "2h",
      "Only record its decisions": true,
    });
    await setAndClear("api_calls", ["Period and caps", "Rate limit"], {
      Period: "month",
      Caps: "20/day 5/hour",
      "Rollover up to": "50",
      "Time zone": "Asia/Tokyo",
      Anchor: "2020-01-15",
      "Carry overage into the next period": true,
      Rate: "10/1s",
      "Bucket size": "20",
      "Refund unused tokens": true,
      "Count denials instead of recording each": true,
    });

    await admin.go("Alerts");
    await admin.change("New alert", { Scope: "a", Name: "low", Kind: "balance", Below: "5", Message: "$low: {scope}" });
    await admin.change("Silence", {});
    await admin.change("Delete", {});
    await page.goto(quotaPage("a/b", "api_calls"));
    await admin.change("Delete", {}, "Quota deleted");
    await page.getByRole("heading", { name: "b", exact: true }).waitFor();
    await admin.change("Labels", { Labels: "tier=pro\nnote=a=b" }, "tier=pro");
    await sees(page.locator(".title"), "tier=pro", "note=a=b");
    await admin.change("Move", { "New path": "a/-c d" }, "a/b → a/-c d");
    await page.getByRole("heading", { name: "-c d" }).waitFor();
    await admin.change("Delete", {}, "a/-c d");
    await page.getByRole("heading", { name: "a", exact: true }).waitFor();
  }),
);

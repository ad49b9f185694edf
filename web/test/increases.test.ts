import assert from "node:assert/strict";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { violations } from "./support/axe.ts";
import { button, card, confirm, field, gone, link, sees } from "./support/browser.ts";
import { Console, type Entries, fill } from "./support/console.ts";
import { acme, allocate, deny, quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

const FIRST_VISIT = { expected: /status of 401/ };

scenario("a consumer asks for more, and a manager approves less for less time", FIRST_VISIT, async (page, node) => {
  await acme(node);
  await allocate(node, "acme/ml", "20", "train-1");
  await deny(node, "acme/ml", "8", "train-2");
  await initAuth(node);
  await page.setViewportSize({ width: 360, height: 740 });
  await page.goto("/");
  await signIn(page, await createKey(node, "kim", "consumer", "acme/ml"));
  const ask = async (limit: string) => {
    await button(card(page, "vcpus"), "Ask for more").click();
    await fill(page.getByRole("dialog"), { "New limit": limit, Reason: "a <b>deadline</b>" });
    await sees(card(page, "Preview"), "This goes to an approver");
    await confirm(page, "Ask");
    await sees(card(page, "vcpus"), "awaits a decision");
  };
  await ask("400");
  assert.deepEqual(await card(page, "Requests for more").getByRole("button").allInnerTexts(), ["Withdraw"]);
  await button(page, "Withdraw").click();
  await confirm(page, "Withdraw");
  await ask("40");

  const manager = await page.context().newPage();
  await manager.goto("/");
  await signIn(manager, await createKey(node, "lee", "manager", "acme"));
  await sees(card(manager, "Open requests"), "acme/ml vcpus to 40");
  await link(card(manager, "Open requests"), "Show all (1)").click();
  const inbox = card(manager, "Inbox");
  await sees(inbox, "a <b>deadline</b>", "by kim", "20 of 20", "20 of 100", "1 denial", "peak in 7 days was 20");
  assert.deepEqual(await inbox.getByRole("button").allInnerTexts(), ["Approve", "Deny"]);
  assert.deepEqual(await violations(manager), []);
  await button(inbox, "Approve").click();
  await fill(manager.getByRole("dialog"), {
    "Limit (default: as asked)": "28",
    "Until (default: as asked)": "2040-01-05T00:00",
  });
  await confirm(manager, "Approve");
  await sees(inbox, "No request awaits");

  await page.reload();
  await sees(card(page, "Requests for more"), "to 28 until Jan 5, 2040", "Approved by lee");
  await sees(card(page, "vcpus"), "8 of 28 left");
  await allocate(node, "acme/ml", "8", "train-2");
});

scenario("a denial offers to ask, and each step of a request has its command", FIRST_VISIT, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.run(`for scope in acme acme/ml; do quorate scope create $scope; done
      quorate quota set acme/ml vcpus 20
      quorate reserve acme/ml:vcpus=26 || test $? = 3`);
    const ask = async (entries: Entries, preview = "goes to an approver") => {
      await page.goto(quotaPage("acme/ml"));
      await button(card(page, "Recent denials"), "Ask for more").click();
      assert.equal(await field(page, "New limit").inputValue(), "26");
      await fill(admin.dialog, { Reason: "a deadline", ...entries });
      await admin.confirm(preview);
      await admin.go("Requests");
    };
    await ask({ "With no end": true });
    await admin.change("Deny", { Reason: "not for good" }, "Increase denied");
    await sees(card(page, "Other requests"), /Denied by .*: not for good/);
    await ask({});
    await admin.change("Withdraw", {});
    await ask({ "Until (default: as the quota says)": "2040-02-01T00:00" });
    await admin.change(
      "Approve",
      { "Limit (default: as asked)": "24", Reason: "a part" },
      "limit 24 until Feb 1, 2040",
    );

    await page.goto(quotaPage("acme/ml"));
    await sees(page.getByRole("status"), "Raised to 24 until Feb 1, 2040", "The policy's limit is 20");
    await admin.change("End the raise", {}, "Increase ended");
    await gone(button(page, "End the raise"));
    await admin.change("Edit policy", {
      "Requests for more": true,
      "Approve at once up to": "30",
      "For at most": "7d",
    });
    await ask({}, "approves this at once");
    await sees(card(page, "Other requests"), /Approved acme\/ml vcpus to 26 until/);
  }),
);

scenario("a denial offers to ask only while a request could help", {}, async (page, node) => {
  await acme(node);
  await deny(node, "acme/ml", "26", "train-1");
  await page.goto(quotaPage("acme/ml"));
  const offer = button(card(page, "Recent denials"), "Ask for more");
  await offer.click();
  await fill(page.getByRole("dialog"), { Reason: "a deadline" });
  await sees(card(page, "Preview"), "This goes to an approver");
  await confirm(page, "Ask");
  await gone(offer);
  await sees(card(page, "Recent denials"), "train-1");
});

// The dialog may preview the guarantee as asked, which does not fit, before a lower one is entered.
const REFUSED = { expected: /status of (401|409.*\/approve)/ };

scenario("a denial offers the cap or the guarantee that it lacks, and nothing for a rate", REFUSED, (page, node) =>
  Console.use(page, node, async (admin) => {
    await admin.run(`for scope in llm lab lab/a lab/b; do quorate scope create $scope; done
      quorate quota set llm cost_usd 900 --cap 50/year --cap 5/year,model=large
      quorate quota set llm api_calls unlimited --rate 5/h
      quorate quota set lab vcpus 40
      quorate quota set lab/a vcpus inherit --guarantee 8
      quorate quota set lab/b vcpus inherit --guarantee 20
      ! quorate consume llm:cost_usd=7 --label model=large
      ! quorate consume llm:api_calls=6
      ! quorate reserve lab/a:vcpus=24`);
    await page.goto("/");
    const denials = card(page, "Latest denials").getByRole("article");
    const ask = async (denial: string, label: string, proposed: string, entries: Entries = {}) => {
      await button(denials.filter({ hasText: denial }), "Ask for more").click();
      assert.equal(await field(page, label).inputValue(), proposed);
      await fill(admin.dialog, { Reason: "a deadline", ...entries });
      await admin.confirm("goes to an approver");
    };
    await ask("label cap", "New cap", "7", { "With no end": true });
    await ask("non-preemptible capacity", "New guarantee", "24");
    await sees(card(page, "Open requests"), "to a cap of $7.00/year,model=large", "lab/a vcpus to a guarantee of 24");
    await sees(denials, "rate's burst");
    await gone(button(denials, "Ask for more"));

    await admin.go("Requests");
    const entry = (hasText: string) => card(page, "Inbox").getByRole("article").filter({ hasText });
    await sees(entry("a guarantee of 24"), "It would raise the guarantee from 8, with 0 used or held.");
    await admin.change(
      button(entry("a cap of"), "Deny"),
      { Reason: "no" },
      "a cap of $7.00/year,model=large with no end",
    );
    await admin.change(
      button(entry("a guarantee of 24"), "Approve"),
      { "Guarantee (default: as asked)": "12" },
      "a guarantee of 12 (",
    );
  }),
);

scenario(
  "the quota status proposes the binding cap, and the dialog has the other targets",
  FIRST_VISIT,
  async (page, node) => {
    await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 900 --cap 50/year --cap 70/month
    quorate consume llm:cost_usd=50`);
    await initAuth(node);
    await page.goto("/");
    await signIn(page, await createKey(node, "kim", "consumer", "llm"));
    await button(card(page, "cost_usd"), "Ask for more").click();
    assert.equal(await field(page, "Raise").inputValue(), "The cap per year");
    assert.equal(await field(page, "New cap").inputValue(), "51");
    await fill(page.getByRole("dialog"), { Raise: "The cap per month", "New cap": "80", Reason: "a launch" });
    await sees(card(page, "Equivalent command"), "increase ask llm cost_usd 80/month --reason");
    await confirm(page, "Ask");
    await sees(card(page, "Requests for more"), "to a cap of $80.00/month until");
  },
);

scenario("an approver sees the cap that a request would raise, and its use", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 900 --cap 50/year
    quorate consume llm:cost_usd=48
    quorate increase ask llm cost_usd 80/year --reason launch`);
  await page.goto("/#/requests");
  const present = "It would raise the cap from $50.00/year, with $48.00 used or held.";
  await sees(card(page, "Inbox"), present);
  await button(page, "Approve").click();
  await sees(page.getByRole("dialog"), present);
});

scenario("under a soft limit, the proposal is the amount that the request needs", {}, async (page, node) => {
  await node.call("POST", "/quotas", { scope: "lab", resource: "memory_gb", limit: "100", soft: "10", grace: "1s" });
  await node.shell("quorate reserve lab:memory_gb=12 --ttl 1h");
  await page.goto(quotaPage("lab", "memory_gb"));
  await sees(card(page, "History"), "Clock ended");
  await node.shell("! quorate reserve lab:memory_gb=8");
  await button(card(page, "Recent denials"), "Ask for more").click();
  assert.equal(await field(page, "New limit").inputValue(), "20");
  await fill(page.getByRole("dialog"), { Reason: "a deadline" });
  await confirm(page, "Ask");

  await page.goto("/#/requests");
  await sees(card(page, "Inbox"), "It would raise the limit from 10, with 12 used or held.");
  await button(page, "Approve").click();
  await confirm(page, "Approve");
  await page.goto(quotaPage("lab", "memory_gb"));
  await sees(page.getByRole("status"), "Soft limit raised to 20");
  await node.shell("quorate reserve lab:memory_gb=8");
});

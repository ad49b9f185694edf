import assert from "node:assert/strict";
import { card, sees } from "./support/browser.ts";
import { quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

scenario("an overdraft is marked, and its bar stays within the gauge", {}, async (page, node) => {
  const reserve = "quorate reserve llm:cost_usd=0.01..5 --overdraft --ttl 1h";
  await node.shell(`quorate scope create llm; quorate quota set llm cost_usd 1 --soft 0.8 --cap 2/day
    quorate consume llm:cost_usd=0.25
    ${reserve} --job call-1 --key first
    ${reserve} --job call-2 --wait 1h --no-block`);
  await page.goto("/#/jobs");
  await sees(card(page, "Running"), "call-1", "Overdraft");
  await sees(card(page, "Pending requests"), "call-2", "Overdraft");

  for (const address of ["/#/quotas", "/#/allowance?scope=llm", "/#/tree", quotaPage("llm", "cost_usd")]) {
    await page.goto(address);
    await page.reload();
    await page.locator(".bar.danger").first().waitFor();
    const widths = await page.getByRole("meter").evaluateAll((bars) =>
      bars.map((bar) => {
        const parts = [...bar.querySelectorAll<HTMLElement>(".used, .held")];
        return parts.reduce((total, part) => total + parseFloat(part.style.width), 0);
      }),
    );
    assert(widths.length > 0 && widths.every((width) => Math.round(width) === 100), `${address}: ${widths.join()}`);
  }

  await node.shell("quorate commit --hold-key first --actual llm:cost_usd=0.2");
  await page.goto("/#/jobs?name=call-2");
  await sees(card(page, "History"), /waits for .* at llm, overdraft/, "overdraft, from the queue");
  await page.goto("/#/jobs?name=call-1");
  await sees(card(page, "History"), /call-1 \(hold \d+\): used \$0\.20/);
});

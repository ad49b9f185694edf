import { card, sees } from "./support/browser.ts";
import { scenario } from "./support/scenario.ts";

scenario("the overview has alerts and waiters, and the tree counts held amounts", {}, async (page, node) => {
  await node.shell(`quorate scope create lab
    quorate scope create lab/vision
    quorate quota set lab vcpus 64
    quorate quota set lab/vision vcpus inherit --guarantee 16
    quorate alert put full --scope lab --critical 80
    quorate reserve lab/vision:vcpus=56 --ttl 1h`);
  await node.call("POST", "/allocations", {
    scope: "lab/vision",
    resource: "vcpus",
    amount: "9",
    job: "next",
    wait: "1h",
  });
  await page.goto("/");
  await sees(card(page, "Firing alerts"), "Critical full at lab vcpus", "Show all (1)");
  await sees(card(page, "Queue"), "next waits for 9 vcpus");
  await page.goto("/#/tree");
  await sees(page.getByRole("row").filter({ hasText: "vision" }), "56 taken");
});

scenario("the spend chart leaves out the estimates that are held", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 1000
    quorate consume llm:cost_usd=2.5
    quorate reserve llm:cost_usd=400 --ttl 1h`);
  for (const [range, name] of Object.entries({ "24h": "Spent per hour", "7d": "Spent per day" })) {
    await page.goto(`/#/?range=${range}`);
    await page
      .getByRole("list", { name })
      .getByTitle(/: \$2\.50$/)
      .waitFor();
  }
});

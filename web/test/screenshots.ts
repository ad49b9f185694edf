// Writes a picture of every page of the demo, in light, dark and narrow, to the directory given.
import assert from "node:assert/strict";
import { initAuth, signIn } from "./support/auth.ts";
import { button, card, field, gone, launch, watchedPage } from "./support/browser.ts";
import { quotaPage } from "./support/ledger.ts";
import { Node } from "./support/node.ts";

const directory = process.argv[2] ?? "build/screenshots";
const quota = (scope: string, resource: string) => quotaPage(scope, resource).slice("/#/".length);
const VIEWS = {
  light: { colorScheme: "light", viewport: { width: 1360, height: 900 } },
  dark: { colorScheme: "dark", viewport: { width: 1360, height: 900 } },
  narrow: { colorScheme: "light", viewport: { width: 390, height: 800 } },
} as const;

await using node = new Node(["--demo"]);
await node.start();
await using browser = await launch();
const { page, problems } = await watchedPage(browser, node.origin, { reducedMotion: "reduce" });
const shoot = async (name: string, fullPage = true) => {
  await gone(page.getByRole("status", { name: "Loading" }));
  for (const [view, { colorScheme, viewport }] of Object.entries(VIEWS).reverse()) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
    await page.screenshot({ path: `${directory}/${name}-${view}.png`, fullPage });
  }
};
const visit = async (name: string, hash: string) => {
  await page.goto(`/#/${hash}`);
  await page.reload();
  await page.locator(".card").first().waitFor();
  await shoot(name);
};

await visit("overview", "?range=30d&chart=demo-llm:cost_usd");
await page.screenshot({ path: `${directory}/readme.png` });
await visit("pool", quota("demo-gpus", "gpus"));
await visit("budget", quota("demo-llm/support-bot", "cost_usd"));
await button(page, "Edit policy").click();
await field(page, "Limit").fill("2000");
await shoot("policy", false);
await visit("credits", quota("demo-llm/partner-api", "cost_usd"));
await visit("scope", "tree?scope=demo-llm");
await visit("tree", "tree?open=demo-gpus&open=demo-llm");
await visit("cost", "cost?scope=demo-llm");
await visit("allowance", "allowance?scope=demo-llm/support-bot");
await visit("balances", "balances");
for (const name of "quotas jobs queue requests bookings insight alerts rules events templates cluster".split(" "))
  await visit(name, name);
await initAuth(node);
await visit("sign-in", "");
await signIn(page, node.token);
await card(page, "Account").waitFor();
await visit("access", "access");
assert.deepEqual(
  problems.filter((problem) => !problem.includes("status of 4")),
  [],
);

// Writes a picture of every page of the demo, in light, dark and narrow, to the directory given.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Quota } from "../src/api/types";
import { initAuth, signIn } from "./support/auth";
import { button, card, field, gone, launch, watchedPage } from "./support/browser";
import { Node } from "./support/node";

const directory = process.argv[2] ?? "build/screenshots";
/** How long the chart of a quota collects live samples. */
const trafficSeconds = Number(process.env.QUORATE_WEB_TRAFFIC_SECONDS ?? 90);
const VIEWS = {
  light: { colorScheme: "light", viewport: { width: 1360, height: 900 } },
  dark: { colorScheme: "dark", viewport: { width: 1360, height: 900 } },
  narrow: { colorScheme: "light", viewport: { width: 390, height: 800 } },
} as const;

const node = new Node(["--demo"]);
await node.start();
const browser = await launch();
try {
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

  // A quota with a grace has the most to show.
  const { quotas } = await node.call<{ quotas: Quota[] }>("GET", "/quotas");
  await page.goto(`/#/quota/${(quotas.find(({ grace_ms }) => grace_ms) ?? quotas[0])?.id ?? ""}`);
  await sleep(trafficSeconds * 1000);
  await card(page, "Clocks").waitFor({ timeout: 300_000 });
  await page.screenshot({ path: `${directory}/readme.png` });
  await shoot("quota");
  await button(page, "Change limit").click();
  await field(page, "Limit").fill(String(Math.ceil(Number(await field(page, "Limit").inputValue()) * 1.1)));
  await shoot("change-limit", false);
  await page.keyboard.press("Escape");
  const job = await card(page, "Recent denials").locator("article strong a").first().getAttribute("href");

  await visit("job", job?.slice(2) ?? "jobs");
  await visit("pool", `quota/${quotas.find(({ share }) => share)?.id ?? ""}`);
  await visit("overview", "");
  await visit("scope", "tree?scope=demo");
  await visit("tree", "tree");
  await page.getByRole("button", { name: "Children of demo/" }).first().click();
  await shoot("tree");
  for (const name of [
    "quotas",
    "queue",
    "cost",
    "bookings",
    "insight",
    "alerts",
    "rules",
    "events",
    "templates",
    "cluster",
  ])
    await visit(name, name);
  await initAuth(node);
  await visit("sign-in", "");
  await signIn(page, node.token);
  await card(page, "Account").waitFor();
  await shoot("signed-in");
  assert.deepEqual(
    problems.filter((problem) => !problem.includes("status of 4")),
    [],
  );
} finally {
  await browser.close();
  await node.stop();
}

import assert from "node:assert/strict";
import { initAuth, menu, signIn } from "./support/auth.ts";
import { violations } from "./support/axe.ts";
import { button, card, field, link, sees } from "./support/browser.ts";
import { quotaPage } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

/** The rules whose findings depend on the theme or the width. */
const VISUAL = ["color-contrast", "link-in-text-block", "scrollable-region-focusable"];

scenario(
  "axe finds nothing serious on any page, in light and on a dark phone",
  { flags: ["--demo"], browser: { reducedMotion: "reduce" }, expected: /status of 401/ },
  async (page, node) => {
    const found: string[] = [];
    const audit = async () => {
      await page.locator(".card").first().waitFor();
      found.push(...(await violations(page)));
      await page.emulateMedia({ colorScheme: "dark" });
      await page.setViewportSize({ width: 390, height: 800 });
      found.push(...(await violations(page, VISUAL)));
      await page.emulateMedia({ colorScheme: "light" });
      await page.setViewportSize({ width: 1360, height: 900 });
    };
    // This also ends the demo's traffic, so no row changes under axe.
    await initAuth(node);
    await page.goto("/");
    await audit();
    await signIn(page, node.token);
    await card(page, "Account").waitFor();
    for (const name of await menu(page)) {
      await link(page.getByRole("navigation", { name: "Pages" }), name).click();
      await page.getByRole("heading", { name, level: 1 }).waitFor();
      await audit();
    }
    for (const [address, name] of Object.entries({
      "/#/tree?scope=demo-llm": "demo-llm",
      "/#/event/5": "Event 5",
      [quotaPage("demo-gpus", "gpus")]: "gpus",
      [quotaPage("demo-llm/support-bot", "cost_usd")]: "cost_usd",
    })) {
      await page.goto(address);
      await page.getByRole("heading", { name, level: 1 }).waitFor();
      await audit();
    }
    await button(page, "Edit policy").click();
    await field(page, "Limit").fill("2000");
    await sees(card(page, "Equivalent command"), "2000");
    await audit();
    assert.deepEqual(found, []);
  },
);

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { violations } from "./support/axe.ts";
import { button, card, confirm, counts, field, sees } from "./support/browser.ts";
import { fill } from "./support/console.ts";
import { scenario } from "./support/scenario.ts";

const choose = (page: Page, name: string, buffer: Buffer) =>
  field(page, "File").setInputFiles({ name, mimeType: "application/octet-stream", buffer });

scenario(
  "prices are imported as the command reads them, and found beyond the first page",
  { expected: /status of 400/ },
  async (page, node) => {
    await node.shell("quorate resource register input_tokens --kind budget --unit tokens");
    await page.goto("/#/cost");
    await button(page, "Import prices").click();
    const dialog = page.getByRole("dialog");
    await choose(page, "twice.csv", Buffer.from("model,input,per\na,1,million\na,1,million\na,2,million\n"));
    await sees(dialog.getByRole("alert"), "Line 4 names a price of input_tokens twice");

    const csv = ["Engine;Input;Notes", ...Array.from({ length: 300 }, (_, index) => `m-${index};${index},50;x`)].join(
      "\n",
    );
    await choose(page, "list.csv", Buffer.from(`\ufeff${csv}`, "utf16le"));
    await fill(dialog, { "Columns and notes": true, "Rename (--column)": "Engine=model" });
    await sees(dialog.getByRole("alert"), "list.csv:2: Input: the price has no unit");
    await fill(dialog, { "Default unit (--per)": "million" });
    await sees(dialog, "The file has 300 prices", "ignored columns: Notes", "(model=m-0): $0.50 per million");
    assert.deepEqual(await violations(page), []);
    const command = await card(page, "Equivalent command").locator("pre").innerText();
    await confirm(page, "Import");
    const again = await node.shell(`cd; echo '${csv}' >list.csv; ${command} --output json`);
    assert.equal((JSON.parse(again) as { changed: number }).changed, 0);

    await field(page, "Search prices").fill("M-99 input");
    await sees(card(page, "Prices"), "$99.50 per million");
    await counts(card(page, "Prices").getByRole("rowheader"), 1);

    await button(page, "Import prices").click();
    await choose(page, "litellm.json", Buffer.from('{"m-99": {"input_cost_per_token": 3e-06}, "images": {}}'));
    await sees(dialog, "skipped the models without a price per token: images");
    await confirm(page, "Import");
    await sees(card(page, "Prices"), "$3.00 per million");
  },
);

import assert from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
import type { ListEventsResponse } from "../../src/api/types.ts";
import { kindOf } from "../../src/events/kinds.ts";
import { initAuth, signIn } from "./auth.ts";
import { button, field, gone, link, sees } from "./browser.ts";
import { Node } from "./node.ts";

/** Texts by the labels of their fields. true ticks a box, or opens the section of that name. */
export type Entries = Record<string, string | true>;

export async function fill(within: Locator, entries: Entries): Promise<void> {
  for (const [label, value] of Object.entries(entries)) {
    if (value === true) await within.getByText(label, { exact: true }).click();
    else if (await field(within, label).evaluate((element) => element instanceof HTMLSelectElement))
      await field(within, label).selectOption(value);
    else await field(within, label).fill(value);
  }
}

/** An administrator in the browser. The equivalent command of each change runs on a twin of the node. */
export class Console {
  readonly dialog: Locator;
  private readonly page: Page;
  private readonly node: Node;
  private readonly twin: Node;

  private constructor(page: Page, node: Node, twin: Node) {
    this.page = page;
    this.node = node;
    this.twin = twin;
    this.dialog = page.getByRole("dialog");
  }

  static async use(page: Page, node: Node, work: (console: Console) => Promise<void>): Promise<void> {
    await using twin = new Node();
    await twin.start();
    await Promise.all([node, twin].map(initAuth));
    await page.goto("/");
    await signIn(page, node.token);
    await work(new Console(page, node, twin));
    assert.deepEqual(await history(twin), await history(node));
  }

  async go(name: string): Promise<void> {
    await link(this.page.getByRole("navigation", { name: "Pages" }), name).click();
    await this.page.getByRole("heading", { name, level: 1 }).waitFor();
  }

  /** Work of a client, on both nodes. */
  async run(line: string): Promise<void> {
    await Promise.all([this.node.shell(line), this.twin.shell(line)]);
  }

  /** Opens a dialog, fills it in, and confirms it once its preview has these texts. */
  async change(opener: string | Locator, entries: Entries, ...preview: string[]): Promise<void> {
    await (typeof opener === "string" ? button(this.page, opener) : opener).click();
    await fill(this.dialog, entries);
    await this.confirm(...preview);
  }

  async confirm(...preview: string[]): Promise<void> {
    const submit = this.dialog.locator("button[type=submit]");
    const shown = this.dialog.getByRole("region", { name: "Preview" });
    await submit.and(this.page.locator(":enabled")).or(shown.getByRole("alert")).waitFor();
    assert.deepEqual(await shown.getByRole("alert").allInnerTexts(), []);
    await sees(shown, ...preview);
    const command = await this.dialog.getByRole("region", { name: "Equivalent command" }).locator("pre").innerText();
    await submit.click();
    await gone(shown);
    await this.twin.shell(command);
  }
}

/** What a ledger has recorded, without its secrets and the times of the present. Tests give times in 2040. */
async function history(node: Node): Promise<string[]> {
  const { events } = await node.call<ListEventsResponse>("GET", "/events?page_size=1000");
  // Timers write these, at any point.
  const commanded = events.filter((event) => !event.alert_checked && !event.scan_advanced);
  return commanded.map((event) =>
    JSON.stringify([kindOf(event), event[kindOf(event) as "quota_set"], event.touched, event.reason])
      .replace(/"(?!2040)\d{4}-\d\d-\d\dT[^"]*"/g, "TIME")
      .replace(/"(token_hash|credential|request_id)":"[^"]*"/g, "$1"),
  );
}

import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { launch, watchedPage } from "./browser.ts";
import { Node } from "./node.ts";

let browser: Promise<Browser> | undefined;
after(async () => (await browser)?.close());

interface Options {
  flags?: string[];
  /** The time at which the node's clock starts. Needs datefudge. */
  date?: string;
  browser?: BrowserContextOptions;
  /** The console errors that the scenario provokes. Any other fails it. */
  expected?: RegExp;
  /** Runs in the gate. The others need `scripts/web.sh test --full`. */
  gate?: boolean;
}

/** A test with a fresh node and a fresh browser profile. */
export function scenario(name: string, options: Options, body: (page: Page, node: Node) => Promise<void>): void {
  test(name, { skip: !options.gate && !process.env.QUORATE_WEB_FULL, timeout: 600_000 }, async (context) => {
    const node = new Node(options.flags, options.date);
    context.after(() => node[Symbol.asyncDispose]());
    const [started] = await Promise.all([(browser ??= launch()), node.start()]);
    const { page, problems } = await watchedPage(started, node.origin, options.browser);
    try {
      await body(page, node);
      assert.deepEqual(
        problems.filter((problem) => !options.expected?.test(problem)),
        [],
      );
    } catch (error) {
      context.diagnostic(`${page.url()} showed:\n${await page.locator("body").innerText()}\n${problems.join("\n")}`);
      throw error;
    } finally {
      await page.context().unrouteAll({ behavior: "ignoreErrors" });
      await page.context().close();
    }
  });
}

import axe from "axe-core";
import type { Page } from "playwright-core";
import { gone } from "./browser.ts";

/** The serious and critical findings of axe on the loaded page, by all of its rules or only these. */
export async function violations(page: Page, runOnly?: string[]): Promise<string[]> {
  await gone(page.getByRole("status", { name: "Loading" }));
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const options: axe.RunOptions = { resultTypes: ["violations"], preload: false, ...(runOnly && { runOnly }) };
  const found = await page.evaluate(async (options) => {
    await new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn)));
    return (await (window as unknown as { axe: typeof axe }).axe.run(options)).violations;
  }, options);
  return found
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${page.url()} ${id}: ${html} ${failureSummary}`),
    );
}

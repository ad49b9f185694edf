import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";

// The headless shell needs a third less CPU time.
const BROWSERS = ["chromium-headless-shell", "chromium"];

const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

export function launch(): Promise<Browser> {
  const directories = (process.env.PATH ?? "").split(delimiter);
  const onPath = BROWSERS.flatMap((name) => directories.map((directory) => join(directory, name)));
  const executablePath = process.env.CHROMIUM || onPath.find((path) => existsSync(path));
  assert(executablePath, "chromium is not on the PATH, and CHROMIUM is not set");
  return chromium.launch({ executablePath, args: FLAGS });
}

export interface Watched {
  page: Page;
  /** Policy violations, console errors, exceptions and requests to other hosts. */
  problems: string[];
}

export async function watchedPage(
  browser: Browser,
  origin: string,
  options: BrowserContextOptions = {},
): Promise<Watched> {
  const context = await browser.newContext({
    baseURL: origin,
    viewport: { width: 1360, height: 900 },
    locale: "en-US",
    timezoneId: "UTC",
    ...options,
  });
  // Only against hangs: no test depends on how fast the machine is.
  context.setDefaultTimeout(120_000);
  const problems: string[] = [];
  const foreign = (url: URL) => url.host !== new URL(origin).host && url.protocol !== "data:";

  await context.route(foreign, (route) => {
    problems.push(`request to another host: ${route.request().url()}`);
    return route.abort();
  });
  if (process.env.QUORATE_WEB_DIST) {
    // Chromium cannot tell that an intercepted page is local, and would ask before it opens a socket to its own node.
    await context.grantPermissions(["local-network-access"]);
    await context.route(
      (url) => !foreign(url) && /^\/(assets\/[\w.]+|standing)?$/.test(url.pathname),
      async (route) => {
        const name = new URL(route.request().url()).pathname.split("/")[2] ?? "index.html";
        const headers = (await route.fetch()).headers();
        for (const stale of ["content-length", "content-encoding", "etag"]) delete headers[stale];
        await route.fulfill({ headers, path: join("dist", name) });
      },
    );
  }
  await context.addInitScript(() => {
    addEventListener("securitypolicyviolation", (event) =>
      console.error(`violation of ${event.violatedDirective}: ${event.blockedURI}`),
    );
  });
  context.on("console", (message) => {
    if (message.type() === "error") problems.push(`${message.text()} (${message.location().url})`);
  });
  context.on("weberror", (error) => problems.push(`exception: ${error.error().stack ?? error.error().message}`));
  const page = await context.newPage();
  page.on(
    "websocket",
    (socket) => foreign(new URL(socket.url())) && problems.push(`socket to another host: ${socket.url()}`),
  );
  return { page, problems };
}

/** Waits until an element shows all these texts. */
export async function sees(where: Locator, ...texts: (string | RegExp)[]): Promise<void> {
  for (const hasText of texts) await where.filter({ hasText }).first().waitFor();
}

/** Waits until there are exactly so many elements: `count()` does not wait for a card that loads by itself. */
export async function counts(elements: Locator, count: number): Promise<void> {
  await elements.nth(count - 1).waitFor();
  await gone(elements.nth(count));
}

export const gone = (what: Locator) => what.first().waitFor({ state: "detached" });

export const card = (page: Page, name: string) => page.getByRole("region", { name, exact: true });
export const button = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true });
export const link = (within: Page | Locator, name: string) => within.getByRole("link", { name, exact: true });
export const field = (within: Page | Locator, name: string) => within.getByLabel(name, { exact: true });
export const meter = (page: Page, name: string, value: string) =>
  page.getByRole("meter", { name, exact: true }).and(page.locator(`[aria-valuetext="${value}"]`));

/** The file that a button saves. */
export async function saved(page: Page, name: string): Promise<{ name: string; text: string }> {
  const [download] = await Promise.all([page.waitForEvent("download"), button(page, name).click()]);
  return { name: download.suggestedFilename(), text: readFileSync(await download.path(), "utf8") };
}

/** Confirms the open dialog, and waits until its change is made. */
export async function confirm(page: Page, name: string): Promise<void> {
  await button(page.getByRole("dialog"), name).click();
  await gone(page.getByRole("dialog"));
}

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import type { Page } from "playwright-core";
import type { StatusResponse } from "../src/api/types.ts";
import { createKey, grant, initAuth, signIn } from "./support/auth.ts";
import { button, card, field, gone, link, meter, sees } from "./support/browser.ts";
import { acme, allocate, quotaPage } from "./support/ledger.ts";
import type { Node } from "./support/node.ts";
import { startProvider } from "./support/provider.ts";
import { scenario } from "./support/scenario.ts";

const REFUSED = { expected: /status of 401/ };

const stored = (page: Page, where: "localStorage" | "sessionStorage") =>
  page.evaluate((name) => JSON.stringify(window[name]), where);

const oidcSection = (issuer: string) => `[oidc]\nissuer = "${issuer}"\naudience = "quorate"\nclient_id = "dashboard"`;
const useProvider = (node: Node, issuer: string) => node.restartWith(oidcSection(issuer));

scenario("a key signs in and out, and its token is in no URL", { gate: true, ...REFUSED }, async (page, node) => {
  await acme(node);
  const token = await initAuth(node);
  const urls: string[] = [];
  page.on("request", (request) => urls.push(request.url()));
  page.on("websocket", (socket) => urls.push(socket.url()));

  await page.goto(quotaPage("acme/ml"));
  await card(page, "Sign in").waitFor();
  assert.equal(await page.getByRole("alert").count(), 0);
  await signIn(page, "größer");
  await sees(page.getByRole("alert"), "only ASCII");
  await signIn(page, `qrt_${"0".repeat(64)}`);
  await sees(page.getByRole("alert"), "Sign-in failed: the token is unknown");
  await signIn(page, token);
  await sees(card(page, "Account"), "admin at /");
  await page.reload();
  await sees(page.locator(".connection"), "Live");
  await allocate(node, "acme/ml", "5", "train-1");
  await meter(page, "Utilization", "25%").waitFor();

  const [download] = await Promise.all([page.waitForEvent("download"), link(page, "CSV").click()]);
  assert.match(await readFile(await download.path(), "utf8"), /acme\/ml/);
  await button(page, "Lock").click();
  await field(page, "Reason").fill("maintenance");
  await field(page, "On behalf of").fill("carol");
  await button(page.getByRole("dialog"), "Lock").click();
  await sees(card(page, "History").getByRole("row").nth(1), /admin\s*on behalf of carol/);

  await createKey(node, "ci", "consumer", "acme/web");
  await page.goto("/#/events?kind=access");
  await sees(
    card(page, "Feed"),
    "authentication turned on",
    "Access changed",
    "key ci created, as consumer at acme/web",
  );
  await card(page, "Feed").locator("[data-row]").first().click();
  await sees(card(page, "Record"), /Principal\s*admin/, /On behalf of\s*scheduler/);

  assert(!(await stored(page, "localStorage")).includes(token));
  await button(page, "Sign out").click();
  await card(page, "Sign in").waitFor();
  assert(!(await stored(page, "sessionStorage")).includes(token));
  assert(!urls.some((url) => url.includes(token)));
});

scenario(
  "a revoked key is signed out, with the reason",
  { expected: /status of 401|WebSocket/ },
  async (page, node) => {
    await acme(node);
    await initAuth(node);
    const token = await createKey(node, "vera", "viewer", "acme");
    await page.goto(quotaPage("acme/ml"));
    await signIn(page, token);
    await card(page, "Policy").waitFor();
    await sees(page.locator(".connection"), "Live");
    await node.call("DELETE", "/auth/keys/vera");
    await sees(card(page, "Sign in").getByRole("alert"), "You were signed out", "revoked");
    assert.doesNotMatch(await page.locator("body").innerText(), /acme/);
    assert(!(await stored(page, "sessionStorage")).includes(token));
  },
);

scenario("a socket that the node has refused is not opened again", {}, async (page) => {
  let sockets = 0;
  await page.clock.install();
  await page.routeWebSocket(/live/, (socket) => {
    sockets++;
    return socket.close({ code: 1013, reason: "PERMISSION_DENIED" });
  });
  await page.goto("/#/cluster");
  await sees(page.locator(".connection"), "Polling");
  await Promise.all([page.waitForResponse(/projections/), page.clock.runFor(20_000)]);
  assert.equal(sockets, 1);
});

scenario("anonymous is let in with its grants, and can sign in", REFUSED, async (page, node) => {
  await acme(node);
  const token = await initAuth(node);
  await grant(node, "anonymous", "viewer", "acme/web");
  await page.goto("/");
  await sees(card(page, "Account"), "anonymous", "viewer at acme/web");
  await sees(card(page, "Fullest quotas"), "acme/web");
  await button(page, "Sign in").click();
  await signIn(page, token);
  await sees(card(page, "Fullest quotas"), "acme/ml");
  await button(page, "Sign out").click();
  await button(page, "Continue without signing in").click();
  await sees(card(page, "Fullest quotas"), "acme/web");
  assert.doesNotMatch(await page.locator("body").innerText(), /acme\/ml/);
});

scenario("single sign-on goes through the provider and back to the page", REFUSED, async (page, node) => {
  await using provider = await startProvider(node.origin);
  await acme(node);
  await useProvider(node, provider.issuer);
  await initAuth(node);
  await grant(node, "group:ml", "viewer", "acme/ml");
  await page.route(`${provider.issuer}/**`, (route) => route.continue());
  const begin = async () => {
    await button(page, "Sign in with single sign-on").click();
    await field(page, "User").waitFor();
  };

  await page.goto("/");
  await begin();
  await page.goto("/?code=other&state=other");
  await sees(page.getByRole("alert"), "not started in this tab");

  await page.goto(quotaPage("acme/ml"));
  await begin();
  await button(page, "Deny").click();
  await sees(page.getByRole("alert"), "declined");

  await begin();
  await field(page, "User").fill("alice");
  await button(page, "Allow").click();
  await sees(card(page, "Account"), "oidc:alice", "viewer at acme/ml");
  await card(page, "Policy").waitFor();
  await sees(page.locator(".connection"), "Live");
  assert.equal(page.url(), node.origin + quotaPage("acme/ml"));
});

scenario(
  "single sign-on works over HTTPS, with a provider on HTTPS",
  { ...REFUSED, browser: { ignoreHTTPSErrors: true } },
  async (page, node) => {
    const tls = await node.issueCertificate();
    const origin = node.origin.replace("http:", "https:");
    await using provider = await startProvider(origin, tls);
    await node.restartWithTls(tls, `${oidcSection(provider.issuer)}\nca = "${tls.ca}"`);
    await acme(node);
    await initAuth(node);
    await grant(node, "group:ml", "viewer", "acme/ml");
    await page.route(`${provider.issuer}/**`, (route) => route.continue());
    const socket = page.waitForEvent("websocket");

    await page.goto(origin + quotaPage("acme/ml"));
    await button(page, "Sign in with single sign-on").click();
    await field(page, "User").fill("alice");
    await button(page, "Allow").click();
    await sees(card(page, "Account"), "oidc:alice");
    await sees(page.locator(".connection"), "Live");
    assert.match((await socket).url(), /^wss:/);
    assert.equal(page.url(), origin + quotaPage("acme/ml"));
    await allocate(node, "acme/ml", "5", "train-1");
    await meter(page, "Utilization", "25%").waitFor();
  },
);

scenario(
  "the token of one's own rotated key stays until its dialog is closed, and the tab goes on",
  { gate: true, expected: /status of 401|WebSocket/ },
  async (page, node) => {
    await acme(node);
    const old = await initAuth(node);
    await page.goto("/#/access");
    await signIn(page, old);
    await sees(page.locator(".connection"), "Live");
    await button(card(page, "API keys"), "Rotate").click();
    await sees(card(page, "Preview"), "key admin rotated");
    // The worst order: the page is refused for its old token before the new one arrives.
    await page.route(/rotate$/, async (route) => {
      const refused = page.waitForResponse((response) => response.status() === 401);
      const response = await route.fetch();
      await (await refused).finished();
      await route.fulfill({ response });
    });
    await button(page.getByRole("dialog"), "Rotate").click();

    const shown = card(page, "Token").locator("pre");
    node.token = await shown.innerText();
    assert.notEqual(node.token, old);
    await createKey(node, "later", "viewer", "acme");
    await sees(page.locator("main"), "later");
    await sees(page.locator(".connection"), "Live");
    assert.equal(await shown.innerText(), node.token);
    await button(page, "Close").click();
    await page.reload();
    await sees(card(page, "API keys"), "later");
    node.token = old;
    await node.call("GET", "/auth/whoami", undefined, { status: 401 });
  },
);

scenario(
  "whoever signs in after someone else starts on their own page",
  { expected: /status of 401|WebSocket/ },
  async (page, node) => {
    await acme(node);
    const admin = await initAuth(node);
    const [kim, lee] = [
      await createKey(node, "kim", "viewer", "acme/ml"),
      await createKey(node, "lee", "viewer", "acme/web"),
    ];
    const heading = page.getByRole("heading", { level: 1 });
    const switchTo = async (token: string, name: string) => {
      await signIn(page, token);
      await sees(card(page, "Account"), name);
    };
    await page.goto("/#/access");
    await switchTo(admin, "admin");
    await button(page, "Sign out").click();
    await switchTo(admin, "admin");
    assert.equal(await heading.innerText(), "Access");

    await button(page, "Sign out").click();
    await switchTo(kim, "kim");
    assert.equal(await heading.innerText(), "Overview");

    await page.goto(quotaPage("acme/ml"));
    await card(page, "Policy").waitFor();
    await node.call("DELETE", "/auth/keys/kim");
    await switchTo(lee, "lee");
    assert.equal(await heading.innerText(), "Overview");

    await button(page, "Sign out").click();
    await page.goto("/#/cluster");
    await switchTo(admin, "admin");
    assert.equal(await heading.innerText(), "Cluster");
  },
);

scenario("a group overage is shown after single sign-on", REFUSED, async (page, node) => {
  await using provider = await startProvider(node.origin);
  await acme(node);
  await useProvider(node, provider.issuer);
  await initAuth(node);
  await grant(node, "oidc:busy", "viewer", "acme/ml");
  await page.route(`${provider.issuer}/**`, (route) => route.continue());
  await page.goto("/");
  await button(page, "Sign in with single sign-on").click();
  await field(page, "User").fill("busy");
  await button(page, "Allow").click();
  await sees(card(page, "Sign-in warnings"), "group overage");
});

scenario("security warnings are on every page, and certificates on that of the cluster", {}, async (page, node) => {
  // The one warning that a node on loopback can have.
  {
    await using provider = await startProvider(node.origin);
    provider.down = true;
    await useProvider(node, provider.issuer);
    await page.goto("/#/templates");
    await sees(card(page, "Security warnings"), "Node 1: the keys of the OIDC provider cannot be fetched");
  }

  const status = await node.call<StatusResponse>("GET", "/cluster");
  const nodeWith = (node_id: number, security_warnings: string[]) => ({
    ...status.nodes[0],
    member: { node_id, client_address: `node${node_id}:1` },
    security_warnings,
    certificate_expires_at: new Date(Date.now() + 30.5 * 86_400_000).toISOString(),
  });
  let nodes = [nodeWith(1, ["open beyond loopback"]), nodeWith(2, []), nodeWith(3, ["open beyond loopback"])];
  await page.route("**/api/v1/cluster", (route) => route.fulfill({ json: { ...status, nodes } }));
  await page.goto("/#/cluster");
  await page.reload();
  await sees(card(page, "Security warnings"), "Nodes 1, 3: open beyond loopback");
  await sees(card(page, "Nodes"), "Certificate expires", "in 30d");
  nodes = [nodeWith(1, [])];
  await page.reload();
  await card(page, "Nodes").waitFor();
  await gone(card(page, "Security warnings"));
});

import type { Page } from "playwright-core";
import { button, field } from "./browser.ts";
import type { Node } from "./node.ts";

/** Turns authentication on. The test's own calls are the administrator's from then on. */
export async function initAuth(node: Node): Promise<string> {
  node.token = (await node.call<{ token: string }>("POST", "/auth/init", {})).token;
  return node.token;
}

export const createKey = async (node: Node, name: string, role: string, scope: string) =>
  (await node.call<{ token: string }>("POST", "/auth/keys", { name, role, scope })).token;

export const grant = (node: Node, principal: string, role: string, scope: string) =>
  node.call("POST", "/auth/grants", { principal, role, scope });

export async function signIn(page: Page, token: string): Promise<void> {
  await field(page, "API key token").fill(token);
  await button(page, "Sign in").click();
}

export const menu = (page: Page) => page.getByRole("navigation", { name: "Pages" }).getByRole("link").allInnerTexts();

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { button, card, sees } from "./support/browser.ts";
import { acme, allocate } from "./support/ledger.ts";
import { scenario } from "./support/scenario.ts";

async function lookUp(page: Page, name: string, ...state: string[]): Promise<void> {
  await page.goto(`/#/jobs?name=${name}`);
  await sees(page.getByRole("heading", { level: 1 }), name);
  await sees(page.getByRole("status"), ...state);
}

scenario("a job that spends is found, whether it was denied or granted", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm cost_usd 100 --cap 5/year,model=large
    quorate consume llm:cost_usd=1 --job call-1
    ! quorate consume llm:cost_usd=9 --job call-1 --label model=large`);
  await lookUp(page, "call-1", "Its latest request was denied", "would still be denied");
  await sees(card(page, "Denials"), "call-1", "asked for $9.00 at llm");
  await node.shell("quorate consume llm:cost_usd=2 --job call-1");
  await sees(page.getByRole("status"), "Its latest request was granted");
});

scenario(
  "a job that waits, or that timed out, is not shown as granted",
  { expected: /status of 401/ },
  async (page, node) => {
    await acme(node);
    const token = await initAuth(node);
    await page.goto("/");
    await signIn(page, token);
    await card(page, "Account").waitFor();
    const { id } = await allocate(node, "acme/ml", "1", "retried");
    await node.call("DELETE", `/allocations/${id}`);
    await lookUp(page, "retried", "Its latest request was granted", "The hold was released");

    await allocate(node, "acme/ml", "20", "train-1");
    await allocate(node, "acme/ml", "8", "retried", { wait: "1s" });
    await sees(page.getByRole("status"), "Its latest request timed out in the queue");
    assert.doesNotMatch(await page.locator("main").innerText(), /was granted/);

    await allocate(node, "acme/ml", "8", "patient", { wait: "1h" });
    await lookUp(page, "patient", "It is waiting", "acme/ml vcpus short by 8");
    await sees(card(page, "Holds"), "Waiting", "8 vcpus");

    await button(page, "Sign out").click();
    await signIn(page, await createKey(node, "vera", "viewer", "acme/ml"));
    await sees(card(page, "Account"), "vera");
    await lookUp(page, "patient", "It is waiting");
  },
);

scenario("a hold is found by its name", {}, async (page, node) => {
  await acme(node);
  await node.shell(`quorate reserve acme/ml:vcpus=16 --name nightly --ttl 1h
    ! quorate reserve acme/ml:vcpus=9 --name too-large`);
  await lookUp(page, "nightly", "Its latest request was granted");
  await sees(card(page, "Holds"), "named nightly", "16 vcpus");
  const { holds } = await node.call<{ holds: [{ hold_id: number }] }>("GET", "/holds");
  await node.call("POST", `/holds/${holds[0].hold_id}/release`, {});
  await sees(page.getByRole("status"), "The hold was released");
  await sees(card(page, "History"), "Reserved", "Released");

  await lookUp(page, "too-large", "Its latest request was denied");
});

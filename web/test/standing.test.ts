import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { createKey, initAuth, signIn } from "./support/auth.ts";
import { violations } from "./support/axe.ts";
import { button, card, sees } from "./support/browser.ts";
import { scenario } from "./support/scenario.ts";

const PHONE = { browser: { viewport: { width: 360, height: 740 } }, expected: /status of 401/ };

async function isUsable(page: Page): Promise<void> {
  assert.deepEqual(await violations(page), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
}

scenario("a consumer in a full pool sees its guarantee, its work and nothing of others", PHONE, async (page, node) => {
  await node.shell(`for scope in lab lab/speech lab/rival; do quorate scope create $scope; done
    quorate quota set lab vcpus 7777 --notice 1h
    quorate quota set lab/speech vcpus inherit --guarantee 16
    quorate reserve lab/speech:vcpus=2 --ttl 1h --job mine
    quorate reserve lab/rival:vcpus=7775 --ttl 1h --preemptible --job rival
    quorate reserve lab/speech:vcpus=8 || test $? = 3`);
  await initAuth(node);
  await node.call("POST", "/allocations", {
    scope: "lab/speech",
    resource: "vcpus",
    amount: "4",
    job: "next",
    wait: "1h",
  });
  await page.goto("/");
  await signIn(page, await createKey(node, "kim", "consumer", "lab/speech"));
  await sees(card(page, "vcpus"), "Nothing available now", /Guaranteed\s*16/, /wait/i);
  await sees(card(page, "Running"), "mine", "2 vcpus");
  await sees(card(page, "Waiting"), "next", "4 vcpus");
  await sees(card(page, "Latest denials"), "8 vcpus");
  assert.doesNotMatch(await page.locator("main").innerText(), /rival|7,?77/);
  await isUsable(page);
});

scenario("a consumer whom others' guarantees stop is offered a guarantee, not a limit", PHONE, async (page, node) => {
  await node.shell(`for scope in lab lab/ada lab/bob; do quorate scope create $scope; done
    quorate quota set lab vcpus 8
    for scope in lab/ada lab/bob; do quorate quota set $scope vcpus 6 --guarantee 4; done
    quorate reserve lab/ada:vcpus=3 --ttl 1h`);
  await initAuth(node);
  await page.goto("/");
  await signIn(page, await createKey(node, "ada", "consumer", "lab/ada"));
  await sees(card(page, "vcpus"), "less than 3", "others' guarantees", "borrow");
  assert.doesNotMatch(await card(page, "vcpus").innerText(), /Binding/);
  await button(page, "Ask for more").click();
  await sees(page.getByRole("dialog"), "Give the guarantee that you need");
});

scenario(
  "a link shows one customer its cap, reads nothing else, and ends with its key",
  { gate: true, ...PHONE },
  async (page, node) => {
    await node.shell(`for scope in llm llm/ada; do quorate scope create $scope; done
    quorate quota set llm/ada cost_usd 300 --period month --cap 10/day --anchor ${new Date().toISOString().slice(0, 16)}
    quorate consume llm/ada:cost_usd=9.97`);
    await initAuth(node);
    await page.goto("/#/allowance?scope=llm/ada");
    await signIn(page, await createKey(node, "app", "gateway", "llm"));
    await button(page, "Share a link").click();
    const address = await card(page, "Link").locator("pre").innerText();

    const customer = await page.context().newPage();
    const called = new Set<string>();
    customer.on(
      "request",
      (request) => request.resourceType() === "fetch" && called.add(new URL(request.url()).pathname),
    );
    await customer.goto(address);
    await sees(
      card(customer, "cost_usd"),
      "$0.03 available now",
      "the cap of $10.00 per day",
      "$290.03 of $300.00 left",
    );
    await sees(
      customer.getByRole("listitem").filter({ hasText: "Binding" }),
      "cap",
      "$0.03 of $10.00 left",
      "resets in",
    );
    await sees(card(customer, "Spend"), "$9.97");
    assert.equal(await customer.locator("a, button").count(), 0);
    assert.equal(await customer.evaluate(() => sessionStorage.length), 0);
    assert.deepEqual([...called], ["/api/v1/standing"]);
    await isUsable(customer);

    await node.call("DELETE", "/auth/keys/app");
    await customer.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
    await sees(customer.getByRole("alert"), "This link has expired");
    assert.equal(await customer.locator(".card").count(), 0);
  },
);

scenario("an unknown cost makes the amount an upper bound, and a hold shows its name", {}, async (page, node) => {
  await node.shell(`quorate scope create llm
    quorate quota set llm api_calls 100
    quorate quota set llm cost_usd 10
    quorate quota set llm vcpus 8
    quorate price set api_calls 0.5 --label model=large
    quorate price require api_calls
    quorate reserve llm:vcpus=2 --ttl 1h --name notebook`);
  await page.goto("/#/allowance?scope=llm");
  await sees(card(page, "api_calls").locator(".headline"), "At most 100");
  await sees(card(page, "Running"), "notebook");
});

// The overdraft mode, on the nodes of cluster.test.js.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Mode } from "@quorate/client/v1/command";
import { Pricing } from "@quorate/client/v1/types";

export function overdraftTests(cluster) {
  /** A gateway's key on a budget of $1, which pays the reported cost with a markup of 10%. */
  async function gateway(t, scope) {
    await cluster.command(`quota ${scope} cost_usd 1`);
    const admin = cluster.client(t);
    const client = cluster.client(t, { token: (await cluster.command(`gateway ${scope}`)).token });
    await admin.quotas.setPrice({ scope, resource: "cost_usd", amount: "10%" });
    const tokens = { scope, resource: "output_tokens" };
    const lines = [{ ...tokens, amount: "1000", minimum: "10" }];
    const request = { mode: Mode.OVERDRAFT, lines, cost: "5", minimumCost: "0.01", ttlMs: 600_000 };
    const used = { ...tokens, amount: "50" };
    const held = async () => (await admin.query.getQuota({ scope, resource: "cost_usd" })).quota.counters.held;

    /** A call that waits while another runs and commits `cost`. */
    async function waitBehindACall(cost) {
      const first = await client.hold(request);
      const commit = async () => {
        const start = { case: "fromRevision", value: first.id + 1n };
        const events = admin.events({ start, filter: { scope, kinds: ["queued"] } });
        await events.next();
        await events.return();
        await first.commit({ lines: [used], actual: true, cost });
      };
      const [second] = await Promise.all([client.hold({ ...request, waitMs: 600_000 }), commit()]);
      return second;
    }
    return { client, request, used, held, waitBehindACall };
  }

  const termsOf = ({ covered, heldCost, pricing }) => [covered, heldCost, pricing];

  test("an overdraft is granted above the limit, and released without a commit", async (t) => {
    const { client, request, held } = await gateway(t, "overdrawn");
    await client.withHold(request, async (hold) => {
      assert.deepEqual(termsOf(hold), [{ cost_usd: "1" }, "5.5", Pricing.REPORTED_COST]);
      assert.equal(await held(), "5.5");
      await assert.rejects(client.hold({ ...request, waitMs: 50, key: "overdrawn" }), { reason: "WAIT_EXPIRED" });
    });
    assert.equal(await held(), "0");
  });

  test("a second overdraft waits, and starts at the commit", async (t) => {
    const hold = await (await gateway(t, "overdraft-waits")).waitBehindACall("0.2");
    assert.deepEqual(termsOf(hold), [{ cost_usd: "0.78" }, "5.5", Pricing.REPORTED_COST]);
    await hold.close();
  });

  test("a spent budget denies a waiting overdraft", async (t) => {
    const { waitBehindACall, held } = await gateway(t, "overdraft-spent");
    const { reason, message, blocking } = await waitBehindACall("3").catch((error) => error);
    assert.deepEqual([reason, blocking.map(({ resource }) => resource)], ["DENIED", ["cost_usd"]]);
    assert.match(message, /overdraft-spent cost_usd is short by 2\.311/);
    assert.equal(await held(), "0");
  });

  test("an overdraft that is committed without actual use is released", async (t) => {
    const { client, request, held } = await gateway(t, "overdraft-commit");
    await assert.rejects(
      client.withHold(request, (hold) => hold.commit()),
      { reason: "ACTUAL_USE_REQUIRED" },
    );
    assert.equal(await held(), "0");
  });

  test("an optional line counts only under a quota", async (t) => {
    const { client, request, used } = await gateway(t, "optional");
    const oneCall = { scope: "optional", resource: "api_calls", amount: "1" };
    const optionalResources = ["api_calls"];
    const makeTwoCalls = async () => {
      await client.withHold({ ...request, lines: [...request.lines, oneCall], optionalResources }, (hold) =>
        hold.commit({ lines: [used, oneCall], actual: true, cost: "0" }),
      );
      await client.ledger.consume({ lines: [used, oneCall], cost: "0", optionalResources });
    };
    await makeTwoCalls();
    await cluster.command("quota optional api_calls 2");
    await makeTwoCalls();
    await assert.rejects(makeTwoCalls(), { reason: "DENIED", message: /api_calls/ });
  });

  test("a minimum is refused without the overdraft mode", async (t) => {
    const { client, request } = await gateway(t, "minimum");
    await assert.rejects(client.hold({ lines: request.lines }), { reason: "MALFORMED", message: /minimum.*OVERDRAFT/ });
    await assert.rejects(client.ledger.consume({ lines: request.lines }), { name: "TypeError", message: /minimum/ });
  });
}

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { performance } from "node:perf_hooks";
import { execPath } from "node:process";
import { after, before, describe, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { inspect, promisify } from "node:util";
import { Gateway } from "../examples/llm-gateway.ts";
import { Cluster, CONFORMANCE } from "./cluster.js";
import { jobTests } from "./jobs.js";
import { overdraftTests } from "./overdraft.js";
import { runScenario } from "./scenario.js";

describe("three real nodes", () => {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());

  async function budget(t, scope, limit) {
    await cluster.command(`quota ${scope} cost_usd ${limit}`);
    const client = cluster.client(t);
    const usage = async () => {
      const { held, used } = (await client.query.getQuota({ scope, resource: "cost_usd" })).quota.counters;
      return { held, used };
    };
    return { client, usage, lines: [{ scope, resource: "cost_usd", amount: "1" }] };
  }

  for (const [page, scope] of Object.entries({ guide: "acme", readme: "demo" })) {
    test(`the ${page} prints what its comments say`, async () => {
      await cluster.command(`quota ${scope} cost_usd 10`);
      const env = { QUORATE_ENDPOINTS: cluster.grpc.join(), QUORATE_TOKEN: cluster.token, QUORATE_CA_CERT: cluster.ca };
      const { stdout } = await promisify(execFile)(execPath, [`examples/${page}.ts`], { env, timeout: 60_000 });
      assert.deepEqual(
        stdout.trim().split("\n"),
        readFileSync(`examples/${page}.ts`, "utf8").match(/(?<=\); \/\/ ).*/g),
      );
    });
  }

  jobTests(cluster);
  overdraftTests(cluster);

  test("coalesced calls end as single calls do", async (t) => {
    const { client, usage, lines } = await budget(t, "together", "100");
    const scopes = Array(75).fill(["together", "together", "missing", "a//b"]).flat();
    const send = ({ ledger }) =>
      Promise.allSettled(
        scopes.map((scope, n) => ledger.reserve({ lines: [{ ...lines[0], scope }], key: `together-${n}` })),
      );
    await usage();
    assert.equal((await send(client)).filter(({ reason }) => reason?.reason === "DENIED").length, 50);
    // A denial uses up no key, so each has a revision of its own. The others are replays, with equal revisions.
    const answers = async (sender) =>
      (await send(sender)).map((answer) => (answer.reason?.reason === "DENIED" ? answer.reason.rejection : answer));
    assert.deepEqual(await answers(client), await answers(cluster.client(t, { coalesce: false })));
    assert.equal((await usage()).held, "100");
  });

  test("each coalesced call takes effect once when the leader dies", async (t) => {
    const { client, usage, lines } = await budget(t, "survivors", "1000000");
    t.after(() => cluster.command("restart"));
    let [count, isKilled] = [0, false];
    const work = async () => {
      for (; !isKilled; count++) await client.ledger.reserve({ lines });
    };
    await Promise.all([
      cluster.command("kill-leader").finally(() => (isKilled = true)),
      ...Array.from({ length: 32 }, work),
    ]);
    assert.equal((await usage()).held, String(count));
  });

  test("a name is free again where a key is replayed", async (t) => {
    const { client, lines } = await budget(t, "named", "1");
    const reserve = (name, key) => client.ledger.reserve({ lines, name, key });
    const first = await reserve("ada", "named-ada");
    await assert.rejects(reserve("ada"), { reason: "HOLD_NAME_TAKEN" });
    await assert.rejects(reserve("bob", "named-bob"), { reason: "DENIED" });
    await client.ledger.release({ holdScope: "named", holdName: "ada" });
    assert.equal((await reserve("bob", "named-bob")).replayed, false);
    await client.ledger.release({ holdScope: "named", holdName: "bob" });
    assert.ok((await reserve("ada", "named-ada")).holdEnded);
    assert.notEqual((await reserve("ada")).holdId, first.holdId);
  });

  test("a gateway explains a denial, and links its customer to the standing", async (t) => {
    const line = { scope: "standing", resource: "cost_usd", amount: "7" };
    await cluster.command("quota standing cost_usd 10");
    const gateway = cluster.client(t, { token: (await cluster.command("gateway standing")).token });
    await gateway.ledger.consume({ lines: [line] });
    const [{ blocked, available }] = (await gateway.query.getStanding(line)).quotas;
    assert.deepEqual({ blocked, available }, { blocked: true, available: "3" });
    const { token } = await gateway.query.getStandingLink({ scope: line.scope });
    const customer = cluster.client(t, { token });
    assert.equal((await customer.query.getStanding({})).scope, line.scope);
    await assert.rejects(customer.ledger.consume({ lines: [line] }), { reason: "PERMISSION_DENIED" });
  });

  test("a change has its notes", async (t) => {
    const { client } = await budget(t, "noted", "8");
    const limit = { limit: { case: "amount", value: "8" } };
    const set = (soft) => client.quotas.setQuota({ scope: "noted", resource: "cost_usd", policy: { limit, soft } });
    await set("4");
    assert.match((await set("")).notes[0], /lost these settings: soft/);
  });

  async function gatewayBudget(t, scope, limit) {
    const funded = await budget(t, scope, limit);
    const { token } = await cluster.command(`gateway ${scope}`);
    return { ...funded, client: cluster.client(t, { token }) };
  }

  test("a reported cost replaces the prices only under a markup", async (t) => {
    const { client, usage } = await gatewayBudget(t, "reported", "10");
    const admin = cluster.client(t);
    const call = {
      lines: [{ scope: "reported", resource: "input_tokens", amount: "400000" }],
      labels: { model: "large" },
    };
    await client.ledger.consume({ ...call, cost: "7" });
    assert.deepEqual(await usage(), { held: "0", used: "1" });

    await admin.quotas.setPrice({ scope: "reported", resource: "cost_usd", amount: "10%" });
    await client.withHold({ ...call, cost: "2" }, async (hold) => {
      assert.equal(hold.reservation.heldCost, "2.2");
      await assert.rejects(hold.commit({ ...call, actual: true }), /cost/);
      assert.equal((await hold.commit({ ...call, actual: true, cost: "0.5", estimated: true })).charged, "0.55");
    });
    await client.ledger.consume({ ...call, cost: "0.1", estimated: true });
    await client.ledger.consume({ ...call, cost: "0" });
    await assert.rejects(client.ledger.consume({ ...call, cost: 0.1 }), TypeError);
    assert.deepEqual(await usage(), { held: "0", used: "1.66" });
  });

  test("the gateway holds the estimate and commits the real use, even above the limit", async (t) => {
    const { client, usage } = await gatewayBudget(t, "gateway", "0.02");
    const completions = [
      { model: "small", inputTokens: 2, outputTokens: 10 },
      { model: "large", inputTokens: 10_000, outputTokens: 0 },
    ];
    const gateway = new Gateway(client, async () => {
      assert.equal((await usage()).held, "0.010005");
      return { text: "pong", ...completions.shift() };
    });
    const ask = () => gateway.complete("gateway", "large", "ping", 1000);
    assert.deepEqual(await ask(), { status: 200, text: "pong", costUsd: "0.0000063", billed: true });
    assert.equal((await ask()).costUsd, "0.025");
    assert.deepEqual(await usage(), { held: "0", used: "0.0250063" });
    assert.match((await ask()).explanation, /short by/);
  });

  test("the gateway's calls count under a cap on their model group", async (t) => {
    const { client } = await gatewayBudget(t, "capped", "1");
    const policy = { limit: { limit: { case: "amount", value: "1" } }, labelCaps: ["0.02/month,model_group=large"] };
    await cluster.client(t).quotas.setQuota({ scope: "capped", resource: "cost_usd", policy });
    const gateway = new Gateway(client, async (model) => ({ text: "", model, inputTokens: 10_000, outputTokens: 0 }));
    assert.equal((await gateway.complete("capped", "large", "ping", 10)).status, 200);
    assert.match((await gateway.complete("capped", "large", "ping", 10)).explanation, /model_group=large/);
    assert.equal((await gateway.complete("capped", "small", "ping", 10)).status, 200);
  });

  test("the gateway limits the output to what the budget covers", async (t) => {
    const { client } = await gatewayBudget(t, "covered", "0.001005");
    const gateway = new Gateway(client, async (model, _, maxTokens) => ({
      text: String(maxTokens),
      model,
      inputTokens: 2,
      outputTokens: maxTokens,
    }));
    const reply = await gateway.complete("covered", "large", "ping", 1000);
    assert.deepEqual([reply.text, reply.costUsd], ["100", "0.001005"]);
  });

  test("the gateway charges nothing when the model fails", async (t) => {
    const { client, usage } = await gatewayBudget(t, "failing", "1");
    const gateway = new Gateway(client, () => Promise.reject(new Error("model down")));
    await assert.rejects(gateway.complete("failing", "large", "ping", 10), /model down/);
    assert.deepEqual(await usage(), { held: "0", used: "0" });
  });

  test("actual use is charged once after the hold has expired", async (t) => {
    const { client, usage, lines } = await gatewayBudget(t, "expired", "1");
    await client.withHold({ lines, ttlMs: 3000 }, async (hold) => {
      const lost = once(hold.signal, "abort");
      // Repeated, because the hold's own renewal may come in between.
      while ((await usage()).held !== "0") await client.ledger.renew({ holdId: hold.id, ttlMs: 1n }).catch(() => {});
      await lost;
      const commit = () => hold.commit({ lines: [{ ...lines[0], amount: "3" }], actual: true });
      assert.equal((await commit()).charged, "3");
      await assert.rejects(commit(), { reason: "HOLD_CLOSED" });
    });
    assert.deepEqual(await usage(), { held: "0", used: "3" });
  });

  // No lease may expire, however slow the machine is.
  const limiterOf = (client, scope) => client.limiter({ scope, resource: "cost_usd", ttlMs: 600_000 });

  test("limiters admit the budget, and the ledger equals their sum", async (t) => {
    const limit = 50_000;
    const { client, usage } = await budget(t, "limited", limit);
    const revision = async () => (await client.query.getQuota({ scope: "limited", resource: "cost_usd" })).revision;
    const first = await revision();
    let admitted = 0;
    const drain = async (limiter) => {
      while (admitted <= limit) {
        await limiter.spend();
        admitted++;
        await setImmediate();
      }
    };
    const limiters = Array.from({ length: 4 }, () => limiterOf(client, "limited"));
    await Promise.all([...limiters, ...limiters].map((each) => assert.rejects(drain(each), { reason: "DENIED" })));
    await Promise.all(limiters.map((each) => each.close()));
    assert.ok(limit * 0.99 <= admitted && admitted <= limit, `${admitted} admitted`);
    assert.deepEqual(await usage(), { held: "0", used: `${admitted}` });
    assert.ok((await revision()) - first < limit / 20);
  });

  test("a limiter forfeits nothing at exit", async (t) => {
    const { usage } = await budget(t, "exits", 1e6);
    const program = `
      import { readFileSync } from "node:fs";
      import { Client } from "@quorate/client";
      const [token, ca, ...endpoints] = process.argv.slice(1);
      const client = new Client({ endpoints, token, tls: { ca: readFileSync(ca) } });
      const budget = { scope: "exits", resource: "cost_usd" };
      const limiter = client.limiter({ ...budget, ttlMs: 600_000 });
      let admitted = 0;
      while ((await client.query.getQuota(budget)).quota.counters.held === "0")
        await Promise.all(Array.from({ length: 10 }, () => limiter.spend().then(() => admitted++)));
      await limiter.spend();
      console.log(admitted + 1);`;
    const line = ["--input-type=module", "--eval", program, "--", cluster.token, cluster.ca, ...cluster.grpc];
    const { stdout } = await promisify(execFile)(execPath, line, { env: {}, timeout: 60_000 });
    assert.deepEqual(await usage(), { held: "0", used: stdout.trim() });
  });

  test("a lock bites a limiter, and forfeits nothing", async (t) => {
    const { client, usage } = await budget(t, "locked", 1e9);
    const limiter = limiterOf(client, "locked");
    let admitted = 0;
    const spend = () => limiter.spend().then(() => admitted++);
    while ((await usage()).held === "0") await Promise.all(Array.from({ length: 10 }, spend));
    await client.quotas.lockQuota({ scope: "locked", resource: "cost_usd", reason: "audit" });
    while (!limiter.lastError || (await usage()).held !== "0") await spend().catch(() => {});
    await assert.rejects(spend(), { reason: "LOCKED" });
    assert.equal(limiter.lastError.reason, "LOCKED");
    assert.deepEqual(await usage(), { held: "0", used: `${admitted}` });
    await limiter.close();
  });

  for (const skewDays of [-800, 1]) {
    test(`a clock that is off by ${skewDays} days gives way to the cluster's`, async (t) => {
      const { client, usage, lines } = await budget(t, `clock${skewDays}`, "5");
      // The first command learns the cluster's time, which the client uses for a minute.
      await client.ledger.consume({ lines });
      const now = performance.now.bind(performance);
      t.mock.method(performance, "now", () => now() + 60_000);
      t.mock.method(Date, "now", () => new Date().getTime() + skewDays * 86_400_000, { times: 1 });
      await client.ledger.consume({ lines });
      assert.equal((await usage()).used, "2");
    });
  }

  test("a repeated batch takes effect once", async (t) => {
    const { client, usage, lines } = await budget(t, "batch", "50");
    const command = { command: { case: "consume", value: { lines } } };
    for (const atomic of [false, true]) {
      const batch = { atomic, requestId: await client.newRequestId(), commands: [command, command] };
      await client.ledger.batch(batch);
      await client.ledger.batch(batch);
    }
    assert.equal((await usage()).used, "4");
  });

  test("the key of a closed hold grants nothing", async (t) => {
    const { client, lines } = await budget(t, "replay", "5");
    await (await client.hold({ lines, key: "replay" })).close();
    await assert.rejects(client.hold({ lines, key: "replay" }), { name: "HoldLostError" });
  });

  test("an untrusted certificate does not fail open", async (t) => {
    const client = cluster.client(t, { tls: {}, timeoutMs: 1000, breaker: { threshold: 1, failOpen: true } });
    await assert.rejects(client.hold({}), { name: "FaultError", reason: "TLS_FAILED" });
    assert.equal(client.breakerState, "closed");
  });

  test("no client, hold or error shows the token", async (t) => {
    const { client, lines } = await budget(t, "secret", "1");
    const values = [client, await client.hold({ lines }), await client.hold({ lines }).catch((error) => error)];
    assert.doesNotMatch(inspect(values, { depth: null, showHidden: true }), /qrt_/);
    assert.throws(
      () => cluster.client(t, { token: "qrt_a\nb" }),
      (error) => !inspect(error).includes("qrt_"),
    );
  });

  JSON.parse(readFileSync(`${CONFORMANCE}/scenarios.json`, "utf8")).forEach((scenario, index) => {
    test(scenario.name, (t) => runScenario(t, cluster, `scenario${index}`, scenario));
  });
});

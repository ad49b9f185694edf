// Runs one scenario of clients/conformance, whose README describes the steps.
import assert from "node:assert/strict";
import { once } from "node:events";
import { FaultError, HoldLostError, RejectionError, UnknownOutcomeError } from "@quorate/client";

const ERRORS = { rejection: RejectionError, fault: FaultError, unknown: UnknownOutcomeError };

const STEPS = {
  client(run, { token, timeout_ms, breaker = {} }) {
    const { threshold, cooldown_ms: cooldownMs, fail_open: failOpen } = breaker;
    run.client = run.cluster.client(run.t, {
      token,
      timeoutMs: timeout_ms,
      breaker: { threshold, cooldownMs, failOpen },
    });
  },
  cluster: (run, step) => run.cluster.command(step.command),
  reserve: (run, step) => run.client.ledger.reserve(request(run, step)),
  consume: (run, step) => run.client.ledger.consume(request(run, step)),
  commit: (run, step) => run.client.ledger.commit(request(run, step)),
  renew: (run, step) => run.client.ledger.renew(request(run, step)),
  release: (run, step) => run.client.ledger.release(request(run, step)),
  usage: async ({ client, scope }, { resource }) => (await client.query.getQuota({ scope, resource })).quota.counters,
  hold: (run, step) => run.client.hold(request(run, step)),
  leave: (run, step) => run.holds[step.hold].close(),
  breaker: (run) => ({ state: run.client.breakerState }),
  async lost(run, step) {
    const { signal } = run.holds[step.hold];
    if (!signal.aborted) await once(signal, "abort");
    assert.ok(signal.reason instanceof HoldLostError);
  },
  watch(run, step) {
    const subject = step.hold ? { holdId: request(run, step).holdId } : { scope: run.scope };
    run.events = run.client.events({
      start: { case: "fromRevision", value: 1n },
      filter: { ...subject, kinds: step.kinds },
    });
  },
  async events(run, step) {
    const kinds = [];
    while (kinds.length < step.expect.kinds.length) {
      const { value: event } = await run.events.next();
      assert.ok(event.revision > run.revision);
      run.revision = event.revision;
      kinds.push(event.body.case);
    }
    return { kinds };
  },
  async load(run, step) {
    let done = false;
    const command = run.cluster.command(step.command).finally(() => (done = true));
    const reserve = async (index) => {
      const message = { ...request(run, step), requestId: await run.client.newRequestId() };
      const { holdId } = await run.client.ledger.reserve(message);
      // Repeats keep calls in flight until the command has struck.
      while (index < 2 && !done) assert.equal((await run.client.ledger.reserve(message)).holdId, holdId);
      return holdId;
    };
    const late = () => command.then(() => STEPS.reserve(run, step)).then(({ holdId }) => holdId);
    const calls = Array.from({ length: step.count }, (_, index) => (index < step.count / 2 ? reserve(index) : late()));
    assert.equal(new Set(await Promise.all(calls)).size, step.count);
  },
};

function request({ scope, holds }, step) {
  return {
    lines: Object.entries(step.lines ?? {}).map(([resource, amount]) => ({ scope, resource, amount })),
    ttlMs: step.ttl_ms && BigInt(step.ttl_ms),
    key: step.key && `${scope}/${step.key}`,
    holdId: step.hold && (holds[step.hold].id ?? holds[step.hold].holdId),
  };
}

function assertFields(actual, expected = {}) {
  for (const [name, value] of Object.entries(expected)) assert.deepEqual({ [name]: actual[name] }, { [name]: value });
}

async function runStep(run, step) {
  const result = Promise.resolve(STEPS[step.do](run, step));
  if (!step.error) {
    assertFields(await result, step.expect);
    if (step.as) run.holds[step.as] = await result;
    return;
  }
  const { type, contains = "", blocking, ...fields } = step.error;
  await assert.rejects(result, (error) => {
    assert.ok(error instanceof ERRORS[type] && error.message.includes(contains), error);
    assertFields(error, fields);
    assertFields(error.blocking?.[0], blocking);
    return true;
  });
}

export async function runScenario(t, cluster, scope, { quotas, steps }) {
  for (const [resource, limit] of Object.entries(quotas)) await cluster.command(`quota ${scope} ${resource} ${limit}`);
  await cluster.command("leader");
  const run = { t, cluster, scope, client: cluster.client(t), holds: {}, revision: 0n };
  for (const step of steps.flatMap((step) => Array(step.times ?? 1).fill(step))) {
    await runStep(run, step).catch((cause) => {
      throw new Error(JSON.stringify(step), { cause });
    });
  }
}

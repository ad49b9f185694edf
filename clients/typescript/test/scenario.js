// Runs one scenario of clients/conformance, whose README describes the steps.
import assert from "node:assert/strict";
import { once } from "node:events";
import { FaultError, HoldLostError, RejectionError, UnknownOutcomeError } from "@quorate/client";
import { HoldState } from "@quorate/client/v1/types";

const ERRORS = { rejection: RejectionError, fault: FaultError, unknown: UnknownOutcomeError };

const STEPS = {
  async client(run, { token, consumer, team, timeout_ms, breaker = {} }) {
    if (consumer) ({ token } = await run.cluster.command(`consumer ${scopeOf(run.scope, team)}`));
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
  hold(run, step, signal) {
    const { wait_ms: waitMs, priority, preemptible, confirm_release: confirmRelease } = step;
    const { promise, resolve: onNotice } = Promise.withResolvers();
    run.notices[step.as] = promise;
    return run.client.hold({ ...request(run, step), waitMs, priority, preemptible, confirmRelease, onNotice, signal });
  },
  async enqueue(run, step) {
    const { admin, scope } = run;
    const start = { case: "fromRevision", value: (await admin.query.listQueue({ scope })).revision + 1n };
    const controller = new globalThis.AbortController();
    const entry = STEPS.hold(run, step, controller.signal);
    // A later step awaits it.
    entry.catch(() => {});
    for await (const { body } of admin.events({ start, filter: { scope, kinds: ["queued"] } })) {
      return { id: body.value.holdId, entry, controller };
    }
  },
  join: async ({ holds }, { hold }) => (holds[hold] = await holds[hold].entry),
  async give_up({ holds }, { hold }) {
    holds[hold].controller.abort();
    await assert.rejects(holds[hold].entry, { name: "AbortError" });
  },
  async state(run, step) {
    const { hold } = await run.admin.query.getHold(request(run, step));
    return { ...hold, state: HoldState[hold.state].toLowerCase() };
  },
  async notice(run, step) {
    const [hold, notice] = [run.holds[step.hold], await run.notices[step.hold]];
    assert.equal(notice, hold.notice);
    assert.equal(notice.holdId, hold.id);
    return { has_time: notice.remainingMs > 0, lost: hold.signal.aborted };
  },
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

const scopeOf = (scope, team) => (team ? `${scope}/${team}` : scope);

function request({ scope, holds }, step) {
  return {
    lines: Object.entries(step.lines ?? {}).map(([resource, amount]) => ({
      scope: scopeOf(scope, step.team),
      resource,
      amount,
    })),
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

export async function runScenario(t, cluster, scope, { quotas, teams, steps }) {
  for (const [team, limits] of Object.entries({ "": quotas, ...teams })) {
    for (const [resource, limit] of Object.entries(limits))
      await cluster.command(`quota ${scopeOf(scope, team)} ${resource} ${limit}`);
  }
  await cluster.command("leader");
  const run = {
    t,
    cluster,
    scope,
    client: cluster.client(t),
    admin: cluster.client(t),
    holds: {},
    notices: {},
    revision: 0n,
  };
  for (const step of steps.flatMap((step) => Array(step.times ?? 1).fill(step))) {
    await runStep(run, step).catch((cause) => {
      throw new Error(JSON.stringify(step), { cause });
    });
  }
}

// Follows a hold through the queue and a preemption, by a watch or else by polling. Changes nothing.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { create, type DescService } from "@bufbuild/protobuf";
import { FaultError } from "./errors.js";
import { Cluster } from "./gen/quorate/v1/cluster_pb.js";
import { type Event, NoticeCause, OverrunReason, WaitEnd, WatchRequestSchema } from "./gen/quorate/v1/events_pb.js";
import { Outcome, type ReserveResponse } from "./gen/quorate/v1/ledger_pb.js";
import { Query } from "./gen/quorate/v1/query_pb.js";
import type { Rejection } from "./gen/quorate/v1/rejection_pb.js";
import { HoldState, type Overdraft, Pricing } from "./gen/quorate/v1/types_pb.js";
import type { Nodes } from "./nodes.js";
import { MAX_TIMER_MS } from "./options.js";
import { bind, type Caller, type Methods } from "./rpc.js";
import { watch } from "./watch.js";

const KINDS = ["reserved", "dequeued", "preempted", "notice_withdrawn", "released", "expired"];
// A node bounds the watches of a principal, and the streams of the connection that renewals need too.
const MAX_WATCHES = 64;
export const POLL_MS = 1000;

export class Tracked {
  readonly id: bigint;
  state: HoldState;
  noticeEndsAtMs = 0n;
  /** The end of its run time, once a read or a notice has told it. */
  endsAtMs = 0n;
  /** Of a waiter that was rejected. */
  rejection?: Rejection;
  #revision?: bigint;
  readonly #pollMs: number;

  constructor(
    private readonly nodes: Nodes,
    private readonly caller: Caller,
    /** The first answer, and the grant once a waiter has it. */
    public reservation: ReserveResponse,
    private readonly ttlMs: number,
  ) {
    this.id = reservation.holdId;
    this.state = reservation.outcome === Outcome.WAITING ? HoldState.WAITING : HoldState.HELD;
    this.#revision = reservation.replayed ? undefined : reservation.revision;
    this.#pollMs = Math.min(POLL_MS, ttlMs / 3);
  }

  get isClosed(): boolean {
    return this.state === HoldState.RELEASED || this.state === HoldState.EXPIRED;
  }

  /** Updates the hold until `isDone` or the deadline. Throws when `signal` aborts. */
  async until(isDone: () => boolean, signal?: AbortSignal, deadline = Infinity): Promise<void> {
    signal?.throwIfAborted();
    const ended = new AbortController();
    const ends: Promise<unknown>[] = [this.#follow(isDone, ended.signal), sleepUntil(deadline, ended.signal)];
    if (signal) ends.push(once(signal, "abort", { signal: ended.signal }));
    await Promise.race(ends).finally(() => ended.abort());
    signal?.throwIfAborted();
  }

  /** For a replayed grant in the overdraft mode. A node replays an answer without its terms if it lacks the event. */
  async readOverdraft(): Promise<void> {
    const query = bind(Query, (method, request) => this.caller.call(method, request));
    const { hold } = await query.getHold({ holdId: this.id });
    if (hold?.state !== HoldState.HELD) throw new Error("it ended before it could be used");
    this.#noteOverdraft(hold);
  }

  /** True also if it has expired, which hides its run time. */
  async hasRunTime(signal: AbortSignal): Promise<boolean> {
    const { hold } = await this.#read(Query, signal, (query) => query.getHold({ holdId: this.id }));
    return Boolean(hold?.endsAtMs) || hold?.state === HoldState.EXPIRED;
  }

  /** By `performance.now`. Infinity without a run time. */
  async runEnd(signal: AbortSignal): Promise<number> {
    const { hold } = await this.#read(Query, signal, (query) => query.getHold({ holdId: this.id }));
    return hold?.endsAtMs ? this.localTime(hold.endsAtMs, signal) : Infinity;
  }

  /** The time by `performance.now`, erring early. The local time of day may be wrong. */
  localTime(logTimeMs: bigint, signal: AbortSignal): Promise<number> {
    return this.#read(Cluster, signal, async (cluster) => {
      const sentAt = performance.now();
      const time = await cluster.getTime({});
      return sentAt + Number(logTimeMs - time.logTimeMs);
    });
  }

  async #follow(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    const revision = this.#revision ?? (await this.#refresh(signal));
    if (!isDone() && this.nodes.holdWatches < MAX_WATCHES) await this.#watch(revision, isDone, signal);
    while (!isDone()) {
      await this.#refresh(signal);
      if (!isDone()) await sleep(this.#pollMs, undefined, { signal });
    }
  }

  async #watch(after: bigint, isDone: () => boolean, signal: AbortSignal): Promise<void> {
    const request = create(WatchRequestSchema, {
      filter: { holdId: this.id, kinds: KINDS },
      start: { case: "fromRevision", value: after + 1n },
      bookmarkIntervalMs: POLL_MS,
    });
    const ended = new AbortController();
    signal.addEventListener("abort", () => ended.abort());
    // A node without a free watch would be retried while a grant expires.
    const opening = setTimeout(() => ended.abort(), Math.min(this.ttlMs / 3, this.nodes.attemptTimeoutMs));
    this.nodes.holdWatches += 1;
    try {
      for await (const { item } of watch(this.nodes, request, ended.signal)) {
        clearTimeout(opening);
        if (item.case === "events")
          for (const event of item.value.events) {
            this.#apply(event);
            if (isDone()) return;
          }
      }
    } catch {
      // Polling takes over, and reports an error that lasts.
    } finally {
      clearTimeout(opening);
      this.nodes.holdWatches -= 1;
    }
  }

  #apply({ revision, body }: Event): void {
    this.#revision = revision;
    if (body.case === "reserved") {
      const loud = body.value.overruns.filter(({ reason }) => reason !== OverrunReason.SHADOW);
      const warnings = loud.flatMap(({ blocking }) => blocking ?? []);
      const { expiresAtMs, terms } = body.value;
      this.#grant({ revision, expiresAtMs, warnings, alternative: terms?.alternative ?? 0 });
      this.#noteOverdraft(body.value);
    }
    if (body.case === "preempted") {
      this.noticeEndsAtMs = body.value.noticeEndsAtMs;
      if (body.value.cause === NoticeCause.RUN_TIME) this.endsAtMs = this.noticeEndsAtMs;
    }
    if (body.case === "noticeWithdrawn") this.noticeEndsAtMs = 0n;
    if (body.case === "released" && !body.value.after) this.state = HoldState.RELEASED;
    if (body.case === "expired" && !body.value.after) this.state = HoldState.EXPIRED;
    if (body.case === "dequeued") {
      this.state = body.value.cause === WaitEnd.CANCELLED ? HoldState.RELEASED : HoldState.EXPIRED;
      this.rejection = body.value.rejection;
    }
  }

  #grant(terms: Pick<ReserveResponse, "revision" | "expiresAtMs" | "warnings" | "alternative">): void {
    this.state = HoldState.HELD;
    this.reservation = { ...this.reservation, ...terms, outcome: Outcome.GRANTED, deadlineMs: 0n };
  }

  #noteOverdraft({ overdraft, lines }: { overdraft?: Overdraft; lines: { resource: string; held: string }[] }): void {
    if (!overdraft) return;
    const cost = lines.find(({ resource }) => resource === "cost_usd")?.held ?? "0";
    const heldCost = overdraft.pricing === Pricing.REPORTED_COST ? cost : "";
    this.reservation = { ...this.reservation, overdraft, heldCost };
  }

  async #refresh(signal: AbortSignal): Promise<bigint> {
    const { hold, revision } = await this.#read(Query, signal, (query) => query.getHold({ holdId: this.id }));
    if (!hold) throw new FaultError("BAD_RESPONSE", `the answer lacks hold ${this.id}`);
    if (this.state === HoldState.WAITING && hold.state === HoldState.HELD) {
      this.#grant({
        revision: hold.revision,
        expiresAtMs: hold.expiresAtMs,
        warnings: [],
        alternative: hold.alternative,
      });
      this.#noteOverdraft(hold);
    }
    this.state = hold.state;
    this.noticeEndsAtMs = hold.noticeEndsAtMs;
    this.endsAtMs = hold.endsAtMs;
    return (this.#revision = revision);
  }

  /** Outlasts outages, as a waiter does. */
  async #read<Service extends DescService, T>(
    service: Service,
    signal: AbortSignal,
    call: (methods: Methods<Service>) => Promise<T>,
  ): Promise<T> {
    const methods = bind(service, (method, request) => this.caller.call(method, request));
    signal.throwIfAborted();
    for (;;) {
      try {
        return await call(methods).finally(() => signal.throwIfAborted());
      } catch (error) {
        if (!(error instanceof FaultError && ["UNAVAILABLE", "OVERLOADED"].includes(error.reason))) throw error;
        await sleep(this.#pollMs, undefined, { signal });
      }
    }
  }
}

async function sleepUntil(deadline: number, signal: AbortSignal): Promise<void> {
  for (let leftMs; (leftMs = deadline - performance.now()) > 0;)
    await sleep(Math.min(leftMs, MAX_TIMER_MS), undefined, { signal });
}

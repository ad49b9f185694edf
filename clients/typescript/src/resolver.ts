// Finishes in the background what the caller of a hold cannot. It bypasses the circuit breaker.
import { setTimeout as sleep } from "node:timers/promises";
import { isOutage } from "./breaker.js";
import { QuorateError, RejectionError, UnknownOutcomeError } from "./errors.js";
import { CommitRequestSchema, type ReserveRequest } from "./gen/quorate/v1/command_pb.js";
import type { Ledger } from "./gen/quorate/v1/ledger_pb.js";
import { isGone } from "./hold.js";
import type { Nodes } from "./nodes.js";
import { type Methods, validated } from "./rpc.js";

// The cluster remembers a request id for no longer.
const REQUEST_ID_MS = 3_600_000;
const PAUSE_MS = 1000;
const DRAIN_MS = 5000;

/** A caller may come back for a command under its own key or request id. */
export const isCallers = ({ key, requestId }: { key?: string; requestId?: string }) => Boolean(key || requestId);

const isTransient = (error: unknown) =>
  (error instanceof QuorateError && error.reason === "OVERLOADED") || isOutage(error);
const lifetimeMs = ({ ttlMs = 0n, waitMs = 0n }: ReserveRequest) => Math.min(Number(ttlMs + waitMs), REQUEST_ID_MS);

export class Resolver {
  readonly #tasks = new Set<Promise<unknown>>();
  readonly #acquiring = new Map<Promise<unknown>, AbortSignal | undefined>();
  /** The unknown reservations, by request id. */
  readonly #unknown = new Map<string, AbortController>();

  constructor(
    private readonly nodes: Nodes,
    private readonly ledger: Methods<typeof Ledger>,
  ) {}

  /** Lets `drain` wait for a request that is aborted, and so releases its hold. */
  async track<T>(acquiring: Promise<T>, signal?: AbortSignal): Promise<T> {
    this.#acquiring.set(acquiring, signal);
    try {
      return await acquiring;
    } finally {
      this.#acquiring.delete(acquiring);
    }
  }

  /** If `error` leaves the outcome of a reservation unknown, repeats it and releases its hold or waiter. */
  resolve(reservation: ReserveRequest, error: unknown): void {
    const requestId = error instanceof UnknownOutcomeError && error.requestId;
    if (!requestId || isCallers(reservation)) return;
    const handedBack = new AbortController();
    const reserve = () => this.ledger.reserve({ ...reservation, requestId });
    this.#unknown.set(requestId, handedBack);
    this.#start(async () => {
      try {
        const { holdId, holdEnded } = await this.#repeat(reserve, lifetimeMs(reservation), handedBack.signal);
        if (!holdEnded) await this.#release(holdId, reservation, handedBack.signal);
      } catch (failure) {
        const isDenied = failure instanceof RejectionError && failure.reason === "DENIED";
        if (!isDenied && !handedBack.signal.aborted) throw failure;
      } finally {
        this.#unknown.delete(requestId);
      }
    });
  }

  /** A caller that repeats an unknown reservation itself owns the hold. */
  handBack(requestId: string): void {
    this.#unknown.get(requestId)?.abort();
  }

  /** Releases a hold or a waiter. */
  abandon(holdId: bigint, reservation: ReserveRequest): void {
    if (!isCallers(reservation)) this.#start(() => this.#release(holdId, reservation));
  }

  /** The ledger of one hold. It repeats an unknown commit, and a release that meets an outage. */
  ledgerOf(holdId: bigint, reservation: ReserveRequest): Methods<typeof Ledger> {
    return {
      ...this.ledger,
      commit: async (init) => {
        // A copy, since a repeat must not see the caller's later changes.
        const request = validated(CommitRequestSchema, init);
        try {
          return await this.ledger.commit(request);
        } catch (error) {
          const requestId = error instanceof UnknownOutcomeError && error.requestId;
          if (requestId && !isCallers(request)) {
            // Actual use can be charged to an expired hold.
            const forMs = request.actual ? REQUEST_ID_MS : lifetimeMs(reservation);
            this.#start(() => this.#repeat(() => this.ledger.commit({ ...request, requestId }), forMs));
          }
          throw error;
        }
      },
      release: (request) =>
        this.ledger.release(request).catch((error: unknown) => {
          if (isTransient(error)) this.abandon(holdId, reservation);
          throw error;
        }),
    };
  }

  /** What `drain` would wait for. */
  get pending(): Promise<unknown>[] {
    const aborted = [...this.#acquiring].filter(([, signal]) => signal?.aborted);
    return [...this.#tasks, ...aborted.map(([acquiring]) => acquiring)];
  }

  /** Waits briefly for the background work. Closing the nodes ends the rest. */
  async drain(): Promise<void> {
    const done = new AbortController();
    const late = sleep(Math.min(DRAIN_MS, this.nodes.timeoutMs), "late", { signal: done.signal }).catch(() => {});
    while (this.pending.length > 0) {
      if ((await Promise.race([late, Promise.allSettled(this.pending)])) !== "late") continue;
      return process.emitWarning(`unsettled holds are left to expire: ${this.pending.length}`);
    }
    done.abort();
  }

  async #release(holdId: bigint, reservation: ReserveRequest, signal?: AbortSignal): Promise<void> {
    try {
      await this.#repeat(() => this.ledger.release({ holdId }), lifetimeMs(reservation), signal);
    } catch (error) {
      if (!isGone(error)) throw error;
    }
  }

  async #repeat<T>(call: () => Promise<T>, forMs: number, signal?: AbortSignal): Promise<T> {
    const deadline = performance.now() + forMs;
    for (;;) {
      signal?.throwIfAborted();
      try {
        return await call();
      } catch (error) {
        if (!isTransient(error) || performance.now() >= deadline) throw error;
      }
      // A long outage must not keep the process alive.
      await sleep(PAUSE_MS * (0.5 + Math.random() / 2), undefined, { ref: false });
    }
  }

  #start(work: () => Promise<unknown>): void {
    const task = work()
      .catch((error: unknown) => {
        if (!this.nodes.closed.aborted)
          process.emitWarning(`a hold was not settled in the background: ${String(error)}`);
      })
      .finally(() => this.#tasks.delete(task));
    this.#tasks.add(task);
  }
}

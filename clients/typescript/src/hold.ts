// A hold that renews itself until it is committed, closed or lost.
import type { MessageInitShape } from "@bufbuild/protobuf";
import { HoldLostError, type QuorateError, RejectionError, UnknownOutcomeError } from "./errors.js";
import type { CommitRequestSchema, ReserveRequestSchema } from "./gen/quorate/v1/command_pb.js";
import type { CommitResponse, Ledger, ReserveResponse } from "./gen/quorate/v1/ledger_pb.js";
import type { Methods } from "./rpc.js";
import type { Tracked } from "./tracker.js";

type Plain<Init> = Extract<Init, { $typeName?: undefined }>;

export type HoldRequest = Omit<
  Plain<MessageInitShape<typeof ReserveRequestSchema>>,
  "ttlMs" | "waitMs" | "commit" | "lease"
> & {
  /** 30,000 by default. */
  ttlMs?: number | bigint;
  /** How long it may wait in the queue. Without it, a request that does not fit is denied. */
  waitMs?: number | bigint;
  /** Gives up the request and cancels its waiter. It has no effect once the hold is returned. */
  signal?: AbortSignal;
  /** Called once if a `preemptible` hold is preempted. */
  onNotice?: (notice: Notice) => unknown;
};

/** A hold was preempted. */
export interface Notice {
  readonly holdId: bigint;
  /** The end of the notice in log time. */
  readonly endsAtMs: bigint;
  /** Counts down. */
  readonly remainingMs: number;
}

export type HoldCommit = Omit<
  Plain<MessageInitShape<typeof CommitRequestSchema>>,
  "holdId" | "holdKey" | "final" | "validateOnly"
>;
export type Hold = GrantedHold | UngrantedHold;

/** The result of failing open. The ledger has not granted it, so it has no id and cannot be committed. */
export class UngrantedHold implements AsyncDisposable {
  readonly granted = false;
  /** Never aborts. */
  readonly signal: AbortSignal = new AbortController().signal;
  readonly notice = undefined;

  constructor(readonly cause: QuorateError) {}

  close(): Promise<void> {
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

export class GrantedHold implements AsyncDisposable {
  readonly granted = true;
  readonly id: bigint;
  readonly #lost = new AbortController();
  /** Aborts with a HoldLostError when the hold is lost. */
  readonly signal: AbortSignal = this.#lost.signal;
  readonly #onClientClosed = () => this.#lose(this.clientClosed.reason);
  readonly #stopped = new AbortController();
  #notice?: Notice;
  #hasActuals = false;
  #renewal?: NodeJS.Timeout;
  #expiry?: NodeJS.Timeout;
  #renewalError: unknown;
  #commits: Promise<unknown> = Promise.resolve();
  #unknownCommitId?: string;

  constructor(
    readonly reservation: ReserveResponse,
    private readonly ledger: Methods<typeof Ledger>,
    private readonly clientClosed: AbortSignal,
    private readonly ttlMs: number,
    sentAt: number,
    tracked: Tracked,
    terms: HoldRequest,
  ) {
    this.id = reservation.holdId;
    this.#schedule(sentAt);
    clientClosed.addEventListener("abort", this.#onClientClosed);
    if (clientClosed.aborted) this.#onClientClosed();
    if (terms.preemptible) void this.#followPreemption(tracked, terms);
  }

  /** Set once it is preempted. */
  get notice(): Notice | undefined {
    return this.#notice;
  }

  get #active(): boolean {
    return !this.#stopped.signal.aborted;
  }

  /**
   * Makes the hold final and ends its renewal. After an unknown outcome, calling it again repeats the same id.
   * With `actual`, the lines are the real use of the held call: they are charged above limits too, and after expiry.
   * If the hold has a `cost`, its actual use needs one too.
   */
  commit(request: HoldCommit = {}): Promise<CommitResponse> {
    this.#hasActuals ||= request.actual === true;
    const result = this.#commits.then(() => this.#commit(request));
    this.#commits = Promise.allSettled([result]);
    return result;
  }

  /** Releases the hold, unless it was or may have been committed. Throws HoldLostError if it was lost. */
  async close(): Promise<void> {
    await this.#commits;
    // If its commit failed, actual use can still be charged to an expired hold, but not to a released one.
    if (this.#hasActuals) return this.#stop();
    if (this.#unknownCommitId === undefined) this.signal.throwIfAborted();
    if (!this.#active) return;
    this.#stop();
    try {
      await this.ledger.release({ holdId: this.id });
    } catch (error) {
      if (isGone(error)) this.#lose(error);
      this.signal.throwIfAborted();
      throw error;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #commit(request: HoldCommit): Promise<CommitResponse> {
    try {
      const requestId = request.requestId || this.#unknownCommitId;
      const response = await this.ledger.commit({ ...request, requestId, holdId: this.id, final: true });
      this.#stop();
      return response;
    } catch (error) {
      if (error instanceof UnknownOutcomeError) {
        // A release could overtake or undo the commit. If there was none, the hold expires.
        this.#unknownCommitId = error.requestId;
        if (this.#active) this.#lose(error);
      } else if (this.#active && isGone(error)) {
        this.#lose(error);
      }
      throw error;
    }
  }

  /** Counts from when the request was sent, so the local deadline is never later than the ledger's. */
  #schedule(sentAt: number): void {
    const until = (offsetMs: number) => Math.max(0, sentAt + offsetMs - performance.now());
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => void this.#loseUnlessCommitted(this.#renewalError), until(this.ttlMs));
    this.#renewal = setTimeout(() => void this.#renew(), until(this.ttlMs / 3));
  }

  async #renew(): Promise<void> {
    const sentAt = performance.now();
    try {
      await this.ledger.renew({ holdId: this.id, ttlMs: BigInt(this.ttlMs) });
      this.#renewalError = undefined;
      if (this.#active) this.#schedule(sentAt);
    } catch (error) {
      this.#renewalError = error;
      if (error instanceof RejectionError) await this.#loseUnlessCommitted(error);
      else if (this.#active) this.#renewal = setTimeout(() => void this.#renew(), Math.min(this.ttlMs / 10, 1000));
    }
  }

  async #followPreemption(hold: Tracked, { onNotice, confirmRelease }: HoldRequest): Promise<void> {
    const { signal } = this.#stopped;
    try {
      await hold.until(() => hold.isClosed || hold.noticeEndsAtMs > 0n, signal);
      if (hold.noticeEndsAtMs > 0n) {
        const deadline = await hold.localTime(hold.noticeEndsAtMs, signal);
        const notice = (this.#notice = {
          holdId: this.id,
          endsAtMs: hold.noticeEndsAtMs,
          get remainingMs() {
            return Math.max(0, deadline - performance.now());
          },
        });
        // Its errors are uncaught, like those of an event listener.
        queueMicrotask(() => void onNotice?.(notice));
        // Renewals succeed until the notice ends, but do not outlast it.
        await hold.until(() => hold.isClosed, signal, confirmRelease ? Infinity : deadline);
      }
      await this.#loseUnlessCommitted(new Error(this.#notice ? "it was preempted" : "it was closed"));
    } catch (error) {
      await this.#loseUnlessCommitted(error);
    }
  }

  /** A renewal is also rejected when the holder's own commit overtakes it. */
  async #loseUnlessCommitted(cause: unknown): Promise<void> {
    await this.#commits;
    if (this.#active) this.#lose(cause);
  }

  #lose(cause: unknown): void {
    this.#stop();
    this.#lost.abort(new HoldLostError(this.id, cause));
  }

  #stop(): void {
    this.#stopped.abort();
    clearTimeout(this.#renewal);
    clearTimeout(this.#expiry);
    this.clientClosed.removeEventListener("abort", this.#onClientClosed);
  }
}

export function isGone(error: unknown): boolean {
  return error instanceof RejectionError && (error.reason === "HOLD_CLOSED" || error.reason === "UNKNOWN_HOLD");
}

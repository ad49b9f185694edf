// A hold that renews itself until it is committed, closed or lost.
import type { MessageInitShape } from "@bufbuild/protobuf";
import { HoldLostError, type QuorateError, RejectionError, UnknownOutcomeError } from "./errors.js";
import type { CommitRequestSchema, ReserveRequestSchema } from "./gen/quorate/v1/command_pb.js";
import type { CommitResponse, Ledger, ReserveResponse } from "./gen/quorate/v1/ledger_pb.js";
import { Pricing } from "./gen/quorate/v1/types_pb.js";
import { longDuration } from "./options.js";
import type { Methods } from "./rpc.js";
import { POLL_MS, type Tracked } from "./tracker.js";

type Plain<Init> = Extract<Init, { $typeName?: undefined }>;

export type HoldRequest = Omit<
  Plain<MessageInitShape<typeof ReserveRequestSchema>>,
  "ttlMs" | "waitMs" | "runMs" | "commit" | "lease"
> & {
  /** 30,000 by default. */
  ttlMs?: number | bigint;
  /** How long it may wait in the queue. Without it, a request that does not fit is denied. */
  waitMs?: number | bigint;
  /** The run time: the hold ends this long after its grant. */
  runMs?: number | bigint;
  /** Gives up the request and cancels its waiter. It has no effect once the hold is returned. */
  signal?: AbortSignal;
  /** Called for each notice. */
  onNotice?: (notice: Notice) => unknown;
};

/** A hold was preempted, or is near the end of its run time. */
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
/** Amounts by resource. */
type Covered = Readonly<Partial<Record<string, string>>>;
export type Hold = GrantedHold | UngrantedHold;

/** The result of failing open. The ledger has not granted it, so it has no id and cannot be committed. */
export class UngrantedHold implements AsyncDisposable {
  readonly granted = false;
  /** Never aborts. */
  readonly signal: AbortSignal = new AbortController().signal;
  readonly notice = undefined;
  /** Empty, since no quota is known to bound the call. */
  readonly covered: Covered = {};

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
  /** 0 for the request's `lines`, 1 for the first of its `alternatives`, and so on. */
  readonly alternative: number;
  /** The lines of that alternative, as they were requested. */
  readonly lines: NonNullable<HoldRequest["lines"]>;
  /** In the overdraft mode: the amount that the quotas cover of each resource whose worst case they do not. */
  readonly covered: Covered;
  /** The `cost_usd` that is held for the reported cost, unless the call does not pay one. */
  readonly heldCost: string | undefined;
  /** In the overdraft mode: what the call pays. */
  readonly pricing: Pricing;
  readonly #optionalResources: string[];
  readonly #lost = new AbortController();
  /** Aborts with a HoldLostError when the hold is lost. */
  readonly signal: AbortSignal = this.#lost.signal;
  readonly #onClientClosed = () => this.#lose(this.clientClosed.reason);
  readonly #stopped = new AbortController();
  readonly #follow: () => void;
  #following?: Promise<void>;
  #probe?: NodeJS.Timeout;
  #notice?: Notice;
  /** Counts the renewals, since only the answer to the latest one tells how long the hold lives. */
  #renewals = 0;
  #expiresAt = 0;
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
    this.alternative = reservation.alternative;
    this.lines = [terms, ...(terms.alternatives ?? [])][this.alternative]?.lines ?? [];
    this.covered = reservation.overdraft?.covered ?? {};
    this.heldCost = reservation.heldCost || undefined;
    this.pricing = reservation.overdraft?.pricing ?? Pricing.UNSPECIFIED;
    this.#optionalResources = [...(terms.optionalResources ?? [])];
    this.#follow = () => void (this.#following ??= this.#followNotices(tracked, terms));
    if (terms.preemptible || terms.runMs) this.#follow();
    else this.#probe = setTimeout(() => void this.#findRunTime(tracked), terms.onNotice ? 0 : POLL_MS);
    this.#schedule(sentAt);
    clientClosed.addEventListener("abort", this.#onClientClosed);
    if (clientClosed.aborted) this.#onClientClosed();
  }

  /** Set from a notice until its withdrawal. */
  get notice(): Notice | undefined {
    return this.#notice;
  }

  get #active(): boolean {
    return !this.#stopped.signal.aborted;
  }

  /** Lets it end `runMs` from now. It is rejected after a notice or a commit. */
  async extend(runMs: number | bigint): Promise<void> {
    const request = { holdId: this.id, runMs: longDuration("runMs", runMs) };
    this.#follow();
    await this.ledger.updateHold(request);
    // The old end may have cut its time to live.
    if (this.#active) await this.#renew();
  }

  /**
   * Makes the hold final and ends its renewal. After an unknown outcome, it is repeated in the background, and calling
   * it again repeats the same id.
   * With `actual`, the lines are the real use of the held call: they are charged above limits too, and after expiry.
   * If the hold has a `cost`, its actual use needs one too. `optionalResources` are by default those of the hold.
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
      const optionalResources = request.optionalResources ?? this.#optionalResourcesOf(request);
      const message = { ...request, requestId, optionalResources, holdId: this.id, final: true };
      const response = await this.ledger.commit(message);
      this.#stop();
      return response;
    } catch (error) {
      if (error instanceof UnknownOutcomeError) {
        // A release could overtake or undo the commit, which is repeated in the background.
        this.#unknownCommitId = error.requestId;
        if (this.#active) this.#lose(error);
      } else if (this.#active && isGone(error)) {
        this.#lose(error);
      }
      throw error;
    }
  }

  /** The ledger refuses a commit whose lines are all optional. */
  #optionalResourcesOf({ actual, lines = [] }: HoldCommit): string[] {
    const hasRequiredLine = lines.some(({ resource = "" }) => !this.#optionalResources.includes(resource));
    return actual && hasRequiredLine ? this.#optionalResources : [];
  }

  /** Counts from when the request was sent, so the local deadline is never later than the ledger's. */
  #schedule(sentAt: number): void {
    this.#expireAt(sentAt + this.ttlMs);
    this.#renewal = setTimeout(() => void this.#renew(), msUntil(sentAt + this.ttlMs / 3));
  }

  #expireAt(time: number): void {
    this.#expiresAt = time;
    clearTimeout(this.#expiry);
    this.#expiry = setTimeout(() => void this.#loseUnlessCommitted(this.#renewalError), msUntil(time));
  }

  async #renew(): Promise<void> {
    const [sentAt, number] = [performance.now(), ++this.#renewals];
    const isLatest = () => this.#active && number === this.#renewals;
    clearTimeout(this.#renewal);
    try {
      await this.ledger.renew({ holdId: this.id, ttlMs: BigInt(this.ttlMs) });
      this.#renewalError = undefined;
      if (isLatest()) this.#schedule(sentAt);
    } catch (error) {
      this.#renewalError = error;
      if (error instanceof RejectionError) await this.#loseUnlessCommitted(error);
      else if (isLatest()) this.#renewal = setTimeout(() => void this.#renew(), Math.min(this.ttlMs / 10, 1000));
    }
  }

  /** A grant does not tell of the run time that a quota gave it. Brief holds are spared this read. */
  async #findRunTime(hold: Tracked): Promise<void> {
    if (await hold.hasRunTime(this.#stopped.signal).catch(() => false)) this.#follow();
  }

  async #followNotices(hold: Tracked, { onNotice, confirmRelease }: HoldRequest): Promise<void> {
    try {
      for (;;) {
        const end = hold.noticeEndsAtMs;
        const why = !end ? "it was closed" : end === hold.endsAtMs ? "its run time ended" : "it was preempted";
        if (!end) this.#notice = undefined;
        const endsAt = end ? await this.#announce(hold, onNotice) : Infinity;
        // With confirmRelease, renewals outlast the notice, but not the run time.
        const outlasts = confirmRelease && end && end !== hold.endsAtMs;
        const deadline = outlasts ? await hold.runEnd(this.#stopped.signal).catch(() => Infinity) : endsAt;
        await hold.until(() => hold.isClosed || hold.noticeEndsAtMs !== end, this.#stopped.signal, deadline);
        if (hold.isClosed || hold.noticeEndsAtMs === end) throw new Error(why);
        // A renewal during the notice did not outlast it.
        if (end && !confirmRelease && this.#active) {
          this.#expireAt(Math.min(this.#expiresAt, deadline));
          await this.#renew();
        }
      }
    } catch (error) {
      await this.#loseUnlessCommitted(error);
    }
  }

  async #announce(hold: Tracked, onNotice: HoldRequest["onNotice"]): Promise<number> {
    const deadline = await hold.localTime(hold.noticeEndsAtMs, this.#stopped.signal);
    const notice = (this.#notice = {
      holdId: this.id,
      endsAtMs: hold.noticeEndsAtMs,
      get remainingMs() {
        return msUntil(deadline);
      },
    });
    // Its errors are uncaught, like those of an event listener.
    queueMicrotask(() => void onNotice?.(notice));
    return deadline;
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
    clearTimeout(this.#probe);
    clearTimeout(this.#renewal);
    clearTimeout(this.#expiry);
    this.clientClosed.removeEventListener("abort", this.#onClientClosed);
  }
}

const msUntil = (time: number) => Math.max(0, time - performance.now());

export function isGone(error: unknown): boolean {
  return error instanceof RejectionError && (error.reason === "HOLD_CLOSED" || error.reason === "UNKNOWN_HOLD");
}

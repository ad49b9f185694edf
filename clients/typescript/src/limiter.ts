// Spends a budget locally, from a lease that is sized, refilled and closed in the background.
import { type Action, Balance, type Grant } from "./balance.js";
import { RejectionError } from "./errors.js";
import { Mode } from "./gen/quorate/v1/command_pb.js";
import type { Ledger } from "./gen/quorate/v1/ledger_pb.js";
import type { Methods } from "./rpc.js";

export interface LimiterOptions {
  scope: string;
  resource: string;
  /** Of each lease, from 100 to a day; 5,000 by default. A lock bites within it, and a longer outage forfeits a lease. */
  ttlMs?: number;
  job?: string;
  consumer?: string;
  /** They select the price. */
  labels?: Record<string, string>;
}

const DAY_MS = 86_400_000;

/**
 * Spends whole amounts of one budget without a round trip, from a lease of about a second's demand. The limiters of a
 * budget never admit more than it has. It does not keep the process alive, and returns its lease on `beforeExit`.
 */
export class Limiter implements AsyncDisposable {
  /** The limiters with a lease, of all clients. They share one listener. */
  static readonly #active = new Set<Limiter>();
  // They stay open, since another listener may resume the work.
  static readonly #beforeExit = () => {
    for (const limiter of Limiter.#active) {
      void limiter.#returnLease()?.then(() => {
        if (limiter.#lastError) process.emitWarning(`a lease was not closed: ${limiter.#lastError}`);
      });
    }
  };

  readonly #budget: Pick<LimiterOptions, "scope" | "resource">;
  readonly #tags: Pick<LimiterOptions, "job" | "consumer" | "labels">;
  readonly #ttlMs: bigint;
  readonly #balance: Balance;
  /** The current command of the lease. It never rejects. */
  #inFlight?: Promise<void>;
  #timer?: NodeJS.Timeout;
  #closing?: Promise<void>;
  #lastError?: Error;

  constructor(
    private readonly ledger: Methods<typeof Ledger>,
    private readonly holdLedger: Methods<typeof Ledger>,
    private readonly leasing: Set<Limiter>,
    { scope, resource, ttlMs = 5000, job, consumer, labels }: LimiterOptions,
  ) {
    if (!(Number.isInteger(ttlMs) && ttlMs >= 100 && ttlMs <= DAY_MS))
      throw new RangeError(`ttlMs must be an integer from 100 to ${DAY_MS}`);
    this.#budget = { scope, resource };
    this.#tags = { job, consumer, labels: { ...labels } };
    this.#ttlMs = BigInt(ttlMs);
    this.#balance = new Balance(ttlMs);
  }

  /** Why the last command of a lease failed, unless one has succeeded since. Spends go singly meanwhile. */
  get lastError(): Error | undefined {
    return this.#lastError;
  }

  /** Spends from the lease, or else with `ledger.consume`. A denial can come while leases have some of the budget. */
  async spend(amount: number | bigint = 1n): Promise<void> {
    if (typeof amount !== "bigint" && !Number.isSafeInteger(amount))
      throw new TypeError("amount must be a safe integer or a bigint");
    if (amount < 0) throw new RangeError("amount is negative");
    const whole = BigInt(amount);
    if (whole === 0n) return;
    let now = performance.now();
    if (this.#closing || !this.#balance.take(whole, now)) {
      await this.#spendSingly(whole);
      now = performance.now();
    }
    this.#balance.countDemand(whole, now);
    if (this.#balance.wantsMore(now)) this.#manageLease();
  }

  async #spendSingly(whole: bigint): Promise<void> {
    const consume = () => this.ledger.consume({ ...this.#tags, lines: [{ ...this.#budget, amount: `${whole}` }] });
    try {
      await consume();
    } catch (error) {
      if (!(error instanceof RejectionError && error.reason === "DENIED")) throw error;
      // The room may be in this limiter's own lease, or in its top-up.
      while (this.#inFlight) await this.#inFlight;
      if (this.#balance.take(whole, performance.now())) return;
      const returned = this.#returnLease();
      if (!returned) throw error;
      await returned;
      await consume();
    }
  }

  /** Reports the use, and returns the rest of the lease. Later spends go singly. */
  close(): Promise<void> {
    clearTimeout(this.#timer);
    return (this.#closing ??= this.#finish().finally(() => this.#unregister()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #finish(): Promise<void> {
    while (this.#inFlight) await this.#inFlight;
    await this.#closeLease();
  }

  #manageLease(): void {
    if (this.#inFlight || this.#closing) return;
    clearTimeout(this.#timer);
    const now = performance.now();
    const action = this.#balance.next(now);
    if (action) {
      this.#register();
      void this.#start(action);
    } else if (this.#balance.dueAt !== undefined) {
      this.#timer = setTimeout(() => this.#manageLease(), this.#balance.dueAt - now).unref();
    } else {
      this.#unregister();
    }
  }

  #register(): void {
    if (Limiter.#active.size === 0) process.on("beforeExit", Limiter.#beforeExit);
    Limiter.#active.add(this);
    this.leasing.add(this);
  }

  #unregister(): void {
    this.leasing.delete(this);
    if (Limiter.#active.delete(this) && Limiter.#active.size === 0) process.off("beforeExit", Limiter.#beforeExit);
  }

  /** Undefined if there is no lease, or a command is in flight. */
  #returnLease(): Promise<void> | undefined {
    const close = this.#inFlight ? undefined : this.#balance.reset();
    return close && this.#start(close);
  }

  #start(action: Action): Promise<void> {
    return (this.#inFlight = this.#carryOut(action).then(() => {
      this.#inFlight = undefined;
      this.#manageLease();
    }));
  }

  async #carryOut(action: Action): Promise<void> {
    try {
      const grant = await this.#send(action);
      this.#lastError = undefined;
      if (action.kind === "close") return;
      if (grant) return this.#balance.granted(action.asked, grant, performance.now());
      // The ledger has closed the lease, since nothing was left.
      this.#balance.close();
    } catch (error) {
      this.#lastError = error as Error;
      // No lock or limit refuses a close.
      await this.#closeLease().catch(() => {});
    }
    this.#balance.backOff(performance.now());
  }

  async #closeLease(): Promise<void> {
    const action = this.#balance.close();
    if (action) await this.#send(action);
  }

  /** Undefined if no lease is left. */
  async #send(action: Action): Promise<Grant | undefined> {
    const [sentAt, ttlMs] = [performance.now(), this.#ttlMs];
    const grant = (holdId: bigint, total: string, grantedMs: bigint) => ({
      holdId,
      total: BigInt(total.replace(/\..*/, "")),
      ttlMs: Number(grantedMs),
      sentAt,
    });
    if (action.kind === "open") {
      const amount = `${action.asked}`;
      const lines = [{ ...this.#budget, amount, minimum: "1" }];
      const opened = await this.ledger.reserve({ ...this.#tags, lines, mode: Mode.PARTIAL, lease: true, ttlMs });
      return grant(opened.holdId, opened.granted[0] ?? amount, opened.ttlMs);
    }
    const terms = action.kind === "close" ? { close: true } : { topUp: `${action.asked}`, ttlMs };
    const reported = await this.holdLedger.reportLease({ holdId: action.holdId, used: `${action.used}`, ...terms });
    return reported.closed ? undefined : grant(action.holdId, reported.total, reported.ttlMs);
  }
}

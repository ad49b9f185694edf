// The bookkeeping of a limiter: its lease, the demand, and the command that is due. It has no I/O and no clock.

/** A lease is sized to the demand of this span. */
const WINDOW_MS = 1000;
/** A lease costs two commands, so fewer spends than this go singly. */
const MIN_SPENDS = 4n;
/** No lease is opened or topped up for so long after a failure, or near the end of the budget. */
const BACKOFF_MS = 500;
/** The most time that is kept for the last report of a lease. */
const MAX_MARGIN_MS = 500;
/** The most that a request may name. */
const MAX_AMOUNT = 10n ** 18n;

export type Action =
  | { kind: "open"; asked: bigint }
  | { kind: "report"; holdId: bigint; used: bigint; asked: bigint }
  | { kind: "close"; holdId: bigint; used: bigint };

/** The ledger's answer to an opening or a report. */
export interface Grant {
  holdId: bigint;
  total: bigint;
  ttlMs: number;
  sentAt: number;
}

interface Lease {
  holdId: bigint;
  total: bigint;
  used: bigint;
  /** `used` at the last report. */
  reported: bigint;
  /** The `used` at which the lease is topped up. */
  refillAt: bigint;
  /** Infinite if a boundary cuts the lease short. */
  renewAt: number;
  stopAt: number;
}

const NO_DEMAND = { amount: 0n, spends: 0n };
const min = (a: bigint, b: bigint) => (a < b ? a : b);
const max = (a: bigint, b: bigint) => (a > b ? a : b);

export class Balance {
  #lease?: Lease;
  #windowEnd = -Infinity;
  #last = NO_DEMAND;
  #current = NO_DEMAND;
  #backoffUntil = -Infinity;

  constructor(private readonly ttlMs: number) {}

  /** When the lease must be renewed or closed. */
  get dueAt(): number | undefined {
    return this.#lease && Math.min(this.#lease.renewAt, this.#lease.stopAt);
  }

  countDemand(amount: bigint, now: number): void {
    this.#demand(now);
    this.#current = { amount: min(this.#current.amount + amount, MAX_AMOUNT), spends: this.#current.spends + 1n };
  }

  /** Spends from the lease, if it has that much and time left. */
  take(amount: bigint, now: number): boolean {
    const lease = this.#lease;
    if (!lease || now >= lease.stopAt) return false;
    const fits = amount <= lease.total - lease.used;
    if (fits) lease.used += amount;
    else lease.refillAt = 0n;
    return fits;
  }

  wantsMore(now: number): boolean {
    return now >= this.#backoffUntil && (!this.#lease || this.#lease.used >= this.#lease.refillAt);
  }

  next(now: number): Action | undefined {
    const [lease, demand, wantsMore] = [this.#lease, this.#demand(now), this.wantsMore(now)];
    if (!lease) return wantsMore && demand.spends >= MIN_SPENDS ? { kind: "open", asked: demand.amount } : undefined;
    const renews = now >= lease.renewAt;
    if (now >= lease.stopAt) return this.close();
    if (renews && lease.used === lease.reported) return this.reset();
    const asked = now >= this.#backoffUntil ? max(0n, demand.amount - (lease.total - lease.used)) : 0n;
    if (renews || (wantsMore && asked > 0n)) {
      lease.reported = lease.used;
      return { kind: "report", holdId: lease.holdId, used: lease.used, asked };
    }
    // The demand has fallen.
    if (wantsMore) lease.refillAt = lease.total - demand.amount / 2n;
    return undefined;
  }

  /** Nothing more is spent of the lease. */
  close(): Action | undefined {
    const lease = this.#lease;
    this.#lease = undefined;
    return lease && { kind: "close", holdId: lease.holdId, used: lease.used };
  }

  /** Closes the lease, and forgets the demand that would open it again. */
  reset(): Action | undefined {
    this.#last = this.#current = NO_DEMAND;
    return this.close();
  }

  backOff(now: number): void {
    this.#backoffUntil = now + BACKOFF_MS;
  }

  granted(asked: bigint, grant: Grant, now: number): void {
    const { total: before = 0n, used = 0n, reported = 0n } = this.#lease ?? {};
    const [total, demand] = [max(grant.total, before), this.#demand(now)];
    if (total - before < min(asked, (demand.amount / max(demand.spends, 1n)) * MIN_SPENDS)) this.backOff(now);
    this.#lease = {
      holdId: grant.holdId,
      total,
      used,
      reported,
      refillAt: total - (total - reported) / 2n,
      renewAt: grant.ttlMs >= this.ttlMs ? grant.sentAt + this.ttlMs / 2 : Infinity,
      stopAt: grant.sentAt + grant.ttlMs - Math.min(this.ttlMs / 4, MAX_MARGIN_MS),
    };
  }

  #demand(now: number): typeof NO_DEMAND {
    if (now >= this.#windowEnd) {
      this.#last = now < this.#windowEnd + WINDOW_MS ? this.#current : NO_DEMAND;
      this.#current = NO_DEMAND;
      this.#windowEnd = now + WINDOW_MS;
    }
    return this.#last.amount > this.#current.amount ? this.#last : this.#current;
  }
}

// The public client: the generated services behind a circuit breaker, holds, limiters and watches.
import { type DescService, isMessage, type MessageInitShape } from "@bufbuild/protobuf";
import { Breaker, type BreakerState, isOutage } from "./breaker.js";
import { FaultError, HoldLostError } from "./errors.js";
import { Mode, ReserveRequestSchema } from "./gen/quorate/v1/command_pb.js";
import { type Event, WatchRequestSchema, type WatchResponse } from "./gen/quorate/v1/events_pb.js";
import { Ledger, Outcome } from "./gen/quorate/v1/ledger_pb.js";
import { Query } from "./gen/quorate/v1/query_pb.js";
import { Quotas } from "./gen/quorate/v1/quotas_pb.js";
import { GrantedHold, type Hold, type HoldRequest, UngrantedHold } from "./hold.js";
import { Limiter, type LimiterOptions } from "./limiter.js";
import { Nodes } from "./nodes.js";
import { type ClientOptions, longDuration, positiveInteger } from "./options.js";
import { awaitGrant } from "./queue.js";
import { isCallers, Resolver } from "./resolver.js";
import { bind, Caller, type Methods, validated } from "./rpc.js";
import { Tracked } from "./tracker.js";
import { watch } from "./watch.js";

type WatchInit = MessageInitShape<typeof WatchRequestSchema>;

/** A client of one cluster. It connects on first use, and is meant to be shared. */
export class Client implements Disposable, AsyncDisposable {
  readonly ledger: Methods<typeof Ledger> = this.service(Ledger);
  readonly quotas: Methods<typeof Quotas> = this.service(Quotas);
  readonly query: Methods<typeof Query> = this.service(Query);
  readonly #nodes: Nodes;
  readonly #caller: Caller;
  readonly #resolver: Resolver;
  readonly #breaker: Breaker;
  readonly #failOpen: boolean;
  // Granted holds and leases bypass the breaker, whose cooldown could outlast them.
  readonly #holdLedger = bind(Ledger, (method, request) => this.#caller.call(method, request));
  // Only limiters with a lease, so that idle ones can be collected.
  readonly #leasing = new Set<Limiter>();
  #closing?: Promise<void>;

  constructor(options: ClientOptions) {
    this.#breaker = new Breaker(options.breaker);
    this.#failOpen = options.breaker?.failOpen === true;
    this.#nodes = new Nodes(options);
    this.#caller = new Caller(this.#nodes);
    this.#resolver = new Resolver(this.#nodes, this.#holdLedger);
  }

  get breakerState(): BreakerState {
    return this.#breaker.state;
  }

  /** The unary methods of any generated service, with failover and retries. */
  service<Service extends DescService>(service: Service): Methods<Service> {
    return bind(service, (method, request) => {
      if (this.#closing) throw new FaultError("CLIENT_CLOSED", "the client is closed");
      return this.#breaker.run(() => {
        if (isMessage(request, ReserveRequestSchema)) this.#resolver.handBack(request.requestId);
        return this.#caller.call(method, request);
      });
    });
  }

  /** An id with the cluster's time, to store before its command is sent. */
  newRequestId(): Promise<string> {
    return this.#caller.newRequestId();
  }

  /** Reserves, waits in the queue for up to `waitMs`, and renews the hold until it is committed or closed. */
  async hold(request: HoldRequest): Promise<Hold> {
    return this.#resolver.track(this.#acquire(request), request.signal);
  }

  async #acquire(request: HoldRequest): Promise<Hold> {
    const ttlMs = positiveInteger("ttlMs", Number(request.ttlMs ?? 30_000));
    if (request.mode === Mode.CHECK) throw new TypeError("a check makes no hold: use ledger.check");
    const waitMs = request.waitMs === undefined ? undefined : longDuration("waitMs", request.waitMs);
    const runMs = request.runMs === undefined ? undefined : longDuration("runMs", request.runMs);
    request.signal?.throwIfAborted();
    // A copy, since a repeat must not see the caller's later changes.
    const message = validated(ReserveRequestSchema, { ...request, ttlMs: BigInt(ttlMs), waitMs, runMs });
    let sentAt = performance.now();
    let reservation;
    try {
      reservation = await this.ledger.reserve(message);
    } catch (error) {
      this.#resolver.resolve(message, error);
      if (this.#failOpen && isOutage(error) && !request.signal?.aborted) return new UngrantedHold(error);
      throw error;
    }
    if (isCallers(message) && !waitMs) request.signal?.throwIfAborted();
    const ledger = this.#resolver.ledgerOf(reservation.holdId, message);
    const tracked = new Tracked(this.#nodes, this.#caller, reservation, ttlMs);
    if (reservation.outcome === Outcome.WAITING || request.signal?.aborted) {
      // The ledger has answered, so nothing fails open from here on.
      const deadline = performance.now() + Number(waitMs ?? 0) + this.#nodes.timeoutMs;
      sentAt = await awaitGrant(tracked, message, ledger, ttlMs, deadline, request.signal);
    } else if (reservation.replayed || performance.now() - sentAt > ttlMs / 2) {
      // A replayed or late grant may have expired already.
      sentAt = performance.now();
      try {
        await ledger.renew({ holdId: reservation.holdId, ttlMs: BigInt(ttlMs) });
        if (message.mode === Mode.OVERDRAFT && !reservation.overdraft) await tracked.readOverdraft();
      } catch (error) {
        this.#resolver.abandon(reservation.holdId, message);
        throw new HoldLostError(reservation.holdId, error);
      }
    }
    return new GrantedHold(tracked.reservation, ledger, this.#nodes.closed, ttlMs, sentAt, tracked, request);
  }

  /** Runs `work` under a hold and closes it. If both fail, an AggregateError has both errors. */
  async withHold<T>(request: HoldRequest, work: (hold: Hold) => T | Promise<T>): Promise<T> {
    const hold = await this.hold(request);
    let result: T;
    try {
      result = await work(hold);
    } catch (error) {
      await hold.close().catch((closing: Error) => {
        const sameFailure =
          closing === error || closing.cause === error || (error instanceof Error && error.cause === closing);
        throw sameFailure ? closing : new AggregateError([error, closing], "the work and closing its hold both failed");
      });
      throw error;
    }
    await hold.close();
    return result;
  }

  /** Spends a budget locally, from a lease. It sends nothing yet. */
  limiter(options: LimiterOptions): Limiter {
    return new Limiter(this.ledger, this.#holdLedger, this.#leasing, options);
  }

  /** Every message of a watch, resumed across failovers. It begins when the first one is awaited. */
  watch(request: WatchInit, signal?: AbortSignal): AsyncGenerator<WatchResponse, void> {
    return watch(this.#nodes, validated(WatchRequestSchema, request), signal);
  }

  /** Only the events of a watch, in order and each once. */
  async *events(request: WatchInit, signal?: AbortSignal): AsyncGenerator<Event, void> {
    for await (const { item } of this.watch(request, signal)) {
      if (item.case === "events") yield* item.value.events;
    }
  }

  /**
   * Refuses new calls, and closes the limiters, then the connections. Watches fail, and open holds are lost and left to
   * expire. Leases close and abandoned holds are released in the background, where a failure is a process warning.
   */
  close(): void {
    if (this.#closing) return;
    this[Symbol.asyncDispose]().catch((error) => process.emitWarning(`a lease was not closed: ${error}`));
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** As `close`, but waits for that background work, and throws the first failure of a lease. */
  [Symbol.asyncDispose](): Promise<void> {
    return (this.#closing ??= this.#finish());
  }

  async #finish(): Promise<void> {
    const closes = [...this.#leasing].map((limiter) => limiter.close());
    // Without a lease or background work, closing is synchronous.
    if (closes.length > 0) await Promise.allSettled(closes);
    if (this.#resolver.pending.length > 0) await this.#resolver.drain();
    this.#nodes.close();
    await Promise.all(closes);
  }
}

// The circuit breaker: in an outage, calls fail at once instead of waiting for their deadlines.
import { FaultError, QuorateError, RejectionError } from "./errors.js";
import { type BreakerOptions, positiveInteger } from "./options.js";

export type BreakerState = "closed" | "open" | "half-open";

export function isOutage(error: unknown): error is QuorateError {
  if (!(error instanceof QuorateError) || error instanceof RejectionError) return false;
  // Backpressure is no outage, or a client that floods would fail open.
  return ["UNAVAILABLE", "CIRCUIT_OPEN"].includes(error.reason);
}

export class Breaker {
  readonly #threshold: number;
  readonly #cooldownMs: number;
  #failures = 0;
  #failedAt = 0;
  #probing = false;

  constructor(options: BreakerOptions = {}) {
    this.#threshold = positiveInteger("breaker.threshold", options.threshold ?? 5);
    this.#cooldownMs = positiveInteger("breaker.cooldownMs", options.cooldownMs ?? 5000);
  }

  get state(): BreakerState {
    if (this.#failures < this.#threshold) return "closed";
    return performance.now() - this.#failedAt < this.#cooldownMs ? "open" : "half-open";
  }

  async run<T>(call: () => Promise<T>): Promise<T> {
    const state = this.state;
    const probe = state === "half-open";
    if (state === "open" || (probe && this.#probing)) {
      throw new FaultError("CIRCUIT_OPEN", "the circuit breaker is open, so the call was not sent");
    }
    if (probe) this.#probing = true;
    try {
      const response = await call();
      this.#failures = 0;
      return response;
    } catch (error) {
      if (isOutage(error)) {
        this.#failures += 1;
        this.#failedAt = performance.now();
      } else if (error instanceof QuorateError) {
        this.#failures = 0;
      }
      throw error;
    } finally {
      if (probe) this.#probing = false;
    }
  }
}

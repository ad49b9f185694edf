// The settings of a client.

export interface ClientOptions {
  /** gRPC addresses: `https://HOST:PORT`, `http://HOST:PORT` or `HOST:PORT`. */
  endpoints: readonly string[];
  /** The token of an API key or an OIDC provider. A function is called for each attempt. */
  token?: string | (() => string);
  /** In place of `token`: a file that is read for each attempt. */
  tokenFile?: string;
  /**
   * PEM contents. This option, or one `https://` endpoint, turns TLS on for all endpoints. So does a token, if an
   * endpoint beyond loopback does not begin with `http://`.
   */
  tls?: { ca?: string | Uint8Array; cert?: string | Uint8Array; key?: string | Uint8Array };
  /** Recorded in events: on whose behalf commands are sent. */
  actor?: string;
  /** Recorded in events: why they are sent. */
  reason?: string;
  /** For a call with all its attempts; 10,000 by default. */
  timeoutMs?: number;
  /** For one attempt; 3,000 by default. */
  attemptTimeoutMs?: number;
  /** Whether concurrent calls on holds and spends share RPCs, with the same results; true by default. */
  coalesce?: boolean;
  breaker?: BreakerOptions;
}

export interface BreakerOptions {
  /** Consecutive unavailable calls that open the breaker; 5 by default. */
  threshold?: number;
  /** The time until an open breaker lets one call through; 5,000 by default. */
  cooldownMs?: number;
  /** Whether `hold` returns an ungranted hold in an outage; false by default. */
  failOpen?: boolean;
}

// A longer timer would fire at once.
export const MAX_TIMER_MS = 2 ** 31 - 1;

export function positiveInteger(name: string, value: number): number {
  if (Number.isInteger(value) && value > 0 && value <= MAX_TIMER_MS) return value;
  throw new RangeError(`${name} must be an integer from 1 to ${MAX_TIMER_MS}`);
}

/** A duration that only the ledger counts, so it may exceed the range of a timer. */
export function longDuration(name: string, ms: number | bigint): bigint {
  if (!(Number.isSafeInteger(Number(ms)) && ms > 0)) throw new RangeError(`${name} must be a positive integer`);
  return BigInt(ms);
}

export type { BreakerState } from "./breaker.js";
export { Client } from "./client.js";
export { Decimal, type DecimalLike } from "./decimal.js";
export { FaultError, HoldLostError, QuorateError, RejectionError, UnknownOutcomeError } from "./errors.js";
export type { GrantedHold, Hold, HoldCommit, HoldRequest, Notice, UngrantedHold } from "./hold.js";
export type { Limiter, LimiterOptions } from "./limiter.js";
export type { BreakerOptions, ClientOptions } from "./options.js";
export type { Methods } from "./rpc.js";

// The ways in which a call can fail.
import type { Blocking, Rejection } from "./gen/quorate/v1/rejection_pb.js";

export abstract class QuorateError extends Error {
  constructor(
    /** For programs: "DENIED", "UNAVAILABLE". */
    readonly reason: string,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }
}

/** The cluster refused the request or its token. */
export class RejectionError extends QuorateError {
  override readonly name = "RejectionError";

  constructor(
    reason: string,
    message: string,
    readonly rejection: Rejection | undefined,
    /** Details such as `compacted_at` and `resume_from`. */
    readonly metadata: Record<string, string>,
  ) {
    super(reason, message);
  }

  /** Whether this is the rejection of an earlier attempt. A denial is replayed only under its request id. */
  get replayed(): boolean {
    return this.metadata["replayed"] === "true";
  }

  /** The quotas that block a denial, from the root down; otherwise empty. */
  get blocking(): Blocking[] {
    let reason = this.rejection?.reason;
    while (reason?.case === "partFailed") reason = reason.value.rejection?.reason;
    return reason?.case === "denied" ? reason.value.blocking : [];
  }
}

/** The call was not served, and changed nothing. */
export class FaultError extends QuorateError {
  override readonly name = "FaultError";
}

/** The command may have taken effect. Repeat it with `requestId` to learn its outcome. */
export class UnknownOutcomeError extends QuorateError {
  override readonly name = "UnknownOutcomeError";

  constructor(
    reason: string,
    message: string,
    readonly requestId: string | undefined,
  ) {
    super(reason, `the outcome is unknown: ${message}`);
  }
}

/** A hold was closed by someone else, or could not be renewed in time. */
export class HoldLostError extends QuorateError {
  override readonly name = "HoldLostError";

  constructor(
    readonly holdId: bigint,
    cause: unknown,
  ) {
    const why = cause instanceof Error ? cause.message : "it was not renewed in time";
    super("HOLD_LOST", `hold ${holdId} is lost: ${why}`, { cause });
  }
}

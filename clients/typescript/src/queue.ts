// The wait for a grant, which leaves no waiter behind.
import { FaultError, QuorateError, RejectionError, UnknownOutcomeError } from "./errors.js";
import { Mode, type ReserveRequest } from "./gen/quorate/v1/command_pb.js";
import type { Ledger } from "./gen/quorate/v1/ledger_pb.js";
import type { Blocking } from "./gen/quorate/v1/rejection_pb.js";
import { HoldState } from "./gen/quorate/v1/types_pb.js";
import { isGone } from "./hold.js";
import type { Methods } from "./rpc.js";
import type { Tracked } from "./tracker.js";

/** Returns the time from which the granted hold lives for `ttlMs`. */
export async function awaitGrant(
  hold: Tracked,
  request: ReserveRequest,
  ledger: Methods<typeof Ledger>,
  ttlMs: number,
  deadline: number,
  signal?: AbortSignal,
): Promise<number> {
  try {
    await hold.until(() => hold.state !== HoldState.WAITING, signal, deadline);
    if (hold.state === HoldState.EXPIRED && !hold.rejection && request.mode === Mode.OVERDRAFT)
      await throwIfDenied(request, ledger);
    if (hold.state !== HoldState.HELD) throw failureOf(hold);
    const sentAt = await renew(hold, ledger, ttlMs, signal);
    signal?.throwIfAborted();
    return sentAt;
  } catch (error) {
    if (hold.state === HoldState.WAITING || hold.state === HoldState.HELD) await cancel(hold.id, ledger);
    throw error;
  }
}

/** The time to live began at the grant, which stands even if a booking or a budget denies more time. */
async function renew(
  hold: Tracked,
  ledger: Methods<typeof Ledger>,
  ttlMs: number,
  signal?: AbortSignal,
): Promise<number> {
  const sentAt = performance.now();
  try {
    await ledger.renew({ holdId: hold.id, ttlMs: BigInt(ttlMs) });
    return sentAt;
  } catch (error) {
    if (!(error instanceof RejectionError && error.reason === "DENIED")) throw error;
    const expired = AbortSignal.timeout(ttlMs);
    try {
      return (
        (await hold.localTime(hold.reservation.expiresAtMs, signal ? AbortSignal.any([signal, expired]) : expired)) -
        ttlMs
      );
    } catch (failure) {
      signal?.throwIfAborted();
      throw expired.aborted ? error : failure;
    }
  }
}

/** Polling cannot tell a denied waiter from an expired one, but a dry run of its request can. */
async function throwIfDenied(request: ReserveRequest, ledger: Methods<typeof Ledger>): Promise<void> {
  try {
    await ledger.check({ ...request, key: "", requestId: "", name: "" });
  } catch (error) {
    // After another failure the wait has still ended, and the caller reports that.
    if (!(error instanceof QuorateError) || error.reason === "DENIED") throw error;
  }
}

/** A tenant does not see the figures of a quota above its subtree. */
const describe = ({ scope, resource, shortfall }: Blocking) =>
  `${scope} ${resource} ${shortfall ? `is short by ${shortfall}` : "has too little capacity"}`.trimStart();

function failureOf({ id, state, rejection }: Tracked): QuorateError {
  if (state === HoldState.WAITING)
    return new FaultError("UNAVAILABLE", `no node told how the wait of hold ${id} ended`);
  const rejected = (reason: string, text: string) => new RejectionError(reason, `hold ${id} ${text}`, rejection, {});
  if (rejection) {
    const { reason } = rejection;
    if (reason.case === "denied")
      return rejected("DENIED", `was denied in the queue: ${reason.value.blocking.map(describe).join("; ")}`);
    const why = reason.case === "preconditionFailed" ? reason.value.violations.join("; ") : String(reason.case);
    return rejected("WAIT_REJECTED", `was rejected in the queue: ${why}`);
  }
  if (state === HoldState.EXPIRED) return rejected("WAIT_EXPIRED", "expired before it could be used");
  return rejected("HOLD_CLOSED", "was released or committed by another call");
}

/** Also releases a grant that came first. */
async function cancel(holdId: bigint, ledger: Methods<typeof Ledger>): Promise<void> {
  try {
    await ledger.release({ holdId });
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (isGone(error)) return;
    const message = `hold ${holdId} was not cancelled, and may be granted: ${error.message}`;
    throw new UnknownOutcomeError(error.reason, message, undefined);
  }
}

import { useRef, useState } from "preact/hooks";
import { ApiError, type Change, send } from "../api/http";
import { idempotencyKey } from "../lib/encoding";

export type Outcome =
  { state: "done"; answer: unknown } | { state: "unknown" } | { state: "refused"; error: ApiError; change: Change };
export type Sending = { state: "idle" | "sending" } | Outcome;

/** Whether the command certainly had no effect. After an unknown outcome, only the ledger's own decision says so. */
function isRefusal({ problem }: ApiError, retry: boolean): boolean {
  if (!problem || problem.reason === "OUTCOME_UNKNOWN") return false;
  // The first try may have been made while it was still allowed.
  if (retry && [401, 403].includes(problem.status)) return false;
  return retry ? problem.rejection !== undefined : problem.status < 500 || problem.status === 503;
}

/** Sends a change. While its outcome is unknown, every further call repeats it under the same idempotency key. */
export function useSend(onOutcome: (outcome: Outcome) => Promise<void>) {
  const [sending, setSending] = useState<Sending>({ state: "idle" });
  const unresolved = useRef<Parameters<typeof send> | null>(null);

  const submit = async (change: Change, by: { actor: string; reason: string }) => {
    const retry = unresolved.current !== null;
    const attempt = (unresolved.current ??= [change, { ...by, key: idempotencyKey() }]);
    setSending({ state: "sending" });
    let outcome: Outcome;
    try {
      outcome = { state: "done", answer: await send(...attempt) };
    } catch (thrown) {
      const error = ApiError.from(thrown);
      const refused = isRefusal(error, retry);
      if (refused) unresolved.current = null;
      outcome = refused ? { state: "refused", error, change: attempt[0] } : { state: "unknown" };
    }
    // The dialog stays busy until it has told of a success.
    if (outcome.state !== "done") setSending(outcome);
    await onOutcome(outcome);
  };
  return { sending, unresolved: unresolved.current?.[0], submit };
}

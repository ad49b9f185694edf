import { useState } from "preact/hooks";
import { get } from "../api/http";
import type { Quota } from "../api/types";
import { Notice } from "../components/States";
import { describePolicy } from "../lib/policy";

/** The version of a quota that a change is made against, and a notice once somebody else has replaced it. */
export function useBase(opened: Quota) {
  const [base, setBase] = useState(opened);
  const onStale = () => {
    // If this fails, the dialog goes on showing the conflict.
    get<Quota>(`/quotas/${opened.id}`, {}, AbortSignal.timeout(10_000)).then(setBase, () => undefined);
  };
  const lock = base.lock ? `locked: ${base.lock.reason}` : "unlocked";
  const difference = base.lock?.reason === opened.lock?.reason ? describePolicy(base.unit, base, opened) : lock;
  const notice = base.version !== opened.version && (
    <Notice tone="warning">
      <strong>This quota was changed meanwhile</strong> ({difference}). Your change was not made. Check the new preview.
    </Notice>
  );
  return { base, onStale, notice };
}

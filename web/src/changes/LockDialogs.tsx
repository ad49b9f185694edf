import { useState } from "preact/hooks";
import { lockQuota, unlockQuota } from "../api/commands";
import type { Quota } from "../api/types";
import { Field } from "../components/Fields";
import { ChangeDialog } from "./ChangeDialog";
import { useBase } from "./useBase";

export function LockDialog({ quota }: { quota: Quota }) {
  const { base, onStale, notice } = useBase(quota);
  const [reason, setReason] = useState("");
  return (
    <ChangeDialog
      title="Lock quota"
      confirm="Lock"
      done="The quota is locked."
      destructive
      change={reason.trim() ? lockQuota(base, reason.trim()) : undefined}
      hint="A lock needs a reason."
      reason={reason}
      onStale={onStale}
      preview={() => (
        <p>
          Every new request for <code>{quota.resource}</code> at and below {quota.scope} is denied. Existing holds can
          still be committed and released.
        </p>
      )}
    >
      {notice}
      <div class="fields">
        <Field label="Reason" placeholder="Shown to everyone who is denied" value={reason} onChange={setReason} />
      </div>
    </ChangeDialog>
  );
}

export function UnlockDialog({ quota }: { quota: Quota }) {
  const { base, onStale, notice } = useBase(quota);
  return (
    <ChangeDialog
      title="Unlock quota"
      confirm="Unlock"
      done="The quota is unlocked."
      change={unlockQuota(base)}
      onStale={onStale}
      preview={() => (
        <p>
          Requests for <code>{quota.resource}</code> at and below {quota.scope} are decided by the limits again.
        </p>
      )}
    >
      {notice}
    </ChangeDialog>
  );
}

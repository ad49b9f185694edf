import { reclaim, setPriority } from "../api/commands";
import type { ChangeResponse, Hold, QuotaName } from "../api/types";
import { useForm } from "../hooks/useForm";
import { ChangeDialog } from "./ChangeDialog";

const victims = ({ would_write }: ChangeResponse) => would_write.flatMap((event) => event.preempted?.hold_id ?? []);

export function PriorityDialog({ hold }: { hold: Hold }) {
  const { field, text, has } = useForm({ priority: String(hold.priority) });
  return (
    <ChangeDialog
      title={`Priority of pending request ${hold.hold_id}`}
      confirm="Apply"
      done="The priority was changed."
      change={has("priority") ? setPriority(hold.hold_id, text("priority")) : undefined}
      hint="Give a whole number."
      effect={victims}
    >
      <p>Within its scope, a higher priority goes first and may preempt lower ones.</p>
      <div class="fields">{field("priority", "Priority")}</div>
    </ChangeDialog>
  );
}

export function ReclaimDialog({ quota }: { quota: QuotaName }) {
  return (
    <ChangeDialog
      title={`Reclaim ${quota.resource} at ${quota.scope}`}
      confirm="Preempt"
      done="The borrowers over the limit are in their grace period."
      destructive
      change={reclaim(quota)}
      effect={victims}
    >
      <p>
        Borrowers are preempted, after their grace period, until the usage fits the limit. Non-preemptible holds stay.
      </p>
    </ChangeDialog>
  );
}

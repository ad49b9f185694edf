import { releaseHold } from "../api/commands";
import type { Event, Hold } from "../api/types";
import { returned } from "../events/kinds";
import { amount } from "../lib/format";
import { ChangeDialog } from "./ChangeDialog";

export function ReleaseDialog({ hold }: { hold: Hold }) {
  const preview = ({ would_write }: { would_write: Event[] }) => {
    const changes = would_write.flatMap((event) => event.touched);
    return (
      <ul>
        {hold.lines.map(({ scope, resource }) => {
          const parts = returned(changes.find((touched) => touched.scope === scope && touched.resource === resource));
          return (
            <li key={`${scope}:${resource}`}>
              {parts.length > 0 ? parts.map(amount).join(" + ") : "Nothing of"} <code>{resource}</code> goes back to{" "}
              {scope}
            </li>
          );
        })}
      </ul>
    );
  };
  return (
    <ChangeDialog
      title={`Release hold ${hold.hold_id}`}
      confirm="Release"
      done={`Hold ${hold.hold_id} was released.`}
      destructive
      change={releaseHold(hold.hold_id)}
      effect={({ would_write }) => would_write.flatMap(({ touched }) => touched.map(returned))}
      preview={preview}
    >
      <p>
        This frees the whole hold in the ledger, and cannot be undone. It does not stop{" "}
        {hold.job ? <strong>{hold.job}</strong> : "the job"}. Budget that is spent stays spent.
      </p>
    </ChangeDialog>
  );
}

import { releaseHold } from "../api/commands";
import type { ChangeResponse, Hold } from "../api/types";
import { ChangeDialog } from "./ChangeDialog";

/** The same command would release a request that was granted meanwhile, so that case needs a new preview. */
const cancels = ({ would_write }: ChangeResponse) => !would_write.some((event) => event.released);

export function CancelDialog({ hold }: { hold: Hold }) {
  return (
    <ChangeDialog
      title={`Cancel pending request ${hold.hold_id}`}
      confirm="Remove from the queue"
      done={`Hold ${hold.hold_id} no longer waits.`}
      destructive
      change={releaseHold(hold.hold_id)}
      effect={cancels}
    >
      <p>{hold.job ? <strong>{hold.job}</strong> : "The request"} loses its place.</p>
    </ChangeDialog>
  );
}

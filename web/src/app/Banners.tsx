import { connection } from "../api/live";
import { simulatedRoots } from "../api/reads";
import { maySomewhere } from "../auth/rights";
import { useQuery } from "../hooks/useQuery";
import { useStore } from "../lib/store";

export function Banners() {
  const disconnected = useStore(connection) === "disconnected";
  const views = maySomewhere("view");
  const simulated =
    useQuery(views, async (signal) => (views ? simulatedRoots(signal) : []), { everyMs: 60_000 }).data ?? [];
  return (
    <div class="banners">
      {disconnected && (
        <p class="banner danger" role="alert">
          <strong>Disconnected.</strong> What you see may be out of date. Reconnecting…
        </p>
      )}
      {simulated.length > 0 && (
        <p class="banner">
          <strong>Demo data, simulated traffic.</strong> Nothing under <code>{simulated.join(", ")}</code> is real.
        </p>
      )}
    </div>
  );
}

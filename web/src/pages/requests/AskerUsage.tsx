import { denialsOfADay, quota as readQuota, quotasAbove, usageHistory } from "../../api/reads";
import type { QuotaName } from "../../api/types";
import { QuotaTable } from "../../components/QuotaTable";
import { Loaded } from "../../components/States";
import { byQuota } from "../../events/kinds";
import { summarize } from "../../hooks/useLive";
import { useQuery } from "../../hooks/useQuery";
import { useResources } from "../../hooks/useResources";
import { quotaId } from "../../lib/encoding";
import { plural } from "../../lib/format";
import { figure } from "../../lib/money";

const WEEK_MS = 7 * 86_400_000;

/** The evidence for a decision: the quota, the limits above it, its peak and its denials. */
export function AskerUsage({ quota: { scope, resource } }: { quota: QuotaName }) {
  const name = { scope, resource };
  // The series of a budget counts lifetime totals, so its peak says nothing.
  const isCapacity = useResources().find(resource)?.kind === "capacity";
  const load = (signal: AbortSignal) =>
    Promise.all([
      readQuota(quotaId(scope, resource), signal),
      quotasAbove(name, signal),
      denialsOfADay(scope, signal),
      usageHistory(name, WEEK_MS, signal),
    ]);
  return (
    <Loaded query={useQuery(name, load, { everyMs: 30_000 })}>
      {([quota, above, { denials }, { points }]) => {
        const denied = byQuota(denials).find((one) => one.scope === scope && one.resource === resource)?.count ?? 0;
        const peak = points.reduce((most, { peak }) => (Number(peak) > Number(most) ? peak : most), "0");
        return (
          <div class="evidence">
            <QuotaTable quotas={[quota, ...above.toReversed()].map(summarize)} />
            <p class="description muted">
              {plural(denied, "denial")} by this quota in 24 hours.
              {isCapacity && ` Its peak in 7 days was ${figure(peak, quota.unit)}.`}
            </p>
          </div>
        );
      }}
    </Loaded>
  );
}

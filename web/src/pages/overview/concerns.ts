// Which quotas need attention, and in what order.
import { ApiError } from "../../api/http";
import { type At, quotas } from "../../api/reads";
import type { DenialCount, GetOverviewResponse, QuotaSummary } from "../../api/types";
import { NEARLY_FULL_PERCENT } from "../../components/Meter";
import { summarize } from "../../hooks/useLive";
import { quotaId } from "../../lib/encoding";

const MAX_OF_A_KIND = 10;

export interface Concern {
  quota: At<QuotaSummary>;
  /** In the last 24 hours. */
  denials?: DenialCount;
}

export const isOverSoft = ({ used, held, soft }: QuotaSummary) =>
  Boolean(soft) && Number(used) + Number(held) > Number(soft);

const needsAttention = ({ quota, denials }: Concern) =>
  denials !== undefined ||
  quota.status !== "active" ||
  (quota.utilization ?? 0) >= NEARLY_FULL_PERCENT ||
  isOverSoft(quota);

const isBlocked = ({ status, utilization = 0 }: QuotaSummary) => status !== "active" || utilization >= 100;

const byUrgency = (a: Concern, b: Concern) =>
  Number(isBlocked(b.quota)) - Number(isBlocked(a.quota)) ||
  (b.denials?.count ?? 0) - (a.denials?.count ?? 0) ||
  (b.quota.utilization ?? 0) - (a.quota.utilization ?? 0);

/** The locked quotas, and those that denied the most. Denials name paths, which may have been moved or deleted since. */
export async function readTroubled(scope: string, hasLocked: boolean, denied: DenialCount[], signal: AbortSignal) {
  const readOwn = async ({ scope, resource }: DenialCount) => {
    const page = await quotas({ scope, resource })("", 1, signal).catch((error: unknown) => {
      if (ApiError.from(error).problem?.status !== 404) throw error;
    });
    return page?.items.filter((quota) => quota.scope === scope) ?? [];
  };
  const locked = hasLocked ? (await quotas({ scope, status: "locked" })("", MAX_OF_A_KIND, signal)).items : [];
  const denying = await Promise.all(denied.slice(0, MAX_OF_A_KIND).map(readOwn));
  return [...locked, ...denying.flat()].map(summarize);
}

export function concernsOf(
  overview: GetOverviewResponse,
  troubled: At<QuotaSummary>[],
  denied: DenialCount[],
): Concern[] {
  const fullest = overview.fullest.map((quota) => ({ ...quota, revision: overview.revision }));
  const newestLast = [...fullest, ...troubled].sort((a, b) => a.revision - b.revision);
  const denialsOf = new Map(denied.map((count) => [quotaId(count.scope, count.resource), count]));
  return [...new Map(newestLast.map((quota) => [quota.id, quota])).values()]
    .map((quota) => ({ quota, denials: denialsOf.get(quota.id) }))
    .filter(needsAttention)
    .sort(byUrgency);
}

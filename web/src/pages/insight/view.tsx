import type { QuotaName } from "../../api/types";
import { href, param } from "../../app/router";

/** The history has one value an hour, and these reads are costly. */
export const SLOWLY = { everyMs: 60_000 };

export const days = () => Number(param("days")) || 30;
export const horizon = () => Number(param("horizon")) || 168;

/** Puts a quota into the chart, and keeps the filters. */
export function ChartLink({ quota: { scope, resource } }: { quota: QuotaName }) {
  const filters = { scope: param("scope"), days: param("days"), horizon: param("horizon") };
  return (
    <a class="quota-link" data-row href={href("insight", { ...filters, quota: scope, resource })}>
      {scope} <code>{resource}</code>
    </a>
  );
}

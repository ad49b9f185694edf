import { costLines } from "../../api/reads";
import { csvRow } from "../../lib/csv";
import { save } from "../../lib/save";
import { lastDay, type Range } from "./range";
import { hasReportedCost } from "./usage";

/** A part of a month must not go under the month's name. */
export const exportStep = ({ from_date, to_date }: Range) =>
  [from_date, to_date].every((date) => !date || date.endsWith("-01")) ? "month" : "day";

/** The same file as `quorate cost report --csv` writes for these groups. */
export async function saveReport(scope: string, group: string, span: Range): Promise<void> {
  const group_by = [...new Set([exportStep(span), "scope", group, "resource"])];
  const { lines } = await costLines(scope, { ...span, group_by }, new AbortController().signal);
  const reported = hasReportedCost(lines) ? ["reported_cost"] : [];
  const header = csvRow([...group_by, "quantity", "unit_price", "cost_usd", "credits_paid", "calls", ...reported]);
  const rows = lines.map((line) => {
    const names = line.groups.map((name) => name || "(none)");
    const figures = [line.quantity, line.unit_price, line.cost, line.credits_paid, String(line.calls)];
    return csvRow(names, [...figures, ...reported.map(() => line.reported_cost ?? "0")]);
  });
  save(new Blob([header, ...rows]), `cost-${span.from_date ?? "start"}-to-${lastDay(span)}.csv`);
}

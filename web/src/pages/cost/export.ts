import { costLines } from "../../api/reads";
import { csvRow } from "../../lib/csv";
import { save } from "../../lib/save";
import { lastDay, type Range } from "./range";

/** A part of a month must not go under the month's name. */
export const exportStep = ({ from_date, to_date }: Range) =>
  [from_date, to_date].every((date) => !date || date.endsWith("-01")) ? "month" : "day";

/** The same file as `quorate cost report --csv` writes for these groups. */
export async function saveReport(scope: string, group: string, span: Range): Promise<void> {
  const group_by = [...new Set([exportStep(span), "scope", group, "resource"])];
  const { lines } = await costLines(scope, { ...span, group_by }, new AbortController().signal);
  const header = csvRow([...group_by, "quantity", "unit_price", "cost_usd", "credits_paid"]);
  const rows = lines.map((line) => {
    const names = line.groups.map((name) => name || "(none)");
    return csvRow(names, [line.quantity, line.unit_price, line.cost, line.credits_paid]);
  });
  save(new Blob([header, ...rows]), `cost-${span.from_date ?? "start"}-to-${lastDay(span)}.csv`);
}

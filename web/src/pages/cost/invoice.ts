import { invoice } from "../../api/reads";
import { save } from "../../lib/save";
import type { Range } from "./range";

/** Clients choose the names, and a spreadsheet would run some as a formula. */
const inert = (name: string) => name.replace(/^[=+\-@]/, "'$&") || "(none)";
const cell = (text = "") => (/[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);

/** The same file as `quorate cost report --csv` writes for these groups. */
export async function saveInvoice(scope: string, group: string, span: Range): Promise<void> {
  const group_by = [...new Set(["month", "scope", group, "resource"])];
  const { lines } = await invoice(scope, { ...span, group_by }, new AbortController().signal);
  const rows = [
    [...group_by, "quantity", "unit_price", "cost_usd", "credits_paid"],
    ...lines.map((line) => [...line.groups.map(inert), line.quantity, line.unit_price, line.cost, line.credits_paid]),
  ];
  save(new Blob(rows.map((row) => `${row.map(cell).join(",")}\n`)), "invoice.csv");
}

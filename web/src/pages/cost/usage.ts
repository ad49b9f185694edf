// What a row of a cost report says beside its cost.
import type { CostRow } from "../../api/types";

type Usage = Pick<CostRow, "calls" | "quantities" | "reported_cost">;

/** The resources that some row has spent, in the order of the command line. */
export const resourcesOf = (rows: Usage[]) => [...new Set(rows.flatMap((row) => Object.keys(row.quantities)))].sort();

export const hasReportedCost = (rows: Usage[]) => rows.some((row) => row.reported_cost);

/** The parameters for a filter such as `model=large, team=ml`; `undefined` if a part has no `=`. */
export function labelParams(text: string): Record<string, string> | undefined {
  const parts = text.split(",").filter((part) => part.trim());
  const pairs = parts.map((part) => /^([^=]+)=(.*)$/.exec(part.trim()));
  if (!pairs.every((pair) => pair !== null)) return undefined;
  return Object.fromEntries(pairs.map(([, key = "", value = ""]) => [`labels[${key.trim()}]`, value.trim()]));
}

import { param, setParams } from "../app/router";

/** The value that each sortable column orders by, under its heading. Rows without one come last. */
export type SortKeys<T> = Record<string, (item: T) => string | number | undefined>;

export interface SortControl {
  columns: string[];
  column?: string;
  descending: boolean;
  /** Goes from the first direction to the other, and then back to the list's own order. */
  toggle: (column: string, descendingFirst: boolean) => void;
}

export type Sort<T> = SortControl & { apply: <Item extends T>(items: Item[]) => Item[] };

const collator = new Intl.Collator("en", { numeric: true });

/** The order that the parameter `name` of the address gives: a heading, after "-" if it descends. */
export function sortOf<T>(keys: SortKeys<T>, name = "sort"): Sort<T> {
  const descending = param(name).startsWith("-");
  const [column, key] = Object.entries(keys).find(([heading]) => heading === param(name).replace(/^-/, "")) ?? [];
  const compare = (one: T, other: T) => {
    const [a, b] = [key?.(one), key?.(other)];
    const [lacksA, lacksB] = [a, b].map((value) => value === undefined || Number.isNaN(value));
    if (lacksA || lacksB) return Number(lacksA) - Number(lacksB);
    const order = typeof a === "number" ? a - Number(b) : collator.compare(String(a), String(b));
    return descending ? -order : order;
  };
  return {
    columns: Object.keys(keys),
    column,
    descending,
    apply: (items) => items.toSorted(compare),
    toggle: (next, descendingFirst) => {
      const cycle = descendingFirst ? [`-${next}`, next, ""] : [next, `-${next}`, ""];
      setParams({ [name]: cycle[(cycle.indexOf(param(name)) + 1) % cycle.length] });
    },
  };
}

export const byName = ({ scope, resource }: { scope: string; resource: string }) => `${scope} ${resource}`;

import { resources } from "../api/reads";
import type { Resource } from "../api/types";
import { hasGrant } from "../auth/rights";
import { units } from "../lib/money";
import { useList } from "./useList";

const load: typeof resources = async (...args) => {
  const page = hasGrant() ? await resources(...args) : { items: [], next: "" };
  for (const { name, unit } of page.items) units.set(name, unit);
  return page;
};

export function useResources() {
  const all = useList(hasGrant(), load, 1000, { everyMs: 60_000 }).data?.items ?? [];
  return {
    names: (kind?: Resource["kind"]) => all.flatMap((one) => (!kind || one.kind === kind ? one.name : [])).sort(),
    find: (name: string): Resource | undefined => all.find((resource) => resource.name === name),
  };
}

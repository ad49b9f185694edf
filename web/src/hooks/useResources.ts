import { resources } from "../api/reads";
import type { Resource } from "../api/types";
import { useList } from "./useList";

export function useResources() {
  const all = useList("resources", resources, 1000, { everyMs: 60_000 }).data?.items ?? [];
  return {
    names: (kind?: Resource["kind"]) => all.flatMap((one) => (!kind || one.kind === kind ? one.name : [])).sort(),
    find: (name: string): Resource | undefined => all.find((resource) => resource.name === name),
  };
}

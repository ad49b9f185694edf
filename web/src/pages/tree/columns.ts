import type { TreeEntry } from "../../api/types";

const MAX_COLUMNS = 4;

/** The resources on which these scopes have quotas, the most common first. */
export function commonResources(entries: TreeEntry[]): string[] {
  const counts = new Map<string, number>();
  for (const { resource } of entries.flatMap(({ quotas }) => quotas))
    counts.set(resource, (counts.get(resource) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1]).map(([resource]) => resource);
}

/** The open levels take turns to pick a column, so that no level crowds out the limits of another. */
export function columnsOf(levels: string[][]): string[] {
  const picks = Array.from({ length: MAX_COLUMNS }, (_, turn) => levels.flatMap((level) => level[turn] ?? []));
  return [...new Set(picks.flat())].slice(0, MAX_COLUMNS);
}

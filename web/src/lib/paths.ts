/** "a/b/c" gives "a", "a/b" and "a/b/c". */
export function lineage(path: string): string[] {
  const segments = path.split("/");
  return segments.map((_, index) => segments.slice(0, index + 1).join("/"));
}

export const lastSegment = (path: string) => path.slice(path.lastIndexOf("/") + 1);

/** "" for a root. */
export const parentOf = (path: string) => lineage(path).at(-2) ?? "";

export const isWithin = (path: string, top: string) => path === top || path.startsWith(`${top}/`);

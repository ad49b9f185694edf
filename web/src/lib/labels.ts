export type Labels = Record<string, string>;

export const labelPairs = (labels: Labels) => Object.entries(labels).map(([key, value]) => `${key}=${value}`);

/** "model=large, region=eu" */
export const labelText = (labels: Labels) => labelPairs(labels).join(", ");

/** One KEY=VALUE per line; undefined if a line has no "=", repeats a key or looks like a list of labels. */
export function parseLabels(text: string): Labels | undefined {
  const lines = text.split("\n").filter((line) => line.trim());
  const pairs = lines.flatMap((line): [string, string][] => {
    const at = line.indexOf("=");
    return at < 0 || /,\s*[\w./-]+=/.test(line) ? [] : [[line.slice(0, at).trim(), line.slice(at + 1).trim()]];
  });
  const labels = Object.fromEntries(pairs);
  return Object.keys(labels).length === lines.length ? labels : undefined;
}

/** Groups the digits of a decimal without ever making a number of it. Words such as "unlimited" pass through. */
export function amount(text: string | undefined): string {
  if (text === undefined || text === "") return "–";
  return text.replace(/\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ","));
}

export const count = (value: number) => value.toLocaleString("en-US");

export const plural = (value: number, noun: string) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** Rounds down, so that only a full quota shows 100%. */
export function percent(value: number | undefined): string {
  if (value === undefined) return "–";
  return value > 0 && value < 1 ? "<1%" : `${count(Math.floor(value))}%`;
}

const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1000],
  ["ms", 1],
] as const;

function durationParts(ms: number): string[] {
  return UNITS.flatMap(([unit, size], index) => {
    const whole = Math.floor((ms % (UNITS[index - 1]?.[1] ?? Infinity)) / size);
    return whole > 0 ? [`${whole}${unit}`] : [];
  });
}

/** Exact, in a form that the API reads back: "1h30m". Empty for none. */
export const duration = (ms: number | undefined) => durationParts(ms ?? 0).join("");

export function roughDuration(ms: number, parts: number): string {
  return (
    durationParts(ms - (ms % 1000))
      .slice(0, parts)
      .join(" ") || "0s"
  );
}

export function bytes(value: number): string {
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  const step = Math.min(Math.floor(Math.log10(Math.max(value, 1)) / 3), units.length - 1);
  return `${(value / 1000 ** step).toFixed(step > 0 ? 1 : 0)} ${units[step] ?? ""}`;
}

export const dateTime = (time: string | number) =>
  new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

/** The node's sentences have their times in UTC. */
export const withLocalTimes = (text: string, format = dateTime) =>
  text.replace(/(?<![\w"])\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) => format(time));

/** "quota_set" gives "Quota set". */
export const words = (name: string) => name.charAt(0).toUpperCase() + name.slice(1).replaceAll("_", " ");

/** For floating-point estimates, whose further digits mean nothing. */
export const estimate = (value: number) =>
  value.toLocaleString("en-US", Math.abs(value) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 });

export const dayAndTime = (time: string | number) =>
  new Date(time).toLocaleString(undefined, {
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    hourCycle: "h23",
  });

/** The exact sum of decimals. It must not be negative. */
export function sum(...decimals: string[]): string {
  const parts = decimals.map((text) => text.split("."));
  const places = Math.max(...parts.map(([, fraction = ""]) => fraction.length));
  const total = parts.reduce(
    (all, [whole = "", fraction = ""]) => all + BigInt(whole + fraction.padEnd(places, "0")),
    0n,
  );
  const digits = String(total).padStart(places + 1, "0");
  return places === 0 ? digits : `${digits.slice(0, -places)}.${digits.slice(-places)}`.replace(/\.?0*$/, "");
}

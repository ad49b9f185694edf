// The time range of the Cost page, as its address has it.
import { param } from "../../app/router";
import type { Option } from "../../components/Fields";
import { now } from "../../lib/clock";

const DAY_MS = 86_400_000;
const MOST_DAYS = 93;
const MOST_COLUMNS = 120;

const isoDate = (ms: number) => new Date(ms).toISOString().slice(0, 10);
const isDate = (text: string) => /^\d{4}-\d\d-\d\d$/.test(text) && !Number.isNaN(Date.parse(text));
const nextDay = (date: string) => isoDate(Date.parse(date) + DAY_MS);

function monthsAfter(month: string, months: number): string {
  const date = new Date(month);
  date.setUTCMonth(date.getUTCMonth() + months);
  return isoDate(date.getTime()).slice(0, 7);
}

/** Of a day or a month. */
export function nameOf(period: string, month: "long" | "short" = "short"): string {
  const format: Intl.DateTimeFormatOptions = period.length > 7 ? { day: "numeric" } : { year: "numeric" };
  return new Date(period).toLocaleDateString(undefined, { ...format, month, timeZone: "UTC" });
}

function today(tz: string): string {
  try {
    return new Date(now()).toLocaleDateString("sv", { timeZone: tz || "UTC" });
  } catch {
    // The node says what is wrong with the zone.
    return isoDate(now());
  }
}

export function rangeOptions(): Option[] {
  const months = Array.from({ length: 13 }, (_, back) => monthsAfter(today(param("tz").trim()).slice(0, 7), -back));
  return [
    ["7", "Last 7 days"],
    ["30", "Last 30 days"],
    ...months.map((month): Option => [month, nameOf(month, "long")]),
    ["all", "All time"],
    ["custom", "Other dates"],
  ];
}

export const chosenRange = () => param("time") || (param("from") || param("to") ? "custom" : param("days") || "30");

/** Parameters of a cost report. `to_date` is not included. */
export type Range = { from_date?: string; to_date?: string; tz: string };

export function range(): Range {
  const [time, tz] = [chosenRange(), param("tz").trim()];
  if (isDate(`${time}-01`)) return { from_date: `${time}-01`, to_date: `${monthsAfter(time, 1)}-01`, tz };
  if (/^[1-9]\d{0,3}$/.test(time)) {
    const to_date = nextDay(today(tz));
    return { from_date: isoDate(Date.parse(to_date) - Number(time) * DAY_MS), to_date, tz };
  }
  if (time !== "custom") return { tz };
  const [from, to] = [param("from"), param("to")];
  return { from_date: isDate(from) ? from : undefined, to_date: isDate(to) ? nextDay(to) : undefined, tz };
}

export const lastDay = ({ to_date, tz }: Range) => (to_date ? isoDate(Date.parse(to_date) - DAY_MS) : today(tz));

export const stepOf = (span: Range) =>
  span.from_date && Date.parse(lastDay(span)) - Date.parse(span.from_date) < MOST_DAYS * DAY_MS ? "day" : "month";

/** The days or months to draw, also those without a cost. Months start with the first that has one. */
export function periodsOf(span: Range, firstWithCost: string): string[] {
  const byDay = stepOf(span) === "day";
  const last = lastDay(span).slice(0, byDay ? 10 : 7);
  const periods = [];
  let period = (byDay && span.from_date) || firstWithCost;
  for (; period <= last && periods.length < MOST_COLUMNS; period = byDay ? nextDay(period) : monthsAfter(period, 1))
    periods.push(period);
  return periods;
}

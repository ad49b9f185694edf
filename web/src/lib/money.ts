// Intl takes a decimal as text, so no figure here passes through a float.
import { amount, estimate } from "./format.ts";

const currency = { style: "currency", currency: "USD" } as const;
const CENTS = new Intl.NumberFormat("en-US", { ...currency, signDisplay: "negative" });
const EXACT = new Intl.NumberFormat("en-US", { ...currency, maximumFractionDigits: 20 });

type Decimal = `${number}`;

export const isMoney = (unit: string | undefined) => unit === "USD";

/** "$60.03". Words such as "unlimited" pass through. */
export function money(value: string | undefined): string {
  if (!value || Number.isNaN(Number(value))) return amount(value);
  const text = CENTS.format(value as Decimal);
  if (text !== "$0.00" || Number(value) === 0) return text;
  return value.startsWith("-") ? ">-$0.01" : "<$0.01";
}

/** "$0.075", of the value times ten to the `exponent`. */
export const exactMoney = (value: string, exponent = 0) => EXACT.format(`${value}e${exponent}` as Decimal);

/** An amount in its unit. */
export const figure = (value: string | undefined, unit: string | undefined) =>
  isMoney(unit) ? money(value) : amount(value);

/** A configured amount, rate or cap: "$20.00/day". It is never rounded, or a small change would not show. */
export const exactFigure = (value: string | undefined, unit: string) =>
  value && isMoney(unit) ? value.replace(/^\d+(\.\d+)?(?=\/|$)/, (number) => exactMoney(number)) : amount(value);

/** "$1,250/day $5/hour" gives "1250/day 5/hour". The value of a label, after "=", stays as it is. */
export const withoutDollars = (text: string) =>
  text.replace(/(?<!\S)(?<!=.*)\$ ?(\d{1,3}(?:,\d{3})+(?!\d))?/g, (_, grouped = "") =>
    String(grouped).replaceAll(",", ""),
  );

/** The unit beside a figure: money has its sign instead. */
export const unitText = (unit: string) => (isMoney(unit) ? "" : unit);

/** A floating-point estimate in its unit. Money keeps at least two significant digits. */
export const estimatedFigure = (value: number, unit: string) =>
  !isMoney(unit)
    ? estimate(value)
    : Math.abs(value) < 0.1
      ? EXACT.format(Number(value.toPrecision(2)))
      : CENTS.format(value);

/** Events, templates and alerts name a resource without its unit. `useResources` fills this in. */
export const units = new Map([["cost_usd", "USD"]]);
export const unitOf = (resource: string) => units.get(resource) ?? "";

/** "8 vcpus", "$4.57 travel", or "$4.57" of the built-in budget. */
export const quantity = (value: string, resource: string) =>
  resource === "cost_usd" ? money(value) : `${exactFigure(value, unitOf(resource))} ${resource}`;

/** Prices below a cent are quoted per million units. */
export const isTiny = (price: string | undefined) => Number(price) > 0 && Number(price) < 0.01;

/** "$2.50 per million", "$2.40 into travel" or "1 gpu_hours". */
export function quoted(price: string, budget: string): string {
  if (!isMoney(unitOf(budget))) return `${amount(price)} ${budget}`;
  const text = isTiny(price) ? `${exactMoney(price, 6)} per million` : exactMoney(price);
  return budget === "cost_usd" ? text : `${text} into ${budget}`;
}

// Intl takes a decimal as text, so no figure here passes through a float.
import { amount } from "./format";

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

/** The unit beside a figure: money has its sign instead. */
export const unitText = (unit: string) => (isMoney(unit) ? "" : unit);

/** Events name a resource without its unit. That of the built-in budget is known. */
export const unitOf = (resource: string) => (resource === "cost_usd" ? "USD" : "");

/** "8 vcpus", or "$4.57". */
export const quantity = (value: string, resource: string) =>
  unitOf(resource) ? money(value) : `${amount(value)} ${resource}`;

/** Prices below a cent are quoted per million units. */
export const isTiny = (price: string | undefined) => Number(price) > 0 && Number(price) < 0.01;

/** "$2.50 per million", "$2.40" or "1 gpu_hours". */
export function quoted(price: string, budget: string, unit: string | undefined): string {
  if (!isMoney(unit)) return `${amount(price)} ${budget}`;
  return isTiny(price) ? `${exactMoney(price, 6)} per million` : exactMoney(price);
}

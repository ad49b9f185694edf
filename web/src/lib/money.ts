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

/** The unit beside a figure: money has its sign instead. */
export const unitText = (unit: string) => (isMoney(unit) ? "" : unit);

/** Under a limit that the user may not see, the amount is an upper bound. */
export function obtainable(quota: { obtainable?: string; hidden_limit: boolean; unit: string }): string {
  if (quota.obtainable === undefined) return quota.hidden_limit ? "unknown" : amount("unlimited");
  return (quota.hidden_limit && quota.obtainable !== "0" ? "≤ " : "") + figure(quota.obtainable, quota.unit);
}

/** Events name a resource without its unit. That of the built-in budget is known. */
export const unitOf = (resource: string) => (resource === "cost_usd" ? "USD" : "");

/** "8 vcpus", or "$4.57". */
export const quantity = (value: string, resource: string) =>
  unitOf(resource) ? money(value) : `${amount(value)} ${resource}`;

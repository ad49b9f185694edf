import type { Amount, Increase, Raise } from "../api/types.ts";
import type { Tone } from "../components/Layout.tsx";
import { dateTime } from "./format.ts";
import { exactFigure, figure, unitOf } from "./money.ts";

export const STATE_TONES: Record<NonNullable<Increase["state"]>, Tone> = {
  open: "info",
  approved: "ok",
  denied: "danger",
  withdrawn: "neutral",
  lapsed: "neutral",
  ended: "neutral",
};

/** What a request is for. Without any of these, that is the limit. */
export type Target = Partial<Pick<Increase, "window" | "selector" | "guarantee">>;

export const nounOf = ({ window, guarantee }: Target) => (guarantee ? "guarantee" : window ? "cap" : "limit");

/** "32", "50/day" or "10/month,model=large" */
export const withWindow = (amount: string, { window, selector }: Target) =>
  amount + (window ? `/${window}` : "") + (selector ? `,${selector}` : "");

/** "32", "a cap of $50.00/day" or "a guarantee of 24" */
export const describeAmount = (amount: Amount, unit: string, target: Target) =>
  (nounOf(target) === "limit" ? "" : `a ${nounOf(target)} of `) + withWindow(exactFigure(amount, unit), target);

/** "32 until Jan 5, 2040", of a request or of its approval. */
export const describeRaise = ({ amount, until }: Pick<Raise, "amount" | "until">, unit: string, target: Target) =>
  describeAmount(amount, unit, target) + (target.guarantee ? "" : until ? ` until ${dateTime(until)}` : " with no end");

/** "It would raise the cap from $20.00/day, with $19.00 used or held." */
export function describePresent(increase: Increase): string {
  const { current_limit, current_use, resource } = increase;
  if (!current_use) return "";
  const unit = unitOf(resource);
  const present = withWindow(exactFigure(current_limit || "0", unit), increase);
  return `It would raise the ${nounOf(increase)} from ${present}, with ${figure(current_use, unit)} used or held.`;
}

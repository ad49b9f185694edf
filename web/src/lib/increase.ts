import type { Increase, Raise } from "../api/types";
import type { Tone } from "../components/Layout";
import { dateTime } from "./format";
import { exactFigure } from "./money";

export const STATE_TONES: Record<NonNullable<Increase["state"]>, Tone> = {
  open: "info",
  approved: "ok",
  denied: "danger",
  withdrawn: "neutral",
  lapsed: "neutral",
  ended: "neutral",
};

/** "32 until Jan 5, 2040", of a request or of its approval. */
export const describeRaise = ({ amount, until }: Pick<Raise, "amount" | "until">, unit: string) =>
  `${exactFigure(amount, unit)} ${until ? `until ${dateTime(until)}` : "with no end"}`;

// A policy as the texts of a form, by the names of its fields in the HTTP API.
import type { Policy } from "../api/types";
import { duration } from "./format";
import { notice } from "./policy";

export function textsOf(policy: Partial<Policy> = {}) {
  const auto = policy.autoscale;
  const flag = (value: boolean | undefined) => (value ? "true" : "");
  return {
    limit: policy.limit ?? "",
    soft: policy.soft ?? "",
    grace: duration(policy.grace_ms),
    burst: policy.burst ?? "",
    max_burst: duration(policy.max_burst_ms),
    period: policy.period ?? "",
    caps: policy.caps?.join(" ") ?? "",
    // One per line, since a label's value can have spaces.
    label_caps: policy.label_caps?.join("\n") ?? "",
    anchor: policy.anchor ?? "",
    tz: policy.tz ?? "",
    rollover: policy.rollover ?? "",
    carry_overage: flag(policy.carry_overage),
    rate: policy.rate ?? "",
    rate_burst: policy.rate_burst ?? "",
    rate_refund: flag(policy.rate_refund),
    count_denials: flag(policy.count_denials),
    guarantee: policy.guarantee ?? "",
    lend: policy.lend ?? "",
    weight: policy.weight ?? "",
    notice: notice(policy.notice_ms),
    min_run: duration(policy.min_run_ms),
    max_run: duration(policy.max_run_ms),
    half_life: duration(policy.half_life_ms),
    shared_priority: flag(policy.shared_priority),
    enforcement: String(policy.enforcement ?? "enforce"),
    on_reduce: String(policy.on_reduce ?? "freeze"),
    overcommit: policy.overcommit === "1" ? "" : (policy.overcommit ?? ""),
    default_ttl: duration(policy.default_ttl_ms),
    max_ttl: duration(policy.max_ttl_ms),
    allow_transfer: flag(policy.allow_transfer),
    "auto_approve.up_to": policy.auto_approve?.up_to ?? "",
    "auto_approve.for": duration(policy.auto_approve?.for_ms),
    "autoscale.min": auto?.min ?? "",
    "autoscale.max": auto?.max ?? "",
    "autoscale.up_percent": String(auto?.up_percent ?? ""),
    "autoscale.down_percent": String(auto?.down_percent ?? ""),
    "autoscale.for": duration(auto?.for_ms),
    "autoscale.step": auto?.step ?? "",
    "autoscale.cooldown": duration(auto?.cooldown_ms),
    "autoscale.shadow": flag(auto?.shadow),
  };
}

export type PolicyTexts = ReturnType<typeof textsOf>;
export type PolicyField = keyof PolicyTexts;

const SWITCHES = ["carry_overage", "rate_refund", "count_denials", "shared_priority", "allow_transfer"];
const SEPARATORS: Partial<Record<PolicyField, RegExp>> = { caps: /,?\s+/, label_caps: /\s*\n\s*/ };

export const AUTOSCALE_DEFAULTS = { up_percent: "80", down_percent: "30", for: "5m", step: "25%", cooldown: "10m" };

type Autoscale = typeof AUTOSCALE_DEFAULTS & { min: string; max: string; shadow: boolean };
type AutoApprove = { up_to: string; for?: string };

/** Fields of a policy for a request. null clears one. */
export type PolicyPatch = Record<string, string | boolean | string[] | Autoscale | AutoApprove | null>;

function autoApproveOf(texts: PolicyTexts): AutoApprove | null {
  const [up_to, span] = [texts["auto_approve.up_to"].trim(), texts["auto_approve.for"].trim()];
  return up_to ? { up_to, for: span || undefined } : null;
}

function autoscaleOf(texts: PolicyTexts): Autoscale | null {
  const text = (name: keyof Autoscale) => texts[`autoscale.${name}`].trim();
  if (!text("min") && !text("max")) return null;
  const names = Object.keys(AUTOSCALE_DEFAULTS) as (keyof typeof AUTOSCALE_DEFAULTS)[];
  const given = Object.fromEntries(names.filter(text).map((name) => [name, text(name)]));
  return { min: text("min"), max: text("max"), ...AUTOSCALE_DEFAULTS, ...given, shadow: text("shadow") !== "" };
}

/**
 * Only the fields that differ, so that the rest of a policy stays as it is. A cluster that is not yet upgraded also
 * refuses a request that names a newer field, even to clear it.
 */
export function patchOf(texts: PolicyTexts, before = textsOf()): PolicyPatch {
  const patch: PolicyPatch = {};
  for (const name of Object.keys(texts) as PolicyField[]) {
    const text = texts[name].trim();
    if (text === before[name] || name.includes(".")) continue;
    const separator = SEPARATORS[name];
    if (SWITCHES.includes(name)) patch[name] = text !== "";
    else patch[name] = text === "" ? null : separator ? text.split(separator) : text;
  }
  const autoscale = autoscaleOf(texts);
  if (JSON.stringify(autoscale) !== JSON.stringify(autoscaleOf(before))) patch.autoscale = autoscale;
  const approval = autoApproveOf(texts);
  if (JSON.stringify(approval) !== JSON.stringify(autoApproveOf(before))) patch.auto_approve = approval;
  return patch;
}

/** The caps that a patch's lists add or change, and those that they drop, as in "none/day". */
export function capChanges(patch: PolicyPatch, before: Partial<Policy>): string[] {
  const nameOf = (cap: string) => cap.slice(cap.indexOf("/") + 1);
  return (["caps", "label_caps"] as const).flatMap((list) => {
    const value = patch[list];
    if (value === undefined) return [];
    const [old, wanted] = [before[list] ?? [], Array.isArray(value) ? value : []];
    const dropped = old.map(nameOf).filter((name) => !wanted.map(nameOf).includes(name));
    return [...wanted.filter((cap) => !old.includes(cap)), ...dropped.map((name) => `none/${name}`)];
  });
}

/** The same as flags of `quorate quota set`, which takes the limit as an argument. */
export function flagsOf(patch: PolicyPatch, before: Partial<Policy>): Record<string, string | string[]> {
  const flags: Record<string, string | string[]> = {};
  for (const [name, value] of Object.entries(patch)) {
    const flag = name.replaceAll("_", "-");
    if (value === null || typeof value !== "object") flags[flag] = String(value ?? "none");
    else if (Array.isArray(value)) flags[flag] = value;
    else if ("up_to" in value) Object.assign(flags, { [flag]: value.up_to, "auto-approve-for": value.for });
    else
      Object.assign(flags, {
        autoscale: `${value.min}..${value.max}`,
        "autoscale-up": value.up_percent,
        "autoscale-down": value.down_percent,
        "autoscale-for": value.for,
        "autoscale-step": value.step,
        "autoscale-cooldown": value.cooldown,
        "autoscale-shadow": String(value.shadow),
      });
  }
  flags.cap = capChanges(patch, before);
  delete flags.caps;
  delete flags["label-caps"];
  delete flags.limit;
  return flags;
}

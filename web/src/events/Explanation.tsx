import type { ComponentChildren } from "preact";
import type { Blocking, QuotaName, Rejection, Rule, Time } from "../api/types";
import { Figure } from "../components/Figure";
import { QuotaLink } from "../components/Links";
import { In } from "../components/Time";
import { now, seconds } from "../lib/clock";
import { dateTime, duration, roughDuration, words } from "../lib/format";
import { figure, unitOf } from "../lib/money";
import { useStore } from "../lib/store";
import { reasonOf } from "./kinds";

const RULES: Record<Exclude<Rule, "hidden">, [name: string, why?: string]> = {
  hard_limit: ["limit"],
  burst_limit: ["burst limit"],
  burst_ended: ["limit", "Its burst time was used up."],
  soft_limit: ["soft limit", "Its grace period was over."],
  period_limit: ["period limit"],
  cap: ["cap"],
  label_cap: ["label cap"],
  rate: ["rate's burst", "Used stands for the tokens that were missing from its bucket."],
  booked: ["limit", "Bookings need the capacity while the hold would live."],
  guaranteed: ["non-preemptible capacity", "The rest is guaranteed to others."],
  lending_limit: ["available capacity", "The rest is guaranteed to others, who do not lend it."],
  earmarked: ["available capacity", "The rest is set aside for a pending request."],
};

/** Above the person's subtree, a guarantee is named without its figures. */
const isHidden = ({ rule, shortfall }: Blocking) => rule === "hidden" || (rule === "guaranteed" && !Number(shortfall));

const isHopeless = ({ fits_at, waiting_can_help }: Blocking) => !fits_at && !waiting_can_help;

const REMARKS: Partial<Record<Rule, string>> = {
  label_cap: " (label cap)",
  guaranteed: " (guaranteed to others)",
  lending_limit: " (not lent)",
  earmarked: " (set aside for a pending request)",
};

/** Why a command was rejected, with everything that stood in its way. */
export function Explanation({ rejection, at }: { rejection: Rejection; at?: Time }) {
  if (rejection.denied) {
    // Beside an obstacle that stays, no other may promise that the request will fit.
    const canWait = !rejection.denied.blocking.some(isHopeless);
    return (
      <>
        {rejection.denied.blocking.map((blocking, index) => (
          <Blocked key={index} blocking={blocking}>
            {(canWait || isHopeless(blocking)) && <Outlook blocking={blocking} at={at} />}
          </Blocked>
        ))}
        {rejection.denied.blocking.every(({ rule }) => rule === "guaranteed") && (
          <p>A preemptible request would have fitted.</p>
        )}
      </>
    );
  }
  if (rejection.locked) {
    return (
      <>
        {rejection.locked.locks.map(({ quota, lock }, index) => (
          <p key={index} class="obstacle">
            {quota && <QuotaLink quota={quota} />} was <strong>locked</strong>
            {lock?.actor && ` by ${lock.actor}`}: {lock?.reason}
          </p>
        ))}
      </>
    );
  }
  return <p class="obstacle">{briefly(rejection)}</p>;
}

interface Props {
  blocking: Blocking;
  children: ComponentChildren;
}

function Blocked({ blocking, children }: Props) {
  if (blocking.rule === "hidden" || isHidden(blocking)) return <Hidden blocking={blocking}>{children}</Hidden>;
  const [rule, why] = RULES[blocking.rule ?? "hard_limit"];
  const [used, held, requested, limit] = [
    Number(blocking.used),
    Number(blocking.held),
    Number(blocking.requested),
    Number(blocking.limit),
  ];
  const show = (value: string) => <Figure value={value} unit={unitOf(blocking.resource)} />;
  const share = (part: number) => `${(part / (used + held + requested)) * 100}%`;
  return (
    <div class="obstacle">
      <p>
        <QuotaLink quota={blocking} /> was <strong class="nowrap">short by {show(blocking.shortfall)}</strong>
      </p>
      <span class="bar info" aria-hidden="true">
        <span class="used" style={{ width: share(used) }} />
        <span class="held" style={{ width: share(held) }} />
        <span class="requested" style={{ width: share(requested) }} />
        <span class="tick" style={{ left: share(limit) }} />
      </span>
      <p class="muted">
        {show(blocking.used)} used + {show(blocking.held)} held + {show(blocking.requested)} requested is over the{" "}
        {rule} of {show(blocking.limit)}
        {blocking.window && `/${blocking.window}`}
        {blocking.selector && ` on ${blocking.selector.replace(/^([^=]*)=\*$/, "each $1")}`}. {why}{" "}
        {blocking.booking_ids.length > 0 && `In the way: booking ${blocking.booking_ids.join(", ")}. `}
        {children}
      </p>
    </div>
  );
}

/** The node leaves out the figures of a quota above the person's subtree. */
function Hidden({ blocking, children }: Props) {
  return (
    <div class="obstacle">
      <p>
        <QuotaLink quota={blocking} /> had <strong class="nowrap">too little available</strong>
      </p>
      <p class="muted">This limit is above your scopes, so its figures are not shown. {children}</p>
    </div>
  );
}

function Outlook({ blocking: { rule, held, fits_at, waiting_can_help }, at }: { blocking: Blocking; at?: Time }) {
  useStore(seconds);
  if (!fits_at)
    return (
      <>
        {waiting_can_help
          ? "It fits once enough is released."
          : `Waiting cannot help: raise the ${rule === "guaranteed" ? "guarantee" : rule?.endsWith("cap") ? "cap" : "limit"} or ask for less.`}
      </>
    );
  // An event assumes that holds expire, and an answer does not.
  const needsExpiry = Boolean(at) && Number(held) > 0 && rule !== "rate" && !rule?.endsWith("cap");
  if (!at || Date.parse(fits_at) > now())
    return (
      <>
        Expected to fit <In time={fits_at} />
        {needsExpiry ? ", if no hold is renewed." : "."}
      </>
    );
  return <>It was expected to fit {roughDuration(Math.max(Date.parse(fits_at) - Date.parse(at), 1000), 2)} later.</>;
}

/** A stored rejection has its times in epoch milliseconds. */
const withDates = (field: string, problem: string) =>
  /(start|end|until|from|_at)_ms$/.test(field) ? problem.replace(/\b\d{13}\b/g, (ms) => dateTime(Number(ms))) : problem;

/** A rejection in one line. */
export function briefly(rejection: Rejection): string {
  const name = (quota: QuotaName | undefined) => `${quota?.scope ?? ""} ${quota?.resource ?? ""}`;
  const { denied, locked, malformed, ttl_too_long: ttl } = rejection;
  const lack = (blocking: Blocking) =>
    (isHidden(blocking)
      ? "has too little available"
      : `short by ${figure(blocking.shortfall, unitOf(blocking.resource))}`) +
    (REMARKS[blocking.rule ?? "hard_limit"] ?? "");
  if (denied) return denied.blocking.map((blocking) => `${name(blocking)} ${lack(blocking)}`).join("; ");
  if (locked) return locked.locks.map(({ quota, lock }) => `${name(quota)} locked: ${lock?.reason ?? ""}`).join("; ");
  if (rejection.unbookable)
    return `Too little capacity to book at ${rejection.unbookable.conflicts.map(({ quota }) => name(quota)).join(", ")}`;
  if (malformed) return `${malformed.field} ${withDates(malformed.field, malformed.problem)}`;
  if (ttl)
    return `A TTL of ${duration(ttl.asked_ms)} is over the ${duration(ttl.maximum_ms)} that ${name(ttl.quota)} allows`;
  if (rejection.unknown_scopes) return `No such scope: ${rejection.unknown_scopes.scopes.join(", ")}`;
  if (rejection.unknown_resources) return `No such resource: ${rejection.unknown_resources.resources.join(", ")}`;
  if (rejection.unknown_quotas)
    return `No quota on the path of ${rejection.unknown_quotas.quotas.map(name).join(", ")}`;
  return (
    rejection.limit_conflict?.problem ??
    rejection.precondition_failed?.violations.join("; ") ??
    words(reasonOf(rejection))
  );
}

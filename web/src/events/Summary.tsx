import { Fragment } from "preact";
import type { BookingCreated, CreditTerms, Event, InvoicesClosed, JobTerms, PriceSet, Scheduled } from "../api/types";
import { HoldLink, JobLink, Path, QuotaLink, ScopeLink } from "../components/Links";
import { count, dateTime, dayAndTime, plural, sum } from "../lib/format";
import { describeRaise, nounOf } from "../lib/increase";
import { labelText } from "../lib/labels";
import { exactFigure, money, quantity, quoted, unitOf } from "../lib/money";
import { isWithin } from "../lib/paths";
import { describePolicy } from "../lib/policy";
import { describeAccess } from "./access";
import { describeAutomation } from "./automation";
import { briefly } from "./Explanation";
import { describeLine, jobOf, rejectionOf, requestsOf, returned } from "./kinds";
import { describeQueueChange } from "./queue";

const scopesOf = (lines: { scope: string }[]) => (
  <Path path={[...new Set(lines.map(({ scope }) => scope))].join(", ")} />
);

/** What an event did, in one line. */
export function Summary({ event }: { event: Event }) {
  const rejection = rejectionOf(event);
  if (rejection) {
    const job = requestsOf(event).map(jobOf)[0];
    return (
      <>
        {job ? <JobLink job={job} /> : event.rejected?.command}: {briefly(rejection)}
      </>
    );
  }
  if (event.reserved) {
    const { hold_id, lines, forced, preemptible, lasting, defer_cost, overdraft, lease, queued_at } = event.reserved;
    return (
      <>
        <Owner id={hold_id} job={jobOf(event.reserved)} />: {lines.map(describeLine).join(", ")}{" "}
        <span class="muted">
          at {scopesOf(lines)}
          {forced && ", forced"}
          {preemptible && ", preemptible"}
          {lease && ", a lease"}
          {lasting && ", without expiry"}
          {defer_cost && ", cost deferred"}
          {overdraft && ", overdraft"}
          {queued_at && ", from the queue"}
          {describeRun(event.reserved.terms)}
        </span>
      </>
    );
  }
  if (event.consumed && event.itemization?.hold_id) {
    const { lines, origin } = event.consumed;
    return (
      <>
        <Owner id={event.itemization.hold_id} job={origin?.job} />: used{" "}
        {lines.map(describeLine).join(", ") || "nothing"}
      </>
    );
  }
  if (event.consumed) {
    const { lines, origin } = event.consumed;
    return (
      <>
        {origin?.job && (
          <>
            <JobLink job={origin.job} />:{" "}
          </>
        )}
        {lines.map(describeLine).join(", ")} <span class="muted">at {scopesOf(lines)}</span>
      </>
    );
  }
  const hold =
    event.committed ??
    event.released ??
    event.expired ??
    event.renewed ??
    event.resized ??
    event.cost_started ??
    event.lease_reported;
  if (hold) {
    const back = (event.released ?? event.expired) ? describeReturn(event) : "";
    return (
      <>
        <Owner id={hold.hold_id} job={hold.origin?.job} />
        {back && `: ${back} given back`}
        {describeRun(event.renewed?.terms)}
      </>
    );
  }
  const queued =
    event.queued ??
    event.earmarked ??
    event.dequeued ??
    event.preempted ??
    event.preemption_overdue ??
    event.notice_withdrawn ??
    event.hold_updated;
  if (queued)
    return (
      <>
        <Owner id={queued.hold_id} job={queued.origin?.job || event.queued?.name} />: {describeQueueChange(event)}
      </>
    );

  const scope = event.scope_created ?? event.scope_updated;
  if (scope)
    return (
      <>
        <ScopeLink scope={scope.path} />{" "}
        <span class="muted">{labelText(scope.labels) || (event.scope_updated && "no labels")}</span>
      </>
    );
  if (event.scope_moved)
    return (
      <>
        {event.scope_moved.from} → <ScopeLink scope={event.scope_moved.to} />
      </>
    );
  if (event.template_applied)
    return (
      <>
        {event.template_applied.template} to <ScopeLink scope={event.template_applied.path} />
      </>
    );

  const subject = describeAutomation(event) ?? subjectOf(event);
  if (subject !== undefined) return <>{subject}</>;
  const detail = quotaDetail(event);
  return (
    <>
      {event.touched.slice(0, 2).map((quota, index) => (
        <Fragment key={index}>
          {index > 0 && ", "}
          <QuotaLink quota={quota} />
        </Fragment>
      ))}
      {detail && `: ${detail}`}
    </>
  );
}

function Owner({ id, job }: { id: number; job?: string }) {
  return job ? (
    <>
      <JobLink job={job} />{" "}
      <span class="muted">
        (<HoldLink id={id} />)
      </span>
    </>
  ) : (
    <HoldLink id={id} />
  );
}

/** The topmost scopes that the person is shown count all of a hold. */
function describeReturn({ touched }: Event): string {
  const isTopmost = (path: string) => !touched.some(({ scope }) => scope !== path && isWithin(path, scope));
  return touched
    .filter((counter) => isTopmost(counter.scope) && returned(counter).length > 0)
    .map((counter) => quantity(sum(...returned(counter)), counter.resource))
    .join(", ");
}

function subjectOf(event: Event): string | undefined {
  if (event.access_changed) return describeAccess(event.access_changed);
  const price = event.price_set ?? event.price_listed;
  if (price) {
    const from =
      price.effective_at && price.effective_at !== event.log_time ? `, from ${dateTime(price.effective_at)}` : "";
    return `${describePrice(price, Boolean(event.price_listed))} in ${price.scope || "every tree"}${from}`;
  }
  if (event.invoices_enabled) {
    const { each_child, scope, tz } = event.invoices_enabled;
    return `${each_child ? "each child of " : ""}${scope}, in ${tz || "UTC"}`;
  }
  if (event.statements_issued) return describeClosing(event.statements_issued);
  if (event.booking_created) return describeBooking(event.booking_created);
  if (event.booking_ended) return `booking ${event.booking_ended.booking_id}, ${event.booking_ended.cause ?? "ended"}`;
  if (event.booking_extended?.end)
    return `booking ${event.booking_extended.booking_id}, until ${dateTime(event.booking_extended.end)}`;
  if (event.template_put) return `${event.template_put.name}, version ${event.template_put.version}`;
  if (event.resource_updated) return `${event.resource_updated.resource}: ${event.resource_updated.decimals} decimals`;
  if (event.operation_recorded) {
    const { kind = "operation", node_id, unconfirmed, backup_revision } = event.operation_recorded;
    if (kind.endsWith("archive")) return `${kind.replace("_", " ")} through revision ${count(backup_revision ?? 0)}`;
    return `${kind.replace("_node", "")}: node ${String(node_id)}${unconfirmed ? ", unconfirmed" : ""}`;
  }
  if (event.scope_deleted) {
    const { path, below } = event.scope_deleted;
    return below.length > 0 ? `${path}, and ${plural(below.length, "scope")} below it` : path;
  }
  if (event.events_compacted) return `through revision ${count(event.events_compacted.through_revision)}`;
  if (event.cluster_upgraded) return `to version ${event.cluster_upgraded.version}`;
  return (
    event.invoices_disabled?.scope ??
    event.queue_scanned?.scope ??
    event.resource_registered?.resource?.name ??
    event.resource_deleted?.resource ??
    event.unchanged?.command
  );
}

function describeClosing({ scope, statements, next_cursor }: InvoicesClosed): string {
  const due = money(sum("0", ...statements.map(({ due }) => due)));
  const more = next_cursor === undefined ? "" : "; more steps follow";
  return `${plural(statements.length, "statement")} in ${scope || "every tree"}, ${due} due${more}`;
}

function describeBooking({ lines, windows: [first, ...later] }: BookingCreated): string {
  const amounts = lines.map((line) => `${describeLine(line)} at ${line.scope}`).join(", ");
  const span = `${dayAndTime(first?.start ?? 0)} to ${dayAndTime(first?.end ?? 0)}`;
  return `${amounts}, ${span}${later.length > 0 ? `, and ${plural(later.length, "more window")}` : ""}`;
}

function describePrice({ resource, budget, amount: price, labels }: PriceSet, isListed: boolean): string {
  if (resource === budget) return `markup on reported cost: ${price ? `${price}%` : "inherit"}`;
  const only = labelText(labels);
  if (isListed && !only) return `${resource}: a price is ${price ? "required" : "optional"}`;
  return `${resource}${only && ` (${only})`}: ${price ? quoted(price, budget) : "inherit"}`;
}

const until = (end: string | undefined) => (end ? ` until ${dateTime(end)}` : "");

const describeRun = (terms: JobTerms | undefined) => terms?.ends_at && `, runs${until(terms.ends_at)}`;

const nameOf = ({ kind, name }: CreditTerms) => (kind ? `${kind} ${name}` : name);

function quotaDetail(event: Event): string | undefined {
  const unit = unitOf(event.touched[0]?.resource ?? "");
  const increase = event.increase_changed?.increase;
  if (increase) {
    const raise = describeRaise(increase.approved ?? increase, unit, increase);
    const approver = increase.approved && `, approved by ${increase.decided_by || "the policy"}`;
    return `${nounOf(increase) === "limit" ? "limit " : ""}${raise} (${increase.outcome || increase.reason})${approver ?? ""}`;
  }
  const ended = event.credit_lapsed ?? event.credit_voided;
  if (ended) return `the rest of ${nameOf(ended)}, which was issued as ${exactFigure(ended.amount, unit)}`;
  const credit = event.credit_added ?? event.credit_activated;
  if (credit) return `${nameOf(credit)} of ${exactFigure(credit.amount, unit)}${until(credit.until)}`;
  const { credit_prolonged: prolonged, credit_reduced: reduced } = event;
  if (prolonged) return nameOf(prolonged) + (until(prolonged.until) || " never expires");
  if (reduced) return `${nameOf(reduced)} by ${exactFigure(reduced.voided, unit)}`;
  if (event.quota_set) return describePolicy(unit, event.quota_set.policy, event.quota_set.previous);
  if (event.quota_scheduled?.item) return describeScheduled(event.quota_scheduled.item, unit);
  const transfer = event.quota_transferred;
  const lender = event.touched.find(({ scope_id }) => scope_id === transfer?.from?.scope_id)?.scope ?? "another scope";
  if (transfer)
    return `${exactFigure(transfer.amount, unit)} from ${lender}, ${until(transfer.until).trim() || "permanently"}`;
  if (event.clock_ended) return `the ${event.clock_ended.clock ?? ""} time is up`;
  if (event.override_switched) {
    return `override ${event.override_switched.active ? "began" : "ended"}, limit ${exactFigure(event.override_switched.limit, unit)}`;
  }
  return event.quota_locked?.lock?.reason;
}

function describeScheduled({ change, limit_override, start }: Scheduled, unit: string): string {
  const what = limit_override ? `override to ${exactFigure(limit_override.limit, unit)}` : describePolicy(unit, change);
  return (start ? `${what} from ${dateTime(start)}` : what) + until(limit_override?.end);
}

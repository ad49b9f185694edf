import type { ComponentChildren } from "preact";
import type { Tail } from "../api/event-tail";
import { check, standing } from "../api/reads";
import type { Blocking, Event, HoldAmount, Rule } from "../api/types";
import { href } from "../app/router";
import { may } from "../auth/rights";
import { AskButton } from "../changes/IncreaseDialogs";
import { JobLink } from "../components/Links";
import { Empty, type Growing, Loaded, More, Notice } from "../components/States";
import { Ago } from "../components/Time";
import { useQuery } from "../hooks/useQuery";
import { plural, sum } from "../lib/format";
import { quantity } from "../lib/money";
import { briefly, Explanation } from "./Explanation";
import { isDenial, rejectionOf, reservationsOf } from "./kinds";

/** "8 vcpus, 16 memory_gb at acme/ml" */
function describeRequest(lines: HoldAmount[]): string {
  const at = (scope: string) =>
    lines.filter((line) => line.scope === scope).map((line) => quantity(line.amount, line.resource));
  return [...new Set(lines.map((line) => line.scope))].map((scope) => `${at(scope).join(", ")} at ${scope}`).join("; ");
}

/** The rules that a raise lifts. Caps, rates and pools stay. */
const RAISABLE: Rule[] = ["hard_limit", "burst_limit", "burst_ended", "period_limit"];

/** The nearest limit in the way for which the person may ask. */
const askable = (blocking: Blocking[]) =>
  blocking
    .filter(({ rule = "hard_limit", scope }) => RAISABLE.includes(rule) && may("ask", scope))
    .sort((a, b) => b.scope.length - a.scope.length)[0];

/** The standing knows when a raise would not help: on a prepaid account, under an override, or beside an open request. */
function AskOffer({ limit }: { limit: Blocking }) {
  const { scope, resource, requested } = limit;
  const question = { scope, resource, amount: may("check", scope) ? requested : "", quotas_only: true };
  const { data } = useQuery(question, (signal) => standing(question, signal), { everyMs: 60_000 });
  if (!data?.quotas.some(({ remedies }) => remedies.includes("ask"))) return null;
  return (
    <div class="actions">
      <AskButton quota={limit} amount={sum(limit.limit, limit.shortfall)} />
    </div>
  );
}

export function Denial({ event }: { event: Event }) {
  const rejection = rejectionOf(event);
  const reservations = reservationsOf(event);
  const only = reservations.length === 1 ? reservations[0] : event.command?.consume;
  const limit = askable(rejection?.denied?.blocking ?? []);
  const who = only?.consumer || event.actor || event.principal;
  return (
    <article class="denial">
      <header>
        <p>
          <strong>{only?.job ? <JobLink job={only.job} /> : only ? "A request" : event.rejected?.command}</strong>
          {who && <span class="muted"> ({who})</span>}
          {only ? ` asked for ${describeRequest(only.lines)}` : " was rejected"}
        </p>
        <a class="muted" href={href(`event/${event.revision}`)} data-row>
          <Ago time={event.log_time} />
        </a>
      </header>
      {rejection && <Explanation rejection={rejection} at={event.log_time} />}
      {limit && <AskOffer limit={limit} />}
    </article>
  );
}

/** Whether a rejected reservation would be granted now. */
export function Recheck({ event }: { event: Event }) {
  const [request, ...others] = reservationsOf(event);
  const mayCheck = request?.lines.every(({ scope }) => may("check", scope));
  const { data, error } = useQuery(
    event.revision,
    async (signal) => (request && mayCheck && others.length === 0 && isDenial(event) ? check(request, signal) : null),
    { everyMs: 3000 },
  );
  if (!data || error) return null;
  return data.allowed ? (
    <Notice tone="ok">
      <strong>The same request would be granted now.</strong>
    </Notice>
  ) : (
    <Notice tone="warning">
      <strong>The same request would still be denied:</strong> {data.rejection && `${briefly(data.rejection)}.`}
    </Notice>
  );
}

interface Props {
  query: Growing<Tail>;
  empty: string;
  children: (events: Event[]) => ComponentChildren;
}

/** The result of a search back through the events, which says how far it went. */
export function Searched({ query, empty, children }: Props) {
  return (
    <Loaded query={query}>
      {({ events, oldest, newest, more }) => (
        <>
          {events.length > 0 ? (
            children(events)
          ) : (
            <Empty>{more ? `${empty} among the newest ${plural(newest - oldest + 1, "event")}.` : `${empty}.`}</Empty>
          )}
          <More query={query} label="Show older" />
        </>
      )}
    </Loaded>
  );
}

export function Denials({ query, empty = "No denials" }: { query: Growing<Tail>; empty?: string }) {
  return (
    <Searched query={query} empty={empty}>
      {(events) => events.map((event) => <Denial key={event.revision} event={event} />)}
    </Searched>
  );
}

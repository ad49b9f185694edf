import type { ApiError } from "../api/http";
import type { Event } from "../api/types";
import { href } from "../app/router";
import { may } from "../auth/rights";
import { Link } from "../components/Links";
import { Notice } from "../components/States";
import { Ago } from "../components/Time";
import { useEvents } from "../hooks/useList";
import { isWithin } from "../lib/paths";

interface Props {
  /** The address of the present page for another scope. */
  hrefAt: (scope: string) => string;
}

/** Events and bookmarks keep the path that a scope had. If a page failed for such a path, this says where it went. */
export function Whereabouts({ error, hrefAt }: Props & { error?: ApiError }) {
  const path = error?.problem?.rejection?.unknown_scopes?.scopes[0];
  return path && may("events", path) ? <Departure path={path} hrefAt={hrefAt} /> : null;
}

function Departure({ path, hrefAt }: Props & { path: string }) {
  const keep = ({ scope_moved, scope_deleted }: Event) =>
    isWithin(path, scope_moved?.from ?? scope_deleted?.path ?? "");
  const filter = { scope: path, kinds: ["scope_moved", "scope_deleted"] };
  const event = useEvents(path, filter, 1, { keep, everyMs: 60_000 }).data?.events[0];
  if (!event) return null;
  const to = event.scope_moved && event.scope_moved.to + path.slice(event.scope_moved.from.length);
  return (
    <Notice tone="info">
      {to ? (
        <>
          {path} was moved to{" "}
          <Link if={may("view", to)} href={hrefAt(to)}>
            {to}
          </Link>
        </>
      ) : (
        `${path} was deleted`
      )}{" "}
      <Ago time={event.log_time} />, in <a href={href(`event/${event.revision}`)}>event {event.revision}</a>.
    </Notice>
  );
}

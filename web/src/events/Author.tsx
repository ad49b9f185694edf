import { eventWithId } from "../api/reads";
import type { Event } from "../api/types";
import { href } from "../app/router";
import { hasAuth } from "../auth/rights";
import { useQuery } from "../hooks/useQuery";
import { onBehalfOf } from "./access";

/** The schedule or loan that an event carries out. */
function scheduleOf({ quota_set, override_switched, schedule_failed, transfer_returned }: Event): number | undefined {
  return (quota_set ?? override_switched ?? schedule_failed)?.schedule_id ?? transfer_returned?.transfer_id;
}

/** Who is behind an event. One that was scheduled has no request of its own, so that is whoever scheduled it. */
export function Author({ event }: { event: Event }) {
  if (event.request_id) return <Requester event={event} />;
  const id = scheduleOf(event);
  return id ? <Scheduler id={id} before={event.revision} /> : <>{event.reserved?.actor || "automatic"}</>;
}

function Requester({ event }: { event: Event }) {
  if (!hasAuth()) return <span title={event.actor}>{event.actor}</span>;
  return (
    <>
      <span title={event.principal}>{event.principal || "–"}</span>
      {onBehalfOf(event) && <div title={event.actor}>on behalf of {event.actor}</div>}
    </>
  );
}

function Scheduler({ id, before }: { id: number; before: number }) {
  const origin = useQuery(id, (signal) => eventWithId(id, before, signal), { paused: true }).data;
  if (!origin?.quota_scheduled && !origin?.quota_transferred) return <>scheduled earlier</>;
  return (
    <>
      <Requester event={origin} />
      <div>
        <a href={href(`event/${origin.revision}`)}>scheduled earlier</a>
      </div>
    </>
  );
}

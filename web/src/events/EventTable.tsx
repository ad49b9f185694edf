import type { Event } from "../api/types";
import { href } from "../app/router";
import { hasAuth } from "../auth/rights";
import { Badge, Table } from "../components/Layout";
import { Ago } from "../components/Time";
import { Author } from "./Author";
import { labelOf } from "./kinds";
import { Summary } from "./Summary";

export function EventTable({ events }: { events: Event[] }) {
  return (
    <Table class="stacked" columns={["Revision", "When", "Event", "What", hasAuth() ? "Principal" : "Actor"]}>
      {events.map((event) => {
        const [label, tone] = labelOf(event);
        return (
          <tr key={event.revision}>
            <td>
              <a href={href(`event/${event.revision}`)} data-row>
                {event.revision}
              </a>
            </td>
            <td class="muted">
              <Ago time={event.log_time} />
            </td>
            <td>
              <Badge tone={tone}>{label}</Badge>
            </td>
            <td class="wide">
              <Summary event={event} />
              {event.reason && event.reason !== event.quota_locked?.lock?.reason && (
                <div class="muted">“{event.reason}”</div>
              )}
            </td>
            <td class="clipped muted">
              <Author event={event} />
            </td>
          </tr>
        );
      })}
    </Table>
  );
}

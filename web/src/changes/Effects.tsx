import type { ChangeResponse } from "../api/types";
import { kindOf, labelOf } from "../events/kinds";
import { Summary } from "../events/Summary";
import { plural } from "../lib/format";

const MAX_SHOWN = 100;

/** The part of a dry run that concerns quotas, without the revisions, times and usage that move on meanwhile. */
export const quotaEffects = ({ would_write }: ChangeResponse) =>
  would_write
    .filter((event) => kindOf(event).startsWith("quota_"))
    .map(({ touched: [quota], quota_set }) => [quota?.scope, quota?.resource, quota_set?.policy, quota_set?.previous]);

/** The events of a dry run. */
export function Effects({ answer: { would_write, would_write_omitted } }: { answer: ChangeResponse }) {
  const events = would_write.filter((event) => !event.scan_advanced && !event.unchanged);
  const omitted = would_write_omitted + Math.max(events.length - MAX_SHOWN, 0);
  const goesOn = would_write.findLast((event) => event.scan_advanced)?.scan_advanced?.done === false;
  if (events.length + omitted === 0) return <p>Nothing would change.</p>;
  return (
    <>
      <ul class="effects" tabIndex={0}>
        {events.slice(0, MAX_SHOWN).map((event, index) => (
          <li key={index}>
            <strong>{labelOf(event)[0]}</strong> <Summary event={event} />
          </li>
        ))}
      </ul>
      {omitted > 0 && <p class="muted">And {plural(omitted, "more event")}.</p>}
      {goesOn && <p class="muted">More scopes follow in later steps.</p>}
    </>
  );
}

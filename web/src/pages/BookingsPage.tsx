import { bookings } from "../api/reads";
import type { Booking } from "../api/types";
import { param, setParams } from "../app/router";
import { may, maySomewhere } from "../auth/rights";
import { BookDialog, CancelBookingDialog, ExtendBookingDialog } from "../changes/BookingDialogs";
import { DialogButton } from "../components/Dialog";
import { filteredScope, ResourceFilter, ScopeFilter } from "../components/Fields";
import { Card, PageHeader } from "../components/Layout";
import { QuotaLink } from "../components/Links";
import { Empty, Loaded, More } from "../components/States";
import { useList } from "../hooks/useList";
import { localZone, now } from "../lib/clock";
import { amount } from "../lib/format";

/** Local midnight. It goes by the calendar, because a day may have 23 or 25 hours. */
const daysAfter = (day: Date, days: number) => new Date(day.getFullYear(), day.getMonth(), day.getDate() + days);
const isoDate = (day: Date) =>
  new Date(Date.UTC(day.getFullYear(), day.getMonth(), day.getDate())).toISOString().slice(0, 10);
const clock = (time: number) => new Date(time).toLocaleTimeString(undefined, { hourCycle: "h23", timeStyle: "short" });

export function BookingsPage() {
  const asked = new Date(`${param("week")}T00:00`);
  const day = Number.isNaN(asked.getTime()) ? new Date(now()) : asked;
  const monday = daysAfter(day, -((day.getDay() + 6) % 7));
  const filter = {
    scope: filteredScope("view"),
    resource: param("resource"),
    from: monday.toISOString(),
    to: daysAfter(monday, 7).toISOString(),
  };
  const list = useList(filter, bookings(filter), 200);
  const go = (text: string, week: string) => (
    <button type="button" class="small" onClick={() => setParams({ week })}>
      {text}
    </button>
  );
  const aside = (
    <>
      {go("Previous", isoDate(daysAfter(monday, -7)))}
      {go("Today", "")}
      {go("Next", isoDate(daysAfter(monday, 7)))}
    </>
  );
  return (
    <>
      <PageHeader title="Bookings" subtitle={`Times are in ${localZone()}`}>
        {maySomewhere("book") && (
          <DialogButton primary dialog={<BookDialog scope={filter.scope} resource={filter.resource} />}>
            New booking
          </DialogButton>
        )}
      </PageHeader>
      <div class="fields filters">
        <ScopeFilter permission="view" />
        <ResourceFilter />
      </div>
      <Card title={`Week of ${monday.toLocaleDateString(undefined, { dateStyle: "medium" })}`} aside={aside}>
        <Loaded query={list}>
          {({ items }) => (
            <>
              <div class="week">
                {Array.from({ length: 7 }, (_, index) => (
                  <Day key={index} day={daysAfter(monday, index)} all={items} />
                ))}
              </div>
              {items.length === 0 && (
                <Empty>Nothing is booked in this week. Windows that have ended are not shown.</Empty>
              )}
              <More query={list} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

function Day({ day, all }: { day: Date; all: Booking[] }) {
  const [from, to] = [day.getTime(), daysAfter(day, 1).getTime()];
  const name = day.toLocaleDateString(undefined, { weekday: "short", month: "short", day: "numeric" });
  const windows = all
    .flatMap((booking) =>
      booking.windows.map(({ start = "", end = "" }) => ({ booking, start: Date.parse(start), end: Date.parse(end) })),
    )
    .filter(({ start, end }) => start < to && end > from)
    .sort((a, b) => a.start - b.start);
  return (
    <div role="group" aria-label={name} aria-current={from <= now() && now() < to ? "date" : undefined}>
      <h3>{name}</h3>
      {windows.map(({ booking, start, end }) => {
        const open = start <= now() && now() < end;
        return (
          <article key={`${booking.booking_id} ${start}`} class={open ? "ok" : "info"}>
            <strong>
              {clock(Math.max(start, from))}–{end >= to ? "24:00" : clock(end)}
            </strong>
            {booking.purpose && <p>{booking.purpose}</p>}
            {booking.lines.map((line, index) => (
              <p key={index}>
                {amount(line.amount)} at <QuotaLink quota={line} row />
                {open && `, ${amount(line.drawn)} drawn`}
              </p>
            ))}
            <p class="muted">
              Booking {booking.booking_id}
              {booking.actor && ` by ${booking.actor}`}
            </p>
            {booking.lines.every(({ scope }) => may("book", scope)) && (
              <div class="actions">
                {start === Date.parse(booking.windows[0]?.start ?? "") && (
                  <DialogButton dialog={<ExtendBookingDialog booking={booking} />}>Extend</DialogButton>
                )}
                <DialogButton dialog={<CancelBookingDialog booking={booking} />}>
                  {booking.windows.length > 1 ? "Cancel all" : "Cancel"}
                </DialogButton>
              </div>
            )}
          </article>
        );
      })}
    </div>
  );
}

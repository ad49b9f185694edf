import { cancelBooking, createBooking, extendBooking } from "../api/commands";
import type { Booking, QuotaName } from "../api/types";
import { choices, localTime, useForm } from "../hooks/useForm";
import { useResources } from "../hooks/useResources";
import { localZone } from "../lib/clock";
import { plural } from "../lib/format";
import { ChangeDialog } from "./ChangeDialog";

export function BookDialog({ scope, resource }: QuotaName) {
  const { text, has, body, times, field, span, scopeField, select, time } = useForm({
    scope,
    resource,
    amount: "",
    start: "",
    end: "",
    purpose: "",
    lapse_after: "",
    repeat: "",
    count: "",
  });
  const capacities = useResources().names("capacity");
  const change = createBooking({ scope: text("scope"), resource: text("resource") }, text("amount"), {
    ...times("start", "end"),
    ...body("purpose", "lapse_after"),
    ...(has("repeat") && { ...body("repeat", "count"), tz: localZone() }),
  });
  return (
    <ChangeDialog
      title="New booking"
      confirm="Book"
      done="The booking was made."
      change={has("scope", "resource", "amount", "end") ? change : undefined}
      hint="Give a scope, a resource, an amount and an end."
    >
      <div class="fields">
        {scopeField("scope", "Scope", "acme/ml")}
        {select("resource", "Resource", choices(capacities))}
        {field("amount", "Amount")}
      </div>
      <div class="fields">
        {time("start", "From (default: now)")}
        {time("end", "Until")}
      </div>
      <div class="fields">
        {field("purpose", "Purpose", "Optional")}
        {span("lapse_after", "Lapses if unused for", "never, or such as 30m")}
        {select("repeat", "Repeat", choices(["daily", "weekly"], "never"))}
        {has("repeat") && field("count", "Windows in all", "2 to 366")}
      </div>
    </ChangeDialog>
  );
}

export function ExtendBookingDialog({ booking: { booking_id, windows } }: { booking: Booking }) {
  const present = windows[0]?.end ? localTime(windows[0].end) : "";
  const { text, times, time } = useForm({ end: present });
  const { end } = times("end");
  return (
    <ChangeDialog
      title={`Extend booking ${booking_id}`}
      confirm="Extend"
      done="The booking was extended."
      change={end && text("end") !== present ? extendBooking(booking_id, end) : undefined}
      hint="Give a later end."
    >
      <p>Its next window ends later, and so do the holds that end with it.</p>
      <div class="fields">{time("end", "Until")}</div>
    </ChangeDialog>
  );
}

export function CancelBookingDialog({ booking: { booking_id, windows } }: { booking: Booking }) {
  return (
    <ChangeDialog
      title={`Cancel booking ${booking_id}`}
      confirm="Cancel the booking"
      done="The booking was cancelled."
      destructive
      change={cancelBooking(booking_id)}
    >
      <p>This ends {plural(windows.length, "window")}. Holds that drew on it stay.</p>
    </ChangeDialog>
  );
}

// A job is looked up by one text, which is the `job` of its requests or the `name` of its holds.
import { history, holds, type Pager } from "./reads";
import type { Event, Hold } from "./types";

const EVENTS_PER_HOLD = 20;

/** Its live holds and pending requests. Those with the name come first, and are few: a scope has each name once. */
export const holdsOfJob =
  (job: string, scope: string): Pager<Hold> =>
  async (token, size, signal) => {
    const filter = { scope, include_waiters: true };
    const [page, named] = await Promise.all([
      holds({ ...filter, job })(token, size, signal),
      token ? undefined : holds({ ...filter, name: job })("", 1000, signal),
    ]);
    return { ...page, items: [...(named?.items.filter((hold) => hold.job !== job) ?? []), ...page.items] };
  };

/** Its events, newest first. Of a named hold the node finds the first event, and the rest follow from its id. */
export const historyOfJob =
  (job: string): Pager<Event> =>
  async (token, size, signal) => {
    const page = await history({ job })(token, size, signal);
    const ids = page.items.flatMap(({ reserved, queued }) => {
      const made = reserved ?? queued;
      return made?.name === job && (reserved?.job ?? queued?.origin?.job) !== job ? made.hold_id : [];
    });
    const named = await Promise.all(
      [...new Set(ids)].map((hold_id) => history({ hold_id })("", EVENTS_PER_HOLD, signal)),
    );
    const byRevision = new Map([page, ...named].flatMap(({ items }) => items).map((event) => [event.revision, event]));
    return { ...page, items: [...byRevision.values()].sort((a, b) => b.revision - a.revision) };
  };

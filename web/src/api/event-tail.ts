import type { Params } from "../lib/encoding";
import { get, read } from "./http";
import type { Event, ListEventsResponse } from "./types";

const FIRST_WINDOW = 100;
const MAX_WINDOW = 50_000;
/** One search back stops after so many requests, so that a filter that matches nothing does not read the whole log. */
const REQUESTS_PER_SEARCH = 25;
/** After falling so many events behind, it is cheaper to start again from the end. */
const MAX_CATCH_UP = 5000;

export interface Tail {
  /** Newest first. */
  events: Event[];
  /** Everything from `oldest` to `newest` was searched. */
  oldest: number;
  newest: number;
  /** Whether older events exist. */
  more: boolean;
}

/** The revision at which a time begins. The node finds it by bisection, however long ago that was. */
async function firstAt(from: Params[string], signal: AbortSignal): Promise<number> {
  const page = await read<ListEventsResponse>("/events", { from, page_size: 1, omit_commands: true }, signal);
  return page.events[0]?.revision ?? page.next_revision;
}

/** The newest events that pass a filter. The API lists only forwards, so this walks back in growing windows. */
export class EventTail {
  private tail?: Tail;
  private searchedFor = 0;
  private searches = 0;
  private requests = 0;

  constructor(
    private readonly filter: Params,
    private readonly matches: (event: Event) => boolean = () => true,
  ) {}

  /** Adds what is new, and searches further back if `wanted` has grown since the last call. */
  async load(wanted: number, signal: AbortSignal): Promise<Tail> {
    const end = await read<ListEventsResponse>("/events", { page_size: 1, omit_commands: true }, signal);
    const { from: since, to: before } = this.filter;
    const first = since ? await firstAt(since, signal) : end.compacted_at + 1;
    const newest = before ? Math.min((await firstAt(before, signal)) - 1, end.revision) : end.revision;
    const known = this.tail && this.continues(this.tail, first, newest) ? this.tail : undefined;
    let oldest = known?.oldest ?? newest + 1;
    let events = known ? [...(await this.between(known.newest + 1, newest, signal)), ...known.events] : [];

    // Starting again repeats all searches so far, or a busy ledger could never be searched further back.
    const searches = this.searches + Number(wanted > this.searchedFor);
    const budget = (known ? searches - this.searches : searches) * REQUESTS_PER_SEARCH;
    this.requests = 0;
    let span = FIRST_WINDOW;
    while (events.length < wanted && oldest > first && this.requests < budget) {
      const from = Math.max(first, oldest - span);
      const before = this.requests;
      events = events.concat(await this.between(from, oldest - 1, signal));
      oldest = from;
      if (this.requests - before === 1) span = Math.min(span * 4, MAX_WINDOW);
    }
    const dropped = events[wanted];
    if (dropped) oldest = dropped.revision + 1;

    signal.throwIfAborted();
    this.searchedFor = wanted;
    this.searches = searches;
    this.tail = { events: events.slice(0, wanted), oldest, newest, more: oldest > first };
    return this.tail;
  }

  private continues(tail: Tail, first: number, newest: number): boolean {
    return tail.newest + 1 >= first && tail.newest <= newest && newest - tail.newest <= MAX_CATCH_UP;
  }

  private async between(from: number, to: number, signal: AbortSignal): Promise<Event[]> {
    const events: Event[] = [];
    for (let next = from; next <= to; this.requests++) {
      const params = { ...this.filter, from_revision: next, at_revision: to, page_size: 1000 };
      const page = await get<ListEventsResponse>("/events", params, signal);
      events.push(...page.events.filter(this.matches));
      next = page.next_revision;
    }
    return events.reverse();
  }
}

import { useMemo } from "preact/hooks";
import { EventTail } from "../api/event-tail";
import type { At, Pager } from "../api/reads";
import type { Event } from "../api/types";
import type { Params } from "../lib/encoding";
import { type QueryOptions, useGrowingQuery } from "./useQuery";

/** Pages may be empty before the last one, so each step of a list gets a budget of requests. */
const REQUESTS_PER_STEP = 50;

/** The first `step` items of a paged list, and more on request. */
export function useList<T>(
  key: unknown,
  pager: Pager<T>,
  step: number,
  {
    keep,
    requests = REQUESTS_PER_STEP,
    ...options
  }: QueryOptions & { keep?: (item: T) => boolean; requests?: number } = {},
) {
  const load = async (wanted: number, signal: AbortSignal) => {
    const items: At<T>[] = [];
    let budget = (wanted / step) * requests;
    let token = "";
    do {
      const page = await pager(token, Math.min(keep ? wanted + 100 : wanted - items.length, 1000), signal);
      items.push(...(keep ? page.items.filter(keep) : page.items));
      token = page.next;
    } while (token && items.length < wanted && --budget > 0);
    return { items: items.slice(0, wanted), more: token !== "" || items.length > wanted };
  };
  return useGrowingQuery(key, step, load, options);
}

/** The newest events that pass the node's `filter` and then `keep`. */
export function useEvents(
  key: unknown,
  filter: Params,
  step: number,
  { keep, ...options }: QueryOptions & { keep?: (event: Event) => boolean } = {},
) {
  const tail = useMemo(() => new EventTail(filter, keep), [JSON.stringify(key)]);
  return useGrowingQuery(key, step, (wanted, signal) => tail.load(wanted, signal), options);
}

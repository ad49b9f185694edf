import { useMemo } from "preact/hooks";
import { EventTail } from "../api/event-tail";
import type { At, Pager } from "../api/reads";
import type { Event } from "../api/types";
import type { Params } from "../lib/encoding";
import type { Sort } from "../lib/sort";
import { type QueryOptions, useGrowingQuery } from "./useQuery";

/** Pages may be empty before the last one, so each step of a list gets a budget of requests. */
const REQUESTS_PER_STEP = 50;

/** The node lists in one order, so any other takes reading the list, up to so many items. */
const MAX_SORTED = 5000;
const SORTED_EVERY_MS = 30_000;
const MAX_PAGE = 1000;

interface ListOptions<T> extends QueryOptions {
  keep?: (item: T) => boolean;
  requests?: number;
  /** For a `keep` that passes few items: reads the largest pages. */
  sparse?: boolean;
  sort?: Sort<NoInfer<T>>;
}

/** The first `step` items of a paged list, and more on request. */
export function useList<T>(
  key: unknown,
  pager: Pager<T>,
  step: number,
  { keep, requests = REQUESTS_PER_STEP, sparse, sort, ...options }: ListOptions<T> = {},
) {
  const isSorted = sort?.column !== undefined;
  const load = async (shown: number, signal: AbortSignal) => {
    const wanted = isSorted ? MAX_SORTED : shown;
    const items: At<T>[] = [];
    let budget = (shown / step) * requests;
    let token = "";
    do {
      const size = sparse ? MAX_PAGE : keep ? wanted + 100 : wanted - items.length;
      const page = await pager(token, Math.min(size, MAX_PAGE), signal);
      items.push(...(keep ? page.items.filter(keep) : page.items));
      token = page.next;
    } while (token && items.length < wanted && --budget > 0);
    return { items: items.slice(0, wanted), more: token !== "" || items.length > wanted, isSorted };
  };
  const query = useGrowingQuery(key, step, load, isSorted ? { extent: Infinity, everyMs: SORTED_EVERY_MS } : options);
  if (!sort || !query.data?.isSorted) return query;
  const { items, more } = query.data;
  return {
    ...query,
    data: { items: sort.apply(items).slice(0, query.wanted), more: items.length > query.wanted },
    sortedAmong: more && isSorted ? items.length : undefined,
  };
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

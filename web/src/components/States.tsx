import { type ComponentChildren, createContext } from "preact";
import { useState } from "preact/hooks";
import type { ApiError } from "../api/http";
import { connection } from "../api/live";
import type { Query } from "../hooks/useQuery";
import { count } from "../lib/format";
import { useStore } from "../lib/store";
import type { Tone } from "./Layout";

export function Empty({ children }: { children: ComponentChildren }) {
  return <div class="empty">{children}</div>;
}

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <div class={`notice ${tone}`} role={tone === "danger" ? "alert" : "status"}>
      {children}
    </div>
  );
}

export function Loading() {
  return (
    <div class="loading" role="status" aria-label="Loading">
      <span />
      <span />
      <span />
    </div>
  );
}

function Failure({ error, stale }: { error: ApiError; stale: boolean }) {
  // The banner says it once for the whole page.
  if (useStore(connection) === "disconnected" && !error.problem)
    return stale ? null : <Empty>Waiting for the node…</Empty>;
  return (
    <Notice tone={stale ? "warning" : "danger"}>{stale ? `Not up to date: ${error.message}` : error.message}</Notice>
  );
}

/** Whether the data of the enclosing `Loaded` is from before our last change. */
export const Outdated = createContext(false);

/** The loading, failed and stale states of a query around its data. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ComponentChildren }) {
  const { data, error, outdated = false } = query;
  return (
    <Outdated.Provider value={outdated}>
      {error && <Failure error={error} stale={data !== undefined} />}
      {data !== undefined ? children(data) : !error && <Loading />}
    </Outdated.Provider>
  );
}

export type Growing<T> = Query<T> & { grow: () => void };

export function More({
  query,
  label = "Show more",
  children,
}: {
  query: Growing<{ more: boolean }>;
  label?: string;
  children?: ComponentChildren;
}) {
  if (!query.data?.more) return null;
  return (
    <div class="more">
      <button type="button" class="small" aria-busy={query.loading} onClick={query.loading ? undefined : query.grow}>
        {query.loading ? "Loading…" : label}
      </button>
      <span class="muted">{children}</span>
    </div>
  );
}

interface ListProps<T> {
  query: Growing<{ items: T[]; more: boolean }> & { sortedAmong?: number };
  empty: ComponentChildren;
  children: (items: T[]) => ComponentChildren;
}

export function List<T>({ query, empty, children }: ListProps<T>) {
  return (
    <Loaded query={query}>
      {({ items, more }) => (
        <>
          {query.sortedAmong !== undefined && (
            <Notice tone="warning">
              Only the first {count(query.sortedAmong)} rows are sorted. Narrow the filters to sort all.
            </Notice>
          )}
          {items.length > 0 ? children(items) : <Empty>{more ? "Nothing found so far." : empty}</Empty>}
          <More query={query} />
        </>
      )}
    </Loaded>
  );
}

/** The beginning of a list that came in one answer, and more on request. */
export function Excerpt<T>({ items, rows = 10, ...list }: { items: T[]; rows?: number } & Omit<ListProps<T>, "query">) {
  const [wanted, setWanted] = useState(rows);
  const data = { items: items.slice(0, wanted), more: items.length > wanted };
  return <List {...list} query={{ data, loading: false, grow: () => setWanted(wanted * 3) }} />;
}

export function Warnings({ warnings }: { warnings: string[] }) {
  return warnings.length > 0 ? (
    <Notice tone="info">
      {warnings.map((warning) => (
        <p key={warning} class="sentence">
          {warning}
        </p>
      ))}
    </Notice>
  ) : null;
}

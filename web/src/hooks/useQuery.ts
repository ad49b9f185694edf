import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError, invalidated } from "../api/http";
import { messages } from "../api/live";
import type { LiveType } from "../api/types";

export interface Query<T> {
  /** The last answer; it stays while a refresh fails. */
  data?: T;
  error?: ApiError;
  /** Until the first answer for the present key and extent. */
  loading: boolean;
  /** From a change of ours until the next answer. */
  outdated?: boolean;
}

export interface QueryOptions {
  everyMs?: number;
  /** Live messages that bring the next refresh forward. */
  on?: LiveType[];
  /** How much is asked for. A new extent loads again, and unlike a new key keeps what is shown. */
  extent?: number;
  paused?: boolean;
}

const MIN_GAP_MS = 1000;
/** A query rests so many times as long as it took, so that open dashboards back off from a busy node. */
const REST_FACTOR = 4;
const MAX_REST_MS = 10_000;

/** Loads data and keeps it fresh while the tab is visible. `key` stands for everything that `load` depends on. */
export function useQuery<T>(
  key: unknown,
  load: (signal: AbortSignal) => Promise<T>,
  options: QueryOptions = {},
): Query<T> {
  const id = JSON.stringify(key);
  const { extent, paused } = options;
  const [state, setState] = useState<{ id: string; extent?: number } & Omit<Query<T>, "loading">>();
  const latest = useRef({ load, options, state });
  latest.current = { load, options, state };

  useEffect(() => {
    let running: AbortController | undefined;
    let timer: number | undefined;
    let restedAt = 0;
    let hurried = false;

    const schedule = (delayMs: number) => {
      clearTimeout(timer);
      if (paused) return;
      timer = window.setTimeout(runIfVisible, Math.max(delayMs, restedAt - performance.now()));
    };
    const run = async () => {
      running?.abort();
      clearTimeout(timer);
      const { signal } = (running = new AbortController());
      const started = performance.now();
      hurried = false;
      const outcome = await latest.current.load(signal).then(
        (data) => ({ data, error: undefined }),
        (error: unknown) => ({ data: undefined, error: ApiError.from(error) }),
      );
      if (signal.aborted) return;
      running = undefined;
      setState((old) => {
        const keep = old?.id === id && ![403, 404].includes(outcome.error?.problem?.status ?? 0);
        return { id, extent, error: outcome.error, data: outcome.error && keep ? old.data : outcome.data };
      });
      const rest = Math.min((performance.now() - started) * REST_FACTOR, MAX_REST_MS);
      restedAt = performance.now() + Math.max(MIN_GAP_MS, rest);
      schedule(nextDelay());
    };
    const nextDelay = () => (hurried ? 0 : (latest.current.options.everyMs ?? 5000));
    const runIfVisible = () => {
      if (!document.hidden && !paused) void run();
    };

    const shown = latest.current.state;
    if (!paused || shown?.id !== id || shown.extent !== extent) void run();
    document.addEventListener("visibilitychange", runIfVisible);
    const subscriptions = [
      invalidated.subscribe(() => {
        if (!paused) setState((old) => old && { ...old, outdated: true });
        runIfVisible();
      }),
      messages.subscribe(({ type }) => {
        if (hurried || !type || !latest.current.options.on?.includes(type)) return;
        hurried = true;
        if (!running) schedule(0);
      }),
    ];
    return () => {
      running?.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", runIfVisible);
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }, [id, extent, paused]);

  if (state?.id !== id) return { loading: true };
  return { data: state.data, error: state.error, outdated: state.outdated, loading: state.extent !== extent };
}

/** A query whose extent the user can raise. It falls back to one step when the key changes. */
export function useGrowingQuery<T>(
  key: unknown,
  step: number,
  load: (wanted: number, signal: AbortSignal) => Promise<T>,
  options?: QueryOptions,
): Query<T> & { wanted: number; grow: () => void } {
  const id = JSON.stringify(key);
  const [grown, setGrown] = useState({ id, wanted: step });
  const wanted = grown.id === id ? grown.wanted : step;
  const query = useQuery(key, (signal) => load(wanted, signal), { extent: wanted, ...options });
  return { ...query, wanted, grow: () => setGrown({ id, wanted: wanted + step }) };
}

const TYPING_PAUSE_MS = 200;

/** Lets a query wait for the next keystroke, which aborts it. */
export async function afterTyping(signal: AbortSignal): Promise<void> {
  await new Promise((resume) => setTimeout(resume, TYPING_PAUSE_MS));
  signal.throwIfAborted();
}

import { useEffect, useState } from "preact/hooks";
import { ApiError, type Change, dryRun } from "../api/http";
import type { Query } from "../hooks/useQuery";

const TYPING_PAUSE_MS = 200;

/** The dry run of a change. It never shows the answer for an earlier input. */
export function usePreview<T>(change: Change | undefined): Query<T> & { retry: () => void } {
  const [attempt, setAttempt] = useState(0);
  const id = JSON.stringify([change, attempt]);
  const [answer, setAnswer] = useState<{ id: string; data?: T; error?: ApiError }>();

  useEffect(() => {
    if (!change) return;
    const controller = new AbortController();
    const timer = setTimeout(() => {
      dryRun<T>(change, controller.signal).then(
        (data) => setAnswer({ id, data }),
        (error: unknown) => controller.signal.aborted || setAnswer({ id, error: ApiError.from(error) }),
      );
    }, TYPING_PAUSE_MS);
    return () => {
      clearTimeout(timer);
      controller.abort();
    };
  }, [id]);

  const retry = () => setAttempt(attempt + 1);
  return answer?.id === id ? { ...answer, loading: false, retry } : { loading: change !== undefined, retry };
}

import { get } from "../api/http";
import type { GetTimeResponse } from "../api/types";
import { useQuery } from "./useQuery";

/** Undefined while it loads, and 0 if it cannot be read. Unlike the status, the time needs no permission. */
export function useClusterVersion(): number | undefined {
  const { data, loading } = useQuery("time", (signal) => get<GetTimeResponse>("/time", {}, signal), {
    everyMs: 60_000,
  });
  return loading ? undefined : (data?.cluster_version ?? 0);
}

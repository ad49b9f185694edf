import { noteServerDate } from "../lib/clock";
import { base64, type Params, queryString } from "../lib/encoding";
import { save } from "../lib/save";
import type { Invocation } from "../lib/shell";
import { Emitter } from "../lib/store";
import { rightsInDoubt, token, unauthenticated } from "./token";
import type { Problem } from "./types";

const MAX_LAG_MS = 2000;
const TIMEOUT_MS = 30_000;

export class ApiError extends Error {
  /** Without a problem, the node's answer never arrived. */
  constructor(
    message: string,
    readonly problem?: Problem,
  ) {
    super(message);
  }

  static from(error: unknown): ApiError {
    return error instanceof ApiError ? error : new ApiError(String(error));
  }
}

/** A command, not yet sent. */
export interface Change {
  method: "POST" | "PUT" | "PATCH" | "DELETE";
  path: string;
  /** A DELETE has these in its query. */
  body: Record<string, unknown>;
  /** The version of the quota that the user saw. */
  version?: number;
  /** It is sent again with the `next_cursor` of each answer. */
  inSteps?: boolean;
  /** Its answer has the token that replaces this tab's. */
  replacesToken?: boolean;
  cli: Invocation;
}

/** Fires when everything on the screen has to be read again. */
export const invalidated = new Emitter();
let lastChange = -Infinity;
/** Other requests may be refused for the old token before the answer with the new one arrives. */
let isReplacingToken = false;

/** Throws unless the answer is a success. */
async function call(path: string, init: RequestInit, bearer: string): Promise<Response> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const signal = init.signal ? AbortSignal.any([init.signal, timeout]) : timeout;
  const headers = new Headers(init.headers);
  if (bearer) headers.set("Authorization", `Bearer ${bearer}`);
  const response = await fetch(apiUrl(path), { ...init, headers, signal, cache: "no-store" }).catch(() => {
    throw new ApiError("The node does not answer.");
  });
  noteServerDate(response.headers.get("Date"));
  if (response.ok) return response;
  if (!response.headers.get("Content-Type")?.startsWith("application/problem+json")) unreadable(response);
  const problem = (await response.json().catch(() => unreadable(response))) as Problem;
  // The page words these two in its own way.
  const detail = problem.detail.replace(/^(unauthenticated|permission denied): /, "");
  // An answer to an earlier token says nothing of the present one.
  if (problem.status === 401 && bearer === token.value && !isReplacingToken) unauthenticated.emit(detail);
  if (problem.reason !== "PERMISSION_DENIED") throw new ApiError(detail, problem);
  rightsInDoubt.emit();
  throw new ApiError(`Permission denied: ${detail}`, problem);
}

function unreadable({ status }: Response): never {
  throw new ApiError(`The answer could not be read (HTTP ${status}).`);
}

export async function request<T>(path: string, init: RequestInit, bearer = token.value): Promise<T> {
  const response = await call(path, init, bearer);
  return (await response.json().catch(() => unreadable(response))) as T;
}

/** Saves an answer as a file. A link cannot carry the token. */
export async function download(path: string, name: string): Promise<void> {
  save(await (await call(path, {}, token.value)).blob(), name);
}

export const apiUrl = (path: string) => `/api/v1${path}`;

export const get = <T>(path: string, params: Params, signal: AbortSignal) =>
  request<T>(path + queryString(params), { signal });

/** Reads from the node's own replica, except right after a change of ours, which must show. */
export function read<T>(path: string, params: Params, signal: AbortSignal): Promise<T> {
  const mayLag = performance.now() - lastChange > MAX_LAG_MS;
  return get(path, { ...params, max_lag_ms: mayLag ? MAX_LAG_MS : undefined }, signal);
}

function submit<T>(
  { method, path, body, version }: Omit<Change, "cli">,
  headers: Record<string, string>,
  signal?: AbortSignal,
) {
  if (version !== undefined) headers["If-Match"] = `"${version}"`;
  if (method === "DELETE") return request<T>(path + queryString(body as Params), { method, headers, signal });
  headers["Content-Type"] = "application/json";
  return request<T>(path, { method, headers, signal, body: JSON.stringify(body) });
}

/** A POST that changes nothing. */
export const ask = <T>(path: string, body: Change["body"], signal: AbortSignal) =>
  submit<T>({ method: "POST", path, body }, {}, signal);

export const dryRun = <T>(change: Change, signal: AbortSignal) =>
  submit<T>({ ...change, body: { ...change.body, validate_only: true } }, {}, signal);

export async function send(change: Change, by: { key: string; actor: string; reason: string }): Promise<unknown> {
  const headers: Record<string, string> = { "Idempotency-Key": by.key, "Quorate-Actor-Bin": base64(by.actor) };
  if (by.reason) headers["Quorate-Reason-Bin"] = base64(by.reason);
  try {
    isReplacingToken = change.replacesToken === true;
    let answer = await submit<{ next_cursor?: number; token?: string }>(change, headers);
    if (change.replacesToken && answer.token) token.set(answer.token);
    for (let step = 1; change.inSteps && answer.next_cursor !== undefined; step++) {
      // The keys are derived, so that a retry replays the finished steps.
      headers["Idempotency-Key"] = `${by.key}-${step}`;
      answer = await submit({ ...change, body: { ...change.body, cursor: answer.next_cursor } }, headers);
    }
    return answer;
  } finally {
    isReplacingToken = false;
    lastChange = performance.now();
    invalidated.emit();
  }
}

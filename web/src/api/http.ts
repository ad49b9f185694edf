import { noteServerDate } from "../lib/clock";
import { base64, type Params, queryString } from "../lib/encoding";
import { Emitter } from "../lib/store";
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
  method: "POST" | "PUT" | "PATCH";
  path: string;
  body: Record<string, unknown>;
  /** The version of the quota that the user saw. */
  version?: number;
}

/** Fires when everything on the screen has to be read again. */
export const invalidated = new Emitter();
let lastChange = -Infinity;

async function request<T>(path: string, init: RequestInit): Promise<T> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  const signal = init.signal ? AbortSignal.any([init.signal, timeout]) : timeout;
  const response = await fetch(apiUrl(path), { ...init, signal, cache: "no-store" }).catch(() => {
    throw new ApiError("The node does not answer.");
  });
  noteServerDate(response.headers.get("Date"));
  const body: unknown = await response.json().catch(() => undefined);
  if (response.ok && body !== undefined) return body as T;
  if (body && response.headers.get("Content-Type")?.startsWith("application/problem+json")) {
    const problem = body as Problem;
    throw new ApiError(problem.detail, problem);
  }
  throw new ApiError(`The answer could not be read (HTTP ${response.status}).`);
}

export const apiUrl = (path: string) => `/api/v1${path}`;

export const get = <T>(path: string, params: Params, signal: AbortSignal) =>
  request<T>(path + queryString(params), { signal });

/** Reads from the node's own replica, except right after a change of ours, which must show. */
export function read<T>(path: string, params: Params, signal: AbortSignal): Promise<T> {
  const mayLag = performance.now() - lastChange > MAX_LAG_MS;
  return get(path, { ...params, max_lag_ms: mayLag ? MAX_LAG_MS : undefined }, signal);
}

function withBody(change: Change, headers: Record<string, string>): RequestInit {
  const condition: Record<string, string> = change.version === undefined ? {} : { "If-Match": `"${change.version}"` };
  return {
    method: change.method,
    body: JSON.stringify(change.body),
    headers: { "Content-Type": "application/json", ...condition, ...headers },
  };
}

/** A POST that changes nothing. */
export const ask = <T>(path: string, body: Change["body"], signal: AbortSignal) =>
  request<T>(path, { ...withBody({ method: "POST", path, body }, {}), signal });

export const dryRun = <T>(change: Change, signal: AbortSignal) =>
  request<T>(change.path, { ...withBody({ ...change, body: { ...change.body, validate_only: true } }, {}), signal });

export async function send(change: Change, by: { key: string; actor: string; reason: string }): Promise<void> {
  const headers: Record<string, string> = { "Idempotency-Key": by.key, "Quorate-Actor-Bin": base64(by.actor) };
  if (by.reason) headers["Quorate-Reason-Bin"] = base64(by.reason);
  try {
    await request(change.path, withBody(change, headers));
  } finally {
    lastChange = performance.now();
    invalidated.emit();
  }
}

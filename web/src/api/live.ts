import { hasAuth, home, identity, may } from "../auth/rights";
import { queryString } from "../lib/encoding";
import { Emitter, Store } from "../lib/store";
import { apiUrl, invalidated } from "./http";
import { rightsInDoubt, token } from "./token";
import type { LiveData, LiveMessage } from "./types";

/** The node sends a bookmark after 5 seconds of silence. */
const DEAD_AFTER_MS = 15_000;
const PROBE_TIMEOUT_MS = 3000;
const MAX_RETRY_DELAY_MS = 4000;
/** A browser's WebSocket has no backpressure, so beyond this rate the page relies on polling for a while. */
const MAX_MESSAGES_PER_SECOND = 5000;
const POLLING_MS = 60_000;
const MAX_CACHED_USAGES = 20_000;
/** The reasons with which the node closes a socket that it would not open again. */
const REFUSALS = ["UNAUTHENTICATED", "PERMISSION_DENIED", "UNKNOWN_SCOPE"];

export interface LiveFilter {
  scope: string;
  resource?: string;
}

export const connection = new Store<"connecting" | "live" | "polling" | "disconnected">("connecting");
export const messages = new Emitter<LiveMessage>();
/** The newest counters by quota id. */
export const usages = new Map<string, LiveData & { revision: number }>();

let filter: LiveFilter | undefined;
let socket: WebSocket | undefined;
let timer: number | undefined;
let failures = 0;
let pollingUntil = 0;

/** Points the one socket at a subtree. Without a filter it only shows whether the node is there. */
export function follow(next: LiveFilter | undefined): void {
  filter = next;
  pollingUntil = 0;
  // Leaving one page and entering the next makes one connection.
  connectIn(0);
}

identity.subscribe(() => {
  usages.clear();
  failures = 0;
  if (!identity.value) connection.set("connecting");
  connectIn(0);
});

token.subscribe(() => connectIn(0));

function disconnect(): void {
  const old = socket;
  socket = undefined;
  // Closing during the handshake makes the browser log an error.
  if (old?.readyState === WebSocket.CONNECTING) old.onopen = () => old.close();
  else old?.close();
  clearTimeout(timer);
}

function connectIn(delayMs: number): void {
  disconnect();
  timer = window.setTimeout(connect, delayMs);
}

/** The page polls until it follows another subtree, or the permissions change. */
function refused(): void {
  disconnect();
  connection.set("polling");
  rightsInDoubt.emit();
}

function lost(): void {
  void diagnose();
  // A browser does not tell why a handshake failed.
  if (hasAuth()) rightsInDoubt.emit();
  // The node may come back with a restored ledger, whose revisions are lower.
  usages.clear();
  connectIn(Math.min(250 * 2 ** failures++, MAX_RETRY_DELAY_MS) * (0.5 + Math.random() / 2));
}

/** A proxy may pass requests and refuse sockets. Then the page is not disconnected: it polls. */
async function diagnose(): Promise<void> {
  const answers = await fetch("/health", { cache: "no-store", signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).then(
    ({ ok }) => ok,
    () => false,
  );
  if (failures > 0) connection.set(answers ? "polling" : "disconnected");
}

function expectMessage(): void {
  clearTimeout(timer);
  timer = window.setTimeout(lost, DEAD_AFTER_MS);
}

/** A WebSocket cannot have headers, so the token goes as a subprotocol. The node picks the other one. */
const subprotocols = () => (token.value ? ["quorate", `bearer.${token.value}`] : []);

function connect(): void {
  if (!identity.value) return;
  const scope = filter?.scope || home("view");
  if (!may("view", scope)) return connection.set("polling");
  const polling = performance.now() < pollingUntil;
  const types =
    filter && !polling
      ? ["usage_updated", "quota_exceeded", "quota_changed", "queue_changed", "bookmark"]
      : ["bookmark"];
  const url = apiUrl("/quotas/live") + queryString({ ...filter, scope, types, coalesce_ms: 500 });
  const current = new WebSocket(location.origin.replace(/^http/, "ws") + url, subprotocols());
  let second = -1;
  let received = 0;

  socket = current;
  expectMessage();
  current.onclose = ({ reason }) => {
    if (socket !== current) return;
    if (REFUSALS.includes(reason)) refused();
    else lost();
  };
  current.onmessage = ({ data }: MessageEvent<string>) => {
    if (socket !== current) return;
    const time = performance.now();
    if (second < 0) {
      // Reading the present state is cheaper than resuming at a cursor and replaying the gap.
      if (failures > 0) invalidated.emit();
      failures = 0;
      connection.set(polling ? "polling" : "live");
    }
    if (Math.floor(time / 1000) !== second) {
      second = Math.floor(time / 1000);
      received = 0;
      expectMessage();
    }
    deliver(JSON.parse(data) as LiveMessage);
    if (++received > MAX_MESSAGES_PER_SECOND) pollingUntil = time + POLLING_MS;
    if (polling !== time < pollingUntil) connectIn(0);
  };
}

function deliver(message: LiveMessage): void {
  if (message.type === "usage_updated" && message.data?.id) {
    if (usages.size >= MAX_CACHED_USAGES) usages.clear();
    usages.set(message.data.id, { ...message.data, revision: message.revision });
  }
  messages.emit(message);
}

// The connections of a client, and which of them is asked next.
import { setMaxListeners } from "node:events";
import { Metadata } from "@grpc/grpc-js";
import { Connection } from "./connection.js";
import { FaultError } from "./errors.js";
import { type ClientOptions, positiveInteger } from "./options.js";
import { authorizationOf } from "./token.js";

export class Nodes {
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly tokenMayChange: boolean;
  /** The open watches that follow holds. */
  holdWatches = 0;
  readonly #connections: Connection[];
  readonly #closed = new AbortController();
  #index = 0;

  constructor(options: ClientOptions) {
    const { endpoints, tls, token, coalesce = true } = options;
    this.timeoutMs = positiveInteger("timeoutMs", options.timeoutMs ?? 10_000);
    this.attemptTimeoutMs = positiveInteger("attemptTimeoutMs", options.attemptTimeoutMs ?? 3000);
    if (endpoints.length === 0) throw new TypeError("endpoints is empty");
    const authorization = authorizationOf(options);
    this.tokenMayChange = typeof token === "function" || options.tokenFile !== undefined;
    const hasToken = token !== undefined || options.tokenFile !== undefined;
    const secure = tls !== undefined || endpoints.some((endpoint, index) => needsTls(endpoint, index, hasToken));
    const channelTls = secure ? (tls ?? {}) : undefined;
    this.#connections = endpoints
      .map(addressOf)
      .map((address) => new Connection(address, channelTls, () => metadataOf(options, authorization()), coalesce));
    // Every hold and watch listens.
    setMaxListeners(0, this.closed);
  }

  get closed(): AbortSignal {
    return this.#closed.signal;
  }

  get current(): Connection {
    return this.#connections[this.#index] as Connection;
  }

  /** Concurrent calls that fail at one node move on by one node together. */
  failOver(from: Connection): void {
    if (from === this.current) this.#index = (this.#index + 1) % this.#connections.length;
  }

  close(): void {
    if (this.closed.aborted) return;
    this.#closed.abort(new FaultError("CLIENT_CLOSED", "the client is closed"));
    for (const connection of this.#connections) connection.close();
  }
}

/** A token leaves this machine in plaintext only to an endpoint that begins with `http://`. */
function needsTls(endpoint: string, index: number, hasToken: boolean): boolean {
  const scheme = /^\s*(https?):\/\//i.exec(endpoint)?.[1];
  if (scheme) return scheme.toLowerCase() === "https";
  return hasToken && !/^(localhost|127(\.\d+){3}|\[::1\]):/i.test(addressOf(endpoint, index));
}

function addressOf(endpoint: string, index: number): string {
  const [, address, port] = /^(?:https?:\/\/)?((?:[\w.-]+|\[[\da-f:.]+\]):(\d+))\/?$/i.exec(endpoint.trim()) ?? [];
  if (address && Number(port) > 0 && Number(port) < 65_536) return address;
  // Not quoted: a URL can contain a secret.
  throw new TypeError(`endpoints[${index}] must be HOST:PORT, optionally after http:// or https://`);
}

function metadataOf({ actor, reason }: ClientOptions, authorization?: string): Metadata {
  const metadata = new Metadata();
  if (authorization) metadata.set("authorization", authorization);
  if (actor) metadata.set("quorate-actor-bin", Buffer.from(actor));
  if (reason) metadata.set("quorate-reason-bin", Buffer.from(reason));
  return metadata;
}

// Request ids: UUIDv7, with the cluster's time once this machine's clock has proved wrong.
import { randomUUID } from "node:crypto";
import { RejectionError } from "./errors.js";
import type { GetTimeResponse } from "./gen/quorate/v1/cluster_pb.js";

const FRESH_MS = 60_000;

export class RequestIds {
  #cluster?: { time: GetTimeResponse; receivedAt: number };

  get synchronized(): boolean {
    return this.#cluster !== undefined && performance.now() - this.#cluster.receivedAt < FRESH_MS;
  }

  synchronize(time: GetTimeResponse): void {
    this.#cluster = { time, receivedAt: performance.now() };
  }

  next(): string {
    const time = Math.floor(this.#nowMs()).toString(16).padStart(12, "0");
    return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
  }

  #nowMs(): number {
    if (!this.#cluster || !this.synchronized) return Date.now();
    const { time, receivedAt } = this.#cluster;
    return Math.max(Number(time.requestTimeMs), Number(time.timeOfDayMs) + performance.now() - receivedAt);
  }
}

/** The id of a batch's command, derived as in the Rust client: the position is added to the last 62 bits. */
export function numberedId(base: string, position: number): string {
  if (!/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(base)) throw new TypeError("requestId must be a UUIDv7");
  const mask = (1n << 62n) - 1n;
  const low = BigInt(`0x${base.slice(19).replace("-", "")}`);
  const digits = ((low & ~mask) | ((low + BigInt(position)) & mask)).toString(16).padStart(16, "0");
  return `${base.slice(0, 19)}${digits.slice(0, 4)}-${digits.slice(4)}`;
}

/** After an attempt that may have taken effect, such a refusal is an unknown outcome instead. */
export function refusesTimestamp(error: unknown): boolean {
  const reason = error instanceof RejectionError ? error.rejection?.reason : undefined;
  return reason?.case === "requestIdExpired" || (reason?.case === "malformed" && reason.value.field === "request_id");
}

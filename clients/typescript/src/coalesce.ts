// Request coalescing: attempts of one turn of the event loop share a `Multiplex` call. Knows nothing of retries.
import { create, type DescMethod, fromBinary, toBinary } from "@bufbuild/protobuf";
import { type ClientReadableStream, Metadata, status as Code, type StatusObject } from "@grpc/grpc-js";
import { Ledger, MultiplexRequestSchema, MultiplexResponseSchema } from "./gen/quorate/v1/ledger_pb.js";

const { reserve, commit, release, renew, resize, reportLease, consume } = Ledger.method;
const METHODS = new Set<DescMethod>([reserve, commit, release, renew, resize, reportLease, consume]);
// So many concurrent attempts are sent alone, and at once.
const DIRECT_CALLS = 4;
const MAX_CALLS = 256;
const MAX_REQUEST_BYTES = 4 << 10;
// From a node with a small message limit, or a proxy with a list of methods.
const REFUSALS = [Code.UNIMPLEMENTED, Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED];
const SUSPENSION_MS = 60_000;

type Answer = Uint8Array | StatusObject;
type Send<Result> = (method: DescMethod, request: Uint8Array, metadata: Metadata, timeoutMs: number) => Result;

interface Call {
  method: DescMethod;
  request: Uint8Array;
  deadline: number;
  settle: (answer: Answer | Promise<Answer>) => void;
}

function statusOf(code: Code, message: string, details: Uint8Array = new Uint8Array()): StatusObject {
  const metadata = new Metadata();
  metadata.set("grpc-status-details-bin", Buffer.from(details));
  return { code, details: message, metadata };
}

const expired = () => statusOf(Code.DEADLINE_EXCEEDED, "Deadline exceeded");

export class Coalescer {
  // By metadata, since a token function may give each call another token.
  readonly #open = new Map<string, { metadata: Metadata; calls: Call[] }>();
  #inFlight = 0;
  #suspendedUntil = 0;
  #isClosed = false;

  constructor(
    private readonly unary: Send<Promise<Answer>>,
    private readonly stream: Send<ClientReadableStream<Uint8Array>>,
  ) {}

  /** Makes one attempt, which ends as it would alone. */
  async send(method: DescMethod, request: Uint8Array, metadata: Metadata, timeoutMs: number): Promise<Answer> {
    const now = performance.now();
    if (!METHODS.has(method) || request.length > MAX_REQUEST_BYTES || now < this.#suspendedUntil)
      return this.unary(method, request, metadata, timeoutMs);
    let timer: NodeJS.Timeout | undefined;
    try {
      if (++this.#inFlight <= DIRECT_CALLS) return await this.unary(method, request, metadata, timeoutMs);
      return await new Promise<Answer>((settle) => {
        const call = { method, request, deadline: now + timeoutMs, settle };
        timer = setTimeout(() => {
          // A timer may fire early, and the call must not be sent afterwards.
          call.deadline = 0;
          settle(expired());
        }, Math.ceil(timeoutMs));
        if (this.#open.size === 0) setImmediate(() => this.#flush());
        const key = Object.entries(metadata.getMap()).join("\n");
        const group = this.#open.get(key) ?? { metadata, calls: [] };
        this.#open.set(key, group);
        if (group.calls.push(call) === MAX_CALLS) this.#flush();
      });
    } finally {
      clearTimeout(timer);
      this.#inFlight--;
    }
  }

  /** Sends the gathered calls, which would be in flight by now without coalescing. */
  close(): void {
    this.#flush();
    this.#isClosed = true;
  }

  #flush(): void {
    const now = performance.now();
    for (const { metadata, calls } of this.#open.values()) {
      const live = calls.filter((call) => call.deadline > now);
      if (live.length > 1) this.#sendTogether(live, metadata, now);
      else for (const call of live) this.#sendAlone(call, metadata);
    }
    this.#open.clear();
  }

  #sendAlone({ method, request, deadline, settle }: Call, metadata: Metadata): void {
    const timeoutMs = deadline - performance.now();
    if (this.#isClosed) settle(statusOf(Code.UNAVAILABLE, "the client is closed"));
    else settle(timeoutMs > 0 ? this.unary(method, request, metadata, timeoutMs) : expired());
  }

  #sendTogether(group: Call[], metadata: Metadata, now: number): void {
    const waiting = new Map(group.entries());
    const calls = group.map(({ method, request, deadline }, tag) => ({
      tag,
      method: method.name,
      request,
      timeoutMs: Math.ceil(deadline - now),
    }));
    const request = toBinary(MultiplexRequestSchema, create(MultiplexRequestSchema, { calls }));
    const stream = this.stream(
      Ledger.method.multiplex,
      request,
      metadata,
      Math.max(...calls.map((it) => it.timeoutMs)),
    );
    const settleRest = (settle: (call: Call) => void) => {
      waiting.forEach(settle);
      waiting.clear();
    };
    const fail = (code: Code, message: string) => settleRest((call) => call.settle(statusOf(code, message)));
    let hasStarted = false;
    stream.on("data", (bytes: Uint8Array) => {
      hasStarted = true;
      try {
        for (const { tag, code, response, message, details } of fromBinary(MultiplexResponseSchema, bytes).results) {
          waiting.get(tag)?.settle(code ? statusOf(code, message, details) : response);
          waiting.delete(tag);
        }
      } catch (cause) {
        fail(Code.INTERNAL, String(cause));
      }
    });
    stream.on("error", (status: StatusObject) => {
      if (!REFUSALS.includes(status.code)) return settleRest((call) => call.settle(status));
      // The outcome of the other calls is unknown.
      if (hasStarted) return fail(Code.UNAVAILABLE, status.details);
      this.#suspendedUntil = performance.now() + SUSPENSION_MS;
      settleRest((call) => this.#sendAlone(call, metadata));
    });
    stream.on("end", () => fail(Code.UNAVAILABLE, "the stream ended without an answer"));
  }
}

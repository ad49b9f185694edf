// A watch that resumes on another node, after the last revision that it delivered.
import { setTimeout as sleep } from "node:timers/promises";
import { toBinary } from "@bufbuild/protobuf";
import type { ServiceError } from "@grpc/grpc-js";
import type { Connection } from "./connection.js";
import { FaultError } from "./errors.js";
import { classify, Failure } from "./failure.js";
import {
  Events,
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from "./gen/quorate/v1/events_pb.js";
import type { Nodes } from "./nodes.js";
import { Backoff } from "./retry.js";

export async function* watch(
  nodes: Nodes,
  request: WatchRequest,
  signal?: AbortSignal,
): AsyncGenerator<WatchResponse, void> {
  const signals = signal ? [signal, nodes.closed] : [nodes.closed];
  let outage: { deadline: number; backoff: Backoff } | undefined;
  for (;;) {
    signals.forEach((each) => each.throwIfAborted());
    const node = nodes.current;
    let wasAccepted = false;
    for await (const result of subscribe(node, request, signals)) {
      signals.forEach((each) => each.throwIfAborted());
      if (result instanceof Failure) {
        // A stream ends with its token. If the current token is no better, the next stream throws.
        if (wasAccepted && nodes.tokenMayChange && result.error.reason === "UNAUTHENTICATED") break;
        outage ??= { deadline: performance.now() + nodes.timeoutMs, backoff: new Backoff() };
        if (!result.retryable) throw result.error;
        nodes.failOver(node);
        if (performance.now() >= outage.deadline) throw result.error;
        await sleep(outage.backoff.pauseMs(result));
        break;
      }
      outage = undefined;
      wasAccepted = true;
      // An incomplete snapshot has to start over.
      if (result.item.case !== "snapshot") {
        request.start = { case: "fromRevision", value: result.revision + 1n };
        request.epochId = result.epochId;
      }
      yield result;
    }
  }
}

/** Yields the messages of one node, and then the failure that ended them. */
async function* subscribe(node: Connection, request: WatchRequest, signals: AbortSignal[]) {
  const stream = node.stream(Events.method.watch, toBinary(WatchRequestSchema, request));
  if (stream instanceof Failure) {
    yield stream;
    return;
  }
  const lost = (why: string) => new Failure("ambiguous", new FaultError("UNAVAILABLE", `${node.address}: ${why}`));
  const silenceMs = 2 * (request.bookmarkIntervalMs || 5000) + 1000;
  let failure: Failure | undefined;
  const cancel = () => stream.cancel();
  const onSilence = () => {
    failure ??= lost(`silent for ${silenceMs} ms`);
    cancel();
  };
  // Leaving the loop emits errors too, one of them without a status.
  stream.on("error", (error: ServiceError | Error) => {
    if ("metadata" in error) failure ??= classify(node.address, error);
  });
  signals.forEach((signal) => signal.addEventListener("abort", cancel));
  let timer = setTimeout(onSilence, silenceMs);
  try {
    for await (const bytes of stream as AsyncIterable<Uint8Array>) {
      // A slow consumer is not a silent node.
      clearTimeout(timer);
      yield node.decode(WatchResponseSchema, bytes);
      timer = setTimeout(onSilence, silenceMs);
    }
  } catch (error) {
    if (!failure) throw error;
  } finally {
    clearTimeout(timer);
    signals.forEach((signal) => signal.removeEventListener("abort", cancel));
    cancel();
  }
  yield failure ?? lost("the watch ended");
}

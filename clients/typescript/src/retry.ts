// Sends the same bytes to one node after another, until one answers or the deadline passes.
import { setTimeout as sleep } from "node:timers/promises";
import { type DescMethod, getOption, type Message } from "@bufbuild/protobuf";
import { FaultError, UnknownOutcomeError } from "./errors.js";
import { Failure } from "./failure.js";
import { long_running } from "./gen/quorate/v1/options_pb.js";
import type { Nodes } from "./nodes.js";

/** A read changes nothing, a command has an id that makes repeats safe, and anything else is sent at most once. */
export type Repeat = "read" | "command" | "once";

/** Exponential backoff with jitter. It grows faster under overload, since each attempt adds to the load. */
export class Backoff {
  #nextMs = 20;

  pauseMs(failure: Failure): number {
    const pauseMs = Math.max(this.#nextMs, failure.retryAfterMs);
    this.#nextMs = failure.error.reason === "OVERLOADED" ? Math.min(pauseMs * 3, 2000) : Math.min(pauseMs * 2, 500);
    return pauseMs * (0.5 + Math.random() / 2);
  }
}

export async function send(
  nodes: Nodes,
  method: DescMethod,
  request: Uint8Array,
  repeat: Repeat,
  requestId?: string,
): Promise<Message> {
  const deadline = performance.now() + nodes.timeoutMs;
  const remainingMs = () => Math.max(0, deadline - performance.now());
  const attemptMs = repeat === "once" || getOption(method, long_running) ? Infinity : nodes.attemptTimeoutMs;
  const limitMs = () => Math.min(remainingMs(), attemptMs);
  const backoff = new Backoff();
  let maybeApplied = false;
  let reported: Failure | undefined;
  const giveUp = (error: Failure["error"]) =>
    maybeApplied ? new UnknownOutcomeError(error.reason, error.message, requestId) : error;

  while (!nodes.closed.aborted) {
    const node = nodes.current;
    const unreachable = await node.connect(Math.min(remainingMs(), nodes.attemptTimeoutMs));
    if (nodes.closed.aborted) break;
    const result = unreachable ?? (await node.unary(method, request, limitMs()));
    if (!(result instanceof Failure)) return result;
    if (result.kind === "final") throw result.error;
    maybeApplied ||= repeat !== "read" && (result.kind === "ambiguous" || result.kind === "unreadable");
    if (!result.retryable) throw giveUp(result.error);
    nodes.failOver(node);
    if (maybeApplied && repeat === "once") throw giveUp(result.error);
    if (!reported || specificity(result) >= specificity(reported)) reported = result;
    const pauseMs = backoff.pauseMs(result);
    // An attempt without time to finish would turn a known outcome into an unknown one.
    if (remainingMs() < pauseMs + Math.min(pauseMs, nodes.timeoutMs / 4)) throw giveUp(reported.error);
    await sleep(pauseMs);
  }
  throw giveUp(nodes.closed.reason as FaultError);
}

/** A node that is down must not hide what the others said. */
function specificity({ kind, error }: Failure): number {
  if (kind !== "unreachable") return 2;
  return error.reason === "TLS_FAILED" ? 1 : 0;
}

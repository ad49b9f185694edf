// Classifies one failed attempt. Knows nothing of retries.
import { type DescMessage, fromBinary } from "@bufbuild/protobuf";
import { anyUnpack, durationMs } from "@bufbuild/protobuf/wkt";
import { status as Code, type StatusObject } from "@grpc/grpc-js";
import { FaultError, RejectionError } from "./errors.js";
import { ErrorInfoSchema, RetryInfoSchema, StatusSchema } from "./gen/google/rpc/status_pb.js";
import { RejectionSchema } from "./gen/quorate/v1/rejection_pb.js";

const DOMAIN = "quorate";
const AMBIGUOUS_CODES = [
  Code.UNAVAILABLE,
  Code.DEADLINE_EXCEEDED,
  Code.CANCELLED,
  Code.UNKNOWN,
  Code.INTERNAL,
  Code.DATA_LOSS,
];
const UNRECORDED_CODES = [Code.INVALID_ARGUMENT, Code.UNAUTHENTICATED, Code.PERMISSION_DENIED];
const UNRECORDED_REASONS = ["REQUEST_ID_EXPIRED", "UPGRADE_REQUIRED", "KEY_TABLE_FULL", "KEY_REUSED"];

type Kind =
  | "unreachable" // Nothing was sent.
  | "untried" // The node says that it did not try.
  | "ambiguous" // It may have taken effect; another attempt can tell.
  | "unreadable" // It may have taken effect; another attempt would end the same way.
  | "refused" // Not recorded, so it says nothing of earlier attempts.
  | "final"; // The outcome of every attempt.

export class Failure {
  constructor(
    readonly kind: Kind,
    readonly error: FaultError | RejectionError,
    readonly retryAfterMs = 0,
  ) {}

  get retryable(): boolean {
    return this.kind === "unreachable" || this.kind === "untried" || this.kind === "ambiguous";
  }
}

export function classify(address: string, status: StatusObject): Failure {
  const fault = (reason: string) => new FaultError(reason, `${address}: ${Code[status.code]}: ${status.details}`);
  const info = detail(status, ErrorInfoSchema);
  const reason = info?.domain === DOMAIN ? info.reason : undefined;
  if (reason === "OVERLOADED" || reason === "NOT_TRIED") {
    const delay = detail(status, RetryInfoSchema)?.retryDelay;
    return new Failure("untried", fault(reason === "OVERLOADED" ? reason : "UNAVAILABLE"), delay && durationMs(delay));
  }
  if (reason === "PANICKED") return new Failure("refused", fault(reason));
  if (AMBIGUOUS_CODES.includes(status.code)) return new Failure("ambiguous", fault("UNAVAILABLE"));
  if (status.code === Code.UNIMPLEMENTED) return new Failure("refused", fault("UNIMPLEMENTED"));
  if (!info || !reason) return new Failure("unreadable", fault("BAD_RESPONSE"));
  if (reason === "DISK_NEARLY_FULL") return new Failure("refused", fault(reason));
  const rejection = detail(status, RejectionSchema);
  const recorded = rejection && !UNRECORDED_CODES.includes(status.code) && !UNRECORDED_REASONS.includes(reason);
  return new Failure(
    recorded ? "final" : "refused",
    new RejectionError(reason, status.details, rejection, info.metadata),
  );
}

function detail<Schema extends DescMessage>(status: StatusObject, schema: Schema) {
  const [bytes] = status.metadata.get("grpc-status-details-bin");
  if (!(bytes instanceof Uint8Array)) return undefined;
  try {
    return fromBinary(StatusSchema, bytes)
      .details.map((any) => anyUnpack(any, schema))
      .find(Boolean);
  } catch {
    // The code and the message are still reported, and a command's outcome counts as unknown.
    return undefined;
  }
}

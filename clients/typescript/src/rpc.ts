// Turns the generated service descriptors into methods, and gives each command its request id.
import {
  clone,
  create,
  type DescMessage,
  type DescMethod,
  type DescService,
  isMessage,
  type Message,
  type MessageInitShape,
  type MessageShape,
  toBinary,
  toJson,
} from "@bufbuild/protobuf";
import { reflect } from "@bufbuild/protobuf/reflect";
import { FaultError } from "./errors.js";
import { Cluster, type GetTimeResponse } from "./gen/quorate/v1/cluster_pb.js";
import { BatchRequestSchema } from "./gen/quorate/v1/command_pb.js";
import { ReconcileRequestSchema } from "./gen/quorate/v1/reconcile_pb.js";
import type { Nodes } from "./nodes.js";
import { numberedId, refusesTimestamp, RequestIds } from "./request-id.js";
import { send } from "./retry.js";
import { newestField, OLDEST, type Requirement, upgradeRequired } from "./version.js";

/** The unary methods of a service. */
export type Methods<Service extends DescService> = {
  [Name in keyof Service["method"] as Service["method"][Name]["methodKind"] extends "unary" ? Name : never]: (
    request: MessageInitShape<Service["method"][Name]["input"]>,
  ) => Promise<MessageShape<Service["method"][Name]["output"]>>;
};

type Request = Message & { requestId?: string; validateOnly?: boolean };

const READ = /^(Get|List|Check|Export|Status$)/;

export function bind<Service extends DescService>(
  service: Service,
  call: (method: DescMethod, request: Message) => Promise<Message>,
): Methods<Service> {
  const entries = service.methods
    .filter((method) => method.methodKind === "unary")
    .map((method) => [method.localName, async (init: Message) => call(method, validated(method.input, init))]);
  return Object.fromEntries(entries) as Methods<Service>;
}

/** `create` drops an unknown key such as `per_million`, which would change the request's meaning. */
function refuseProtoNames(schema: DescMessage, init: unknown): void {
  if (typeof init !== "object" || init === null) return;
  refuseMinimum(schema, init);
  const given = init as Record<string, { case?: string; value?: unknown } | undefined>;
  for (const { name, localName, oneof, message } of schema.fields) {
    if (given[name] !== undefined && given[localName] === undefined)
      throw new TypeError(`${schema.name}.${name} is spelled ${localName}`);
    const chosen = oneof && given[oneof.localName];
    const value = chosen?.case === localName ? chosen.value : given[localName];
    if (message) for (const item of [value].flat()) refuseProtoNames(message, item);
  }
}

/** `create` would drop it, and the spend would be denied although its minimum fits. */
function refuseMinimum(schema: DescMessage, init: object): void {
  if (schema.typeName !== "quorate.v1.ConsumeRequest") return;
  const { lines = [] } = init as { lines?: { minimum?: unknown }[] };
  if (lines.some(({ minimum }) => minimum))
    throw new TypeError("a line of a spend has no minimum: that needs a reservation with Mode.OVERDRAFT");
}

/** Returns a copy, so that the caller's message never gets an id. */
export function validated<Schema extends DescMessage>(schema: Schema, init: MessageInitShape<Schema>) {
  try {
    refuseProtoNames(schema, init);
    const message = create(schema, init);
    // Unlike the binary encoder this checks types, so a floating-point amount is refused.
    toJson(schema, message);
    return clone(schema, message);
  } catch (cause) {
    throw new TypeError(cause instanceof Error ? cause.message : `invalid ${schema.name}`, { cause });
  }
}

export class Caller {
  readonly #ids = new RequestIds();
  /** The highest that a node has reported, or 0. */
  #clusterVersion = 0;
  #asking?: Promise<void>;

  constructor(private readonly nodes: Nodes) {}

  async call(method: DescMethod, request: Request): Promise<Message> {
    const onlyLists = isMessage(request, ReconcileRequestSchema) && !request.apply;
    const read = READ.test(method.name) || onlyLists || request.validateOnly;
    // An older cluster still answers reads, and must be reachable for its upgrade.
    const oldest = read || method.parent === Cluster ? 0 : OLDEST;
    const needed = newestField(reflect(method.input, request), { version: oldest, name: "this client" });
    if (needed.version > this.#clusterVersion) await this.#requireVersion(needed);
    if (read || request.requestId === undefined) {
      return send(this.nodes, method, toBinary(method.input, request), read ? "read" : "once");
    }
    const sendAs = (id: string, requestId = id) =>
      send(this.nodes, method, toBinary(method.input, { ...request, requestId } as Request), "command", id);

    if (isMessage(request, BatchRequestSchema) && !request.atomic) {
      const base = request.requestId || (await this.newRequestId());
      request.commands.forEach(({ command: { value } }, position) => {
        if (value && "requestId" in value) value.requestId ||= numberedId(base, position);
      });
      return sendAs(base, "");
    }
    // The caller's id may have been sent before, and so is never replaced.
    if (request.requestId) return sendAs(request.requestId);
    try {
      return await sendAs(this.#ids.next());
    } catch (error) {
      if (!refusesTimestamp(error)) throw error;
      await this.#synchronize();
      return sendAs(this.#ids.next());
    }
  }

  async newRequestId(): Promise<string> {
    if (!this.#ids.synchronized) await this.#synchronize();
    return this.#ids.next();
  }

  async #requireVersion(needed: Requirement): Promise<void> {
    try {
      // Concurrent calls share one question.
      await (this.#asking ??= this.#synchronize().finally(() => (this.#asking = undefined)));
    } catch (error) {
      if (!(error instanceof FaultError && error.reason === "UNIMPLEMENTED")) throw error;
    }
    if (this.#clusterVersion < needed.version) throw upgradeRequired(needed, this.#clusterVersion);
  }

  async #synchronize(): Promise<void> {
    const time = (await send(this.nodes, Cluster.method.getTime, new Uint8Array(), "read")) as GetTimeResponse;
    this.#ids.synchronize(time);
    this.#clusterVersion = Math.max(this.#clusterVersion, time.clusterVersion);
  }
}

// The gRPC channel to one node, and single attempts on it.
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import { type DescMessage, type DescMethod, fromBinary } from "@bufbuild/protobuf";
import * as grpc from "@grpc/grpc-js";
import { Coalescer } from "./coalesce.js";
import { FaultError } from "./errors.js";
import { classify, Failure } from "./failure.js";
import type { ClientOptions } from "./options.js";

const CHANNEL_OPTIONS: grpc.ChannelOptions = {
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.service_config_disable_resolution": 1,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 500,
  "grpc.dns_min_time_between_resolutions_ms": 1000,
  // A long-running read has no attempt timeout, so only keepalive moves it from a hung node.
  "grpc.keepalive_time_ms": 2000,
  "grpc.keepalive_timeout_ms": 5000,
  // A single event can exceed the default of 4 MiB.
  "grpc.max_receive_message_length": 256 << 20,
};

// grpc-js reports a failed handshake only as text.
const TLS_FAILURE = /certificate|SSL routines/;

const toBuffer = (bytes: Uint8Array) => Buffer.from(bytes);
const pathOf = (method: DescMethod) => `/${method.parent.typeName}/${method.name}`;

const pem = (contents?: string | Uint8Array) => (contents === undefined ? null : Buffer.from(contents));

function clientOf(address: string, tls: ClientOptions["tls"]): grpc.Client {
  const target = `dns:${address}`;
  if (!tls) return new grpc.Client(target, grpc.credentials.createInsecure(), CHANNEL_OPTIONS);
  const host = address.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  const credentials = grpc.credentials.createSsl(pem(tls.ca), pem(tls.key), pem(tls.cert), {
    checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
  });
  // grpc-js always sends a server name, and Node.js refuses an IP address as one. The certificate must still name `host`.
  const serverName = isIP(host) ? { "grpc.ssl_target_name_override": "quorate.invalid" } : {};
  return new grpc.Client(target, credentials, { ...CHANNEL_OPTIONS, ...serverName });
}

export class Connection {
  readonly #client: grpc.Client;
  readonly #coalescer?: Coalescer;

  constructor(
    readonly address: string,
    tls: ClientOptions["tls"],
    private readonly metadata: () => grpc.Metadata,
    coalesce: boolean,
  ) {
    this.#client = clientOf(address, tls);
    if (!coalesce) return;
    this.#coalescer = new Coalescer(
      (method, ...rest) => this.#send(pathOf(method), ...rest),
      (method, request, metadata, timeoutMs) => this.#open(method, request, metadata, Date.now() + timeoutMs),
    );
  }

  /** Connecting apart from sending tells "never sent" from "may have arrived". */
  async connect(timeoutMs: number): Promise<Failure | undefined> {
    const ready = () => this.#client.getChannel().getConnectivityState(false) === grpc.connectivityState.READY;
    if (ready()) return undefined;
    // Unlike waitForReady, a call fails fast and says why. Its answer does not matter.
    const probe = await this.#send("/grpc.health.v1.Health/Check", new Uint8Array(), new grpc.Metadata(), timeoutMs);
    if (probe instanceof Uint8Array || (ready() && probe.code !== grpc.status.DEADLINE_EXCEEDED)) return undefined;
    const reason = TLS_FAILURE.test(probe.details) ? "TLS_FAILED" : "UNAVAILABLE";
    return new Failure("unreachable", new FaultError(reason, `${this.address}: ${probe.details}`));
  }

  async unary(method: DescMethod, request: Uint8Array, timeoutMs: number) {
    const metadata = this.#credentials();
    if (metadata instanceof Failure) return metadata;
    const response = await (this.#coalescer?.send(method, request, metadata, timeoutMs) ??
      this.#send(pathOf(method), request, metadata, timeoutMs));
    return response instanceof Uint8Array ? this.decode(method.output, response) : classify(this.address, response);
  }

  stream(method: DescMethod, request: Uint8Array): grpc.ClientReadableStream<Uint8Array> | Failure {
    const metadata = this.#credentials();
    if (metadata instanceof Failure) return metadata;
    return this.#open(method, request, metadata, Infinity);
  }

  decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array) {
    try {
      return fromBinary(schema, bytes);
    } catch (cause) {
      return new Failure("unreadable", new FaultError("BAD_RESPONSE", `${this.address}: ${String(cause)}`));
    }
  }

  close(): void {
    this.#coalescer?.close();
    this.#client.close();
  }

  // A token function that throws must not hide the unknown outcome of an earlier attempt.
  #credentials(): grpc.Metadata | Failure {
    try {
      return this.metadata();
    } catch (cause) {
      return new Failure("refused", new FaultError("TOKEN_FAILED", "the token function failed", { cause }));
    }
  }

  #open(method: DescMethod, request: Uint8Array, metadata: grpc.Metadata, deadline: number) {
    const options = { deadline };
    return this.#client.makeServerStreamRequest(pathOf(method), toBuffer, (bytes) => bytes, request, metadata, options);
  }

  #send(path: string, request: Uint8Array, metadata: grpc.Metadata, timeoutMs: number) {
    const options = { deadline: Date.now() + Math.ceil(timeoutMs) };
    return new Promise<Uint8Array | grpc.ServiceError>((resolve) => {
      this.#client.makeUnaryRequest(
        path,
        toBuffer,
        (bytes) => bytes,
        request,
        metadata,
        options,
        (error, bytes) => resolve(error ?? (bytes as Uint8Array)),
      );
    });
  }
}

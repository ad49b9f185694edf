// A gRPC server with scripted answers, for failures that real nodes do not produce on demand.
import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { Metadata, Server, ServerCredentials, status } from "@grpc/grpc-js";
import { Client } from "@quorate/client";
import { Auth } from "@quorate/client/v1/auth";
import { Automation } from "@quorate/client/v1/automation";
import { Cluster } from "@quorate/client/v1/cluster";
import { Events } from "@quorate/client/v1/events";
import { Ledger } from "@quorate/client/v1/ledger";
import { Query } from "@quorate/client/v1/query";
import { Quotas } from "@quorate/client/v1/quotas";

const field = (number, value) =>
  new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(Buffer.from(value)).finish();
const pair = (first, second) => Buffer.concat([field(1, first), field(2, second)]);

/** A status with the ErrorInfo of a node if it has a reason, and optionally with a Rejection. */
export function failure(code, reason, { rejection = false } = {}) {
  const details = [];
  if (reason) details.push(pair("type.googleapis.com/google.rpc.ErrorInfo", pair(reason, "quorate")));
  if (rejection) details.push(pair("type.googleapis.com/quorate.v1.Rejection", ""));
  const metadata = new Metadata();
  metadata.set("grpc-status-details-bin", Buffer.concat(details.map((any) => field(3, any))));
  return Object.assign(new Error(code), { code: status[code], metadata });
}

const DEFAULTS = { getTime: { clusterVersion: 16 }, multiplex: failure("UNIMPLEMENTED") };

/**
 * `script` maps a method to its answers, or to functions of the call that give them. The last one repeats.
 * With `keyPair` the node serves TLS. The other options are the client's.
 */
export async function fakeNode(t, script, { keyPair, host = "127.0.0.1", ...options } = {}) {
  const server = new Server();
  const requests = {};
  const services = [Auth, Automation, Cluster, Events, Ledger, Query, Quotas];
  for (const method of services.flatMap((service) => service.methods)) {
    const received = (requests[method.localName] = []);
    const handle = async (call, reply) => {
      const answers = script[method.localName] ?? [DEFAULTS[method.localName] ?? {}];
      const next = answers[Math.min(received.push(call.request), answers.length) - 1];
      const answer = await (typeof next === "function" ? next(call) : next);
      if (answer instanceof Error) return reply ? reply(answer) : call.emit("error", answer);
      reply?.(null, answer);
    };
    server.register(
      `/${method.parent.typeName}/${method.name}`,
      handle,
      (message) => Buffer.from(toBinary(method.output, create(method.output, message))),
      (bytes) => fromBinary(method.input, bytes),
      method.methodKind === "unary" ? "unary" : "serverStream",
    );
  }
  const credentials = keyPair ? ServerCredentials.createSsl(null, [keyPair]) : ServerCredentials.createInsecure();
  const port = await promisify(server.bindAsync).call(server, `${host}:0`, credentials);
  const client = new Client({ endpoints: [`${host}:${port}`], ...options });
  t.after(async () => {
    await client[Symbol.asyncDispose]().catch(() => {});
    server.forceShutdown();
  });
  return { client, requests, server };
}

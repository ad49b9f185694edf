import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { ReserveRequestSchema } from "@quorate/client/v1/command";
import { ReserveResponseSchema } from "@quorate/client/v1/ledger";
import { failure, fakeNode } from "./fake-node.js";

const ALONE = Array(7).fill(7n);

const granted = (tag) => ({
  tag,
  response: toBinary(ReserveResponseSchema, create(ReserveResponseSchema, { holdId: BigInt(100 + tag) })),
});

/** A burst has seven calls, of which three can share a stream. */
async function connected(t, multiplex, options) {
  const { client, requests } = await fakeNode(t, { reserve: [{ holdId: 7n }], multiplex: [multiplex] }, options);
  const reserve = async () => (await client.ledger.reserve({})).holdId;
  await reserve();
  return { client, requests, burst: () => Promise.all(ALONE.map(reserve)) };
}

const ENDS = { breaks: () => failure("UNAVAILABLE"), ends: (call) => void call.end(), hangs: () => undefined };
for (const [name, end] of Object.entries(ENDS)) {
  test(`when a shared stream ${name}, only a call without a result is repeated, under its id`, async (t) => {
    const answer = (call) => {
      call.write({ results: [2, 0].map(granted) });
      return end(call);
    };
    const { burst, requests } = await connected(t, answer, { attemptTimeoutMs: 2000 });
    assert.deepEqual(await burst(), [7n, 7n, 7n, 7n, 100n, 7n, 102n]);
    const { requestId } = fromBinary(ReserveRequestSchema, requests.multiplex[0].calls[1].request);
    assert.ok(requests.reserve.some((request) => request.requestId === requestId));
  });
}

test("a proxy that refuses to multiplex is asked once", async (t) => {
  const { burst, requests } = await connected(t, failure("UNIMPLEMENTED"));
  assert.deepEqual([await burst(), await burst(), requests.multiplex.length], [ALONE, ALONE, 1]);
});

test("calls are not resent alone by a client that was closed meanwhile", async (t) => {
  const { client, burst } = await connected(t, async () => {
    await client.close();
    return failure("UNIMPLEMENTED");
  });
  await assert.rejects(burst(), { reason: "CLIENT_CLOSED" });
});

test("calls go alone when told to, or under different tokens", async (t) => {
  let tokens = 0;
  for (const options of [{ coalesce: false }, { token: () => String(tokens++) }]) {
    const { burst, requests } = await connected(t, failure("UNIMPLEMENTED"), options);
    assert.deepEqual([await burst(), requests.multiplex], [ALONE, []]);
  }
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "@quorate/client";
import { failure, fakeNode } from "./fake-node.js";

const tokenOf = (call) => call.metadata.get("authorization")[0].replace("Bearer ", "");
const bookmark = (revision) => ({ revision, item: { case: "bookmark", value: {} } });

function fileWith(t, token) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-"));
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, "token"), token);
  return join(folder, "token");
}

test("each attempt has the last token of the file", async (t) => {
  const [tokenFile, seen] = [fileWith(t, "first\n"), []];
  const changes = [
    () => writeFileSync(tokenFile, ""),
    () => rmSync(tokenFile),
    () => writeFileSync(tokenFile, "second"),
  ];
  const answer = (call) => {
    seen.push(tokenOf(call));
    if (changes.length === 0) return {};
    changes.shift()();
    return failure("UNAVAILABLE");
  };
  const { client } = await fakeNode(t, { reserve: [answer] }, { tokenFile });
  await client.ledger.reserve({});
  assert.deepEqual(seen, ["first", "first", "first", "second"]);
});

test("a watch resumes with the new token until that is refused", async (t) => {
  const [tokenFile, calls] = [fileWith(t, "first"), []];
  const expired = () => failure("UNAUTHENTICATED", "UNAUTHENTICATED");
  const serve = (call) => call.write(bookmark(BigInt(calls.push(call))));
  const { client } = await fakeNode(t, { watch: [serve, serve, expired] }, { tokenFile });
  const watch = client.watch({});
  for (const revision of [1n, 2n]) {
    assert.equal((await watch.next()).value.revision, revision);
    writeFileSync(tokenFile, "second");
    calls.at(-1).emit("error", expired());
  }
  await assert.rejects(watch.next(), { reason: "UNAUTHENTICATED" });
  assert.deepEqual(calls.map(tokenOf), ["first", "second"]);
});

test("an unusable token file is refused at once", (t) => {
  const [endpoints, tokenFile] = [["127.0.0.1:1"], fileWith(t, "")];
  assert.throws(() => new Client({ endpoints, tokenFile }), /empty/);
  assert.throws(() => new Client({ endpoints, tokenFile, token: "other" }), /not both/);
  assert.throws(() => new Client({ endpoints, tokenFile: `${tokenFile}-missing` }), /ENOENT/);
});

test("a token needs TLS beyond loopback, unless the endpoint says http://", async (t) => {
  const [token, tokenFile] = ["secret", fileWith(t, "secret")];
  const [TLS, PLAINTEXT] = [0x16, "P".charCodeAt(0)];
  // 0.0.0.0 is no loopback address, but a connection to it arrives at one.
  for (const [host, options, firstByte] of [
    ["0.0.0.0", { token }, TLS],
    ["0.0.0.0", { token: () => token }, TLS],
    ["0.0.0.0", { tokenFile }, TLS],
    ["0.0.0.0", {}, PLAINTEXT],
    ["http://0.0.0.0", { token }, PLAINTEXT],
    ["127.0.0.1", { token }, PLAINTEXT],
    ["localhost", { token }, PLAINTEXT],
  ]) {
    const listener = createServer().listen(0, "127.0.0.1");
    await once(listener, "listening");
    const client = new Client({ endpoints: [`${host}:${listener.address().port}`], ...options });
    client.query.getQuota({}).catch(() => {});
    const [socket] = await once(listener, "connection");
    const [bytes] = await once(socket, "data");
    socket.destroy();
    await client[Symbol.asyncDispose]();
    listener.close();
    assert.equal(bytes[0], firstByte, `${host} with ${Object.keys(options)}`);
  }
});

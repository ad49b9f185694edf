import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { networkInterfaces } from "node:os";
import { describe, test } from "node:test";
import { fakeNode } from "./fake-node.js";

const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some(({ address }) => address === "::1");

/** Calls a node at `host` whose certificate is trusted, and has only these names. */
async function call(t, host, names, timeoutMs) {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=node -addext";
  const pem = execFileSync("openssl", [...request.split(" "), `subjectAltName=${names}`], { stdio: "pipe" });
  const options = { host, keyPair: { private_key: pem, cert_chain: pem }, tls: { ca: pem }, timeoutMs };
  const { client } = await fakeNode(t, { getQuota: [{ revision: 7n }] }, options);
  return client.query.getQuota({});
}

// A failed handshake is retried until the timeout.
describe("TLS", { concurrency: true }, () => {
  for (const [host, name, others] of [
    ["127.0.0.1", "IP:127.0.0.1", "IP:127.0.0.2,DNS:localhost"],
    ["[::1]", "IP:::1", "IP:127.0.0.1,DNS:localhost"],
    ["localhost", "DNS:localhost", "IP:127.0.0.1,IP:::1"],
  ]) {
    test(`${host} needs a certificate that names it`, { skip: host === "[::1]" && !HAS_IPV6 }, async (t) => {
      assert.equal((await call(t, host, name)).revision, 7n);
      const refused = call(t, host, `${others},DNS:quorate.invalid`, 3000);
      await assert.rejects(refused, { reason: "TLS_FAILED", message: /altnames/ });
    });
  }
});

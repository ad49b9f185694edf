import assert from "node:assert/strict";
import { test } from "node:test";
import { AlertKind } from "@quorate/client/v1/alert";
import { Auth } from "@quorate/client/v1/auth";
import { Automation } from "@quorate/client/v1/automation";
import { Quotas } from "@quorate/client/v1/quotas";
import { fakeNode } from "./fake-node.js";

for (const [service, method, request, name] of [
  [Quotas, "setPrice", { perMillion: true }, "SetPriceRequest.per_million"],
  [Quotas, "setPrice", { labels: { model: "large" } }, "SetPriceRequest.labels"],
  [Quotas, "setQuota", { key: "k", policy: { caps: ["5/day"] } }, "Policy.caps"],
  [Quotas, "deleteScope", { ifIdle: true }, "DeleteScopeRequest.if_idle"],
  [Auth, "revokeApiKey", { cascade: true }, "RevokeApiKeyRequest.cascade"],
  [Automation, "putAlert", { alert: { kind: AlertKind.BALANCE } }, "ALERT_KIND_BALANCE"],
]) {
  test(`${name} is sent only after the upgrade`, async (t) => {
    // The version 13 release reports no version.
    const { client, requests } = await fakeNode(t, { getTime: [{}, { clusterVersion: 14 }] });
    const call = () => client.service(service)[method](request);
    await assert.rejects(call(), { reason: "UPGRADE_REQUIRED", message: `${name} needs cluster version 14` });
    assert.deepEqual(requests[method], []);
    await call();
    assert.equal(requests[method].length, 1);
  });
}

test("a field under its proto name is refused, not dropped", async (t) => {
  const { client } = await fakeNode(t, {});
  const value = { amount: "7", per_million: true };
  const refusal = { name: "TypeError", message: "SetPriceRequest.per_million is spelled perMillion" };
  await assert.rejects(client.quotas.setPrice(value), refusal);
  await assert.rejects(client.ledger.batch({ commands: [{ command: { case: "setPrice", value } }] }), refusal);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { create, createFileRegistry, setExtension } from "@bufbuild/protobuf";
import {
  EnumValueOptionsSchema,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  FieldOptionsSchema,
  FileDescriptorProtoSchema,
} from "@bufbuild/protobuf/wkt";
import { Cluster } from "@quorate/client/v1/cluster";
import { since, value_since } from "@quorate/client/v1/options";
import { failure, fakeNode } from "./fake-node.js";

function since17(schema, option) {
  const options = create(schema);
  setExtension(options, option, 17);
  return options;
}

/** A ledger whose request has a field and an enum value of version 17. */
function futureLedger() {
  const [future, kind] = [".quorate.v1.Future", ".quorate.v1.Kind"];
  const value = [
    { name: "KIND_UNSPECIFIED", number: 0 },
    { name: "KIND_OLD", number: 1 },
    { name: "KIND_NEW", number: 2, options: since17(EnumValueOptionsSchema, value_since) },
  ];
  const field = [
    { name: "flag", number: 901, type: Type.BOOL, options: since17(FieldOptionsSchema, since) },
    { name: "kind", number: 902, type: Type.ENUM, typeName: kind },
    { name: "parts", number: 903, type: Type.MESSAGE, typeName: future, label: Label.REPEATED },
  ];
  const method = ["Reserve", "Check"].map((name) => ({ name, inputType: future, outputType: future }));
  const file = create(FileDescriptorProtoSchema, {
    name: "future.proto",
    package: "quorate.v1",
    syntax: "proto3",
    enumType: [{ name: "Kind", value }],
    messageType: [{ name: "Future", field }],
    service: [{ name: "Ledger", method }],
  });
  return createFileRegistry(file, () => undefined).getService("quorate.v1.Ledger");
}

const OLD = { "version 15": { clusterVersion: 15 }, "no version": {}, "no GetTime": failure("UNIMPLEMENTED") };
for (const [name, old] of Object.entries(OLD)) {
  test(`a command is refused until a cluster with ${name} is upgraded`, async (t) => {
    const { client, requests } = await fakeNode(t, { getTime: [old, { clusterVersion: 16 }] });
    const message = /needs cluster version 16 .* quorate cluster upgrade/;
    await assert.rejects(client.ledger.reserve({}), { name: "RejectionError", reason: "UPGRADE_REQUIRED", message });
    assert.deepEqual(requests.reserve, []);
    await client.ledger.reserve({});
    await client.ledger.reserve({});
    assert.equal(requests.getTime.length, 2);
  });
}

test("reads and the upgrade are not checked", async (t) => {
  const { client, requests } = await fakeNode(t, {});
  await client.query.getQuota({});
  await client.service(Cluster).status({});
  await client.service(Cluster).upgradeCluster({});
  assert.deepEqual(requests.getTime, []);
});

test("first commands ask once for the time and the version", async (t) => {
  const { client, requests } = await fakeNode(t, {});
  await Promise.all([client.ledger.reserve({}), client.ledger.batch({})]);
  assert.equal(requests.getTime.length, 1);
});

for (const [method, request, name] of [
  ["reserve", { flag: true }, "Future.flag"],
  ["check", { parts: [{ kind: 2 }] }, "KIND_NEW"],
]) {
  test(`${name} is sent only after the upgrade`, async (t) => {
    const time = { clusterVersion: 16 };
    const { client, requests } = await fakeNode(t, { getTime: [time] });
    const call = client.service(futureLedger())[method];
    await call({ kind: 1 });
    await assert.rejects(call(request), { message: new RegExp(`^${name} needs cluster version 17`) });
    time.clusterVersion = 17;
    await call(request);
    assert.equal(requests[method].length, 2);
  });
}

test("a field under its proto name is refused, not dropped", async (t) => {
  const { client } = await fakeNode(t, {});
  const value = { amount: "7", per_million: true };
  const refusal = { name: "TypeError", message: "SetPriceRequest.per_million is spelled perMillion" };
  await assert.rejects(client.quotas.setPrice(value), refusal);
  await assert.rejects(client.ledger.batch({ commands: [{ command: { case: "setPrice", value } }] }), refusal);
});

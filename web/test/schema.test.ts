import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { generateSchema, SCHEMA_FILE } from "./support/schema.ts";

test("the API types are those of /openapi.json", async () => {
  const isCurrent = readFileSync(SCHEMA_FILE, "utf8") === (await generateSchema());
  assert(isCurrent, `${SCHEMA_FILE} is out of date: run scripts/web.sh types PROGRAM`);
});

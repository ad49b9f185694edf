import openapiTS, { astToString, type OpenAPI3 } from "openapi-typescript";
import { format } from "prettier";
import { Node } from "./node.ts";

export const SCHEMA_FILE = "src/api/schema.ts";
const BANNER = "// Generated from /openapi.json by `scripts/web.sh types`. Do not edit.\n";

/** The types of the program's answers. Requests are left out: forms hold text, which the node validates. */
export async function generateSchema(): Promise<string> {
  await using node = new Node();
  await node.start();
  const text = await (await fetch(`${node.origin}/openapi.json`)).text();
  const withoutProse = (key: string, value: unknown) =>
    ["description", "format", "example", "examples"].includes(key) && !isSchema(value) ? undefined : value;
  const { openapi, info, components } = JSON.parse(text, withoutProse) as OpenAPI3;
  const schemas = Object.entries(components?.schemas ?? {}).filter(([name]) => !name.endsWith("Input"));
  const document = { openapi, info, components: { schemas: Object.fromEntries(schemas) } };
  const types = await openapiTS(document, { rootTypes: true, rootTypesNoSchemaPrefix: true, silent: true });
  return await format(BANNER + astToString(types), { parser: "typescript", printWidth: 120 });
}

/** A field may itself be called "description". */
const isSchema = (value: unknown) => typeof value === "object" && value !== null && "type" in value;

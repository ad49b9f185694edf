import assert from "node:assert/strict";
import { test } from "node:test";
import ts from "typescript";
import { Node } from "./support/node";

interface Schema {
  $ref?: string;
  type?: string | string[];
  enum?: string[];
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
}

const FILES = ["src/api/types.ts", "src/api/automation-types.ts", "src/api/insight-types.ts"];

test("the API types agree with /openapi.json", async (context) => {
  const node = new Node();
  context.after(() => node.stop());
  await node.start();
  const { components } = (await (await fetch(`${node.origin}/openapi.json`)).json()) as {
    components: { schemas: Record<string, Schema> };
  };

  const program = ts.createProgram(FILES, { strict: true, lib: ["lib.es5.d.ts"], types: [] });
  const checker = program.getTypeChecker();
  const differences: string[] = [];

  function compare(type: ts.Type, reference: Schema | undefined, path: string): void {
    const schema = reference?.$ref ? components.schemas[reference.$ref.replace(/.*\//, "")] : reference;
    const expect = (holds: boolean | undefined, problem: string) => holds || differences.push(`${path} ${problem}`);
    const is = (...names: string[]) =>
      expect(
        [schema?.type].flat().some((name) => name && names.includes(name)),
        `is no ${names[0]}`,
      );
    if (!schema) expect(false, "does not exist");
    else if (type.flags & ts.TypeFlags.String) is("string");
    else if (type.flags & ts.TypeFlags.Number) is("number", "integer");
    else if (type.flags & ts.TypeFlags.Boolean) is("boolean");
    else if (type.isUnion()) {
      const values = type.types.map((member) => (member as ts.StringLiteralType).value).sort();
      expect(String(values) === String(schema.enum?.toSorted()), `has the values ${String(schema.enum)}`);
    } else if (checker.isArrayType(type)) {
      for (const item of checker.getTypeArguments(type as ts.TypeReference)) compare(item, schema.items, `${path}[]`);
    } else {
      is("object");
      for (const property of type.getProperties()) {
        const optional = (property.flags & ts.SymbolFlags.Optional) !== 0;
        expect(optional || schema.required?.includes(property.name), `may lack ${property.name}`);
        const inner = checker.getTypeOfSymbol(property).getNonNullableType();
        // Interfaces are compared on their own, and may be recursive.
        const named = inner.isClassOrInterface() ? inner.symbol.name : undefined;
        const found = schema.properties?.[property.name];
        if (named) expect(found?.$ref?.endsWith(named), `has no ${property.name} of type ${named}`);
        else compare(inner, found, `${path}.${property.name}`);
      }
    }
  }

  const interfaces = FILES.flatMap(
    (file) => program.getSourceFile(file)?.statements.filter(ts.isInterfaceDeclaration) ?? assert.fail(file),
  );
  assert(interfaces.length > 0);
  for (const { name } of interfaces) compare(checker.getTypeAtLocation(name), components.schemas[name.text], name.text);
  assert.deepEqual(differences, []);
});

import { writeFileSync } from "node:fs";
import { generateSchema, SCHEMA_FILE } from "./support/schema.ts";

writeFileSync(SCHEMA_FILE, await generateSchema());

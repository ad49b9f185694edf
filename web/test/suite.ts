// One suite, so that the tests share one browser. Most of a test is waiting, so several run at a time.
import { globSync } from "node:fs";
import { describe } from "node:test";

describe("dashboard", { concurrency: 4 }, async () => {
  for (const file of globSync("*.test.ts", { cwd: import.meta.dirname }).sort()) await import(`./${file}`);
});

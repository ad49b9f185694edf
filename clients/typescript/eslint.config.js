import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import typescript from "typescript-eslint";

export default defineConfig(
  { ignores: ["dist", "build", "src/gen"] },
  js.configs.recommended,
  { rules: { eqeqeq: "error" }, languageOptions: { globals: { AbortController: "readonly" } } },
  { files: ["examples/*.ts"], extends: [typescript.configs.strict] },
  {
    files: ["src/*.ts"],
    extends: [typescript.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } },
  },
);

// Builds dist/, which the program embeds. With --check it only fails if dist/ differs from what the sources build.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import process from "node:process";
import { build } from "esbuild";

process.chdir(import.meta.dirname);

const { outputFiles, metafile } = await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: { app: "src/main.tsx" },
  outdir: "dist",
  bundle: true,
  minify: true,
  format: "esm",
  target: ["chrome116", "firefox124", "safari17.4"],
  legalComments: "none",
  banner: { js: "// The licences of the bundled packages are in /assets/licenses.txt." },
  metafile: true,
  write: false,
});

function licences() {
  const packages = Object.keys(metafile.inputs).flatMap(
    (path) => /^node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  );
  const texts = [...new Set(packages)].sort().map((directory) => {
    const { name, version } = JSON.parse(readFileSync(`${directory}/package.json`, "utf8"));
    const file = readdirSync(directory).find((entry) => /^licen[cs]e/i.test(entry));
    if (!file) throw new Error(`${name} has no licence file`);
    return `== ${name} ${version} ==\n\n${readFileSync(`${directory}/${file}`, "utf8").replaceAll("\r", "").trim()}\n`;
  });
  return ["The Quorate dashboard includes these packages.\n", ...texts].join("\n");
}

const files = new Map([
  ...outputFiles.map(({ path, text }) => [basename(path), text]),
  ...readdirSync("static").map((name) => [name, readFileSync(`static/${name}`, "utf8")]),
  ["licenses.txt", licences()],
]);

if (process.argv.includes("--check")) {
  const built = new Map(readdirSync("dist").map((name) => [name, readFileSync(`dist/${name}`, "utf8")]));
  const stale = [...new Set([...files.keys(), ...built.keys()])].filter((name) => files.get(name) !== built.get(name));
  if (stale.length > 0) {
    process.stderr.write(`web/dist is out of date (${stale.join(", ")}): run scripts/web.sh build\n`);
    process.exitCode = 1;
  }
} else {
  rmSync("dist", { recursive: true, force: true });
  mkdirSync("dist");
  for (const [name, text] of files) writeFileSync(`dist/${name}`, text);
}

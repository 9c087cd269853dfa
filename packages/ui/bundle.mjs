#!/usr/bin/env node
// Bundles the web application into dist/static: files with hashed names, and the page that loads them. esbuild takes
// less than a second, so every build runs this; `tsc -b` checks the types. dist/reference gets the two files of Swagger
// UI that /docs needs. Its whole package is four times as large and reports installations, so it is not a runtime
// dependency.
import { copyFile, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { build } from "esbuild";

import { bundledPackages, NOTICES, packageNotices } from "../../scripts/package/notices.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const out = join(here, "dist/static");
/** The limit for the compressed scripts that must load before the first render. */
const FIRST_SCRIPT_BYTES_MAX = 150_000;

await rm(out, { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: here,
  entryPoints: ["src/main.tsx", "src/data/live-worker.ts", "src/style/index.css"],
  outdir: out,
  entryNames: "[name]-[hash]",
  chunkNames: "[name]-[hash]",
  assetNames: "[name]-[hash]",
  bundle: true,
  splitting: true,
  format: "esm",
  target: ["es2022"],
  minify: true,
  metafile: true,
  jsx: "automatic",
  jsxImportSource: "preact",
  loader: { ".woff2": "file", ".svg": "dataurl", ".md": "text" },
  legalComments: "none",
  logLevel: "warning",
});

const outputOf = (entry) => {
  const found = Object.entries(metafile.outputs).find(([, output]) => output.entryPoint === entry);
  if (found === undefined) throw new Error(`esbuild made nothing of ${entry}`);
  return found[0];
};
const fileOf = (entry) => basename(outputOf(entry));
const main = outputOf("src/main.tsx");
const first = [main, ...staticImports(main)];
const bytes = (await Promise.all(first.map(async (path) => gzipSync(await readFile(join(here, path))).length))).reduce(
  (sum, size) => sum + size,
);
if (bytes > FIRST_SCRIPT_BYTES_MAX)
  throw new Error(`the first script is ${bytes} bytes compressed, more than ${FIRST_SCRIPT_BYTES_MAX}`);

const swagger = dirname(fileURLToPath(import.meta.resolve("swagger-ui-dist/package.json")));
await writeFile(join(here, "dist", NOTICES), packageNotices([...bundledPackages(metafile, here), swagger]));

const font = Object.keys(metafile.outputs).find((path) => /inter-latin-wght.*\.woff2$/.test(path));
const { version } = JSON.parse(await readFile(join(here, "package.json"), "utf8"));
const page = (await readFile(join(here, "src/index.html"), "utf8"))
  .replace("{{version}}", version)
  .replace("{{main}}", fileOf("src/main.tsx"))
  .replace("{{worker}}", fileOf("src/data/live-worker.ts"))
  .replace("{{style}}", fileOf("src/style/index.css"))
  .replace("{{font}}", font === undefined ? "" : basename(font))
  .replace(
    "{{preload}}",
    staticImports(main)
      .map((path) => `<link rel="modulepreload" href="/ui/${basename(path)}" />`)
      .join(""),
  );
await writeFile(join(out, "index.html"), page.replace("{{api}}", "nomad"));
await writeFile(join(out, "consul.html"), page.replace("{{api}}", "consul"));

const reference = join(here, "dist/reference");
await mkdir(reference, { recursive: true });
for (const file of ["swagger-ui.css", "swagger-ui-bundle.js"])
  await copyFile(join(swagger, file), join(reference, file));

/** The chunks that a script imports statically, directly or indirectly. */
function staticImports(path, seen = new Set()) {
  for (const { path: imported, kind } of metafile.outputs[path].imports) {
    if (kind !== "import-statement" || seen.has(imported)) continue;
    seen.add(imported);
    staticImports(imported, seen);
  }
  return [...seen];
}

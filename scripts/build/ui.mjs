#!/usr/bin/env node
// Bundles the web application into packages/ui/dist/static: files with hashed names, and the page that loads them.
// esbuild takes less than a second, so every build runs this; `tsc -b` checks the types. dist/reference gets the two
// files of Swagger UI that /docs needs. Its whole package is four times as large and reports installations, so it is
// not a runtime dependency.
import { copyFile, mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { basename, dirname, join, relative } from "node:path";
import { gzipSync } from "node:zlib";

import { build } from "esbuild";

import { bundledPackages, NOTICES, packageNotices } from "../package/notices.mjs";
import { root } from "../prepare.mjs";

const ui = join(root, "packages/ui");
const out = join(ui, "dist/static");
/** The limit for the compressed scripts that must load before the first render. */
const FIRST_SCRIPT_BYTES_MAX = 150_000;

/**
 * esbuild makes a chunk for each set of entry points that share code, which would split the first script into 20 files.
 * Here every lazily loaded script also imports the application, which is loaded by then, so all share the same chunk.
 */
const oneSharedChunk = {
  name: "one-shared-chunk",
  setup: ({ onResolve, onLoad }) => {
    onResolve({ filter: /^\..*\.js$/ }, ({ kind, path, resolveDir }) =>
      kind === "dynamic-import" ? { path: `./${relative(ui, join(resolveDir, path))}`, namespace: "lazy" } : undefined,
    );
    onLoad({ filter: /./, namespace: "lazy" }, ({ path }) => ({
      contents: `import "./src/app.js"; export * from ${JSON.stringify(path)};`,
      resolveDir: ui,
    }));
  },
};

/** @satisfies {import("esbuild").BuildOptions} */
const common = {
  absWorkingDir: ui,
  outdir: out,
  entryNames: "[name]-[hash]",
  chunkNames: "[name]-[hash]",
  assetNames: "[name]-[hash]",
  bundle: true,
  format: "esm",
  target: ["es2022"],
  minify: true,
  metafile: true,
  jsx: "automatic",
  jsxImportSource: "preact",
  loader: { ".woff2": "file", ".svg": "dataurl", ".md": "text" },
  legalComments: "none",
  logLevel: "warning",
};

await rm(out, { recursive: true, force: true });
const builds = await Promise.all([
  build({
    ...common,
    entryPoints: ["src/main.tsx", "src/style/index.css"],
    splitting: true,
    plugins: [oneSharedChunk],
  }),
  // The worker is one file, because the first query waits for all of it.
  build({ ...common, entryPoints: ["src/data/live-worker.ts"] }),
]);
const outputs = Object.assign({}, ...builds.map(({ metafile }) => metafile.outputs));

const outputOf = (entry) => {
  const found = Object.entries(outputs).find(([, output]) => output.entryPoint === entry);
  if (found === undefined) throw new Error(`esbuild made nothing of ${entry}`);
  return found[0];
};
const fileOf = (entry) => basename(outputOf(entry));
const main = outputOf("src/main.tsx");
const first = [main, ...staticImports(main)];
const bytes = (await Promise.all(first.map(async (path) => gzipSync(await readFile(join(ui, path))).length))).reduce(
  (sum, size) => sum + size,
);
if (bytes > FIRST_SCRIPT_BYTES_MAX)
  throw new Error(`the first script is ${bytes} bytes compressed, more than ${FIRST_SCRIPT_BYTES_MAX}`);

const swagger = dirname(createRequire(join(ui, "package.json")).resolve("swagger-ui-dist/package.json"));
const packages = builds.flatMap(({ metafile }) => bundledPackages(metafile, ui));
await writeFile(join(ui, "dist", NOTICES), packageNotices([...packages, swagger]));

const font = Object.keys(outputs).find((path) => /inter-latin-wght.*\.woff2$/.test(path));
const { version } = JSON.parse(await readFile(join(ui, "package.json"), "utf8"));
const page = (await readFile(join(ui, "src/index.html"), "utf8"))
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

const reference = join(ui, "dist/reference");
await mkdir(reference, { recursive: true });
for (const file of ["swagger-ui.css", "swagger-ui-bundle.js"])
  await copyFile(join(swagger, file), join(reference, file));

/** The chunks that a script imports statically, directly or indirectly. */
function staticImports(path, seen = new Set()) {
  for (const { path: imported, kind } of outputs[path].imports) {
    if (kind !== "import-statement" || seen.has(imported)) continue;
    seen.add(imported);
    staticImports(imported, seen);
  }
  return [...seen];
}

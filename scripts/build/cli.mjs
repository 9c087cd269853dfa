#!/usr/bin/env node
// Bundles the compiled `steppe` program into packages/cli/dist/program; otherwise Node would load 800 modules to start
// an agent. There are two bundles: one script for agents, with a V8 code cache, and lazily loaded chunks for all other
// commands. The package's bin/steppe.js chooses between them. esbuild takes a few seconds, so every build runs this.
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { checksModule } from "@steppe/structs/checks-module";
import { build, transform } from "esbuild";

import { writeCompiled } from "../../packages/cli/bin/program.mjs";
import { bundledPackages, NOTICES, packageNotices } from "../package/notices.mjs";
import { recordRevision } from "../package/revision.mjs";
import { root } from "../prepare.mjs";

const cli = join(root, "packages/cli");
const out = join(cli, "dist/program");
const next = `${out}-${process.pid}`;
/** Packages that load files of their own (a native addon, a binary, protocol definitions) are not bundled. */
const PACKAGES = ["classic-level", "msgpackr-extract", "esbuild", "@grpc/grpc-js"];

/** Files that the program reads or runs by path. They are copied next to the bundle, so that it needs no workspace. */
const READ = {
  "@steppe/agent": ["package.json"],
  "@steppe/ui": ["package.json", "dist/static", "dist/reference"],
};
const STARTED = [
  "@steppe/client/name-server",
  "@steppe/client/standby",
  "@steppe/client/watchdog",
  "@steppe/hcl/parse-worker",
  "@steppe/job",
  "@steppe/sidecar/process",
  "@steppe/sidecar/ingress-resolver",
];
const packageFiles = {
  name: "package-files",
  setup: ({ onLoad }) => {
    onLoad({ filter: /[/\\]shared[/\\]dist[/\\]package-file\.js$/ }, () => ({
      contents: `import { fileURLToPath } from "node:url";
        const files = new URL("packages/", import.meta.url);
        export const findPackageFile = (name) => fileURLToPath(new URL(name.endsWith(".json") ? name : name + ".js", files));`,
    }));
  },
};

/** CommonJS packages that are imported dynamically. As chunks they have only a default export. */
const BY_DEFAULT = ["prom-client", "protobufjs", "unbzip2-stream", "xz-decompress", "yauzl"];

/** CommonJS packages call it for Node's own modules. */
const REQUIRE = {
  js: 'import { createRequire as requireFrom } from "node:module"; const require = requireFrom(import.meta.url);',
};

/** The checks of requests are compiled here rather than at every start. */
const compiledChecks = {
  name: "compiled-checks",
  setup: ({ onLoad, onEnd }) => {
    let replaced = 0;
    onLoad({ filter: /[/\\]structs[/\\]dist[/\\]compiled-checks\.js$/ }, () => {
      replaced++;
      return { contents: checksModule() };
    });
    onEnd(() => {
      if (replaced !== 1) throw new Error("the module of compiled checks is not where it was");
    });
  },
};

/** @satisfies {import("esbuild").BuildOptions} */
const common = {
  absWorkingDir: cli,
  outdir: next,
  bundle: true,
  platform: "node",
  target: "node26",
  external: PACKAGES,
  plugins: [compiledChecks, packageFiles],
  // Minify, but keep names for readable stack traces. NODE_OPTIONS=--enable-source-maps adds the lines.
  minifyWhitespace: true,
  minifySyntax: true,
  sourcemap: true,
  sourcesContent: false,
  metafile: true,
  legalComments: "none",
  logLevel: "warning",
};

/** V8's code cache works for scripts and not for modules. Dynamic imports are still evaluated lazily. */
async function bundleAgent() {
  const { metafile } = await build({
    ...common,
    entryPoints: { agent: "dist/process.js" },
    outExtension: { ".js": ".cjs" },
    format: "cjs",
    // Node does not support import() in a script with a code cache: "A dynamic import callback was not specified".
    supported: { "dynamic-import": false },
    define: { "import.meta.url": "urlOfThisProgram" },
    banner: { js: 'const urlOfThisProgram = require("node:url").pathToFileURL(__filename).href;' },
  });
  writeCompiled(join(next, "agent.cjs"));
  return metafile;
}

/** `$load ` has the length of `import`, so that the source map stays right. The URL is computed only if it is used. */
const CHUNK_BANNER = `"use strict";const $load = async (name) => require(name),
$chunkUrl = { get href() { return require("node:url").pathToFileURL(__filename).href; } };`;

/** esbuild can split only ES modules into chunks, but Node loads CommonJS in a third of the time. */
async function writeAsCommonJs({ path, text }) {
  const { code, map } = await transform(text.replaceAll(/\bimport\((?="(\.\/|node:))/g, "$$load ("), {
    format: "cjs",
    target: common.target,
    banner: CHUNK_BANNER,
    minifyWhitespace: true,
    sourcemap: true,
    sourcesContent: false,
  });
  writeFileSync(path, `${code}//# sourceMappingURL=${basename(path)}.map\n`);
  writeFileSync(`${path}.map`, map);
}

async function bundleCommands() {
  const { metafile, outputFiles } = await build({
    ...common,
    entryPoints: { steppe: "dist/process.js" },
    splitting: true,
    format: "esm",
    outExtension: { ".js": ".cjs" },
    define: { "import.meta.url": "$chunkUrl.href" },
    sourcemap: "inline",
    write: false,
  });
  await Promise.all(outputFiles.map(writeAsCommonJs));
  for (const { entryPoint = "", exports } of Object.values(metafile.outputs)) {
    const commonJs = entryPoint.includes("node_modules/") && exports.join() === "default";
    if (commonJs && !BY_DEFAULT.some((name) => entryPoint.includes(`node_modules/${name}/`)))
      throw new Error(
        `${entryPoint} is CommonJS: import("...") of it has only a default here; use that, and name it in scripts/build/cli.mjs`,
      );
  }
  return metafile;
}

async function addPackageFiles() {
  const resolve = (name) => fileURLToPath(import.meta.resolve(name));
  const files = join(next, "packages");
  for (const [name, paths] of Object.entries(READ))
    for (const path of paths)
      cpSync(join(dirname(resolve(`${name}/package.json`)), path), join(files, name, path), { recursive: true });
  // In an installed package the directory above is CommonJS.
  writeFileSync(join(files, "package.json"), '{ "type": "module" }\n');
  const { metafile } = await build({
    ...common,
    outdir: files,
    entryPoints: Object.fromEntries(STARTED.map((name) => [name, resolve(name)])),
    format: "esm",
    banner: REQUIRE,
    plugins: [],
    sourcemap: false,
  });
  return metafile;
}

function writeNotices(metafiles) {
  const program = packageNotices(metafiles.flatMap((metafile) => bundledPackages(metafile, cli)));
  const webInterface = readFileSync(new URL(import.meta.resolve(`@steppe/ui/dist/${NOTICES}`)), "utf8");
  writeFileSync(join(next, NOTICES), program + webInterface);
}

const startedAt = new Date();
try {
  mkdirSync(next, { recursive: true });
  const metafiles = [await bundleAgent(), await bundleCommands(), await addPackageFiles()];
  writeNotices(metafiles);
  recordRevision(next);
  // Date the bundle to the start of bundling, so that any compiler output written since then counts as newer.
  utimesSync(join(next, "steppe.cjs"), startedAt, startedAt);
  rmSync(out, { recursive: true, force: true });
  renameSync(next, out);
} finally {
  rmSync(next, { recursive: true, force: true });
}

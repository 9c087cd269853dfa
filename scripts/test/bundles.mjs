// How tests load code. Jest needs about 2 ms for each module and loads all of them again for each test file, and a
// server has 1,000 modules. So the sources are bundled once for a run. The test files of a process share one instance
// of that bundle, which evaluates only the modules that they import. Each test file is a small bundle of its own, with
// fresh instances of its helpers.
import { randomUUID } from "node:crypto";
import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { cachedDataVersionTag } from "node:v8";
import { constants, Script } from "node:vm";

import { build, transform } from "esbuild";

import { root } from "../prepare.mjs";

/** @satisfies {import("esbuild").BuildOptions} */
const COMMON = {
  absWorkingDir: root,
  bundle: true,
  // These load files that lie beside them (a native addon, a binary, protocol definitions), or are Jest's own.
  external: ["@grpc/grpc-js", "@jest/globals", "classic-level", "esbuild", "msgpackr-extract", "playwright-core"],
  platform: "node",
  target: "node26",
  sourcesContent: false,
  logLevel: "silent",
};

const SEEDED_FAST_CHECK = fileURLToPath(new URL("seeded-fast-check.ts", import.meta.url));
/** Helpers that are slow to load, and that all files of a process can share as they share the sources. */
const SHARED_HELPERS = [join(root, "packages/api/test/contract.ts")];
const PACKAGES = readdirSync(join(root, "packages")).map((name) => join(root, "packages", name));

/** Maps each export of our packages to its TypeScript source. */
const ALIASES = Object.fromEntries(
  PACKAGES.filter((directory) => existsSync(join(directory, "package.json"))).flatMap((directory) => {
    const { name, exports = {} } = JSON.parse(readFileSync(join(directory, "package.json"), "utf8"));
    return Object.entries(exports)
      .filter(([, target]) => target.default !== undefined)
      .map(([path, target]) => [
        join(name, path),
        join(directory, target.default.replace(/^\.\/dist\/(.*)\.js$/, "src/$1.ts")),
      ]);
  }),
);

/** The source file that an import of a test names. Undefined for test helpers and libraries. */
function findSource(specifier, importer) {
  if (specifier === "fast-check") return SEEDED_FAST_CHECK;
  if (!specifier.startsWith(".")) return ALIASES[specifier];
  const file = resolve(dirname(importer), specifier).replace(/\.js$/, ".ts");
  if (SHARED_HELPERS.includes(file)) return file;
  return PACKAGES.some((directory) => file.startsWith(`${directory}/src/`)) && existsSync(file) ? file : undefined;
}

function listImportedSources() {
  const sources = [root, ...PACKAGES]
    .map((directory) => join(directory, "test"))
    .filter((directory) => existsSync(directory))
    .flatMap((directory) => readdirSync(directory, { recursive: true }).map((name) => join(directory, name)))
    .filter((file) => file.endsWith(".ts"))
    .flatMap((file) =>
      [...readFileSync(file, "utf8").matchAll(/(?:from|import)[ (]"([^"]+)"/g)].map(([, path]) =>
        findSource(path, file),
      ),
    );
  return [...new Set(sources)].filter((file) => file !== undefined);
}

/** In a bundle `import.meta` would describe the bundle. This plugin lets each module keep its own location. */
export const ownLocations = {
  name: "own-locations",
  setup({ onLoad }) {
    onLoad({ filter: /\.(ts|mjs)$/ }, async ({ path }) => {
      const text = readFileSync(path, "utf8");
      if (!text.includes("import.meta.")) return undefined;
      const define = {
        "import.meta.url": JSON.stringify(pathToFileURL(path)),
        "import.meta.dirname": JSON.stringify(dirname(path)),
        "import.meta.filename": JSON.stringify(path),
      };
      return {
        contents: (await transform(text, { loader: "ts", define, sourcefile: path, sourcemap: "inline" })).code,
      };
    });
  },
};

/**
 * A real `import()` would load an external package outside of the test's sandbox, where it fails `instanceof` checks.
 */
const externalsInSandbox = {
  name: "externals-in-sandbox",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: new RegExp(`^(${COMMON.external.join("|")})$`) }, ({ path, kind }) =>
      kind === "dynamic-import" ? { path, namespace: "external" } : undefined,
    );
    onLoad({ filter: /./, namespace: "external" }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)});`,
    }));
  },
};

/** As in the program's bundle, the checks of requests are compiled once. Otherwise each test file would do it. */
const compiledChecks = {
  name: "compiled-checks",
  setup({ onLoad }) {
    onLoad({ filter: /\/structs\/src\/compiled-checks\.ts$/ }, async () => {
      const { checksModule } = await import("@steppe/structs/checks-module");
      return { contents: checksModule() };
    });
    onLoad({ filter: /\/structs\/src\/decode\/request-checks\.ts$/ }, ({ path }) => ({
      contents: `${readFileSync(path, "utf8")}warmRequestChecks();`,
      loader: "ts",
    }));
  },
};

export const sourcesFile = (directory) => join(directory, "sources.js");

/**
 * Writes the bundle of the sources into the directory. The bundle is one function. It takes `require`, and returns a
 * function for each source file, which evaluates that module on its first call.
 *
 * With `linksMap`, Jest maps stack frames itself. It then decodes the whole map in each process in which a test expects
 * an error, and every later garbage collection has to visit it. Otherwise `mapStackFrames` does it for what is printed.
 */
export async function bundleSources(directory, { linksMap }) {
  const outfile = sourcesFile(directory);
  const rows = listImportedSources().map((file) => `${JSON.stringify(file)}: () => require(${JSON.stringify(file)})`);
  await build({
    ...COMMON,
    stdin: { contents: `module.exports = { ${rows.join(",\n")} };`, resolveDir: root },
    alias: ALIASES,
    plugins: [externalsInSandbox, compiledChecks, ownLocations],
    format: "cjs",
    banner: { js: '(function (require) { "use strict"; const module = {};' },
    footer: { js: "return module.exports; })" },
    sourcemap: linksMap ? "linked" : "external",
    outfile,
  });
}

/** The first process of a run with this Node and these flags leaves V8's code cache for the others. */
function compileSources(directory) {
  const filename = sourcesFile(directory);
  const cache = `${filename}.${cachedDataVersionTag()}`;
  const cachedData = existsSync(cache) ? readFileSync(cache) : undefined;
  const importModuleDynamically = constants.USE_MAIN_CONTEXT_DEFAULT_LOADER;
  const script = new Script(readFileSync(filename, "utf8"), { filename, cachedData, importModuleDynamically });
  if (cachedData === undefined) {
    const unfinished = `${cache}.${randomUUID()}`;
    writeFileSync(unfinished, script.createCachedData());
    renameSync(unfinished, cache);
  }
  return script;
}

/** Gives the tests' global object the bundle of the sources, where `bundleTest` expects it. */
export function provideSources(directory, context) {
  const instantiate = compileSources(directory).runInContext(context);
  let sources;
  context.instantiateSources = (require) => (sources ??= instantiate(require));
}

const testImports = {
  name: "test-imports",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^\.|^@steppe\/|^raft-ts$|^fast-check$/ }, ({ path, importer }) => {
      const source = findSource(path, importer);
      return source && { path: source, namespace: "source" };
    });
    onLoad({ filter: /./, namespace: "source" }, ({ path }) => ({
      contents: `module.exports = bundledSources[${JSON.stringify(path)}]();`,
    }));
  },
};

/** Bundles each test file with its helpers and libraries. Returns the code and its source map by file. */
async function buildTests(files) {
  const banner = [
    'import { createRequire as requireFrom } from "node:module";',
    "const require = requireFrom(import.meta.url);",
    "const bundledSources = globalThis.instantiateSources(require);",
  ];
  const { outputFiles } = await build({
    ...COMMON,
    // Nothing is written. Each bundle's path is beside its file, because the map's paths are relative to it.
    entryPoints: files.map((file) => ({ in: file, out: file.slice(1) })),
    outdir: "/",
    plugins: [testImports, ownLocations],
    format: "esm",
    banner: { js: banner.join(" ") },
    sourcemap: "external",
    write: false,
  });
  const texts = new Map(outputFiles.map(({ path, text }) => [path, text]));
  return new Map(files.map((file) => [file, { code: texts.get(`${file}.js`), map: texts.get(`${file}.js.map`) }]));
}

let bundledTests = new Map();

/** One build reads the helpers once for all files. If it fails, `bundleTest` reports the error for its own file. */
export async function bundleTestsTogether(files) {
  bundledTests = await buildTests(files).catch(() => new Map());
}

export const bundleTest = async (file) => bundledTests.get(file) ?? (await buildTests([file])).get(file);

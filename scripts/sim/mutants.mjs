// The mutation suite: sows one bug after another into a bundle of the sources, and lets the transcripts and the simulator
// look for it. The sources themselves are not touched.
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";

import { root } from "../prepare.mjs";

/** How long a bug is looked for. */
const BUDGET_MS = 120_000;
const SOUND_MS = 5_000;
const RESOLVING = Symbol("resolving");
/** The resolved imports of all bundles. Resolving them takes longer than most searches. */
const libraries = new Map();
const JEST_GLOBALS = `export { describe, test } from "node:test"; export { expect } from "expect";`;

/** Prints a table of what found each mutation; false if one was not found. */
export async function runMutants(mutations, { only, budgetMs = BUDGET_MS }) {
  const chosen = only === undefined ? mutations : mutations.filter(({ name }) => only.test(name));
  const directory = join(root, "data", `mutants-${process.pid}`);
  mkdirSync(directory, { recursive: true });
  const queue = [...chosen.entries()];
  const rows = [];
  const soundSeeds = { product: new Set(), releases: new Set(), regions: new Set(), alerts: new Set() };
  const worker = async () => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const [number, mutation] = next;
      const bundle = join(directory, `${number}.mjs`);
      const found = await (mutation.test ? runTest(mutation, bundle) : hunt(mutation, bundle, budgetMs));
      if (mutation.suite && found.seed !== undefined) soundSeeds[mutation.suite].add(found.seed);
      rows[number] = row(mutation, found);
      console.log(rows[number]);
    }
  };
  try {
    // Without a bug nothing may be found, or the table would say nothing.
    for (const suite of new Set(chosen.map((mutation) => mutation.suite))) {
      const sound = await hunt({ suite }, join(directory, "sound.mjs"), SOUND_MS);
      if (sound.transcript !== undefined || sound.simulation !== undefined)
        throw new Error(`Something was found without a mutation: ${JSON.stringify(sound)}`);
    }
    console.log("| mutation | in | transcript or test | simulator | seconds |\n| --- | --- | --- | --- | --- |");
    await Promise.all(Array.from({ length: Math.min(2, availableParallelism()) }, worker));
    for (const [suite, seeds] of Object.entries(soundSeeds))
      if (seeds.size > 0) await requireSoundSeeds(suite, [...seeds], join(directory, "sound.mjs"));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
  const missed = rows.filter((text) => text.includes("NOT FOUND")).length;
  console.log(`\n${rows.length - missed} of ${rows.length} mutations were found.`);
  return missed === 0;
}

/** A seed that also fails without the planted bug has not found that bug. */
async function requireSoundSeeds(suite, seeds, bundle) {
  const { seed, simulation } = await hunt({ suite, directed: { seeds } }, bundle, seeds.length * BUDGET_MS);
  const flag = suite === "product" ? "" : ` --${suite}`;
  if (simulation !== undefined)
    throw new Error(`Without a mutation: ${simulation}. To see why: npm run sim --${flag} --seed ${seed} --replay`);
}

/** Runs the mutation's test, which must pass without the bug. */
async function runTest(mutation, bundle) {
  const beganMs = performance.now();
  const { file, name } = mutation.test;
  const passes = async (edit) => {
    await bundleWith(edit, join(root, file), bundle);
    const args = [`--test-name-pattern=${name}`, bundle];
    return new Promise((resolve) => execFile(process.execPath, args, (error) => resolve(error === null)));
  };
  if (!(await passes({}))) throw new Error(`The test "${name}" of ${file} fails without a mutation.`);
  const test = (await passes(mutation)) ? undefined : basename(file);
  return { test, seconds: (performance.now() - beganMs) / 1000 };
}

function row({ name, file }, { transcript, test, simulation, seconds }) {
  const nobody = (transcript ?? test ?? simulation) === undefined;
  const place = file.replace(/^packages\//, "").replace("/src/", "/");
  const columns = [
    name,
    place,
    transcript?.replace("transcript ", "") ?? test ?? "",
    nobody ? "NOT FOUND" : (simulation ?? ""),
  ];
  return `| ${columns.join(" | ")} | ${seconds.toFixed(1)} |`;
}

async function hunt(mutation, bundle, budgetMs) {
  const entry = mutation.suite ? `hunt-${mutation.suite}.mjs` : "hunt.mjs";
  await bundleWith(mutation, join(root, "scripts/sim", entry), bundle);
  const own = join(root, "packages/raft-ts/test/transcripts/own");
  const etcd = process.env.RAFT_TRANSCRIPTS ?? join(root, "../shared/raft-transcripts");
  const args = [
    "--no-warnings",
    "--max-semi-space-size=64",
    bundle,
    own,
    etcd,
    String(budgetMs),
    JSON.stringify(mutation.needs ? { needs: mutation.needs } : (mutation.directed ?? {})),
  ];
  return new Promise((resolve) => {
    execFile(process.execPath, args, { timeout: budgetMs * 4 + 600_000, maxBuffer: 1e8 }, (error, stdout, stderr) => {
      const line = stdout.trim().split("\n").at(-1);
      if (error === null) return resolve(JSON.parse(line));
      // It never ended, or brought the whole process down: that is found, too.
      resolve({
        simulation: error.killed ? "never ends" : `the process ended: ${stderr.trim().slice(0, 400)}`,
        seconds: budgetMs / 1000,
      });
    });
  });
}

/** Bundles a hunt or a test with the packages' sources, changed by the mutation, if that has an edit. */
async function bundleWith(mutation, entry, outfile) {
  const { build } = await import("esbuild");
  const edited = new Map();
  for (const { file, before, after } of mutation.file === undefined ? [] : [mutation, ...(mutation.also ?? [])]) {
    const parts = readFileSync(join(root, file), "utf8").split(before);
    if (parts.length !== 2)
      throw new Error(`"${mutation.name}" no longer fits ${file}: correct it in packages/sim/src`);
    edited.set(join(root, file), parts.join(after));
  }
  const plugin = {
    name: "mutation",
    setup({ onLoad, onResolve, resolve }) {
      onResolve({ filter: /^(raft-ts|@steppe\/[a-z-]+)$/ }, ({ path }) => ({
        path: join(root, "packages", path.replace("@steppe/", ""), "src/index.ts"),
      }));
      // Otherwise the leader would revert releases with the compiled package, which has no bug.
      onResolve({ filter: /^@steppe\/compose\/servers$/ }, () => ({
        path: join(root, "packages/compose/src/release/servers.ts"),
      }));
      // Jest would bundle a test from the unchanged sources, so Node's own runner takes its place.
      onResolve({ filter: /^@jest\/globals$/ }, ({ path }) => ({ path, namespace: "jest" }));
      onLoad({ filter: /./, namespace: "jest" }, () => ({ contents: JEST_GLOBALS, resolveDir: root }));
      // Libraries stay outside, each as the package that imports it sees it: there may be two versions of one.
      onResolve({ filter: /^[^./]/ }, async ({ path, kind, resolveDir, pluginData }) => {
        if (pluginData === RESOLVING || kind === "entry-point") return undefined;
        const key = `${path} ${kind} ${resolveDir}`;
        if (!libraries.has(key))
          libraries.set(key, (await resolve(path, { kind, resolveDir, pluginData: RESOLVING })).path);
        return { path: libraries.get(key), external: true };
      });
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const source = edited.get(path) ?? readFileSync(path, "utf8");
        // Modules find their packages' files from where they are built.
        const url = pathToFileURL(path.replace("/src/", "/dist/").replace(/ts$/, "js"));
        return { contents: source.replaceAll("import.meta.url", JSON.stringify(url)), loader: "ts" };
      });
    },
  };
  await build({
    entryPoints: [entry],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    logLevel: "error",
    plugins: [plugin],
  });
}

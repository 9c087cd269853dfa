// Finds what has changed in a clone, and the slow tests that concern it.
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { root } from "../prepare.mjs";
import { areaOf, listAreas } from "./tiers.mjs";

/** The areas of the paths that are not named after one. */
const AREAS_OF_PATHS = [
  { path: /^packages\/(raft-ts|storage|peers|state|agent)\//, areas: ["cluster"] },
  { path: /^packages\/(api|pipeline|nomad|consul|structs|server-context)\//, areas: ["api"] },
  { path: /^packages\/(client|drivers|linux|template)\//, areas: ["allocations", "nodes"] },
  { path: /^packages\/(scheduler|leader)\//, areas: ["evaluations", "deployments"] },
  { path: /^packages\/(hcl|job|job-logs)\//, areas: ["jobs"] },
  { path: /^packages\/probes\//, areas: ["services"] },
  { path: /^packages\/sidecar\//, areas: ["mesh"] },
  { path: /^packages\/migrate\//, areas: ["migration"] },
  { path: /^(docs\/|README\.md)/, areas: ["manual"] },
  { path: /^(Dockerfile|docker-compose\.yml|cluster\/|scripts\/(build|package))/, areas: ["packaging"] },
  { path: /^(scripts\/|package\.json)/, areas: ["tooling"] },
];

/** The output of git, or undefined if it fails, as it does outside of a clone. */
function git(...words) {
  const { status, stdout } = spawnSync("git", words, { cwd: root, encoding: "utf8", maxBuffer: 2 ** 26 });
  return status === 0 ? stdout.trim() : undefined;
}

export const headCommit = () => git("rev-parse", "HEAD");

/**
 * The commit that a change is compared with: where the branch left its upstream. A fresh clone, as in CI, equals its
 * upstream, and some clones have none. There the change is taken to be the commits of the last three hours of work.
 */
function findBase() {
  const fork = git("merge-base", "HEAD", "@{upstream}") ?? git("merge-base", "HEAD", "origin/HEAD");
  if (fork !== undefined && (fork !== headCommit() || git("status", "--porcelain") !== "")) return fork;
  const lastChange = git("status", "--porcelain") ? Date.now() / 1000 : Number(git("log", "-1", "--format=%ct"));
  return git("rev-list", "-1", `--before=${Math.floor(lastChange) - 3 * 3600}`, "HEAD") || "HEAD";
}

/** Lists the files that differ from the commit `since`, whether committed or not. Outside of a clone there are none. */
export function listChanges(since) {
  if (since !== undefined && git("rev-parse", "--verify", `${since}^{commit}`) === undefined) return undefined;
  const base = since ?? findBase();
  const lists = [git("diff", "-z", "--name-only", base, "--"), git("ls-files", "-z", "--others", "--exclude-standard")];
  return { base, files: lists.flatMap((list) => list?.split("\0") ?? []).filter(Boolean) };
}

/** The paths that a test or a rig imports or names, such as a script or a folder of recordings. */
function listReferences(file) {
  if (!/\.(ts|mjs)$/.test(file) || !existsSync(join(root, file))) return [];
  const literals = readFileSync(join(root, file), "utf8").matchAll(/"(\.\.?\/|test\/)?([\w./-]*\w)\/?"/g);
  return [...literals]
    .map(([, start = "", rest = ""]) => (start === "test/" ? start + rest : join(dirname(file), start + rest)))
    .map((path) => path.replace(/\.js$/, ".ts"))
    .filter((path) => /(^|\/)test\/./.test(path));
}

function usesAny(testFile, changedFiles, references) {
  const used = new Set([testFile]);
  for (const file of used) {
    if (!references.has(file)) references.set(file, listReferences(file));
    for (const path of references.get(file)) used.add(path);
  }
  return changedFiles.some((changed) => used.has(changed) || used.has(dirname(changed)));
}

/**
 * Lists the test files that concern the changed files, those that concern them most first: the changed tests, the users
 * of a changed rig, the tests of a changed area, those of a changed package, and those of that package's areas.
 */
export function listAffectedTests(changedFiles, testFiles) {
  const product = changedFiles.filter((file) => !/^(packages\/[^/]+\/)?test\//.test(file));
  const names = new Set(product.flatMap((file) => file.split(/[/.]/)));
  const namedAreas = listAreas().filter((area) => names.has(area));
  const otherAreas = AREAS_OF_PATHS.filter(({ path }) => product.some((file) => path.test(file)));
  const packageOf = (file) => /^packages\/[^/]+\//.exec(file)?.[0];
  const packages = new Set(product.flatMap((file) => packageOf(file) ?? []));
  const references = new Map();
  const criteria = [
    (file) => changedFiles.includes(file),
    (file) => usesAny(file, changedFiles, references),
    (file) => namedAreas.includes(areaOf(file) ?? ""),
    (file) => packages.has(packageOf(file)),
    (file) => otherAreas.some(({ areas }) => areas.includes(areaOf(file) ?? "")),
  ];
  return [...new Set(criteria.flatMap((concerns) => testFiles.filter(concerns)))];
}

// What a test file's path and first lines say about it: its tier, its area, and whether a failure may be repeated.
// CONTRIBUTING.md says what each tier may use.
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { root } from "../prepare.mjs";

export const TIERS = ["quick", "cluster", "system", "release", "soak"];

/** Folders for the tests of what all areas of docs/architecture.md share. */
export const SHARED_AREAS = ["api", "manual", "packaging", "tooling", "ui"];

const IN_TEST_TREE = new RegExp(`^test/(${TIERS.join("|")})/([^/]+)/.*\\.test\\.ts$`);
const IN_PACKAGE = /^packages\/[^/]+\/test\/.*\.test\.ts$/;

export const commandOf = (tier) => (tier === "quick" ? "npm test" : `npm run test:${tier}`);

/** The tier of a file, whose path is relative to the repository. Undefined if it has none. */
export function tierOf(file) {
  const bySuffix = TIERS.find((tier) => file.endsWith(`.${tier}.test.ts`));
  if (IN_PACKAGE.test(file)) return bySuffix ?? "quick";
  return bySuffix === undefined ? IN_TEST_TREE.exec(file)?.[1] : undefined;
}

export const inTiers = (files, ...tiers) => files.filter((file) => tiers.includes(tierOf(file)));

/** The area of a file in `test/`. */
export const areaOf = (file) => IN_TEST_TREE.exec(file)?.[2];

/** The areas of docs/architecture.md, and the folders below `packages` that are divided by them. */
export function readArchitecture() {
  const [, section = ""] = /## Areas\n(.*?)\n## /s.exec(readFileSync(join(root, "docs/architecture.md"), "utf8")) ?? [];
  const listMatches = (pattern) => [...section.matchAll(pattern)].map(([, text]) => text);
  return { areas: listMatches(/^\| `([\w-]+)`/gm), dividedFolders: listMatches(/`(\w+\/src[\w/]*)`/g) };
}

export const listAreas = () => [...readArchitecture().areas, ...SHARED_AREAS];

/** Lists every file that is named like a test, wherever it is. Examples for users are run by a test of their own. */
export function listTestFiles(directory = "") {
  return readdirSync(join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (!entry.isDirectory()) return /\.(test|spec)(\.\w+)?\.[cm]?[jt]sx?$/.test(path) ? [path] : [];
    return /^(\..*|node_modules|dist|dist-packages|data|examples)$/.test(entry.name) ? [] : listTestFiles(path);
  });
}

/** `guard`: the file fails for a row that is missing from a list. `never-repeat`: see `mayRepeat`. */
export const TAGS = ["guard", "never-repeat"];

/** The tags of a line such as `// Tags: guard, never-repeat`. */
export const tagsOf = (file) =>
  /^\/\/ Tags: (.*)$/m.exec(readFileSync(join(root, file), "utf8"))?.[1]?.split(", ") ?? [];

const PERMISSIONS_OR_SIMULATION = /\/access\/|^packages\/(sim|raft-ts)\//;
const IMPORTS_CHECKER = /from "(@steppe\/sim|[^"]*\/(support\/nemesis|packages\/sim)\/[^"]*)"/;

/**
 * Whether a file that has failed gets a second attempt. A rare failure of a simulation, a history check or a permission
 * test is the fault that the test exists for, so a second attempt would hide it. The soak tier looks for such faults.
 */
export function mayRepeat(file) {
  if (["quick", "soak"].includes(tierOf(file) ?? "") || PERMISSIONS_OR_SIMULATION.test(file)) return false;
  return tagsOf(file).every((tag) => tag === "guard") && !IMPORTS_CHECKER.test(readFileSync(join(root, file), "utf8"));
}

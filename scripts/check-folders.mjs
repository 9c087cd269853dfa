#!/usr/bin/env node
// Fails if folders of one package import each other, directly or through a third folder. A folder counts with
// everything below it. dependency-cruiser checks the imports between packages and between files.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";

import { root } from "./prepare.mjs";

const packages = process.argv[2] ?? join(root, "packages");

/** For each folder, the sibling folders that it imports, each with one of the imports. */
const imports = new Map();

function record(file, target) {
  const [from, to] = [file, target].map((path) => relative(packages, dirname(path)).split("/"));
  const depth = from.findIndex((name, index) => name !== to[index]);
  // One folder contains the other.
  if (depth === -1 || depth === to.length) return;
  const [folder, sibling] = [from, to].map((names) => names.slice(0, depth + 1).join("/"));
  if (!imports.has(folder)) imports.set(folder, new Map());
  imports.get(folder).set(sibling, `${relative(packages, file)} imports ${relative(packages, target)}`);
}

/** The imports of the shortest cycle through the folder, or undefined. */
function findCycle(start) {
  const paths = new Map([[start, []]]);
  for (const [folder, path] of paths) {
    for (const [sibling, example] of imports.get(folder) ?? []) {
      if (sibling === start) return [...path, example];
      if (!paths.has(sibling)) paths.set(sibling, [...path, example]);
    }
  }
  return undefined;
}

for (const name of readdirSync(packages)) {
  const source = join(packages, name, "src");
  for (const path of readdirSync(source, { recursive: true }).filter((path) => /\.tsx?$/.test(path))) {
    const file = join(source, path);
    for (const [, specifier] of readFileSync(file, "utf8").matchAll(/(?:from |import ?\(?)"(\.[^"]+)"/g))
      record(file, join(dirname(file), specifier));
  }
}

const cycles = new Set([...imports.keys()].flatMap((folder) => findCycle(folder)?.sort().join("\n  ") ?? []));
for (const cycle of cycles) console.error(`These imports make folders depend on each other:\n  ${cycle}`);
process.exitCode = cycles.size === 0 ? 0 : 1;

#!/usr/bin/env node
// Fails if folders of one package import each other, directly or through a third folder. A folder counts with
// everything below it. Also fails if any file of a package imports from scripts/, because scripts import packages.
// dependency-cruiser checks the imports between packages and between files, but it reads no tests.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";

import { root } from "./prepare.mjs";

const packages = process.argv[2] ?? join(root, "packages");
const scripts = join(packages, "../scripts/");

/** For each folder, the sibling folders that it imports, each with one of the imports. */
const imports = new Map();

const describeImport = (file, target) => `${relative(packages, file)} imports ${relative(packages, target)}`;

function record(file, target) {
  const [from, to] = [file, target].map((path) => relative(packages, dirname(path)).split("/"));
  const depth = from.findIndex((name, index) => name !== to[index]);
  // One folder contains the other.
  if (depth === -1 || depth === to.length) return;
  const [folder, sibling] = [from, to].map((names) => names.slice(0, depth + 1).join("/"));
  if (!imports.has(folder)) imports.set(folder, new Map());
  imports.get(folder).set(sibling, describeImport(file, target));
}

/** The imports of the shortest cycle through the folder, or undefined. */
function findCycle(start) {
  /** @type {Map<string, string[]>} */
  const paths = new Map([[start, []]]);
  for (const [folder, path] of paths) {
    for (const [sibling, example] of imports.get(folder) ?? []) {
      if (sibling === start) return [...path, example];
      if (!paths.has(sibling)) paths.set(sibling, [...path, example]);
    }
  }
  return undefined;
}

/** The files of code below the directory, without those that are built or installed. */
function listCode(directory) {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return ["dist", "node_modules"].includes(entry.name) ? [] : listCode(path);
    return /\.[cm]?[jt]sx?$/.test(entry.name) ? [path] : [];
  });
}

/** The paths that the file's relative imports name. */
function listImports(file) {
  const found = readFileSync(file, "utf8").matchAll(/\b(?:from|import|require)[\s(]+["'`](\.[^"'`]+)/g);
  return [...found].map(([, specifier]) => join(dirname(file), specifier));
}

const importsOfScripts = [];
for (const file of listCode(packages)) {
  const isSource = relative(packages, file).split("/")[1] === "src";
  for (const target of listImports(file)) {
    if (target.startsWith(scripts)) importsOfScripts.push(describeImport(file, target));
    else if (isSource) record(file, target);
  }
}

const cycles = new Set([...imports.keys()].flatMap((folder) => findCycle(folder)?.sort().join("\n  ") ?? []));
for (const cycle of cycles) console.error(`These imports make folders depend on each other:\n  ${cycle}`);
for (const found of importsOfScripts) console.error(`A package must not import from scripts/: ${found}`);
process.exitCode = cycles.size === 0 && importsOfScripts.length === 0 ? 0 : 1;

import { readdirSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { readArchitecture } from "../../../scripts/test/tiers.mjs";

const ROOT = join(import.meta.dirname, "../../..");
const { areas, dividedFolders } = readArchitecture();
const entries = dividedFolders.flatMap((folder) =>
  readdirSync(join(ROOT, "packages", folder), { withFileTypes: true }).map((entry) => ({ folder, entry })),
);

test("subfolders have the names of the areas in docs/architecture.md", () => {
  const others = entries.filter(({ entry }) => entry.isDirectory() && !areas.includes(entry.name));
  expect(others.map(({ folder, entry }) => `${folder}/${entry.name}`)).toEqual(["leader/src/loops"]);
});

test("every listed area has code", () => {
  const names = new Set(entries.map(({ entry }) => entry.name.split(".")[0]));
  expect(areas.filter((area) => !names.has(area))).toEqual([]);
});

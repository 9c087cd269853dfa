import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

const ROOT = join(import.meta.dirname, "../../..");
const section = /## Areas\n(.*?)\n## /s.exec(readFileSync(join(ROOT, "docs/architecture.md"), "utf8"))![1]!;
const areas = [...section.matchAll(/^\| `([\w-]+)`/gm)].map(([, name]) => name!);
const dividedFolders = [...section.matchAll(/`(\w+\/src[\w/]*)`/g)].map(([, path]) => path!);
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

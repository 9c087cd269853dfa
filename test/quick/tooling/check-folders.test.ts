import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

/** Checks one package whose files each import one other file. The paths are relative to its `src`. */
function check(imports, statement = (specifier) => `import type { T } from "${specifier}";`) {
  const packages = mkdtempSync(join(tmpdir(), "folders-"));
  for (const [path, specifier] of Object.entries(imports)) {
    const file = join(packages, "p/src", path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, statement(specifier));
  }
  const script = join(import.meta.dirname, "../../../scripts/check-folders.mjs");
  return spawnSync(process.execPath, [script, packages], { encoding: "utf8" });
}

test("imports in one direction pass, and so do those between a folder and its parent", () => {
  expect(check({ "a/x.ts": "../b/y.js", "b/y.ts": "../errors.js", "index.ts": "./a/x.js" }).status).toBe(0);
});

test.each([
  ["two folders", { "a/x.ts": "../b/y.js", "b/z.ts": "../a/w.js" }],
  ["three folders", { "a/x.ts": "../b/y.js", "b/y.ts": "../c/z.js", "c/z.ts": "../a/w.js" }],
  ["a subfolder", { "a/x.ts": "../b/y.js", "b/deep/z.ts": "../../a/w.js" }],
])("a cycle through %s fails, and names its imports", (_, imports) => {
  const { status, stderr } = check(imports);
  expect([status, stderr]).toEqual([1, expect.stringContaining("p/src/a/x.ts imports p/src/b/y.js")]);
});

test.each([
  ["a source file", "x.ts", (specifier) => `export * from "${specifier}";`],
  ["a test", "../test/x.test.ts", (specifier) => `await import(\n  "${specifier}"\n);`],
  ["a launcher", "../bin/x.js", (specifier) => `require("${specifier}");`],
])("%s of a package that imports from scripts/ fails", (_, path, statement) => {
  const { status, stderr } = check({ [path]: "../../../scripts/y.mjs" }, statement);
  expect([status, stderr]).toEqual([1, expect.stringContaining(`${join("p/src", path)} imports ../scripts/y.mjs`)]);
});

test("a package may import from its own folder named scripts", () => {
  expect(check({ "x.ts": "./scripts/y.js", "../test/x.test.ts": "../src/scripts/y.js" }).status).toBe(0);
});

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

const ROOT = join(import.meta.dirname, "../../..");
const WRONG = "export const text = (1).toUpperCase();\n";

/** Checks a project with the repository's options, in which `scripts/old.mjs` is exempt. */
function check(files) {
  const directory = mkdtempSync(join(tmpdir(), "types-"));
  const project = {
    extends: join(ROOT, "tsconfig.scripts.json"),
    compilerOptions: { types: [] },
    include: ["scripts"],
  };
  const all = {
    "tsconfig.scripts.json": JSON.stringify(project),
    "scripts/untyped.txt": "scripts/old.mjs\n",
    "scripts/old.mjs": WRONG,
    ...files,
  };
  for (const [path, text] of Object.entries(all)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text);
  }
  return spawnSync(process.execPath, [join(ROOT, "scripts/check-types.mjs"), directory], { encoding: "utf8" });
}

test("a script needs no annotations, and may import an exempt script or another file with type errors", () => {
  const script = 'import "./old.mjs";\nimport "../other.mjs";\nexport const twice = (n) => 2 * n;\n';
  expect(check({ "scripts/new.mjs": script, "other.mjs": WRONG })).toMatchObject({ status: 0, stderr: "" });
});

test.each([
  ["a type error in a new script", { "scripts/deep/new.mjs": WRONG }, "scripts/deep/new.mjs(1,25): error TS2339"],
  ["a syntax error in an exempt script", { "scripts/old.mjs": "const = ;" }, "scripts/old.mjs(1,7): error TS1"],
  ["an exempt script without errors", { "scripts/old.mjs": "" }, "remove it from scripts/untyped.txt"],
])("the type check fails for %s", (_, files, message) => {
  expect(check(files)).toMatchObject({ status: 1, stderr: expect.stringContaining(message) });
});

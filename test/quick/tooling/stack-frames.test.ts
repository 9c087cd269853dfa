import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";

import { expect, test } from "@jest/globals";

import { mapStackFrames } from "../../../scripts/test/stack-frames.mjs";

test("frames in the bundle are shown at their source, and others stay", () => {
  const directory = mkdtempSync(join(tmpdir(), "frames-"));
  const bundle = join(directory, "sources.js");
  // The second line of the bundle comes from line 3, column 2.
  writeFileSync(`${bundle}.map`, JSON.stringify({ version: 3, sources: ["src/a.ts"], names: [], mappings: ";AAEC" }));
  const stackAt = (first: string, second: string) => `at f (${first})\n at ${second}\n at other/sources.js:2:1`;
  const source = `${directory}/src/a.ts:3:2`;
  expect(mapStackFrames(stackAt(`${bundle}:2:1`, `${relative(".", bundle)}:2:5`), bundle)).toBe(
    stackAt(source, source),
  );
});

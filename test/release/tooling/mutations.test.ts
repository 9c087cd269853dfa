// Tags: never-repeat
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { describe, expect, test } from "@jest/globals";

import {
  alertMutations,
  mutations,
  productMutations,
  regionMutations,
  releaseMutations,
} from "../../../packages/sim/src/index.js";

const root = fileURLToPath(new URL("../../..", import.meta.url));

describe("the mutation suite", () => {
  test("has bugs of its own name, each of which fits the sources in one place", () => {
    expect(mutations.length).toBeGreaterThanOrEqual(20);
    expect(new Set(mutations.map(({ name }) => name)).size).toBe(mutations.length);
    for (const { name, file, before, after } of mutations) {
      const places = readFileSync(join(root, file), "utf8").split(before).length - 1;
      expect({ name, places }).toEqual({ name, places: 1 });
      expect(after).not.toBe(before);
    }
  });

  test("each edit of a bug of the whole product fits the sources in one place", () => {
    for (const bug of [...productMutations, ...releaseMutations, ...regionMutations, ...alertMutations])
      for (const { file, before } of [bug, ...(bug.also ?? [])]) {
        const places = readFileSync(join(root, file), "utf8").split(before).length - 1;
        expect({ name: bug.name, places }).toEqual({ name: bug.name, places: 1 });
      }
  });

  test("bugs that are sown are found", async () => {
    // The quick ones; `npm run mutants` looks for all.
    const only = "commit of an older term|acknowledgement before the write|committed membership change";
    const output = await new Promise<string>((resolve, reject) => {
      const script = join(root, "scripts/sim/mutants.mjs");
      const code = `const { runMutants } = await import(${JSON.stringify(script)});
        const good = await runMutants(${JSON.stringify(mutations)}, { only: new RegExp(${JSON.stringify(only)}) });
        process.exit(good ? 0 : 1);`;
      const args = ["--no-warnings", "--input-type=module", "-e", code];
      execFile(process.execPath, args, { cwd: root, timeout: 500_000 }, (error, stdout, stderr) =>
        error === null ? resolve(stdout) : reject(new Error(`${stdout}\n${stderr}`)),
      );
    });
    expect(output).toContain("3 of 3 mutations were found.");
  });
});

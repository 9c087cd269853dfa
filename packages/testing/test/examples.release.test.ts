import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { expect, test } from "@jest/globals";

/** The examples as they are, run as people would. Needs the build. */
const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

function run(args: readonly string[]): Promise<{ code: number; text: string }> {
  const env = { ...process.env, NODE_OPTIONS: "--experimental-vm-modules --no-warnings" };
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd: ROOT, env, timeout: 900_000 }, (error, out, err) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), text: out + err }),
    );
  });
}

test("the plain script", async () => {
  const { code, text } = await run(["packages/testing/examples/script.mjs"]);
  expect(text).toMatch(/^ready in \d+ ms at http:/);
  expect(text).toContain("4 allocations run on 2 nodes\n");
  expect(text).toMatch(/(server-\d) led and is stopped; (?!\1)server-\d leads now\n1 hour later\n$/);
  expect(code).toBe(0);
});

test("the README's: both allocations are there when it has waited for them", async () => {
  const readme = readFileSync(new URL("../README.md", import.meta.url), "utf8");
  const [, block = ""] = /^```ts\n([^]*?)^```$/m.exec(readme) ?? [];
  const counted = block.replace(
    "await (await cluster.leader())",
    'console.log((await cluster.allocations("web")).length);\n$&',
  );
  expect(await run(["--input-type=module-typescript", "--eval", counted])).toEqual({ code: 0, text: "2\n" });
});

test("the one for Express", async () => {
  const text = '/ my own page\n/steppe/v1/regions ["global"]\n';
  expect(await run(["packages/testing/examples/express.mjs"])).toEqual({ code: 0, text });
});

test("the one for jest", async () => {
  const config = JSON.stringify({ rootDir: "packages/testing/examples", testMatch: ["**/*.test.mjs"], transform: {} });
  const { code, text } = await run(["node_modules/jest/bin/jest.js", "--config", config]);
  expect(text).toContain("Tests:       1 passed, 1 total");
  expect(code).toBe(0);
});

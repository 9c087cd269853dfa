import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterEach, beforeEach, expect, test } from "@jest/globals";

const LOADER = new URL("../bin/program.mjs", import.meta.url).href;
const BUNDLES = fileURLToPath(new URL("../dist/program", import.meta.url));

let directory;
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "steppe-code-cache-"))));
afterEach(() => rmSync(directory, { recursive: true }));

const main = () => join(directory, "main.cjs");
const node = (...args) => execFileSync(process.execPath, args, { encoding: "utf8", env: {}, stdio: "pipe" }).trim();
const call = (name, path) =>
  `import(${JSON.stringify(LOADER)}).then(({ ${name} }) => ${name}(${JSON.stringify(path)}))`;

function build(source) {
  writeFileSync(main(), source);
  node("-e", call("writeCompiled", main()));
}

test("a bundle that is not ASCII gets no cache, because it would be read as Latin-1", () => {
  expect(() => build("/é/;")).toThrow("main.cjs is not ASCII");
});

test.each([
  ["is missing", (path) => rmSync(path)],
  ["is empty", (path) => writeFileSync(path, "")],
  ["is cut short", (path) => writeFileSync(path, readFileSync(path).subarray(0, 100))],
  ["belongs to another source of the same length", () => undefined],
])("the source runs if its cache %s", (_, damage) => {
  build('console.log("old");');
  writeFileSync(main(), 'console.log("new");');
  damage(`${main()}.compiled`);
  expect(node("-e", call("runProgram", main()))).toBe("new");
});

/** V8's verdict on the cache of each file that the loader compiles. It is null for a file without a cache. */
function cacheRejections(path, ...words) {
  const script = `
    const vm = require("node:vm");
    const { compileFunction } = vm;
    const rejections = [];
    vm.compileFunction = (...args) => {
      const compiled = compileFunction(...args);
      rejections.push(compiled.cachedDataRejected);
      return compiled;
    };
    require("node:module").syncBuiltinESMExports();
    process.on("exit", () => console.log(JSON.stringify(rejections)));
    process.argv = ${JSON.stringify(["node", path, ...words])};
    ${call("runProgram", path)}`;
  return JSON.parse(node("-e", script).split("\n").at(-1));
}

test("V8 accepts the cache of a bundle", () => {
  build("exports.a = 1;");
  expect(cacheRejections(main())).toEqual([false]);
});

// V8's verdict is not asserted, because the tests may run on another version of Node than the build did.
test("the agent's bundle of the built program has a cache", () => {
  expect(cacheRejections(join(BUNDLES, "agent.cjs"), "version")).toEqual([expect.any(Boolean)]);
});

test("the built program reads a job in TypeScript, for which it imports a package and an ES module", () => {
  const file = join(directory, "web.ts");
  writeFileSync(file, 'const ID: string = await Promise.resolve("web");\nexport default { ID, TaskGroups: [] };');
  expect(JSON.parse(node(join(BUNDLES, "steppe.cjs"), "job", "run", "-output", file)).Job.ID).toBe("web");
});

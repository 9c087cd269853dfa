import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterEach, beforeEach, expect, test } from "@jest/globals";

const LOADER = fileURLToPath(new URL("../bin/code-cache.js", import.meta.url));
const BUNDLES = fileURLToPath(new URL("../dist/program", import.meta.url));

let directory;
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), "steppe-code-cache-"))));
afterEach(() => rmSync(directory, { recursive: true }));

const write = (name, text) => writeFileSync(join(directory, name), text);
const node = (...args) => execFileSync(process.execPath, args, { encoding: "utf8", env: {}, stdio: "pipe" }).trim();
const call = (name, ...args) => `require(${JSON.stringify(LOADER)}).${name}(...${JSON.stringify(args)})`;
const runMain = () => node("-e", call("runBundle", directory, "main.cjs"));

function build(files) {
  for (const [name, text] of Object.entries(files)) write(name, text);
  node("-e", call("writeCodeCaches", directory));
}

test("a chunk runs once, however many others require it, and again after it has failed", () => {
  build({
    "main.cjs": 'try { require("./a.cjs"); } catch {} console.log(require("./a.cjs").runs, require("./b.cjs").runs);',
    "a.cjs": "exports.runs = globalThis.runs = (globalThis.runs ?? 0) + 1; if (runs === 1) throw new Error();",
    "b.cjs": 'module.exports = require("./a.cjs");',
  });
  expect(runMain()).toBe("2 2");
});

test("a bundle that is not ASCII gets no cache, because it would be read as Latin-1", () => {
  expect(() => build({ "main.cjs": "/é/;" })).toThrow("main.cjs is not ASCII");
});

test("a chunk can import an ES module", () => {
  const module = join(directory, "job.mjs");
  build({
    "main.cjs": `require.importModule(${JSON.stringify(module)}).then(({ name }) => console.log(name));`,
    "job.mjs": 'export const name = await "web";',
  });
  expect(runMain()).toBe("web");
});

test.each([
  ["is missing", (path) => rmSync(path)],
  ["is empty", (path) => writeFileSync(path, "")],
  ["is cut short", (path) => writeFileSync(path, readFileSync(path).subarray(0, 100))],
  ["belongs to another source of the same length", () => undefined],
])("the source runs if its cache %s", (_, damage) => {
  build({ "main.cjs": 'console.log("old");' });
  write("main.cjs", 'console.log("new");');
  damage(join(directory, "main.cjs.compiled"));
  expect(runMain()).toBe("new");
});

/** V8's verdict on the cache of each file that the command loads. It is null for a file without a cache. */
function cacheRejections(bundles, name, ...words) {
  const script = `
    const vm = require("node:vm");
    const { compileFunction } = vm;
    const rejections = [];
    vm.compileFunction = (...args) => {
      const compiled = compileFunction(...args);
      rejections.push(compiled.cachedDataRejected);
      return compiled;
    };
    process.on("exit", () => console.log(JSON.stringify(rejections)));
    process.argv = ${JSON.stringify(["node", name, ...words])};
    ${call("runBundle", bundles, name)}`;
  return JSON.parse(node("-e", script).split("\n").at(-1));
}

test("V8 accepts the caches of a bundle and of its chunk", () => {
  build({ "main.cjs": 'require("./a.cjs");', "a.cjs": "exports.a = 1;" });
  expect(cacheRejections(directory, "main.cjs")).toEqual([false, false]);
});

test("every chunk that a command of the built program loads has a cache", () => {
  const rejections = cacheRejections(BUNDLES, "steppe.cjs", "job", "run", "-help");
  expect(rejections.length).toBeGreaterThan(5);
  expect(rejections).not.toContain(null);
});

test("the built program reads a job in TypeScript, for which it imports a package and an ES module", () => {
  write("web.ts", 'const ID: string = await Promise.resolve("web");\nexport default { ID, TaskGroups: [] };');
  const script = `process.argv = ${JSON.stringify(["node", "steppe", "job", "run", "-output", join(directory, "web.ts")])};
    ${call("runBundle", BUNDLES, "steppe.cjs")}`;
  expect(JSON.parse(node("-e", script)).Job.ID).toBe("web");
});

import { expect, test } from "@jest/globals";

import { commandHelp } from "../src/help.js";
import { COMBINATIONS, scopeOf, SCOPES } from "../src/ignored-flags.js";
import { byName, commands } from "../src/table.js";
import { answeredCall } from "./answered-call.js";
import { wordsOf } from "./transcript.js";

async function run(line: string) {
  let requests = 0;
  const shown = await answeredCall((_request, response) => {
    requests++;
    response.writeHead(200, { "content-type": "application/json" }).end("[]");
  }, wordsOf(line));
  return { ...shown, requests };
}

test("every command says which general flags affect it, and every row names commands and flags that exist", () => {
  expect(commands.filter(({ name }) => scopeOf(name) === undefined).map(({ name }) => name)).toEqual([]);
  const names = commands.map(({ name }) => `${name} `);
  expect(Object.keys(SCOPES).filter((words) => !names.some((name) => name.startsWith(`${words} `)))).toEqual([]);
  for (const [name, rows] of Object.entries(COMBINATIONS)) {
    const named = rows.flatMap(([flags, condition]) => [...flags.split(" "), ...condition.split(" -").slice(1)]);
    expect([name, named.filter((flag) => byName.get(name)?.flags?.[flag] === undefined)]).toEqual([name, []]);
  }
});

test("a command that names an object of a namespace uses -namespace", () => {
  const namespaced = commands.filter(({ arguments: words = "" }) =>
    /^\[?(JOB|ALLOC|EVAL|DEPLOYMENT|VOLUME|SERVICE|PATH)/.test(words),
  );
  expect(namespaced.filter(({ name }) => !scopeOf(name)?.uses.includes("namespace"))).toEqual([]);
});

test("a flag whose help says that it needs another has a row", () => {
  const missing = commands.flatMap(({ name, flags = {} }) =>
    Object.entries(flags)
      .map(([flag, { help }]) => [name, flag, /^with (-[\w-]+):/.exec(help)?.[1]])
      .filter(([, , other]) => other !== undefined)
      .filter(
        ([, flag, other]) =>
          !COMBINATIONS[name]?.some(([own, when]) => own.split(" ").includes(flag) && when === `without ${other}`),
      ),
  );
  expect(missing).toEqual([]);
});

test("a command's help lists no flag twice, and no general flag without effect", () => {
  for (const command of commands) {
    const listed = commandHelp(command).match(/^ {2}-[\w-]+/gm)!;
    expect([command.name, listed]).toEqual([command.name, [...new Set(listed)]]);
  }
  expect(commandHelp(byName.get("intention allow")!)).not.toContain("-namespace");
  expect(commandHelp(byName.get("fmt")!)).not.toContain("-address");
});

test.each([
  ["intention allow -namespace shop web db", "-namespace would have no effect on `intention allow`"],
  ["intention delete -namespace shop web db", "-namespace would have no effect"],
  ["operator snapshot restore -namespace shop state.snap", "-namespace would have no effect"],
  ["node drain -enable -force -deadline=1h a", "-deadline would have no effect with -force"],
  ["node drain -enable -monitor a", "-enable would have no effect with -monitor"],
  ["job restart -reschedule -task=web shop", "-task would have no effect with -reschedule"],
  ["job rebalance -cancel -dry-run shop", "-dry-run would have no effect with -cancel"],
  ["operator recovery-key create -", 'cannot be "-"'],
  ["operator debug -output=-", 'cannot be "-"'],
])("steppe %s is refused before any request", async (line, text) => {
  expect(await run(line)).toEqual({ code: 1, out: "", err: expect.stringContaining(text), requests: 0 });
});

test.each([
  ["node status -namespace=shop", "-namespace has no effect on `node status`: it is not limited to a namespace"],
  ["job schema", "-address has no effect on `job schema`: it contacts no agent"],
  ["node status -json -t '{{len .}}'", "-json has no effect with -t"],
  ["var list -json -t '{{len .}}'", "-t has no effect with -json"],
  ["node status -quiet -json", "-json has no effect with -quiet"],
  ["eval status -monitor", "-monitor has no effect without an argument"],
  ["node status -ui", "-ui has no effect in Steppe: `steppe ui` opens the web interface"],
])("steppe %s warns, and goes on", async (line, text) => {
  expect(await run(line)).toMatchObject({ code: 0, err: `Warning: ${text}\n` });
});

test("the default namespace is no reason to refuse a command that covers all", async () => {
  const { err, requests } = await run("intention delete -namespace=default web db");
  expect(err).toMatch(/^Warning: -namespace has no effect/);
  expect(requests).toBeGreaterThan(0);
});

test("variables, and switches that are off, get no warning", async () => {
  process.env["NOMAD_NAMESPACE"] = "shop";
  try {
    for (const line of ["intention list", "node status -quiet=false -json", "eval status -monitor=false"])
      expect(await run(line)).toMatchObject({ code: 0, err: "" });
  } finally {
    delete process.env["NOMAD_NAMESPACE"];
  }
});

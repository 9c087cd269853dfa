import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { afterAll, describe, expect, test } from "@jest/globals";
import type { ValidateFunction } from "ajv";

import { checksModule } from "../src/checks-module.js";
import { checkedSchemas } from "../src/decode/request-checks.js";
import { StructCompiler } from "../src/schema/struct-compiler.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-checks-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const BODIES: unknown[] = [
  {},
  null,
  { ID: "node", Job: { ID: "job", TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Resources: { CPU: 100 } }] }] } },
  { ID: 7 },
  { Job: { TaskGroups: [{ Count: "three" }] } },
  { TaskGroups: [{ Tasks: [{ Resources: { CPU: 1.5 } }] }] },
  { Job: { Meta: { key: 1 } }, Node: { Resources: [] } },
  { JobModifyIndex: -1, NodeID: false },
  { Status: ["ready"], Eligibility: {}, DrainSpec: { Deadline: "1h" } },
  { Allocs: [{ TaskStates: { web: { Events: [{ Time: "now" }] } } }], Upserts: [{ Tags: "one" }] },
];

describe("checks that are compiled with the program", () => {
  test("say what those say that are compiled when they are needed", async () => {
    const file = join(directory, "checks.mjs");
    writeFileSync(file, checksModule());
    const { compiledChecks } = (await import(pathToFileURL(file).href)) as { compiledChecks: ValidateFunction[] };
    expect(compiledChecks).toHaveLength(checkedSchemas.length);
    const compiler = new StructCompiler();
    const refused = new Set<unknown>();
    for (const [i, schema] of checkedSchemas.entries()) {
      const [compiled, expected] = [compiledChecks[i] as ValidateFunction, compiler.compile(schema)];
      for (const body of BODIES) {
        const verdicts = [compiled, expected].map((check) => [check(body), check.errors?.[0]?.instancePath]);
        expect(verdicts[0]).toEqual(verdicts[1]);
        if (verdicts[0]?.[0] === false) refused.add(body);
      }
    }
    expect(refused.size).toBe(BODIES.length - 3);
  });
});

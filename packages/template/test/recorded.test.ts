import { existsSync, readFileSync } from "node:fs";
import * as path from "node:path";

import { describe, expect, test } from "@jest/globals";

import { evaluate, parseTemplate, PURE_FUNCTIONS, scratchFunctions, textOf } from "../src/index.js";
import { withShared } from "../../../test/support/prerequisite.js";

interface Recorded {
  readonly in: string;
  readonly out?: string;
  readonly err?: string;
}

const read = (file: string): Recorded[] =>
  readFileSync(file, "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Recorded);

/** What `tree` gives: keys and their values. */
function pairs(...words: unknown[]): object[] {
  const metadata = { CreateIndex: 0, ModifyIndex: 0, LockIndex: 0, Flags: 0, Session: "" };
  return words.flatMap((word, i) =>
    i % 2 === 0 ? [{ Path: `p/${textOf(word)}`, Key: textOf(word), Value: textOf(words[i + 1]), ...metadata }] : [],
  );
}

function render(source: string, data: unknown): string {
  return evaluate(parseTemplate(source, { left: "", right: "" }), {
    functions: { ...PURE_FUNCTIONS, ...scratchFunctions(), pairs },
    missingKeyFails: false,
    data,
  });
}

/** What Go's library was given. Its floats are written as such. */
const float = (text: string): unknown => PURE_FUNCTIONS["parseFloat"]?.(text);
const DATA = {
  ...{ Empty0: null, Empty1: 3, Empty2: "empty2", Empty3: [7, 8], Empty4: { V: "UinEmpty" }, F: 1.5, False: false },
  ...{ FloatZero: float("0"), I: 17, L: ["a", "b", "c"], MSI: { one: 1, two: 2, three: 3 }, MSIEmpty: {} },
  ...{ MSIone: { one: 1 }, NIL: null, Neg: -3, S: "xyz", SB: [true, false], SI: [3, 4, 5], SICap: [], SIEmpty: [] },
  ...{ Str: "foozle", True: true, U: { V: "v" }, U16: 16, X: "x" },
};

describe.each([
  ["sprig (v3.2.3)", "sprig.jsonl"],
  ["consul-template's own functions (v0.41.1, with sprig v3.3.0 and go-yaml v2.4.0)", "consul-template.jsonl"],
])("%s, as the library itself answers", (_, file) => {
  test.each(read(path.join(import.meta.dirname, file)))("$in", ({ in: source, out, err }) => {
    if (err === undefined) expect(render(source, null)).toBe(out);
    else expect(() => render(source, null)).toThrow();
  });
});

const recorded = path.resolve(import.meta.dirname, "../../../../shared/cases/files/public/go-templates.jsonl");
/** Complex numbers, methods and a function of the library's own tests: no template of a job can have them. */
const OTHERWISE = /\di\b|TrueFalse|Method[01]|\(add 4 |range \$i = \.AI/;

withShared.describe("Go's text/template (needs ../shared)", () => {
  const rows = existsSync(recorded) ? read(recorded) : [];
  test.each(rows.filter(({ in: source }) => !OTHERWISE.test(source)))("$in", ({ in: source, out, err }) => {
    if (err === undefined) expect(render(source, DATA)).toBe(out);
    else expect(() => render(source, DATA)).toThrow();
  });
});

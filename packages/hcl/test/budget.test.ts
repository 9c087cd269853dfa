import { expect, test } from "@jest/globals";

import { parseJobFile } from "../src/index.js";

function parseDoubled(expression: string, times: number): unknown {
  const locals = Array.from({ length: times }, (_, at) => `s${at + 1} = ${expression.replaceAll("X", `local.s${at}`)}`);
  const text = `locals {\ns0 = 1\n${locals.join("\n")}\n}\njob "a" {\nmeta { a = length(local.s${times}) }\n}`;
  return parseJobFile(text, { filename: "job.hcl", nowMs: () => 0 });
}

test.each(["[X, X]", "{ a = X, b = X }", "[for i in [1, 2] : X]"])("%s cannot double without end", (expression) => {
  expect(parseDoubled(expression, 10)).toMatchObject({ Meta: { a: "2" } });
  expect(() => parseDoubled(expression, 40)).toThrow(/job\.hcl:23,.*Value too large/);
});

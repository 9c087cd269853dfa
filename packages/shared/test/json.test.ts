import { inspect } from "node:util";

import { expect, test } from "@jest/globals";

import { SteppeError } from "../src/errors.js";
import { findJsonFault, readJson } from "../src/json.js";

const TEXT = '{\r\n  "a": "é"\r\n}\r\n';

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["a byte-order mark", Buffer.from(`\uFEFF${TEXT}`)],
  ["UTF-16", Buffer.from(`\uFEFF${TEXT}`, "utf16le")],
  ["the end that DOS writes", Buffer.from(`${TEXT}\x1a`)],
])("JSON with %s is read", (_name, bytes) => expect(readJson(bytes, "a.json")).toEqual({ a: "é" }));

test.each([
  ['{\n\u00a0 "a": 1}', "a.json:2,1: this is not valid JSON: a no-break space (U+00A0) is not allowed here"],
  ["[1, 2,]", 'a.json:1,7: this is not valid JSON: "]" is not allowed here'],
  ['{"a": 1} // one', 'a.json:1,10: this is not valid JSON: "/" is not allowed here'],
  ['{"a":\n', "a.json:2,1: this is not valid JSON: it ends too early"],
  ["", "a.json:1,1: this is not valid JSON: it ends too early"],
])("%j is refused with its place", (text, message) => {
  expect(() => readJson(Buffer.from(text), "a.json")).toThrow(message);
});

test("no error quotes what stands beside the fault", () => {
  let thrown: unknown;
  try {
    readJson(Buffer.from('{"password": "hidden",}'), "a.json");
  } catch (error) {
    thrown = error;
  }
  expect(thrown).toBeInstanceOf(SteppeError);
  expect(inspect(thrown)).not.toContain("hidden");
});

test("the place is not looked for in a long text", () => {
  expect(findJsonFault(`["${"x".repeat(100_000)}",]`)).toBeUndefined();
});

import { expect, test } from "@jest/globals";

import { HclError, parseJobFile } from "../src/index.js";

test.each(
  ["constructor", "toString", "__proto__"].flatMap((name) => [
    `job "a" { ${name} = 1 }`,
    `job "a" {\n ${name} {}\n}`,
    `variable "v" { type = ${name} }\njob "a" {}`,
    `variable "v" { type = "${name}" }\njob "a" {}`,
    `variable "v" { type = ${name}(string) }\njob "a" {}`,
    `job "a" { name = ${name}(1) }`,
    `job "a" { name = uuidv5("${name}", "x") }`,
  ]),
)("a name that every JavaScript object has is an error of the file: %j", (text) => {
  expect(() => parseJobFile(text, { filename: "a.hcl" })).toThrow(HclError);
});

import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { decodeHcl, HclError, parseJobFile } from "../src/index.js";

function messageOf(text: string): string {
  try {
    decodeHcl(text, "x.hcl");
  } catch (error) {
    if (error instanceof HclError) return error.message;
    throw error;
  }
  return "no error";
}

describe("the shape of blocks", () => {
  test("labels nest, repeated blocks become lists", () => {
    expect(
      decodeHcl(
        'node { policy = "read" }\nnamespace "a" { policy = "read" }\nnamespace "b" {}\nx "l" "m" {}\ny {}\ny { z = 1 }',
        "p",
      ),
    ).toEqual({
      node: { policy: "read" },
      namespace: { a: { policy: "read" }, b: {} },
      x: { l: { m: {} } },
      y: [{}, { z: 1 }],
    });
  });

  test("names in quotes, as HCL 1 has them", () => {
    expect(decodeHcl('options { "driver.raw_exec.enable" = "1" }', "c")).toEqual({
      options: { "driver.raw_exec.enable": "1" },
    });
  });

  test("several settings on one line, as HCL 1 has them; job files need a line for each", () => {
    const text = 'ports { http = 4646 rpc = 4647, "serf" = 4648 } name = "a"';
    expect(decodeHcl(text, "c")).toEqual({ ports: { http: 4646, rpc: 4647, serf: 4648 }, name: "a" });
    expect(() => parseJobFile('job "x" { type = "batch" priority = 5 }', { filename: "j", nowMs: () => 0 })).toThrow(
      "Expected a new line",
    );
  });

  test("a text in braces is JSON", () => {
    expect(decodeHcl(' {"a": [1]}', "c")).toEqual({ a: [1] });
    expect(messageOf('{"a": 1, }')).toContain("x.hcl:1,10");
  });

  test("__proto__ is a key like any other", () => {
    const decoded = decodeHcl('a = { "__proto__" = 1 }\n__proto__ { b = 1 }', "c") as Record<string, object>;
    expect(Object.keys(decoded)).toEqual(["a", "__proto__"]);
    expect(Object.keys(decoded["a"] ?? {})).toEqual(["__proto__"]);
    expect(({} as Record<string, unknown>)["b"]).toBeUndefined();
  });
});

describe("expressions", () => {
  const value = (expression: string): unknown => (decodeHcl(`a = ${expression}\n`, "x") as { a: unknown }).a;

  test.each([
    ["1 + 2 * 3 - 4 / 2", 5],
    ["-(2) % 3", -2],
    ['true && !false || "true" == "x"', true],
    ['1 < 2 ? "yes" : "no"', "yes"],
    ['[for i, x in ["a", "b"] : "${i}${x}" if x != "a"]', ["1b"]],
    ['{for x in ["a", "b", "a"] : x => 1...}', { a: [1, 1], b: [1] }],
    ["[{ x = 1 }, { x = 2 }][*].x", [1, 2]],
    ["[{ x = 1 }, { x = 2 }].*.x[1]", 2],
    ["[[1, 2], [3]].0.1", 2],
    ['"${[1]}"', [1]],
    ['"a${1}b${true}"', "a1btrue"],
    ['"$${x} %%{y} \\u00e9\\t\\""', '${x} %{y} é\t"'],
    ['"x  ${~ 1 ~}  y"', "x1y"],
    ['"%{ if 1 > 2 }a%{ else }b%{ endif }%{ for x in [1, 2] }<${x}>%{ endfor }"', "b<1><2>"],
    ['"${attr.cpu.arch}-${NOMAD_PORT_http}"', "${attr.cpu.arch}-${NOMAD_PORT_http}"],
    ["<<-EOT\n    a\n      b\n\n    ${1}\n    EOT", "a\n  b\n\n1\n"],
    ["<<EOT\n  a \\n\n  EOT", "  a \\n\n"],
    ['{ null = 1, "a" = 2 }', { null: 1, a: 2 }],
    ['"Jose\u0301"', "José"],
  ])("%s", (expression, expected) => {
    expect(value(expression)).toEqual(expected);
  });
});

describe("errors", () => {
  test("place, line and caret, and what was expected", () => {
    expect(messageOf("a = 1\nb = [1 2]")).toBe(
      'x.hcl:2,8-9: Invalid expression; Expected "," or "]" after an element of a list, not "2".\n\n' +
        "  2 | b = [1 2]\n    |        ^",
    );
  });

  test.each([
    ['job "x" {', "x.hcl:1,9-10: Unclosed configuration block; There is no closing brace"],
    ["a = 1\na = 2", '"a" is already set on line 1'],
    ["a = 'x'", "Strings must be in double quotes"],
    ['a = "abc', "Unterminated string"],
    ["a = <<EOT\nb", 'must end with a line that contains only "EOT"'],
    ['a = "\\q"', "Invalid escape sequence"],
    ["a = <<EOT\n${1\nEOT", "Unclosed template interpolation"],
    ["a = tru", "strings must be in double quotes"],
    ["a = upper(1)", 'no function named "upper"'],
    ["a = 1 / 0", "Division by zero"],
    ['a = "%{ if true }x"', "%{ endif }"],
    ["a 1", 'Expected "=" and a value'],
    ["}", "No block is open here"],
    [`a = ${"[".repeat(5000)}`, "256 levels"],
    [`a = "${'${"'.repeat(100)}`, "32 levels"],
    ["a = [for a in [1,2,3,4,5,6,7,8] : 1][9]", "There is no element 9"],
  ])("%s", (text, expected) => {
    expect(messageOf(text)).toContain(expected);
  });

  test("loops in loops are bounded", () => {
    const numbers = `[${Array.from({ length: 200 }, (_, index) => index).join(", ")}]`;
    expect(messageOf(`a = [for a in ${numbers} : [for b in ${numbers} : [for c in ${numbers} : a]]]`)).toContain(
      "too many steps",
    );
  });
});

test("in HCL 1, dotted names and blocks mean the same in a body and in an object", async () => {
  const name = fc.stringMatching(/^[a-e][a-z_]{0,3}(\.[a-z0-9][a-z0-9_-]{0,3}){0,3}$/);
  await fc.assert(
    fc.property(name, fc.array(name, { maxLength: 3 }), name, (type, labels, key) => {
      const block = `${[type, ...labels].join(" ")} { ${key} = 1 }`;
      const wanted = [type, ...labels, key].reduceRight((inner: unknown, outer) => ({ [outer]: inner }), 1);
      expect(decodeHcl(block, "x.hcl")).toEqual(wanted);
      expect(decodeHcl(`x = { ${block} }`, "x.hcl")).toEqual({ x: wanted });
    }),
    { seed: 1 },
  );
});

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { isEnvFile, parseEnvFile } from "../../../src/handlers/variables/env-file.js";

test("a .env file has comments, quotes and exports", () => {
  const text =
    '# db\r\nA=1\r\n\nexport B = two words # note\nC=p#ss=$X\nD=\'a\\n\nb\'\nE="a\\n\\"b" # note\nF=\nG= # none';
  const items = { A: "1", B: "two words", C: "p#ss=$X", D: "a\\n\nb", E: 'a\n"b', F: "", G: "" };
  expect(parseEnvFile(".env", text)).toEqual(items);
  const names = [".env", "app/prod.env", ".env.local", ".env.json", "env.hcl"];
  expect(names.filter(isEnvFile)).toEqual([".env", "app/prod.env", ".env.local"]);
});

test.each(["hunter2", 'B="hunter2', "B='hunter2' x", "=hunter2"])("the line %s is refused, and not shown", (line) => {
  expect(() => parseEnvFile(".env", `A=1\n${line}\n`)).toThrow(
    /^cannot read .env: line 2 must have the form KEY=VALUE, with its quotes closed$/,
  );
});

test("any value is read back from double quotes", async () => {
  const value = fc.string({ unit: fc.constantFrom(..."a #='\"\\$n\n\r\té") });
  const quoted = (text: string): string => `"${text.replace(/["\\]/g, "\\$&").replaceAll("\r", "\\r")}"`;
  await fc.assert(
    fc.property(fc.dictionary(fc.stringMatching(/^[A-Z]\w{0,5}$/), value), (items) => {
      const lines = Object.entries(items).map(([key, text]) => `${key}=${quoted(text)}`);
      expect(parseEnvFile(".env", lines.join("\n"))).toEqual({ ...items });
    }),
  );
});

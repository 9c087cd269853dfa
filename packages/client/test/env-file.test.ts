import { existsSync, readFileSync } from "node:fs";
import * as path from "node:path";

import { describe, expect, test } from "@jest/globals";
import { textOfBytes } from "@steppe/template";
import * as fc from "fast-check";

import { parseVariables } from "../src/hooks/templates/env-file.js";
import { withShared } from "../../../test/support/prerequisite.js";

describe("variables from a template", () => {
  test.each([
    ["export A=1 # one\nB='x # y'\n\nD=", { A: "1", B: "x # y", D: "" }],
    ['A="x\\ty" \nB="caf\\u00e9 \\ud83d\\udd25"\r\n', { A: "x\ty", B: "café 🔥" }],
    ["DEBUG= # off unless set", { DEBUG: "" }],
    ["JOINED=\"a\"b 'c'", { JOINED: "ab c" }],
    ["discovery.type=single-node", { "discovery.type": "single-node" }],
    ["PATH_=C:\\temp", { PATH_: "C:\\temp" }],
  ])("%j", (text, expected) => expect(parseVariables(text)).toEqual(expected));

  test.each([
    ["A=1\nnothing", "line 2: there is no ="],
    ["\uFEFF# none\nA=1", "line 1: the file begins with a byte-order mark (U+FEFF)"],
    ['A="open', 'line 1: a " is not closed'],
    ["1A=b", "line 1: a name begins with a letter"],
    ["A-B=c", 'not "-"'],
    ['A="\\a"', "\\a is not a valid escape sequence"],
    ['A="\\ud83d"', "half of a"],
  ])("%j is refused", (text, reason) => expect(() => parseVariables(text)).toThrow(reason));

  test.each([
    ["UTF-16", Buffer.from("\uFEFFA=é\r\nB=2\r\n", "utf16le")],
    ["the line ends of old Macs", Buffer.from("# none\rA=é\rB=2\r")],
    ["the end that DOS writes", Buffer.from("A=é\r\nB=2\r\n\x1a")],
  ])("a file with %s", (_name, bytes) => expect(parseVariables(textOfBytes(bytes))).toEqual({ A: "é", B: "2" }));

  test("bytes that are no text are refused: a program would get others", () => {
    const text = textOfBytes(Buffer.from("A=1\nB=é", "latin1"));
    expect(() => parseVariables(text)).toThrow('variables:2,3: this byte is not UTF-8: 0xE9 ("é" in Windows-1252)');
  });

  test("what JSON writes is read as it was", async () => {
    const shown = fc.string({ unit: "grapheme" }).filter((text) => !/\p{Surrogate}/u.test(text));
    await fc.assert(
      fc.property(shown, (text) => {
        const json = JSON.stringify(text).replaceAll("\x7f", "");
        expect(parseVariables(`A=${json}`)).toEqual({ A: JSON.parse(json) as string });
      }),
      { seed: 3 },
    );
  });
});

const recorded = path.resolve(import.meta.dirname, "../../../../shared/cases/files/public/env-files.jsonl");

withShared.describe("go-envparse (needs ../shared)", () => {
  const rows = (existsSync(recorded) ? readFileSync(recorded, "utf8").trimEnd().split("\n") : []).map(
    (line) => JSON.parse(line) as { in: string; out: Record<string, string> | null; err?: string },
  );
  test.each(rows)("$in", ({ in: text, out, err }) => {
    if (err === undefined) expect(parseVariables(text)).toEqual(out);
    else expect(() => parseVariables(text)).toThrow(`line ${/line (\d+)/.exec(err)?.[1]}:`);
  });
});

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { base64Of, bytesOf, folderOf, fromEditableText, hexDump, toEditableText } from "../src/data/key-value.js";

const encode = (text: string) => new TextEncoder().encode(text);

test("a value survives base64, and the editor unless it is refused as binary", async () => {
  const text = fc.string({ unit: fc.constantFrom("a", "é", "😀", "\n", "\r\n", "\r", "\t", "\0", "\ufeff") });
  await fc.assert(
    fc.property(fc.oneof(fc.uint8Array(), text.map(encode)), (value) => {
      expect([...bytesOf(base64Of(value))]).toEqual([...value]);
      const editable = toEditableText(value);
      if (editable === undefined) return;
      expect(editable.text).not.toContain("\r");
      expect([...fromEditableText(editable)]).toEqual([...value]);
    }),
    { numRuns: 1000 },
  );
});

test("text with either kind of line break is editable, and other values are not", () => {
  expect(toEditableText(encode("a\n\tb\n"))).toEqual({ text: "a\n\tb\n", lineBreak: "\n" });
  expect(toEditableText(encode("a\r\nb"))).toEqual({ text: "a\nb", lineBreak: "\r\n" });
  for (const value of [encode("a\r\nb\n"), encode("a\0"), Uint8Array.of(0xff)])
    expect(toEditableText(value)).toBeUndefined();
  expect(hexDump(Uint8Array.of(0x41, 0xff))).toMatch(/^0000 {2}41 ff +A\.$/);
});

test("the folder of a key or folder", () => {
  expect(["a", "a/", "a/b", "a/b/", "a//", "/"].map(folderOf)).toEqual(["", "", "a/", "a/", "a/", ""]);
});

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { decodeText } from "../src/text.js";

const TEXT = 'a = "é"\r\n';
const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text}`, "utf16le");

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["with a byte-order mark", Buffer.from(`\uFEFF${TEXT}`)],
  ["UTF-16, little end first", utf16(TEXT)],
  ["UTF-16, big end first", utf16(TEXT).swap16()],
])("%s is read", (_, bytes) => {
  expect(decodeText(bytes, "a.hcl")).toBe(TEXT);
});

test.each([
  ['\nname = "José"', "latin1", 'a.hcl:2,12: this byte is not UTF-8: 0xE9 ("é" in Windows-1252); save it as UTF-8'],
  ["aé", "utf16le", "a.hcl is not UTF-8: it looks like UTF-16 without a byte-order mark"],
] as const)("%j in %s is refused", (text, encoding, message) => {
  expect(() => decodeText(Buffer.from(text, encoding), "a.hcl")).toThrow(message);
});

test("a replacement character that the text itself has is no fault; the place is that of the byte behind it", () => {
  expect(decodeText(Buffer.from("a\uFFFDb"), "x")).toBe("a\uFFFDb");
  const bytes = Buffer.concat([Buffer.from("\uFFFD\n\uFFFD😀"), Buffer.from([0xe9])]);
  expect(() => decodeText(bytes, "x")).toThrow('x:2,3: this byte is not UTF-8: 0xE9 ("é" in Windows-1252)');
});

test("nothing is replaced in silence", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      let text: string;
      try {
        text = decodeText(bytes, "x");
      } catch (error) {
        expect(error).toMatchObject({ status: 400 });
        return;
      }
      const again = [Buffer.from(text), Buffer.from(`\uFEFF${text}`), utf16(text), utf16(text).swap16()];
      expect(again.some((one) => one.equals(bytes))).toBe(true);
    }),
    { seed: 1, numRuns: 2000 },
  );
});

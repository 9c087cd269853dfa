import { describe, expect, test } from "@jest/globals";

import { parseJsonBody } from "../../src/messages/json-body.js";

const parse = (text: string): unknown => parseJsonBody(Buffer.from(text));

describe("JSON bodies", () => {
  test.each([
    ['{"a":1}', { a: 1 }],
    [' {"a":"}"} garbage', { a: "}" }],
    ['{"a":1}{"b":2}', { a: 1 }],
    ["[1,[2]]]", [1, [2]]],
    ['"x\\"y" z', 'x"y'],
    ["12 x", 12],
    ["null", null],
  ])("%s", (text, value) => {
    expect(parse(text)).toEqual(value);
  });

  test("as Windows' programs send them", () => {
    const text = '\uFEFF{"a":"é"}\r\n';
    expect(parse(text)).toEqual({ a: "é" });
    expect(parseJsonBody(Buffer.from(text, "utf16le"))).toEqual({ a: "é" });
    expect(() => parseJsonBody(Buffer.from('{"a":"é"}', "latin1"))).toThrow(
      /the body:1,7: this byte is not UTF-8: 0xE9/,
    );
  });

  test.each([
    ['{"Job":', "unexpected EOF"],
    ['{"Job":{"ID":"x', "unexpected EOF"],
    ["[1,", "unexpected EOF"],
    ["  ", "EOF"],
    ["nope", "invalid character"],
    ["{'a':1}", "invalid character '\\'' looking for beginning of value (line 1, column 2)"],
    ['{"a": 1,\n "b": }', "invalid character '}' looking for beginning of value (line 2, column 7)"],
    ['{"a":\u00a01}', "invalid character '\\u00a0' looking for beginning of value (line 1, column 6)"],
    ['{"a": nil}', "invalid character 'i' looking for beginning of value (line 1, column 8)"],
  ])("%s is refused", (text, reason) => {
    expect(() => parse(text)).toThrow(reason);
    expect(() => parse(text)).toThrow(expect.objectContaining({ status: 400 }) as unknown as Error);
  });
});

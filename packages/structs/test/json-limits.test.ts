import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";
import { JSON_DEPTH_MAX, parseUntrustedJson } from "../src/index.js";

const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);

describe("JSON from outside", () => {
  test("is what JSON.parse makes of it", async () => {
    await fc.assert(
      fc.property(fc.json(), (text) => expect(parseUntrustedJson(text)).toEqual(JSON.parse(text))),
      { seed: 1 },
    );
  });

  test("may be nested so deep, and no deeper: the place is named", () => {
    expect(() => parseUntrustedJson(nested(JSON_DEPTH_MAX))).not.toThrow();
    expect(() => parseUntrustedJson(nested(JSON_DEPTH_MAX + 1))).toThrow("[0][0]");
    const text = `{"Job":{"Meta":{"a\\"]":"b"},"TaskGroups":[{"x":[1,2]},{"Config":${nested(300)}}]}}`;
    expect(() => parseUntrustedJson(text)).toThrow(
      "Job.TaskGroups[1].Config[0][0][0][0][0][0][0][0]... is nested too deeply: a request may be nested 256 levels deep",
    );
  });

  test("has a bounded number of values", () => {
    const text = `{"a":[1],"b":{"many":[${"0,".repeat(1_000_000)}0]}}`;
    expect(() => parseUntrustedJson(text)).toThrow(/counted up to b\.many\[99\d+\]: the limit is 1000000/);
  });

  test("brackets in texts do not count, and a text without an end is left to the parser", () => {
    expect(parseUntrustedJson(`"${"[".repeat(1000)}\\\\"`)).toHaveLength(1001);
    expect(() => parseUntrustedJson(`["${"[".repeat(1000)}\\"`)).toThrow(SyntaxError);
  });
});

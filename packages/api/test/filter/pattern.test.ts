import { expect, test } from "@jest/globals";
import { compilePattern } from "../../src/filter/pattern.js";
import { IS_SOAK } from "../../../../test/support/search.js";

test("patterns that make a backtracking engine run away finish at once", () => {
  const long = `${"a".repeat(5_000)}!`;
  for (const pattern of ["(a+)+$", "(a|aa)+$", "a*a*a*a*a*b", "(.*)(.*)(.*)(.*)x$", "^(a?){50}a{50}$"]) {
    const startedAt = performance.now();
    expect(compilePattern(pattern)(long)).toBe(false);
    compilePattern(pattern)("a".repeat(300));
    if (IS_SOAK) expect(performance.now() - startedAt).toBeLessThan(10_000);
  }
});

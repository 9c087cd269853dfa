import { expect, test } from "@jest/globals";

import { errorMessage } from "../src/errors.js";

test("a connection that has failed on several addresses names each failure", () => {
  const failures = ["connect ETIMEDOUT 192.0.2.1:443", "connect ENETUNREACH 2001:db8::1:443"];
  expect(errorMessage(new AggregateError(failures.map((text) => new Error(text))))).toBe(failures.join("; "));
});

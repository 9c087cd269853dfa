import { readFile } from "node:fs/promises";

import { expect, test } from "@jest/globals";

import { freePorts } from "../../support/ports.js";
import { NotYet, statusError, until } from "../../support/until.js";

/** A condition that fails in this way once, and is met at the second call. */
function failingOnce(fail: () => unknown) {
  let calls = 0;
  return async () => (++calls === 1 ? await fail() : `met at call ${calls}`);
}

const reject = (error: Error) => () => Promise.reject(error);

test.each([
  ["a falsy value", () => undefined],
  ["NotYet", reject(new NotYet("two of three"))],
  ["a refused connection", async () => fetch(`http://127.0.0.1:${await freePorts()}/`)],
  ["a missing file", () => readFile("/nowhere/at/all")],
  ["status 404", reject(statusError("/v1/job/web", 404, "job not found"))],
  ["status 500", reject(statusError("/v1/jobs", 500, "No cluster leader"))],
])("retries after %s", async (_what, fail) => {
  expect(await until(failingOnce(fail))).toBe("met at call 2");
});

test.each([
  ["a TypeError", reject(new TypeError("x is undefined")), "x is undefined"],
  ["a failed expectation", () => expect(1).toBe(2), "toBe"],
  ["status 400", reject(statusError("/v1/jobs", 400, "bad job")), "400 bad job"],
  ["status 403", reject(statusError("/v1/jobs", 403, "Permission denied")), "403 Permission denied"],
])("fails at once after %s", async (_what, fail, message) => {
  await expect(until(failingOnce(fail), "it")).rejects.toThrow(message);
});

test("says after its timeout what it saw last", async () => {
  await expect(until(reject(new NotYet("two of three")), "voters", 1)).rejects.toThrow(/voters.*two of three/);
});

import { expect, test } from "@jest/globals";

import { pullForRelease } from "../src/container/release-images.js";

test.each([
  [{ auth_soft_fail: "true" }, true],
  [{}, false],
])("with the settings %j, whether a pull ahead may go on without its login is %s", async (Config, softFail) => {
  const images = {
    findOneOf: () => Promise.resolve(undefined),
    find: () => Promise.resolve(undefined),
    ensure: (request) => Promise.reject(new Error(`softFail: ${request.softFail}`)),
  };
  const pull = { Image: "app:1", Digests: [], Policy: "missing", Config };
  const pulled = pullForRelease({ images }, pull, () => Promise.resolve({}), new AbortController().signal);
  await expect(pulled).rejects.toThrow(`softFail: ${softFail}`);
});

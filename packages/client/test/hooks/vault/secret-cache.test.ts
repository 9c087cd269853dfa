import { expect, test } from "@jest/globals";

import { until } from "../../../../../test/support/until.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { SecretCache } from "../../../src/hooks/vault/secret-cache.js";
import { random } from "../../fixtures.js";

test("a preview reads a stored secret again, and has no credentials issued", async () => {
  const paths: string[] = [];
  const request = ({ path }: { path: string }) => {
    if (path.startsWith("sys/")) return Promise.resolve({});
    const lease = path.startsWith("issued") && { lease_id: "lease", lease_duration: 3600 };
    return Promise.resolve({ data: { request: paths.push(path) }, ...lease });
  };
  const end = new AbortController();
  const session = { request, signal: end.signal, clock: new ManualClock(), random };
  const cache = new SecretCache({ session, token: () => "t", onChange: () => undefined, onIssued: () => undefined });
  const valueIn = (reader, path: string) => until(() => reader.read({ kind: "read", path }).secret?.data.request, path);
  expect([await valueIn(cache, "stored"), await valueIn(cache, "issued")]).toEqual([1, 2]);
  const preview = cache.preview();
  expect([await valueIn(preview, "stored"), await valueIn(preview, "issued")]).toEqual([3, 2]);
  expect(preview.read({ kind: "read", path: "issued/other" }).failure).toBe("the running task has not read it");
  expect([await valueIn(cache, "stored"), paths]).toEqual([1, ["stored", "issued", "stored"]]);
  end.abort();
});

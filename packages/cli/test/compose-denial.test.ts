import { mkdtempSync, writeFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { answeredCall } from "./answered-call.js";

const denyAll: RequestListener = ({ url = "" }, response) => {
  if (url.startsWith("/v1/acl/token/self")) response.end(JSON.stringify({ Name: "pipeline" }));
  else response.writeHead(403).end("Permission denied");
};

async function denial(...flags: string[]): Promise<string> {
  const file = join(mkdtempSync(join(tmpdir(), "shop-")), "compose.yaml");
  writeFileSync(file, "name: shop\nservices: { web: { image: app } }");
  return (await answeredCall(denyAll, ["compose", "up", "-f", file, "-token=secret", ...flags], 1000)).err;
}

test("a denied release without a namespace suggests -namespace before a wider policy", async () => {
  expect(await denial()).toMatch(/variables:read in the namespace "default".*give -namespace.*rule for "default"/);
});

test("a denied release in a chosen namespace names only that one's rule", async () => {
  const text = await denial("-namespace=staging");
  expect(text).toMatch(/variables:read in the namespace "staging".*rule for "staging"/);
  expect(text).not.toContain("-namespace");
});

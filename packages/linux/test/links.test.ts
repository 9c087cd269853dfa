import { mkdtempSync, readdirSync, readlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { makeLinkInside } from "../src/index.js";

test("a link can be made again, and only below its folder, whatever the earlier links lead to", async () => {
  const [root, outside] = ["task-", "outside-"].map((name) => mkdtempSync(join(tmpdir(), name)));
  const link = (file: string, target = "x") => makeLinkInside(root, "local", join(root, file), target);
  await link("local/out");
  await link("local/out", outside);
  await link("local/up", "..");
  expect(readlinkSync(join(root, "local/out"))).toBe(outside);
  for (const file of ["local", "hosts", "local/out/file", "local/up/hosts"]) await expect(link(file)).rejects.toThrow();
  expect([readdirSync(root), readdirSync(outside)]).toEqual([["local"], []]);
});

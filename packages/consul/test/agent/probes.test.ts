import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { probe } from "../../src/agent/probes.js";

const { PATH } = process.env;
afterEach(() => void (process.env["PATH"] = PATH));

test.each([
  ["active", "passing"],
  ["reloading", "warning"],
  ["refreshing", "warning"],
  ["failed", "critical"],
])("a systemd unit that is %s has the status %s", async (state, status) => {
  const directory = mkdtempSync(join(tmpdir(), "steppe-programs-"));
  writeFileSync(join(directory, "systemctl"), `#!/bin/sh\necho ${state}\n`, { mode: 0o755 });
  process.env["PATH"] = directory;
  const result = await probe({ osService: "web" }, new AbortController().signal);
  expect(result).toEqual({ status, output: `systemd unit web: ${state}` });
});

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { aclSettings } from "../src/server/access.js";
import type { AgentParts } from "../src/parts.js";

test.each(["utf8", "utf16le"] as const)("the file that allows another bootstrap is read in %s", async (encoding) => {
  const directory = await mkdtemp(join(tmpdir(), "steppe-reset-"));
  try {
    const { takeBootstrapReset } = aclSettings({
      configuration: { settings: { acl: {}, server: {} } },
      directory: { subdirectory: () => directory },
    } as unknown as AgentParts);
    await writeFile(join(directory, "acl-bootstrap-reset"), "\uFEFF13\r\n", encoding);
    expect(await takeBootstrapReset()).toBe(13);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
});

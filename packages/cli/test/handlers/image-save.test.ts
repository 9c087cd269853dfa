import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { saveImage } from "../../src/handlers/images/docker.js";

/** A `docker` that knows only the image `app:1`, and can save nothing. */
const DOCKER = '#!/bin/sh\ncase "$*" in inspect*app:1) exit 0;; *) exit 1;; esac\n';

test.each([
  ["nope:1", "cannot find the image nope:1 in your Docker"],
  ["app:1", "(TMPDIR): docker save has exited with 1"],
])("the failed save of %s says: %s", async (image, text) => {
  const directory = mkdtempSync(join(tmpdir(), "programs-"));
  writeFileSync(join(directory, "docker"), DOCKER, { mode: 0o755 });
  const { PATH } = process.env;
  process.env["PATH"] = directory;
  await expect(saveImage(image).finally(() => (process.env["PATH"] = PATH))).rejects.toThrow(text);
});

import { randomUUID } from "node:crypto";

import { bundleTest } from "./bundles.mjs";

export default {
  // A bundle depends on more files than Jest knows of, so a cached one is never used.
  getCacheKey: () => randomUUID(),
  processAsync: (_source, file) => bundleTest(file),
};

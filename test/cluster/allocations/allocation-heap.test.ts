import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { expect, test } from "@jest/globals";

const script = fileURLToPath(new URL("../../../packages/scheduler/bench/allocation-heap.mjs", import.meta.url));

test("a running allocation takes at most 2 KiB of heap, also after a restart, and the estimate is close", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, ["--expose-gc", script, "6000"]);
  const { applied, loaded, estimated } = JSON.parse(stdout) as Record<"applied" | "loaded" | "estimated", number>;
  for (const bytes of [applied, loaded]) {
    expect(bytes).toBeLessThanOrEqual(2048);
    expect(estimated / bytes).toBeGreaterThan(0.8);
    expect(estimated / bytes).toBeLessThan(1.5);
  }
}, 300_000);

import { seededRandom, systemClock } from "@steppe/shared";
import { expect, test } from "@jest/globals";

import { AssignmentWatch } from "../src/servers/assignment-watch.js";
import type { ServerPool } from "../src/servers/server-pool.js";
import { quietLogger } from "./fixtures.js";

test("assignments that cannot be taken, as on a full disk, are asked for less and less often", async () => {
  const pausesMs: number[] = [];
  const watch = await new Promise<AssignmentWatch>((resolve) => {
    const started: AssignmentWatch = new AssignmentWatch({
      pool: {
        request: () => Promise.resolve({ data: [], index: 1 }),
        onMove: () => undefined,
      } as unknown as ServerPool,
      nodeId: "node",
      onAssignments: () => Promise.reject(new Error("ENOSPC: no space left on device, write")),
      onUnknownNode: () => undefined,
      clock: {
        ...systemClock,
        after: (delayMs, fn) => {
          pausesMs.push(delayMs);
          if (pausesMs.length === 10) resolve(started);
          return systemClock.after(0, fn);
        },
      },
      random: seededRandom(1),
      logger: quietLogger,
    });
    started.start();
  });
  await watch.stop();
  expect(pausesMs[9]).toBeGreaterThanOrEqual(1_500);
});

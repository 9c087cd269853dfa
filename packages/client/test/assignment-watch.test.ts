import { seededRandom, systemClock } from "@steppe/shared";
import { expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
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

test("a query that waits for an index of another history is replaced by one for everything", async () => {
  const indexes: (string | null)[] = [];
  const request = ({ path, signal }) => {
    indexes.push(new URL(path, "http://server").searchParams.get("index"));
    if (indexes.length === 1) return Promise.resolve({ data: [], index: 500 });
    return new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error("aborted"))));
  };
  const watch = new AssignmentWatch({
    pool: { request } as unknown as ServerPool,
    nodeId: "node",
    onAssignments: () => Promise.resolve("changed"),
    onUnknownNode: () => undefined,
    clock: systemClock,
    random: seededRandom(1),
    logger: quietLogger,
  });
  watch.start();
  await until(() => indexes.length === 2);
  watch.readAgain();
  await until(() => indexes.length === 3);
  await watch.stop();
  expect(indexes).toEqual(["0", "500", "0"]);
});

/** The IDs in the first list that the watch passes on, if the outage grows by these times during the queries. */
async function firstAssigned(outagesMs: number[]): Promise<string[]> {
  let [queries, outageMs] = [0, 0];
  let assigned: string[] | undefined;
  const request = () => {
    outageMs += outagesMs[queries++] ?? 0;
    return Promise.resolve({
      data: [{ ID: `response-${queries}`, AllocModifyIndex: 500, ClientStatus: "pending" }],
      index: 500,
    });
  };
  const watch = new AssignmentWatch({
    pool: { request } as unknown as ServerPool,
    nodeId: "node",
    onAssignments: (assignments) => {
      assigned ??= assignments.map(({ ID }) => ID);
      return Promise.resolve("unchanged");
    },
    onUnknownNode: () => undefined,
    outageMs: () => outageMs,
    clock: systemClock,
    random: seededRandom(1),
    logger: quietLogger,
  });
  watch.start();
  await until(() => assigned);
  await watch.stop();
  return assigned!;
}

test.each([
  ["counts without an outage", [], "response-1"],
  ["is requested again if an outage may have delayed it", [20_000], "response-2"],
  ["is requested again only once while heartbeats keep failing", [20_000, 5, 5, 5], "response-2"],
])("a response %s", async (_name, outagesMs, id) => {
  expect(await firstAssigned(outagesMs)).toEqual([id]);
});

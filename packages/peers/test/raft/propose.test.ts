import { expect, test } from "@jest/globals";
import { decodeCommand } from "@steppe/state";

import { makePropose } from "../../src/raft/propose.js";

/** What goes into the log of a region whose oldest server knows this version of it. */
function logOf(oldest: number): { entries: unknown[]; propose: ReturnType<typeof makePropose> } {
  const entries: unknown[] = [];
  const raft = {
    configuration: () => [],
    propose: (data: Uint8Array) => {
      entries.push(decodeCommand(data).payload);
      return Promise.resolve({ index: entries.length, result: undefined });
    },
  };
  const membership = { olderThan: (version: number) => (version > oldest ? "s2" : undefined) };
  return { entries, propose: makePropose(raft as never, membership, { index: 0, appliedIndex: 0 }) };
}

test("a command that a server does not know is not proposed, and the error names that server", async () => {
  const { entries, propose } = logOf(1);
  await expect(propose("hostReinstate", { hostID: "h", nowMs: 1, evaluations: [] })).rejects.toThrow(
    "server s2 cannot do this yet (hostReinstate): upgrade all servers of the region first",
  );
  expect(entries).toEqual([]);
});

test("a field that a server would pass over is left out until all know it", async () => {
  for (const [oldest, payload] of [
    [1, { plans: [] }],
    [2, { plans: [], nowNs: 5 }],
  ] as const) {
    const { entries, propose } = logOf(oldest);
    await propose("planApply", { plans: [], nowNs: 5 });
    expect(entries).toEqual([payload]);
  }
});

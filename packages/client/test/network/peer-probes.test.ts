import { expect, test } from "@jest/globals";

import type { Layout } from "../../src/cluster-network/layout.js";
import { PeerProbes } from "../../src/cluster-network/peer-probes.js";

test("a node probes the next eight nodes, and reports those that have missed two probes in a row", async () => {
  const subnets = [0, 1, 2, 3, 4, 5, 6, 7, 8, 10, 11];
  const peers = subnets.map((n) => ({ NodeID: `node-${n}`, Assigned: `100.96.${n}.0` }));
  const layout = { gateway: "100.96.9.1", peers } as unknown as Layout;
  const probed = new Set<string>();
  let silent: number[] = [];
  const probes = new PeerProbes((address) => {
    probed.add(address);
    return Promise.resolve(!silent.some((n) => address === `100.96.${n}.1`));
  });
  const reports: string[][] = [];
  for (silent of [[0, 11], [0, 10], [11], []]) {
    await probes.run(layout);
    reports.push(probes.unreachable);
  }
  expect(reports).toEqual([[], ["node-0"], [], []]);
  expect([...probed]).toEqual([10, 11, 0, 1, 2, 3, 4, 5].map((n) => `100.96.${n}.1`));
});

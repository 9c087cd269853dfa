import { afterEach, beforeEach, expect, test } from "@jest/globals";

import { ClusterBinding } from "../src/servers/cluster-binding.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

const [ORIGIN, RECOVERED, COPY] = ["1", "2", "3"].map((digit) => `${digit.repeat(8)}-1111-4111-8111-111111111111`);

let directory: string;
beforeEach(async () => void (directory = await temporaryDirectory()));
afterEach(removeTemporaryDirectories);

const open = () => ClusterBinding.open({ directory, nodeId: "n", hasAllocations: () => true, logger: quietLogger });

test("a node obeys only the cluster that has last accepted it, also after a restart", async () => {
  const first = await open();
  await first.accepted({ ClusterID: ORIGIN, RaftClusterID: RECOVERED, FormerClusters: [ORIGIN] });
  for (const binding of [first, await open()]) {
    expect(() => binding.checkCaller(RECOVERED)).not.toThrow();
    expect(() => binding.checkCaller(ORIGIN)).toThrow("was left out");
    expect(() => binding.checkCaller(COPY)).toThrow("belongs to another cluster");
  }
  await first.accepted({ ClusterID: ORIGIN, RaftClusterID: COPY });
  expect(() => first.checkCaller(COPY)).not.toThrow();
  expect(() => first.checkCaller(RECOVERED)).toThrow("belongs to another cluster");
});

test("a server that is too old to name its cluster is accepted, and one whose cluster has no ID yet is not", async () => {
  const binding = await open();
  expect(() => binding.checkCaller("")).not.toThrow();
  await binding.accepted({ ClusterID: ORIGIN, RaftClusterID: ORIGIN });
  expect(() => binding.checkCaller(undefined)).not.toThrow();
  expect(() => binding.checkCaller("")).toThrow("belongs to another cluster");
});

test.each([[{ ClusterID: ORIGIN }], [{}]])("servers of an older release can take a node over: %j", async (response) => {
  const first = await open();
  await first.accepted({ ClusterID: ORIGIN, RaftClusterID: ORIGIN });
  await first.accepted(response);
  for (const binding of [first, await open()]) expect(() => binding.checkCaller(COPY)).not.toThrow();
});

import { expect, test } from "@jest/globals";
import { NETWORK_ATTRIBUTES } from "@steppe/structs";

import { clusterNetworkRows } from "../src/handlers/cluster-network.js";

test.each([
  ["", ""],
  ["aaaaaaaa-0000,bbbbbbbb-0000", "; no response on UDP port 4649 from aaaaaaaa, bbbbbbbb"],
])("node status names the nodes that miss its probes: %j", (ids, text) => {
  const { address, subnet, unreachable } = NETWORK_ATTRIBUTES;
  const Attributes = { [address]: "10.0.0.1", [subnet]: "10.232.0.0/24", [unreachable]: ids };
  expect(clusterNetworkRows({ Attributes })).toEqual([["Cluster Network", `10.232.0.0/24 over 10.0.0.1${text}`]]);
});

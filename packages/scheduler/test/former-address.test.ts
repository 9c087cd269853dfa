import { expect, test } from "@jest/globals";

import { assignPorts, nodePorts, portRequests, UsedPorts } from "../src/nodes/ports.js";

const Addresses = [
  { Alias: "default", Address: "10.99.0.1" },
  { Alias: "storage", Address: "10.98.0.1" },
];
const node = nodePorts({ NodeResources: { NodeNetworks: [{ Addresses }] } });
const STATIC = { ReservedPorts: [{ Label: "web", Value: 20000 }] };

function assignBeside(heldAddress: string, network) {
  const used = new UsedPorts();
  used.add(heldAddress, 20000);
  return assignPorts(portRequests({ Networks: [network], Tasks: [] }), node, used, { next: () => 0 });
}

test("a port stays taken when the node gets another address", () => {
  expect(assignBeside("203.0.113.1", STATIC)).toBe("network: reserved port collision web=20000");
  expect(assignBeside("203.0.113.1", { DynamicPorts: [{ Label: "web" }] })).toMatchObject([{ value: 20001 }]);
});

test("a port on another host network of the node is no collision", () => {
  expect(assignBeside("10.98.0.1", STATIC)).toMatchObject([{ value: 20000, address: "10.99.0.1" }]);
});

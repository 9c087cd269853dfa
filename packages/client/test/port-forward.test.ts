import { expect, test } from "@jest/globals";

import { portTarget } from "../src/http/port-forward.js";

const Ports = [{ Label: "web", HostIP: "192.0.2.1", Value: 20_000, To: 80 }];
const ON_NODE = { hosts: ["192.0.2.1"], port: 20_000 };
const REFUSED = "the allocation has no such port. It has: web";

test.each([
  ["exec", {}, "", "web", ON_NODE],
  ["exec", {}, "", "22", REFUSED],
  ["docker", { network_mode: "host" }, "", "web", ON_NODE],
  ["docker", { network_mode: "host" }, "", "22", REFUSED],
  // Another program of the node can listen on the port that this job has reserved.
  ["docker", { network_mode: "none", ports: ["web"] }, "", "web", REFUSED],
  ["docker", {}, "192.0.2.9", "web", { hosts: ["192.0.2.9"], port: 80 }],
  ["docker", { ports: ["web"] }, "192.0.2.9", "22", { hosts: ["192.0.2.9"], port: 22 }],
  ["docker", {}, "192.0.2.9", "65536", REFUSED],
  ["docker", {}, "192.0.2.9", "192.0.2.1:22", REFUSED],
])("in the node's network, %s with %j at %j forwards %s to %j", (Driver, Config, address, port, expected) => {
  const running = {
    allocation: { AllocatedResources: { Shared: { Ports } } },
    group: { Tasks: [{ Name: "t", Driver, Config }] },
    tasks: new Map([["t", { handle: { address } }]]),
  };
  if (expected === REFUSED) expect(() => portTarget(running, port)).toThrow(REFUSED);
  else expect(portTarget(running, port)).toEqual(expected);
});

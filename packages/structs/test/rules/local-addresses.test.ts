import { expect, test } from "@jest/globals";

import { LOCAL_SUBNETS_ATTRIBUTE, reachesCatalogInstance, reachesInstance } from "../../src/index.js";

const caller = (subnets?: string, HTTPAddr = "10.0.0.1:4646") => ({
  ID: "own",
  HTTPAddr,
  Attributes: subnets === undefined ? {} : { [LOCAL_SUBNETS_ATTRIBUTE]: subnets },
});

test.each(["127.0.0.1", "127.9.0.1", "localhost", "::1", "172.26.64.2", "172.26.79.254", "fd6e:6f6d:6164::2"])(
  "%s of a node with the default bridge is reached only from that node",
  (Address) => {
    const reaches = ["own", "other"].map((NodeID) => reachesInstance(caller(), { NodeID, Address }));
    expect(reaches).toEqual([true, false]);
  },
);

test.each(["10.0.0.2", "172.26.80.1", "fd6e:6f6d:6164:1::2", "2001:db8::1", "db.example.com", "", "a:b"])(
  "%s is reached from every node",
  (Address) => expect(reachesInstance(caller(), { NodeID: "other", Address })).toBe(true),
);

test("a node's own subnets decide, so routed bridges are reached and an engine's bridge is not", () => {
  const reaches = (Address: string) =>
    reachesInstance(caller("10.8.1.0/24,172.17.0.0/16"), { NodeID: "other", Address });
  expect(["10.8.2.5", "172.26.64.2", "10.8.1.5", "172.17.0.2"].map(reaches)).toEqual([true, true, false, false]);
});

test.each(["127.0.0.1:4646", "[::1]:4646"])("agents that advertise %s share their addresses", (HTTPAddr) => {
  expect(reachesInstance(caller(undefined, HTTPAddr), { NodeID: "other", Address: "127.0.0.1" })).toBe(true);
});

test("an instance that no job has registered keeps its address", () => {
  const reaches = (ID: string) =>
    reachesCatalogInstance(caller(), {
      Node: { Node: "other", Address: "10.0.0.2" },
      Service: { ID, Address: "127.0.0.1" },
    });
  expect(["proxy", "_nomad-task-1"].map(reaches)).toEqual([true, false]);
});

test.each([
  ["a server's machine, which the catalog has under the server's ID", "m1", "global", "10.0.0.1", true],
  ["an external Consul that advertises another address", "m1", "global", "192.168.0.1", true],
  ["an external Consul whose name is not known yet", "consul-1", "dc1", "10.0.0.1", true],
  ["another node", "m2", "global", "10.0.0.2", false],
  ["a node of the same name in another region", "m1", "west", "10.9.0.1", false],
])("whether a local address in the catalog is the node's own: %s", (_, Node, Datacenter, Address, isOwn) => {
  const own = { ...caller(), Attributes: { "unique.consul.name": "m1", "consul.datacenter": "global" } };
  const Service = { ID: "_nomad-task-1", Address: "172.26.64.2" };
  expect(reachesCatalogInstance(own, { Node: { ID: "not-the-node-s", Node, Datacenter, Address }, Service })).toBe(
    isOwn,
  );
});

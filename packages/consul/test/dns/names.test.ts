import { expect, test } from "@jest/globals";

import { addressName, parseName } from "../../src/dns/names.js";

const service = (name: string, tag = "", datacenter = "") => ({ kind: "service", service: name, tag, datacenter });

test.each([
  ["web.service.consul", service("web")],
  ["Web.Service.Consul.", service("web")],
  ["v1.web.service.consul", service("web", "v1")],
  ["v1.2.web.service.consul", service("web", "v1.2")],
  ["web.service.eu.consul", service("web", "", "eu")],
  ["web.service.eu.dc.consul", service("web", "", "eu")],
  ["node.service.consul", service("node")],
  ["_web._tcp.service.consul", service("web")],
  ["_web._v1.service.eu.consul", service("web", "v1", "eu")],
  ["_web._tcp.consul", service("web")],
  ["web.connect.eu.consul", { ...service("web", "", "eu"), kind: "connect" }],
  ["web.service.virtual.consul", service("web", "", "virtual")],
  ["one.node.consul", { kind: "node", node: "one", datacenter: "" }],
  ["one.node.eu.consul", { kind: "node", node: "one", datacenter: "eu" }],
  ["near-me.query.consul", { kind: "query", query: "near-me", datacenter: "" }],
  ["7f000001.addr.global.consul", { kind: "address", address: "127.0.0.1" }],
  ["3.2.1.10.in-addr.arpa", { kind: "reverse", address: "10.1.2.3" }],
  [
    "1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.B.D.0.1.0.0.2.ip6.arpa.",
    { kind: "reverse", address: "2001:db8::1" },
  ],
  ["2.1.10.in-addr.arpa", undefined],
  ["256.2.1.10.in-addr.arpa", undefined],
  ["1.ip6.arpa", undefined],
  ["consul", { kind: "apex" }],
  ["service.consul", { kind: "none" }],
  ["web.service.eu.x.consul", { kind: "none" }],
  ["_web._tcp._x.service.consul", { kind: "none" }],
  ["7f0001.addr.consul", { kind: "none" }],
  ["x.consul", { kind: "none" }],
  ["example.com", undefined],
  ["notconsul", undefined],
])("%s", (name, lookup) => {
  expect(parseName(name, "consul")).toEqual(lookup);
});

test.each([
  ["10.1.2.255", "0a0102ff", "10.1.2.255"],
  ["2001:DB8::ff", "20010db80000000000000000000000ff", "2001:db8::ff"],
  ["fe80::1%eth0", "fe800000000000000000000000000001", "fe80::1"],
  ["::ffff:10.0.0.1", "00000000000000000000ffff0a000001", "::ffff:10.0.0.1"],
  ["1:2:3:4:5:6:7:8", "00010002000300040005000600070008", "1:2:3:4:5:6:7:8"],
  ["::", "0".repeat(32), "::"],
  ["fd00::", "fd000000000000000000000000000000", "fd00::"],
])("address %s has a name that leads back to it", (address, hex, back) => {
  const name = addressName(address, "eu", "consul");
  expect(name).toBe(`${hex}.addr.eu.consul`);
  expect(parseName(name, "consul")).toEqual({ kind: "address", address: back });
});

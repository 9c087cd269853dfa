import { writeFile } from "node:fs/promises";
import type { NetworkInterfaceInfo } from "node:os";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { namedNetworks } from "../../src/fingerprint/network.js";
import { advertisedRoutes, missingForIPv6 } from "../../src/network/bridge-ipv6.js";
import { bridgeList, findNodeNetworks, readLists } from "../../src/network/node-networks.js";
import { CLIENT } from "../../src/config/settings.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

test("the bridge is as the configuration wants it", () => {
  expect(bridgeList({})).toMatchObject({ name: "nomad", plugins: [{ bridge: "nomad", hairpinMode: false }, {}, {}] });
  const list = bridgeList({
    ...{ bridge_network_name: "br1", bridge_network_subnet: "10.1.0.0/16", bridge_network_hairpin_mode: true },
  });
  expect(list.plugins.map(({ type }) => type)).toEqual(["bridge", "firewall", "portmap"]);
  expect(list.plugins[0]).toMatchObject({
    ...{ bridge: "br1", hairpinMode: true, ipMasq: true, isGateway: true },
    ipam: { type: "host-local", ranges: [[{ subnet: "10.1.0.0/16" }]] },
  });
});

test("the bridge has a range for each family that the node has", () => {
  const [plugin] = bridgeList({ bridge_network_subnet_ipv6: "fd00:1::/64" }, true).plugins;
  expect(plugin).toMatchObject({
    ipam: {
      ranges: [[{ subnet: "172.26.64.0/20" }], [{ subnet: "fd00:1::/64" }]],
      routes: [{ dst: "0.0.0.0/0" }, { dst: "::/0" }],
    },
  });
});

test.each([
  ["", "is empty"],
  ["10.0.0.0/8", "is not an IPv6 subnet"],
  ["fd00:1::/64", "has no IPv6 address"],
])("there is not an IPv6 on the bridge with %j and only link-local addresses", async (subnet, reason) => {
  const address = { ...LOCAL, address: "fe80::1", family: "IPv6" as const, scopeid: 2 };
  expect(await missingForIPv6(subnet, { eth0: [address] })).toContain(reason);
});

test("a default route that the kernel has from a router is told from others", () => {
  const [any, gateway] = ["0".repeat(32), "fe80".padEnd(32, "0")];
  const route = (flags: string, device: string): string =>
    `${any} 00 ${any} 00 ${gateway} 00000400 00000001 00000000 ${flags}     ${device}`;
  const table = [route("00450003", "eth0"), route("00000003", "eth1"), route("00200200", "lo")].join("\n");
  expect(advertisedRoutes(table)).toEqual(["eth0"]);
});

const LOCAL = { netmask: "", mac: "", internal: false, cidr: null };

test("a node without plugins says so in its log and attributes, and offers no bridge", async () => {
  const directory = await temporaryDirectory();
  const logged: unknown[] = [];
  const logger = { ...quietLogger, info: (_message: string, fields?: object) => void logged.push(fields) };
  const { lists, attributes } = await findNodeNetworks({ cni_path: directory, cni_config_dir: directory }, logger);
  expect([...lists]).toEqual([]);
  const missing = attributes["steppe.bridge.missing"];
  expect(missing).toContain(process.getuid?.() === 0 ? "install containernetworking-plugins" : "root");
  expect(logged).toEqual([{ missing }]);
});

test("networks are read from lists and from single plugins; what is neither is told", async () => {
  const directory = await temporaryDirectory();
  const files = {
    "1.conflist": { name: "a", cniVersion: "1.0.0", plugins: [{ type: "ptp" }, { type: "portmap" }] },
    "2.conf": { name: "b", type: "macvlan", master: "eth0" },
    "3.json": { name: "c" },
    "5.conf": { name: "e", type: "ptp", cniVersion: "0.3.1", cniVersions: ["1.0.0", "9.0.0", "0.4.0"] },
    "4.txt": { name: "d", type: "ptp" },
  };
  for (const [name, content] of Object.entries(files))
    await writeFile(path.join(directory, name), JSON.stringify(content));
  const warned: string[] = [];
  const logger = {
    ...quietLogger,
    warn: (_message: string, fields?: object) => void warned.push(JSON.stringify(fields)),
  };
  expect(await readLists(directory, logger)).toMatchObject([
    { name: "a", cniVersion: "1.0.0", plugins: [{ type: "ptp" }, { type: "portmap" }] },
    { name: "b", cniVersion: "0.1.0", plugins: [{ type: "macvlan", master: "eth0" }] },
    { name: "e", cniVersion: "1.0.0" },
  ]);
  expect(warned).toEqual([expect.stringContaining("3.json")]);
});

test("a host network has the addresses of its interface and range", () => {
  const address = (text: string, family: "IPv4" | "IPv6" = "IPv4") =>
    ({ address: text, family, internal: false, mac: "02:00:00:00:00:01" }) as NetworkInterfaceInfo;
  const interfaces = { eth0: [address("10.0.0.5"), address("fd00::5", "IPv6")], eth1: [address("203.0.113.9")] };
  const found = (wanted: Parameters<typeof namedNetworks>[1]) =>
    namedNetworks("public", wanted, interfaces).flatMap(({ Device, Addresses }) =>
      (Addresses ?? []).map(({ Alias, Address, ReservedPorts }) => [Device, Alias, Address, ReservedPorts].join()),
    );
  expect(found({ cidr: "203.0.113.0/24", reserved_ports: "22" })).toEqual(["eth1,public,203.0.113.9,22"]);
  expect(found({ interface: "eth0" })).toEqual(["eth0,public,10.0.0.5,", "eth0,public,fd00::5,"]);
  expect(found({ interface: "eth0", cidr: "203.0.113.0/24" })).toEqual([]);
  expect(found({ cidr: "fd00::/64" })).toEqual(["eth0,public,fd00::5,"]);
});

test("an empty IPv6 subnet means none, and not the usual one", () => {
  expect(CLIENT.settle({ bridge_network_subnet_ipv6: "" }).bridge_network_subnet_ipv6).toBe("");
  expect(CLIENT.settle({}).bridge_network_subnet_ipv6).toBe("fd6e:6f6d:6164::/64");
});

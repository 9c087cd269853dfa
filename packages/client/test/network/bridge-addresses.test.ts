import { writeFileSync } from "node:fs";

import { afterAll, beforeEach, expect, test } from "@jest/globals";

import { addressPool, BridgeAddresses, savedPortTargets } from "../../src/network/bridge-addresses.js";
import { bridgeList } from "../../src/network/node-networks.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterAll(removeTemporaryDirectories);

const listOf = (more) => bridgeList({ bridge_network_name: "unused", ...more }, true);
/** Its pool has three addresses. */
const SMALL = listOf({ bridge_network_subnet: "198.51.100.0/29" });
const records = new Map();
let stored, addresses: BridgeAddresses;

function restart(): void {
  const save = (owners) => Promise.resolve(void (stored = owners));
  addresses = new BridgeAddresses({ stored, save, networks: () => records });
}

function start(id: string, owner: string, base = SMALL, more = {}) {
  const list = addresses.assign(base, { owner, savedTargets: new Set(), ...more });
  records.set(id, { attachment: { list }, result: null });
  return list.plugins[0]["args"]?.cni.ips;
}

function runOnce(owner: string, more = {}) {
  const [address] = start("once", owner, SMALL, more);
  records.delete("once");
  return address;
}

beforeEach(() => {
  records.clear();
  stored = undefined;
  restart();
});

test("the pool is at the end of the subnet", () => {
  const pool = addressPool(listOf({}));
  expect([pool[0], pool.at(-1)]).toEqual(["172.26.76.0", "172.26.79.254"]);
  expect(addressPool(SMALL)).toEqual(["198.51.100.4", "198.51.100.5", "198.51.100.6"]);
});

test("an address stays with its owner, also after a restart", async () => {
  const first = ["a", "b", "c"].map((owner) => runOnce(owner));
  expect(new Set(first).size).toBe(3);
  await addresses.save();
  restart();
  expect(["c", "b", "a"].map((owner) => runOnce(owner))).toEqual(first.toReversed());
});

test("when all have owners, the least recently used one changes its owner", () => {
  const [, ofB] = ["a", "b", "c", "a"].map((owner) => runOnce(owner));
  expect(runOnce("d")).toBe(ofB);
});

test.each(["-j DNAT --to-destination", "dnat to"])("a saved `%s` leads only where it led before", async (words) => {
  const [ofA, ofB, ofC] = ["a", "b", "c"].map((owner) => runOnce(owner));
  const file = `${await temporaryDirectory()}/rules`;
  writeFileSync(file, `${words} ${ofA}:80\n${words} [fd00::2]:80\n`);
  const savedTargets = await savedPortTargets([file, `${file}.absent`]);
  expect([...savedTargets]).toEqual([ofA, "fd00::2"]);
  expect(runOnce("d", { savedTargets })).toBe(ofB);
  expect(runOnce("a", { savedTargets })).toBe(ofA);
  expect(runOnce("a", { savedTargets, hasDynamicPorts: true })).toBe(ofC);
});

test("copies that start together get different addresses, and the plugin chooses beyond the pool", () => {
  expect(["1", "2", "3"].map((id) => start(id, "a")[0]).sort()).toEqual(addressPool(SMALL));
  expect(start("4", "a")).toBeUndefined();
});

test.each([
  ["fd00:1::/64", ["fd00:1::6402"]],
  ["FD00:1:0:0:0:0:0:0/64", ["fd00:1::6402"]],
  ["fd00:1::/120", []],
])("the IPv6 address in %s is %j", (subnet, expected) => {
  const list = listOf({ bridge_network_subnet: "198.51.100.0/30", bridge_network_subnet_ipv6: subnet });
  expect(start("1", "a", list)).toEqual(["198.51.100.2", ...expected]);
});

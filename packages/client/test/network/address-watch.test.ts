import { expect, test } from "@jest/globals";
import { NETWORK_ATTRIBUTES } from "@steppe/structs";

import { CLIENT } from "../../src/config/settings.js";
import { fingerprintNetwork } from "../../src/fingerprint/network.js";
import { networkOptions } from "../../src/fingerprint/node.js";
import { AddressWatch } from "../../src/node/address-watch.js";

const card = (addresses) => addresses.map((address) => ({ address, family: address.includes(":") ? "IPv6" : "IPv4" }));

/** A node whose allocation has a port on 10.0.0.1. A check returns the address of new ports, and the lost ones. */
async function start(addresses, advertised = "10.0.0.1") {
  const settings = CLIENT.settle({ network_interface: "eth1", network_speed: 1 });
  const interfaces = () => ({ eth0: card(["192.168.0.1"]), eth1: card(addresses) });
  const HTTPAddr = `${advertised}:4646`;
  const found = await fingerprintNetwork(networkOptions(settings, HTTPAddr, ["bridge"]), interfaces());
  let row = { HTTPAddr, Attributes: found.attributes, NodeResources: { NodeNetworks: found.nodeNetworks } };
  const Shared = { Ports: [{ Value: 80, HostIP: "10.0.0.1" }] };
  const runner = {
    terminal: false,
    followNodeAddress: () => {},
    allocation: { AllocatedResources: { Shared, Tasks: {} } },
  };
  const logger = { info: () => {}, warn: () => {} };
  const onChange = (changed) => (row = changed);
  const watch = new AddressWatch({
    settings,
    interfaces,
    logger,
    onChange,
    node: () => row,
    allocations: () => [runner],
  });
  const check = async (now = addresses) => {
    addresses = now;
    await watch.check();
    return [row.NodeResources.NodeNetworks[1].Addresses[0]?.Address, row.Attributes[NETWORK_ATTRIBUTES.lostAddresses]];
  };
  return { check, runner };
}

test("a lost address is reported at the second check, and until its allocation has ended", async () => {
  const { check, runner } = await start(["10.0.0.1"]);
  expect(await check(["10.1.0.1"])).toEqual(["10.1.0.1", undefined]);
  expect(await check()).toEqual(["10.1.0.1", "10.0.0.1"]);
  runner.terminal = true;
  expect(await check()).toEqual(["10.1.0.1", undefined]);
});

test.each([[[]], [["203.0.113.1"]], [["fd00::1"]], [["169.254.3.4"]], [["10.1.0.1", "10.0.0.1"]]])(
  "nothing changes when the card has %j",
  async (addresses) => {
    const { check } = await start(["10.0.0.1"]);
    await check(addresses);
    expect(await check()).toEqual(["10.0.0.1", undefined]);
  },
);

test.each([[[]], [["203.0.113.1"]]])(
  "an address that is late at a boot with %j is awaited, and then used",
  async (early) => {
    const { check } = await start(early);
    await check();
    expect((await check())[1]).toBeUndefined();
    expect(await check([...early, "10.0.0.1"])).toEqual(["10.0.0.1", undefined]);
  },
);

test("ports move to a public address that the operator has chosen", async () => {
  const { check } = await start(["203.0.113.1"], "203.0.113.1");
  await check();
  expect(await check()).toEqual(["203.0.113.1", "10.0.0.1"]);
});

import { expect, test } from "@jest/globals";

import { engineSubnets } from "../src/network-interfaces.js";

test("the subnets of engines are those of their bridges, without the uplink's or routed ones", () => {
  const routes = [
    "eth0 0000000A 00000000 0001 0 0 0 00FFFFFF",
    "docker0 000011AC 00000000 0001 0 0 0 0000FFFF",
    "br-0123456789ab 0010A8C0 00000000 0001 0 0 0 00F0FFFF",
    "docker0 0000090A 020011AC 0003 0 0 0 0000FFFF",
    "cni0 0001F40A 00000000 0001 0 0 0 00FFFFFF",
  ];
  expect(engineSubnets(routes.map((line) => line.split(" ")))).toEqual(["172.17.0.0/16", "192.168.16.0/20"]);
});

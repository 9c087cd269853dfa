import os from "node:os";

import { afterAll, beforeAll, jest } from "@jest/globals";

/** Gives the machine one private address for the tests of this file. An agent that binds to 0.0.0.0 advertises it. */
export function usePrivateAddress(): void {
  const eth0 = { address: "10.0.0.5", netmask: "255.255.255.0", cidr: "10.0.0.5/24", mac: "02:00:00:00:00:05" };
  beforeAll(() => {
    jest.spyOn(os, "networkInterfaces").mockReturnValue({ eth0: [{ ...eth0, family: "IPv4", internal: false }] });
  });
  afterAll(() => {
    jest.restoreAllMocks();
  });
}

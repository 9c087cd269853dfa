import { expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";

import { freePorts } from "../../../../test/support/ports.js";
import { until } from "../../../../test/support/until.js";
import { Membership } from "../../src/membership/membership.js";

const random = seededRandom(7);

/** A server that listens on loopback, and advertises the host `localhost` with any gossip port. */
async function start(name, bindPort, advertisedPort, retryJoin) {
  const addresses = {
    serfAddress: `localhost:${advertisedPort}`,
    rpcAddress: "localhost:1",
    httpAddress: "elsewhere:2",
  };
  const self = {
    name,
    id: random.uuid(),
    region: "global",
    datacenter: "dc1",
    build: "test",
    expect: 3,
    bootstrapped: false,
  };
  const membership = new Membership({
    self: { ...self, ...addresses },
    bindHost: "127.0.0.1",
    bindPort,
    clock: systemClock,
    random,
    logger: { info: () => undefined, warn: () => undefined },
    retryJoin,
    retryIntervalMs: 200,
    probeIntervalMs: 50,
    failAfterMs: 60_000,
  });
  await membership.start();
  return membership;
}

test("a server that advertises an address where another answers is contacted where its requests come from", async () => {
  const [portA, portB] = [await freePorts(), await freePorts()];
  const a = await start("a.global", portA, portA, []);
  const b = await start("b.global", portB, portA, [`127.0.0.1:${portA}`]);
  try {
    const { message, unhealthy } = await until(() => a.conflict(), "the warning");
    expect([message, unhealthy]).toEqual([expect.stringContaining(`b.global advertises localhost:${portA}`), false]);
    expect(a.members().map(({ rpcAddress, httpAddress }) => [rpcAddress, httpAddress])).toEqual([
      ["localhost:1", "elsewhere:2"],
      ["127.0.0.1:1", "elsewhere:2"],
    ]);
  } finally {
    await Promise.all([a.stop(false), b.stop(false)]);
  }
});

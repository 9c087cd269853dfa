import { expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { NodeProof } from "../src/servers/node-proof.js";
import { Registration } from "../src/servers/registration.js";
import type { ServerPool } from "../src/servers/server-pool.js";
import { recordingLogger } from "./fixtures.js";

const random = seededRandom(101);

test("what keeps a node from the servers is said once, and so is that it is over", async () => {
  const { logger, lines } = recordingLogger();
  const reasons = ["refused", "refused", "no route", "refused", "no route"];
  const pool = {
    request: () => {
      const reason = reasons.shift();
      return reason === undefined ? Promise.resolve({ data: { HeartbeatTTL: 0 } }) : Promise.reject(new Error(reason));
    },
    announce: () => undefined,
  } as unknown as ServerPool;
  const proof = { renewalRequest: () => ({}), credentials: () => ({}) } as unknown as NodeProof;
  const node = (): Node => ({ ID: "n1" }) as Node;
  const clock = { ...systemClock, after: (_: number, fn: () => void) => systemClock.after(1, fn) };
  const cluster = { accepted: () => Promise.resolve() } as never;
  const registration = new Registration({ pool, node, proof, cluster, clock, random, logger });
  registration.start();
  await registration.ready;
  await registration.stop();
  expect(lines.filter((line) => line.startsWith("warn"))).toHaveLength(2);
  expect(lines.filter((line) => line.includes("answer again"))).toHaveLength(1);
});

import { expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import type { NodeProof } from "../src/servers/node-proof.js";
import { Registration } from "../src/servers/registration.js";
import type { ServerPool } from "../src/servers/server-pool.js";
import { recordingLogger } from "./fixtures.js";

const random = seededRandom(101);
const instance = { id: "1-here-a", refusal: undefined, refuse: () => Promise.resolve() };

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
  const registration = new Registration({ pool, node, proof, cluster, instance, clock, random, logger });
  registration.start();
  await registration.ready;
  await registration.stop();
  expect(lines.filter((line) => line.startsWith("warn"))).toHaveLength(2);
  expect(lines.filter((line) => line.includes("answer again"))).toHaveLength(1);
});

test("a change of the node during its registration is registered too", async () => {
  let row = { ID: "n1", Name: "before" } as Node;
  const requests: string[] = [];
  const pool = {
    request: ({ body }: { body: { Node?: Node } }) => {
      requests.push(body.Node?.Name ?? "heartbeat");
      if (requests.length === 1) {
        row = { ...row, Name: "after" };
        registration.renew();
      }
      return Promise.resolve({ data: { HeartbeatTTL: 0 } });
    },
    announce: () => undefined,
  } as unknown as ServerPool;
  const proof = { renewalRequest: () => ({}), credentials: () => ({}) } as unknown as NodeProof;
  const cluster = { accepted: () => Promise.resolve() } as never;
  const common = { proof, cluster, instance, clock: systemClock, random, logger: recordingLogger().logger };
  const registration = new Registration({ ...common, pool, node: () => row });
  registration.start();
  await until(() => requests.length >= 2);
  await registration.stop();
  expect(requests.slice(0, 2)).toEqual(["before", "after"]);
});

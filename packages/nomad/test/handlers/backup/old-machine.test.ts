import { afterEach, expect, test } from "@jest/globals";
import { checkMachinesAreOff } from "@steppe/leader";

import { A, B, BeatingCluster } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

async function startWith(HTTPAddr: string): Promise<void> {
  cluster = await BeatingCluster.start();
  await addWorker(cluster.server, A, { HTTPAddr });
}

async function refusal(): Promise<string | undefined> {
  await cluster.pass(30);
  return await checkMachinesAreOff(cluster.server.context, [{ NodeID: B }, { NodeID: A }]).catch(
    ({ message }) => message,
  );
}

test("a restore is refused while only the agent is stopped, and not before or after that", async () => {
  await startWith("10.0.0.1:4646");
  expect(await refusal()).toBeUndefined();
  cluster.quiet.add(A);
  expect(await refusal()).toMatch(/the machine of node node-a still responds.*Start its agent/);
  cluster.cutOff(A);
  expect(await refusal()).toBeUndefined();
});

test("it is not refused for an address that another node has now", async () => {
  await startWith("10.0.0.1:4646");
  cluster.quiet.add(A);
  await addWorker(cluster.server, B, { HTTPAddr: "10.0.0.1:4646" });
  expect(await refusal()).toBeUndefined();
});

test("it is not refused for an agent on the servers' own machine", async () => {
  await startWith("127.0.0.1:4646");
  cluster.quiet.add(A);
  expect(await refusal()).toBeUndefined();
});

import { afterEach, expect, test } from "@jest/globals";
import { decode, DynamicHostVolumeSchema } from "@steppe/structs";

import { pullImages } from "../../../../leader/src/backup/pull-step.js";
import { A, B, BeatingCluster, C, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

let cluster: BeatingCluster;
afterEach(() => cluster.loops.stop());

const taskOf = (image: string) => ({ Name: image, Driver: "docker", Config: { image } });

/** Restores the volume of the lost node A on B. `statuses` has the pulls that do not succeed, by node and image. */
async function refusal(statuses: object, group = {}): Promise<string | undefined> {
  cluster = await BeatingCluster.start();
  const { server } = cluster;
  for (const id of [A, B, C]) await addWorker(server, id, { Drivers: { docker: { Detected: true, Healthy: true } } });
  for (const [ID, NodeID, State, Name] of [
    ["old", A, "ready", "data"],
    ["new", B, "incoming", "incoming"],
  ])
    server.apply("hostVolumeUpsert", {
      volume: decode(DynamicHostVolumeSchema, { Namespace: "default", ID, NodeID, State, Name }),
    });
  const Volumes = { data: { Type: "host", Source: "data" } };
  await cluster.register(jobOf("j", { Volumes, Tasks: ["db", "tool"].map(taskOf), ...group }));
  cluster.cutOff(A);
  await cluster.secondsUntil(A, "down");
  server.context.nodeAgents = {
    serve: ({ ID }, request) => {
      const { Image } = JSON.parse(request.body.toString());
      const body = JSON.stringify({ Status: statuses[ID]?.[Image] ?? "present", Error: "denied" });
      return Promise.resolve({ status: 200, headers: {}, body });
    },
  };
  const Transfers = [{ SourceID: "old", TargetID: "new", Name: "data" }];
  const row = { Namespace: "default", Operation: { ID: "1", Request: { OldNodeIsOff: true }, Transfers } };
  const run = { context: server.context, row, signal: new AbortController().signal, report: () => undefined };
  let outcome: { message?: string } | undefined;
  void pullImages(run)
    .catch((error) => error)
    .then((result) => (outcome = result));
  for (let second = 0; !outcome && second < 130; second++) await cluster.pass(1);
  expect(outcome).toBeDefined();
  return outcome.message;
}

test.each([
  ["the other node has all images", { [B]: { db: "failed" } }],
  ["both nodes lack a further image", { [B]: { db: "failed", tool: "failed" }, [C]: { tool: "failed" } }],
])("after a machine's loss, a node that cannot pull an image is refused if %s", async (_, statuses) => {
  expect(await refusal(statuses)).toBe(
    "node node-b cannot pull db: denied. Node node-c has that image: run the command again with -node node-c",
  );
});

test.each([
  ["it has all images", { [C]: { db: "failed" } }, {}],
  ["no node has the image", { [B]: { db: "failed" }, [C]: { db: "failed" } }, {}],
  ["the other node lacks another image", { [B]: { db: "failed" }, [C]: { tool: "failed" } }, {}],
  ["its pull is only slow", { [B]: { db: "pulling" } }, {}],
  ["the other node's pull does not end", { [B]: { db: "failed" }, [C]: { db: "pulling" } }, {}],
  [
    "the job cannot run on the other node",
    { [B]: { db: "failed" } },
    { Constraints: [{ LTarget: "${node.unique.name}", Operand: "!=", RTarget: "node-c" }] },
  ],
])("it gets the data if %s", async (_, statuses, group) => {
  expect(await refusal(statuses, group)).toBeUndefined();
});

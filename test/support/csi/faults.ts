import { expect } from "@jest/globals";

import { until } from "../until.js";
import { type Allocation, type CsiCluster, MOUNT_PASSWORD, PASSWORD, volumeRequest } from "./cluster.js";
import { type PluginJob, userJob } from "./jobs.js";
import { summary } from "./storage.js";

export const PUBLISH_STEPS = ["ControllerPublishVolume", "NodeStageVolume", "NodePublishVolume"] as const;
export const RELEASE_STEPS = ["NodeUnpublishVolume", "NodeUnstageVolume", "ControllerUnpublishVolume"] as const;
export const FAILURES = ["Internal", "Unavailable"] as const;
export const VICTIMS = ["the task's agent", "the controller's agent", "the leader", "the plugin"] as const;

export interface Fault {
  readonly step: (typeof PUBLISH_STEPS)[number] | (typeof RELEASE_STEPS)[number];
  /** The status with which the step fails, or the process that gets SIGKILL in the middle of it. */
  readonly what: (typeof FAILURES)[number] | (typeof VICTIMS)[number];
  /** The job is stopped while its volume is still being published. */
  readonly stopped?: boolean;
}

export const faultName = ({ step, what, stopped }: Fault): string =>
  `${step}: ${what.startsWith("the") ? `kill -9 of ${what}` : what}${stopped ? ", and the job is stopped" : ""}`;

const PLUGINS: readonly PluginJob[] = [
  { id: "controller", plugin: "split", type: "controller", nodes: ["n2"] },
  { id: "nodes", plugin: "split", type: "node", nodes: ["n1", "n2"] },
];

/** Every instance of the driver has this volume, also after a restart. */
export const EXTERNAL_ID = "1";
export const VOLUME = "faulty";
let runs = 0;

/** Starts the plugins on the nodes `n1` and `n2`, and registers the volume. */
export async function prepareFaults(cluster: CsiCluster): Promise<void> {
  await Promise.all(PLUGINS.map((job) => cluster.runPlugin(job)));
  await cluster.send("PUT", `/v1/volume/csi/${VOLUME}`, volumeRequest(VOLUME, "split", { ExternalID: EXTERNAL_ID }));
}

/**
 * A writer on `n1` meets the fault while a writer for `n2` is waiting. The second must get the volume, only after the
 * first has let go of it, and in the end nothing may be left.
 */
export async function runFault(cluster: CsiCluster, fault: Fault): Promise<void> {
  const { storage } = cluster;
  const first = { id: `first-${++runs}`, volume: VOLUME, nodes: ["n1"] };
  const second = { id: `second-${runs}`, volume: VOLUME, nodes: ["n2"] };
  const isPublishing = (PUBLISH_STEPS as readonly string[]).includes(fault.step);
  storage.heal();
  if (!isPublishing) await cluster.runUser(first, EXTERNAL_ID);
  storage.take();
  const isFailure = fault.what === "Internal" || fault.what === "Unavailable";
  // The call of a dead agent or leader has its effect late. A dead plugin has had its effect without saying so.
  if (isFailure) storage.fail(fault.step, fault.what);
  else storage.hold(fault.what === "the plugin" ? "after" : "before", fault.step);
  await (isPublishing ? cluster.submit(userJob(first)) : cluster.stop(first.id));
  const { pid } = await storage.awaitCall(fault.step, isFailure ? fault.what : "held");
  const fails = isPublishing && fault.what === "Internal";
  // It would meet the same failure.
  if (!fails) await cluster.submit(userJob(second));
  if (!isFailure) await killAndRestart(cluster, fault.what, pid);

  if (fails) {
    const event = await cluster.awaitEvent(first.id, /^Setup Failure: .*failed on purpose/);
    expect(event).not.toMatch(new RegExp(`${PASSWORD}|${MOUNT_PASSWORD}`));
    await cluster.awaitAllocation(first.id, "failed");
    await cluster.expectReleased(VOLUME);
  } else if (isFailure) await storage.awaitCall(fault.step, fault.what, 2);
  if (fault.stopped) {
    await cluster.stop(first.id);
    await cluster.awaitAllocation(first.id, "complete", "failed");
  }
  storage.heal();
  if (isPublishing && !fails && !fault.stopped) await cluster.awaitRow(EXTERNAL_ID, `${first.id}@n1`);
  await cluster.stop(first.id);

  await cluster.runUser(second, EXTERNAL_ID);
  expect(cluster.mounts("n1")).toEqual([]);
  await cluster.stop(second.id);
  await cluster.expectReleased(VOLUME);
  expect(storage.read(EXTERNAL_ID, "second-writers")).toEqual([]);
  const rows = storage.read(EXTERNAL_ID, "rows").filter((row) => row.startsWith(`${first.id}@`));
  expect(rows).toEqual(fails || fault.stopped ? [] : [`${first.id}@n1`]);
}

async function killAndRestart(cluster: CsiCluster, victim: Fault["what"], pluginPid: number): Promise<void> {
  const { agents } = cluster;
  // Its task's restart policy starts it again.
  if (victim === "the plugin") return void process.kill(pluginPid, "SIGKILL");
  const node = victim === "the task's agent" ? "n1" : "n2";
  const name = victim === "the leader" ? await agents.waitForLeader("global") : node;
  await agents.kill(name, "SIGKILL");
  await cluster.restart(name);
}

/**
 * The agent of `n1` is killed, and its writer goes on. After `lose` the replacement on `n2` waits for `volume detach`.
 * When the agent returns, it unmounts the volume without disturbing the replacement.
 */
export async function runLostNode(cluster: CsiCluster, lose: (nodeId: string) => Promise<unknown>): Promise<void> {
  const { storage, agents } = cluster;
  const job = { id: "survivor", volume: VOLUME, nodes: ["n1"], reschedules: true };
  const nodeId = await cluster.nodeId("n1");
  const detach = `/v1/volume/csi/${VOLUME}/detach?node=${nodeId}`;
  // Without the lock, which the lost task still holds: only a real storage system can cut a node off.
  const script = "echo $NOMAD_JOB_ID@$NODE >>/data/rows; exec busybox sleep 3600";
  const lost = await cluster.runUser({ ...job, script }, EXTERNAL_ID);
  storage.take();
  expect((await cluster.request("DELETE", detach)).status).toBeGreaterThanOrEqual(400);

  await agents.kill("n1", "SIGKILL");
  await lose(nodeId);
  await until(async () => (await cluster.get<Allocation>(`/v1/allocation/${lost.ID}`)).ClientStatus === "lost");
  await cluster.submit(userJob({ ...job, script, nodes: ["n1", "n2"] }));
  const isEvaluated = ({ Status }: { Status: string }): boolean => Status !== "pending";
  await until(async () =>
    (await cluster.get<{ Status: string }[]>(`/v1/job/${job.id}/evaluations`)).every(isEvaluated),
  );
  expect(await cluster.claims(VOLUME)).toContain(lost.ID);
  expect(storage.take()).toEqual([]);

  storage.declareDead(EXTERNAL_ID, "n1");
  await cluster.succeed("DELETE", detach);
  await cluster.awaitRow(EXTERNAL_ID, `${job.id}@n2`);
  expect(summary(storage.take())).toEqual(["ControllerUnpublishVolume", ...PUBLISH_STEPS].map((step) => `n2 ${step}`));

  await cluster.restart("n1");
  await storage.awaitCall("NodeUnstageVolume", "OK");
  expect(cluster.mounts("n1")).toEqual([]);
  expect(storage.audit().left).toEqual(["attached", "staged", "published"].map((state) => `1 on n2 is ${state}`));
  await cluster.stop(job.id);
  await cluster.expectReleased(VOLUME);
}

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { findEngine, IMAGE } from "../../../packages/drivers/test/docker/engine-socket.js";
import { Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";

const steppe = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));

/** An engine as anybody would write one: it registers, asks for work, does it, and asks again. */
const ENGINE = `
const { CONTROLLER_URL, ENGINE_ID: engineID, LAUNCH_ID: launchID, HOST_ID: hostID } = process.env;
process.on("SIGTERM", () => process.exit(0));
const post = async (path, body, token) => {
  const headers = { "content-type": "application/json", ...(token && { authorization: "Bearer " + token }) };
  return (await fetch(CONTROLLER_URL + path, { method: "POST", headers, body: JSON.stringify(body) })).json();
};
const me = await post("/engine/instance/register", { engineID, launchID, hostID });
console.log("instance " + me.engineInstanceID);
for (let taskStatuses = []; ; ) {
  const path = "/engine/instance/" + me.engineInstanceID + "/getwork";
  const { result } = await post(path, { taskStatuses }, me.engineInstanceToken);
  taskStatuses = result.workItem.map(({ internalTaskID, taskPayload: { a, b } }) =>
    ({ internalTaskID, taskStatus: "complete", taskOutput: { sum: a + b } }));
  if (taskStatuses.length === 0) await new Promise((resolve) => setTimeout(resolve, 200));
}`;

interface Container {
  readonly dockerContainerId: string;
  readonly engineID: string;
  readonly launchID: string;
  readonly logTail: string;
}

let cluster: Processes;
const agents: ChildProcess[] = [];

beforeAll(async () => {
  // So many reports may be missed that no host passes for lost where the machine is slow.
  const controller = { heartbeat_interval: "500ms", missed_heartbeats: 600 };
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }], { controller });
  cluster.startAll();
  await cluster.waitForLeader("global");
});

afterEach(async () => {
  for (const agent of agents.splice(0)) {
    if (agent.exitCode !== null) continue;
    agent.kill("SIGKILL");
    await once(agent, "exit");
  }
});

afterAll(() => cluster.dispose());

/** The JSON of a successful answer of the Controller API. */
async function ask<T>(path: string, body?: object): Promise<T> {
  const headers = { "content-type": "application/json" };
  const init = body === undefined ? {} : { method: "POST", headers, body: JSON.stringify(body) };
  const answer = await fetch(`http://${cluster.agent("one").controller}${path}`, init);
  if (!answer.ok) throw statusError(path, answer.status, await answer.text());
  return (await answer.json()) as T;
}

/** `steppe host-agent` with these flags; its identity is kept below the cluster's directory. */
function startAgent(runtime: string, flags: readonly string[]): { process: ChildProcess; said: () => string } {
  const controller = `http://${cluster.agent("one").controller}`;
  const words = ["host-agent", `-controller=${controller}`, `-data-dir=${join(cluster.directory, runtime)}`, ...flags];
  const child = spawn(process.execPath, [steppe, ...words, `-runtime=${runtime}`], { stdio: "pipe" });
  agents.push(child);
  let text = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (text += chunk.toString()));
  return { process: child, said: () => text };
}

async function exitCodeOf(child: ChildProcess): Promise<number | null> {
  await until(() => child.exitCode !== null || child.signalCode !== null, "the host agent to end");
  return child.exitCode;
}

const containersOf = async (hostID: string): Promise<readonly Container[]> =>
  (await ask<{ containerStatus: readonly Container[] }>(`/host/${hostID}/status`)).containerStatus;

/** Puts one addition into the engine's queue, and waits for what somebody has made of it. */
async function add(engineID: string, a: number, b: number): Promise<void> {
  const { result } = await ask<{ result: string[] }>(`/engine/${engineID}/work`, {
    workItem: [{ taskPayload: { a, b } }],
  });
  const item = await until(async () => {
    const state = await ask<{ status: string; taskOutput: unknown }>(`/work/${result[0]}`);
    return state.status === "complete" && state;
  }, "the work to be done");
  expect(item.taskOutput).toEqual({ sum: a + b });
}

/** The host that the agent has registered: its ID is the one of a node that can be placed on. */
async function registered(agent: { said: () => string }): Promise<string> {
  const [, hostID = ""] = await until(() => /host (\S+) is registered/.exec(agent.said()), "the host to register");
  const node = await cluster.json<{ Status: string; SchedulingEligibility: string }>("one", `/v1/node/${hostID}`);
  expect(node).toMatchObject({ Status: "ready", SchedulingEligibility: "eligible" });
  return hostID;
}

async function addEngine(build: object): Promise<string> {
  const { engineID } = await ask<{ engineID: string }>("/engine/create", { engineName: "adder" });
  await ask(`/engine/${engineID}/build/create`, { softVCPULimit: 10, ...build });
  return engineID;
}

/** The whole life of a host: what it starts does its work, goes or stays with the agent, and ends when nobody wants it. */
async function live(runtime: string, flags: readonly string[], build: object, staysWithoutAgent: boolean) {
  const first = startAgent(runtime, flags);
  const hostID = await registered(first);
  const engineID = await addEngine(build);
  await add(engineID, 1, 2);
  const [container] = await until(async () => {
    const found = await containersOf(hostID);
    return found[0]?.logTail.includes("instance ") === true && found;
  }, "the host to report what it runs");
  const allocations = () =>
    cluster.json<{ ID: string; ClientStatus: string }[]>("one", `/v1/job/${engineID}/allocations`);
  expect(await allocations()).toMatchObject([{ ID: container?.launchID, ClientStatus: "running" }]);
  expect(container?.engineID).toBe(engineID);

  first.process.kill("SIGTERM");
  expect(await exitCodeOf(first.process)).toBe(0);
  const second = startAgent(runtime, flags);
  expect(await registered(second)).toBe(hostID);
  await add(engineID, 3, 4);
  if (staysWithoutAgent) {
    await until(async () => (await containersOf(hostID)).length > 0, "a report of the second agent");
    expect(await containersOf(hostID)).toMatchObject([{ dockerContainerId: container?.dockerContainerId }]);
    expect(await allocations()).toHaveLength(1);
  }

  await ask(`/engine/${engineID}/delete`, {});
  await until(async () => (await containersOf(hostID)).length === 0, "what nobody wants to end");
  await ask(`/host/${hostID}/terminate`, { reason: "user" });
  expect(await exitCodeOf(second.process)).toBe(0);
  // What is terminated stays so, whoever starts an agent on that machine: the next test does.
  await ask(`/host/${hostID}/resume`, {});
}

test("a host agent runs an engine as a process: it works, ends with the agent, and is started anew", () =>
  live(
    "process",
    [],
    {
      dockerImage: "none",
      containerConfig: { command: process.execPath, args: ["--input-type=module", "-e", ENGINE] },
    },
    false,
  ));

const found = await findEngine();
const withEngine = unlessMissing("missing" in found ? found.missing : undefined).test;

withEngine("a host agent runs an engine as a container: it works, outlives the agent, and is launched once", () =>
  live(
    "docker",
    [`-socket=${"endpoint" in found ? found.endpoint.replace(/^unix:\/\//, "") : ""}`],
    {
      dockerImage: IMAGE,
      containerConfig: { command: "node", args: ["--input-type=module", "-e", ENGINE], network_mode: "host" },
    },
    true,
  ),
);

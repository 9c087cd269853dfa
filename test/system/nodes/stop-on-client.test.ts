// `stop_on_client_after` for containers and isolated tasks, while the node has no agent.
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { DEADLINE_PATIENCE_MS, outcomeOf, stopAfter, STOPPED } from "../../support/node-agent/client-stops.js";
import { block, Machine } from "../../support/node-agent/machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

type Work = { id: string; mark: string };

unlessMissing(missingForEngines).describe("without an agent", () => {
  const engines = new Engines();
  let machine: Machine;

  beforeAll(async () => {
    await engines.start();
    const plugin = {
      docker: { config: { endpoint: engines.endpoint("docker") } },
      "nomad-driver-podman": { config: { socket_path: engines.endpoint("podman") } },
    };
    machine = await Machine.start({ options: {} }, undefined, { plugin });
  });

  afterAll(async () => {
    engines.signalDocker("SIGCONT");
    await machine.cluster.dispose();
    await engines.stop();
  });

  /** Batch work that prints each signal. Its command line has `mark`. */
  async function run(name: string, driver: string, onSignal: string): Promise<Work> {
    const mark = randomUUID();
    const script = `: ${mark}; trap 'echo signal; ${onSignal}' TERM INT; echo ready
      while :; do busybox sleep 1 & wait $!; done`;
    const image = driver === "exec" ? {} : { image: engines.image, network_mode: "none" };
    const auth = driver === "exec" ? "" : block("auth", engines.credentials);
    const config = block("config", { ...image, command: "/bin/busybox", args: ["sh", "-c", script] }, auth);
    const task = `task "${name}" {\ndriver = "${driver}"\n${config}${block("resources", { cpu: 10, memory: 32 })}}`;
    await machine.submit(name, stopAfter("2s") + task, "batch");
    await machine.awaitState(name, name, ({ StartedAt }) => StartedAt);
    await machine.awaitContent(name, `../alloc/logs/${name}.stdout.0`, "ready\n");
    return { id: (await machine.allocation(name)).ID, mark };
  }

  const hasExited = (mark: string): boolean => spawnSync("pgrep", ["--full", mark]).status === 1;

  async function expectStopped(work: Record<string, Work>, onAgentKilled = () => {}) {
    expect(Object.values(work).some(({ mark }) => hasExited(mark))).toBe(false);
    await machine.cluster.kill("node", "SIGKILL");
    onAgentKilled();
    for (const [name, { mark }] of Object.entries(work))
      await until(() => hasExited(mark), `the exit of ${name}`, DEADLINE_PATIENCE_MS);
    engines.signalDocker("SIGCONT");
    // Otherwise the work would run again.
    await machine.send("PUT", `/v1/node/${(await machine.allocation(Object.keys(work)[0]!)).NodeID}/eligibility`, {
      Eligibility: "ineligible",
    });
    machine.startAgent();
    for (const [name, { id }] of Object.entries(work)) expect(await outcomeOf(machine, id, name)).toEqual(STOPPED);
  }

  test("tasks of docker, podman and exec get their signal, and are killed if they ignore it", async () => {
    const work: Record<string, Work> = {};
    for (const driver of ["docker", "podman", "exec"]) {
      work[driver] = await run(driver, driver, "exit 0");
      work[`${driver}-deaf`] = await run(`${driver}-deaf`, driver, ":");
    }
    await expectStopped(work);
    for (const name of Object.keys(work)) {
      await machine.awaitContent(name, `../alloc/logs/${name}.stdout.0`, "ready\nsignal\n");
      await machine.send("DELETE", `/v1/job/${name}`);
    }
  });

  test("a container is killed although Docker hangs", async () => {
    const [{ ID }] = await machine.send<[{ ID: string }]>("GET", "/v1/nodes");
    await machine.send("PUT", `/v1/node/${ID}/eligibility`, { Eligibility: "eligible" });
    await expectStopped({ hung: await run("hung", "docker", ":") }, () => engines.signalDocker("SIGSTOP"));
  });
});

// What a node agent reports about a task that has started or exited while no agent ran.
import { access, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { NS_PER_MS } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { readSupervisor } from "../../drivers/src/process/supervisor.js";
import { HOOKS } from "../src/hook-list.js";
import type { HookFactory } from "../src/hooks/node-context.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, quietLogger, shellTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

test.each([
  ["has recorded the start", true],
  ["has died before it could record the start", false],
])("a task that exits without an agent has its true times, if the last agent %s", async (_name, isRecorded) => {
  const [server, dataDir] = [await startServer(), await temporaryDirectory()];
  const gate = path.join(dataDir, "gate");
  let stateDirectory = "";
  const watchStart: HookFactory = ({ drivers }) => {
    const driver = drivers.get("raw_exec")!;
    const start = driver.start.bind(driver);
    driver.start = async (task) => {
      const handle = await start(task);
      ({ stateDirectory } = task);
      if (isRecorded) return handle;
      await handle.detach();
      await until(() => task.abort.aborted, "the agent's exit");
      throw new Error("the agent has exited");
    };
    return {};
  };
  const config = { options: { "driver.allowlist": "raw_exec" }, cni_path: dataDir };
  const first = await startClient(() => [server.address], dataDir, config, quietLogger, [...HOOKS, watchStart]);
  const row = allocation([shellTask(`until [ -e ${gate} ]; do sleep 0.02; done`)], { type: "batch" });
  server.assign(row);
  await until(() => stateDirectory && access(stateDirectory).then(() => true), "the start");
  if (isRecorded) await server.status(row.ID, "running");
  await first.stop({ leaveTasksRunning: true });
  const releasedMs = Date.now();
  await writeFile(gate, "");
  await until(async () => (await readSupervisor(stateDirectory)).exitCode === 0, "the exit");
  const returnedMs = Date.now();

  await startClient(() => [server.address], dataDir, config);
  await server.status(row.ID, "complete");
  const { StartedAt, FinishedAt, Events } = server.updates.get(row.ID)!.TaskStates!["t"]!;
  const [startedMs, finishedMs] = [Date.parse(StartedAt!), Date.parse(FinishedAt!)];
  expect(startedMs).toBeLessThanOrEqual(releasedMs);
  expect(finishedMs).toBeGreaterThanOrEqual(startedMs);
  expect(finishedMs).toBeLessThanOrEqual(returnedMs);
  const timeOf = (type: string): number => Events!.find(({ Type }) => Type === type)!.Time / NS_PER_MS;
  expect(timeOf("Started")).toBeLessThan(releasedMs + 1);
  expect(timeOf("Terminated")).toBeCloseTo(finishedMs, 0);
});

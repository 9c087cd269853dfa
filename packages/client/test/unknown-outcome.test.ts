// A task has ended while no agent ran. The next agent must not repeat Compose work that may have finished.
import { afterAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { NO_ADDRESS } from "../src/network/no-address.js";
import { NEW_TASK_STATE } from "../src/runners/allocation-tasks.js";
import { TaskRunner } from "../src/runners/task-runner.js";
import { TaskRecord } from "../src/state/task-records.js";
import {
  allocation,
  mockTask,
  quietLogger,
  random,
  removeTemporaryDirectories,
  temporaryDirectory,
} from "./fixtures.js";

afterAll(removeTemporaryDirectories);

const COMPOSE = { Type: "batch", Meta: { compose_project: "shop" } };
const exitWith = (exitCode: number, more = {}) => ({ exitCode, signal: 0, oomKilled: false, ...more });
const handleOf = (exit: object) => ({ state: { id: 1 }, hadExited: true, wait: () => Promise.resolve(exit) });
const nothing = () => Promise.resolve();

/** `found` is the exit of the container, if that still exists. `remembered` is what the engine knows without it. */
async function recover({ job = COMPOSE, found, remembered, stored = {} }): Promise<string> {
  const row = allocation([mockTask({})]);
  const [group] = row.Job.TaskGroups;
  const root = await temporaryDirectory();
  let starts = 0;
  const runner = new TaskRunner({
    allocation: { ...row, Job: { ...row.Job, ...job } },
    group,
    task: group.Tasks[0],
    driver: {
      needsDirectories: () => false,
      recover: () => Promise.resolve(found && handleOf(found)),
      findExit: () => Promise.resolve(remembered),
      start: () => Promise.resolve((starts++, handleOf(exitWith(0)))),
    },
    stored: { state: { ...NEW_TASK_STATE, State: "running" }, handle: { id: 1 }, ended: false, ...stored },
    isRestored: true,
    directory: new AllocationDirectory({ allocationsDirectory: root, driversDirectory: root, allocationId: row.ID }),
    record: new TaskRecord({}, nothing),
    node: () => ({ Name: "n1", Attributes: {}, Meta: {}, NodeResources: { Cpu: {} } }),
    networkStatus: () => NO_ADDRESS,
    hostVariables: {},
    createHooks: () => [],
    isStopped: () => false,
    outageMs: () => 0,
    rotator: { add: () => undefined, remove: () => undefined },
    logTimes: { add: nothing, remove: nothing },
    mayStart: nothing(),
    onStopping: () => 0,
    onChange: () => undefined,
    saved: nothing,
    clock: systemClock,
    random,
    logger: quietLogger,
  });
  await runner.run();
  const { Failed, Events } = runner.state;
  return starts > 0 ? "repeated" : Failed ? Events.at(-1).Type : "complete";
}

test.each([
  ["whose container is gone", {}, "Outcome Unknown"],
  ["whose exit code the engine remembers", { remembered: exitWith(0) }, "complete"],
  ["that exited with 0 before a reboot", { found: exitWith(0), stored: { lost: true } }, "Outcome Unknown"],
  ["that exited with 0 before a restart of Docker", { found: exitWith(0, { isInterrupted: true }) }, "Outcome Unknown"],
  [
    "that an earlier agent has judged",
    { stored: { ended: true, lost: true, mayHaveFinished: true } },
    "Outcome Unknown",
  ],
  ["that a power cut has interrupted", { found: exitWith(255), stored: { lost: true } }, "repeated"],
  ["that a shutdown has stopped", { found: exitWith(0), stored: { lost: true, stopping: "shutdown" } }, "repeated"],
  ["of a job file, as in Nomad", { job: { Type: "batch" } }, "repeated"],
])("batch work %s", async (_name, situation, outcome) => {
  expect(await recover(situation)).toBe(outcome);
});

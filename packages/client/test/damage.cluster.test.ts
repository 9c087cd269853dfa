import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, recordingLogger, shellTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

const isAlive = (pid: string): boolean => existsSync(`/proc/${pid}/cwd`);

/** Runs the allocations `first` and `second` of two jobs, and stops their agent. */
async function leaveTasks() {
  const server = await startServer();
  const dataDir = await temporaryDirectory();
  const { logger, lines } = recordingLogger();
  const config = { options: { "driver.allowlist": "raw_exec" }, cni_path: dataDir };
  const start = (servers = [server.address]) => startClient(() => servers, dataDir, config, logger);
  const pids = (name: string): string[] => readFileSync(path.join(dataDir, name), "utf8").split("\n").slice(0, -1);
  const [first, second] = ["first", "second"].map((name) =>
    allocation([shellTask(`echo $$ >>${dataDir}/${name}; exec sleep 1000`)], { type: "service" }),
  );
  const client = await start();
  server.assign(first, second);
  for (const { ID } of [first, second]) await server.status(ID, "running");
  await until(() => pids("first").length + pids("second").length === 2, "both tasks");
  await client.stop({ leaveTasksRunning: true });
  server.updates.clear();
  const edit = (name: string, change: (text: string) => string): void => {
    const file = path.join(dataDir, "client", name);
    writeFileSync(file, change(readFileSync(file, "utf8")));
  };
  const awaitRunning = async (): Promise<void> => {
    for (const { ID } of [first, second]) await server.status(ID, "running");
  };
  return { dataDir, lines, first, start, pids, edit, awaitRunning };
}

const JOURNAL = "state/allocations.jsonl";

describe("a damaged journal", () => {
  test.each([
    ["a block of zeros", (text: string) => text.replace(/"TaskGroups".{200}/, (block) => "\0".repeat(block.length))],
    ["a letter of a key", (text: string) => text.replace('"TaskGroups"', '"TaskGroupr"')],
    ["a letter of the command", (text: string) => text.replace('"/bin/sh"', '"/bin/si"')],
    ["a missing line", (text: string) => text.replace(/.*"kind":"job".*\n/, "")],
  ])("with %s costs one task a restart, and no process is left unknown", async (_, damage) => {
    const { dataDir, lines, start, pids, edit, awaitRunning } = await leaveTasks();
    edit(JOURNAL, damage);
    const alone = await start([]);
    expect([pids("first").map(isAlive), pids("second").map(isAlive)]).toEqual([[false], [true]]);
    expect(lines).toContainEqual(expect.stringMatching(/^warn the client state is damaged/));
    expect(existsSync(path.join(dataDir, "client", `${JOURNAL}.damaged`))).toBe(true);
    await alone.stop({ leaveTasksRunning: true });
    await start();
    await awaitRunning();
    await until(() => pids("first").length === 2, "the next start");
    expect([pids("first").map(isAlive), pids("second").map(isAlive)]).toEqual([[false, true], [true]]);
  });

  test("that has lost only the states of its tasks restarts none", async () => {
    const { start, pids, edit, awaitRunning } = await leaveTasks();
    edit(JOURNAL, (text) => text.replaceAll('"tasks"', '"taskr"'));
    await start();
    await awaitRunning();
    expect([pids("first").map(isAlive), pids("second").map(isAlive)]).toEqual([[true], [true]]);
  });

  test("of an earlier release, which has no checksums, leaves no process of a failed allocation", async () => {
    const { start, pids, edit } = await leaveTasks();
    edit(JOURNAL, (text) => text.replace(/"crc":"\w+",/g, "").replace('"TaskGroups"', '"TaskGroupr"'));
    await start();
    expect([pids("first").map(isAlive), pids("second").map(isAlive)]).toEqual([[false], [true]]);
  });
});

test.each(["boot", "supervisor", "task", "exit", ""])(
  "a task whose supervisor has lost the file '%s' is found, and not started again",
  async (name) => {
    const { dataDir, first, start, pids, awaitRunning } = await leaveTasks();
    const file = path.join(dataDir, "client/drivers", first.ID, "t", name);
    if (name === "") rmSync(file, { recursive: true });
    else writeFileSync(file, "\0\0\0\n");
    const client = await start();
    const handle = await until(() => client.allocation(first.ID)?.tasks.get("t")?.handle, "the task");
    await awaitRunning();
    expect([[String(handle.state["pid"])], pids("first").map(isAlive)]).toEqual([pids("first"), [true]]);
    await client.allocation(first.ID)?.stop();
    expect(client.allocation(first.ID)?.tasks.get("t")?.state.Events?.at(-2)?.Signal).toBe(2);
  },
);

import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect } from "@jest/globals";

import { startClient, startServer, stopAgents } from "../../../packages/client/test/agents.js";
import { allocation, shellTask } from "../../../packages/client/test/fixtures.js";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { mountSmallDisk, type SmallDisk } from "../../support/nemesis/disk.js";

const { test } = unlessMissing(missingRoot);
let directory: string;
let disk: SmallDisk | undefined;

afterEach(async () => {
  await stopAgents();
  disk?.unmount();
  rmSync(directory, { recursive: true, force: true });
});

test("a task with stop_on_client_after waits to start while the watchdog cannot make its socket", async () => {
  directory = mkdtempSync(join(tmpdir(), "steppe-full-"));
  const [dataDir, started] = ["data", "started"].map((name) => join(directory, name));
  // Only the watchdog's directory is full: it has the file system's one inode.
  disk = mountSmallDisk(join(dataDir, "client/watchdog"), 1);
  const setInodes = (count: number) =>
    execFileSync("mount", ["-o", `remount,nr_inodes=${count}`, join(dataDir, "client/watchdog")]);
  setInodes(1);
  const server = await startServer();
  await startClient(() => [server.address], dataDir);
  const group = { Disconnect: { StopOnClientAfter: 60e9 } as never };
  const [work, unwanted] = [1, 2].map(() => allocation([shellTask(`echo >>${started}; sleep 1000`)], { group }));
  server.assign(work, unwanted);
  const waits = ({ ID }) => JSON.stringify(server.updates.get(ID) ?? "").includes("Waiting for the node's watchdog");
  await until(() => existsSync(started) || [work, unwanted].every(waits), "the events");
  expect(existsSync(started)).toBe(false);

  server.stop(unwanted.ID);
  expect((await server.status(unwanted.ID, "complete")).TaskStates?.["t"]).toMatchObject({
    StartedAt: null,
    Restarts: 0,
  });
  setInodes(100);
  await server.status(work.ID, "running");
});

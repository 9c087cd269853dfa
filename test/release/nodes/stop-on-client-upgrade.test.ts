import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect } from "@jest/globals";

import {
  awaitExit,
  awaitSeconds,
  notingTask,
  outcomeOf,
  stopAfter,
  STOPPED,
} from "../../support/node-agent/client-stops.js";
import { Machine } from "../../support/node-agent/machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";

/** 0.3.0, the last release without a watchdog. */
const RELEASE = "7ab7389b";
const directory = mkdtempSync(join(tmpdir(), "steppe-released-"));
let machine: Machine;

afterEach(async () => {
  await machine.cluster.dispose();
  rmSync(directory, { recursive: true, force: true });
});

unlessMissing(withoutReleased).test(
  "a task with stop_on_client_after runs through an upgrade and the way back, and is stopped without an agent",
  async () => {
    const released = await buildReleased(RELEASE, directory);
    machine = await Machine.start({}, released);
    await machine.run("web", stopAfter("5s") + notingTask(machine, "web"));
    await machine.awaitStarts("web-pid", 1);
    const { ID } = await machine.allocation("web");
    const replaceAgent = async (program?: string): Promise<void> => {
      await machine.cluster.kill("node", "SIGTERM");
      machine.startAgent(program);
    };

    await replaceAgent();
    await awaitSeconds(machine, "web", 17);
    // The step of docs/operating/upgrading.md.
    await replaceAgent(released);
    rmSync(join(machine.dataDir, "client/watchdog"), { recursive: true });
    await awaitSeconds(machine, "web", 17);
    await replaceAgent();
    await awaitSeconds(machine, "web", 8);

    await machine.cluster.kill("node", "SIGKILL");
    await awaitExit(machine, "web");
    machine.startAgent();
    expect(await outcomeOf(machine, ID, "web")).toEqual(STOPPED);
  },
);

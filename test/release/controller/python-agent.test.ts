import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

/** packages/controller/examples/agent.py, which was written from the API's documentation alone, fifty times over. */
const [HOSTS, INSTANCES, ITEMS] = [50, 40, 500];

let cluster: Processes | undefined;
afterAll(() => cluster?.dispose());

unlessMissing(missingPrograms("python3")).test(
  "fifty agents in Python, whose reports are odd, do all work and run each launch once",
  async () => {
    // Real time, but shorter: a host reports each second.
    const controller = { heartbeat_interval: "1s", missed_heartbeats: 6, launch_timeout: "10s" };
    cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }], { controller });
    cluster.startAll();
    await cluster.waitForLeader("global");
    const fleet = fileURLToPath(new URL("../../support/controller/python-fleet.py", import.meta.url));
    const words = [`http://${cluster.agent("one").controller}`, HOSTS, INSTANCES, ITEMS].map(String);
    const { stdout } = await promisify(execFile)("python3", [fleet, ...words], { timeout: 300_000 });
    const seen = JSON.parse(stdout.trim().split("\n").at(-1) ?? "") as { lost: number };
    expect(seen).toMatchObject({
      ...{ complete: ITEMS, right: ITEMS, running: INSTANCES, hosts: HOSTS },
      ...{ startedTwice: [], failures: [] },
    });
    // Some died before any report had shown them, and were replaced all the same.
    expect(seen.lost).toBeGreaterThan(0);
  },
);

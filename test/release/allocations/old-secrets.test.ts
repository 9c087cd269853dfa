import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { buildReleased, FORMAT_2_RELEASES, withoutReleased } from "../../support/processes/released.js";
import { Machine, template, valueOf } from "../../support/node-agent/machine.js";
import { expectUndisturbed, runUndisturbed, type UndisturbedName } from "../../support/node-agent/undisturbed.js";
import { expectNoneAfterPurge, runWithSecrets } from "../../support/node-agent/secrets.js";

let machine: Machine;
afterEach(() => machine.cluster.dispose());

/** What each release could run. */
const JOBS: Record<string, UndisturbedName[]> = {
  b0c3332: ["tags", "token", "once", "edited", "stamped", "frozen"],
  "06cd51e": ["tags", "token", "once", "edited", "stamped", "frozen"],
  "71f135ec": ["tags", "token", "once", "edited", "stamped", "frozen", "placeholder"],
};

for (const commit of FORMAT_2_RELEASES)
  unlessMissing(withoutReleased).test(
    `tasks of ${commit} are taken over without a server, and their secrets are removed`,
    async () => {
      const directory = mkdtempSync(join(tmpdir(), "steppe-released-"));
      try {
        machine = await Machine.start({}, await buildReleased(commit, directory));
        await runUndisturbed(machine, JOBS[commit]);
        await machine.setVariable("changed", "one");
        await machine.run(
          "changed",
          machine.task("changed", template("secrets/env", `NOTE=${valueOf("changed")}`, { env: true })),
        );
        await runWithSecrets(machine, "true");
        const ended = await machine.taskPath("app", "secrets");
        await machine.send("DELETE", "/v1/job/app");
        await machine.awaitStatus("app", "complete");
        await machine.cluster.kill("node", "SIGTERM");
        expect(readdirSync(ended)).toContain("env");

        await machine.setVariable("changed", "two");
        await machine.startAgentAlone();
        await until(() => readdirSync(ended).length === 0, "the removal of the ended task's secrets");
        await machine.startServer();
        for (const name of JOBS[commit]) await expectUndisturbed(machine, name);
        await machine.awaitStarts("changed", 2);
        expect(machine.lines("changed")).toEqual(["started one", "started two"]);
        await expectNoneAfterPurge(machine, ...JOBS[commit], "changed");
      } finally {
        rmSync(directory, { recursive: true, force: true });
      }
    },
  );

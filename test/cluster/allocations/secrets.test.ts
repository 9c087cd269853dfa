import { execFileSync } from "node:child_process";

import { afterEach, expect, test } from "@jest/globals";

import { listMountsIn } from "../../support/leaks.mjs";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { IDLE, Machine } from "../../support/node-agent/machine.js";
import { expectNoneAfterPurge, filesWithSecrets, runWithSecrets } from "../../support/node-agent/secrets.js";

let machine: Machine;
afterEach(() => machine.cluster.dispose());

unlessMissing(missingRoot).test(
  "a task's secrets are in memory, within a limit, and gone after a power cut or a purge",
  async () => {
    machine = await Machine.start();
    await runWithSecrets(
      machine,
      `head -c 3000000 /dev/zero >secrets/large; echo $? >local/code; rm secrets/large; ${IDLE}`,
      "secrets = 2",
    );
    await machine.awaitContent("app", "local/code", "1\n");
    expect(
      execFileSync("stat", ["-f", "-c", "%T", await machine.taskPath("app", "secrets")], { encoding: "utf8" }),
    ).toBe("tmpfs\n");
    expect([filesWithSecrets(machine).length, filesWithSecrets(machine, "-xdev")]).toEqual([3, []]);
    await machine.powerOff();
    expect(filesWithSecrets(machine)).toEqual([]);
    machine.startAgent();
    await machine.awaitStarts("app", 2);
    expect([filesWithSecrets(machine).length, filesWithSecrets(machine, "-xdev")]).toEqual([3, []]);
    await machine.send("DELETE", "/v1/job/app?purge=true");
    await until(
      () => listMountsIn(machine.dataDir).length === 1 && filesWithSecrets(machine).length === 0,
      "the task's end",
    );
    await machine.cluster.kill("node", "SIGTERM");
    expect(listMountsIn(machine.dataDir)).toEqual([]);
  },
);

test("secrets on the disk are removed when their task ends, and the agent says where they are", async () => {
  machine = await Machine.start({ secrets_in_memory: false });
  await runWithSecrets(
    machine,
    `mkdir -p secrets/a/b; cp secrets/env secrets/a/b; chmod 500 secrets/a/b; echo >local/done; ${IDLE}`,
  );
  await machine.awaitContent("app", "local/done", "\n");
  expect(filesWithSecrets(machine, "-xdev")).toHaveLength(4);
  expect(machine.cluster.log("node")).toMatch(/secrets of tasks are on the disk.*secrets_in_memory is false/);
  await expectNoneAfterPurge(machine, "app");
});

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { listMountsIn } from "../../support/leaks.mjs";
import { missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { buildReleased, RELEASES, withoutReleased } from "../../support/processes/released.js";
import { block, IDLE, Machine, template, valueOf } from "../../support/node-agent/machine.js";
import { expectUndisturbed, runUndisturbed, type UndisturbedName } from "../../support/node-agent/undisturbed.js";

let machine: Machine;
afterEach(() => machine.cluster.dispose());

/** The node's files that have the marked secret or a task's token. With `-xdev`, only those on the disk. */
function filesWithSecrets(...options: string[]): string[] {
  const grep = ["-exec", "grep", "-l", "-e", "marked-secret", "-e", "eyJ.*\\.eyJ", "{}", "+"];
  const words = [machine.dataDir, ...options, "-type", "f", "!", "-name", "node-identity.jwt", ...grep];
  return spawnSync("find", words, { encoding: "utf8" }).stdout.split("\n").filter(Boolean);
}

async function runWithSecrets(script = IDLE, resources = ""): Promise<void> {
  await machine.setVariable("password", "marked-secret");
  const blocks = [
    block("identity", { env: true, file: true }),
    block('secret "db"', { provider: "nomad", path: "nomad/jobs/password" }),
    template("secrets/env", `PASSWORD=${valueOf("password")}`, { env: true }),
  ];
  await machine.run("app", machine.task("app", blocks.join(""), script, resources));
}

async function expectNoneAfterPurge(...jobs: string[]): Promise<void> {
  for (const job of jobs) await machine.send("DELETE", `/v1/job/${job}?purge=true`);
  await until(() => filesWithSecrets().length === 0, "the removal of all secrets");
  await machine.cluster.kill("node", "SIGTERM");
}

unlessMissing(missingRoot).test(
  "a task's secrets are in memory, within a limit, and gone after a power cut or a purge",
  async () => {
    machine = await Machine.start();
    await runWithSecrets(
      `head -c 3000000 /dev/zero >secrets/large; echo $? >local/code; rm secrets/large; ${IDLE}`,
      "secrets = 2",
    );
    await machine.awaitContent("app", "local/code", "1\n");
    expect(
      execFileSync("stat", ["-f", "-c", "%T", await machine.taskPath("app", "secrets")], { encoding: "utf8" }),
    ).toBe("tmpfs\n");
    expect([filesWithSecrets().length, filesWithSecrets("-xdev")]).toEqual([3, []]);
    await machine.powerOff();
    expect(filesWithSecrets()).toEqual([]);
    machine.startAgent();
    await machine.awaitStarts("app", 2);
    expect([filesWithSecrets().length, filesWithSecrets("-xdev")]).toEqual([3, []]);
    await machine.send("DELETE", "/v1/job/app?purge=true");
    await until(() => listMountsIn(machine.dataDir).length === 1 && filesWithSecrets().length === 0, "the task's end");
    await machine.cluster.kill("node", "SIGTERM");
    expect(listMountsIn(machine.dataDir)).toEqual([]);
  },
);

test("secrets on the disk are removed when their task ends, and the agent says where they are", async () => {
  machine = await Machine.start({ secrets_in_memory: false });
  await runWithSecrets(
    `mkdir -p secrets/a/b; cp secrets/env secrets/a/b; chmod 500 secrets/a/b; echo >local/done; ${IDLE}`,
  );
  await machine.awaitContent("app", "local/done", "\n");
  expect(filesWithSecrets("-xdev")).toHaveLength(4);
  expect(machine.cluster.log("node")).toMatch(/secrets of tasks are on the disk.*secrets_in_memory is false/);
  await expectNoneAfterPurge("app");
});

/** What each release could run. */
const JOBS: Record<string, UndisturbedName[]> = {
  b0c3332: ["tags", "token", "once", "edited", "stamped", "frozen"],
  "06cd51e": ["tags", "token", "once", "edited", "stamped", "frozen"],
  "71f135ec": ["tags", "token", "once", "edited", "stamped", "frozen", "placeholder"],
};

for (const commit of RELEASES)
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
        await runWithSecrets("true");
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
        await expectNoneAfterPurge(...JOBS[commit], "changed");
      } finally {
        rmSync(directory, { recursive: true, force: true });
      }
    },
  );

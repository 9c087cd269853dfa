// Local processes stand in for those of a container. ../docker/postgres-commands.release.test.ts has PostgreSQL itself.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { expect, test } from "@jest/globals";
import { ProcessTable } from "@steppe/linux";

import { until } from "../../../../test/support/until.js";
import { killExec } from "../../src/container/exec-kill.js";

/** Resolves with the output, which ends only when all the script's processes have. */
async function outputAfterKill(init: string, shell: string, script: string, descendants: string): Promise<string> {
  const program = join(mkdtempSync(join(tmpdir(), "init-")), init);
  copyFileSync("/bin/sh", program);
  const first = spawn(program, ["-c", "echo; read line"]);
  await once(first.stdout, "data");
  const command = spawn(shell, ["-c", script], { detached: true, stdio: ["ignore", "pipe", "ignore"] });
  const [output, exits] = [text(command.stdout), [first, command].map((child) => once(child, "close"))];
  const names = async () =>
    (await ProcessTable.read())
      .descendantsOf(command.pid)
      .map(({ pid }) => readFileSync(`/proc/${pid}/comm`, "utf8").trim());
  await until(async () => (await names()).sort().join(" ") === descendants, "the script's processes");
  await killExec(command.pid, first.pid);
  first.kill();
  await Promise.all(exits);
  return await output;
}

test.each(["postgres", "nginx"])(
  "beside %s, a script ends with its children, and takes no further step",
  async (init) => {
    for (const shell of ["sh", "bash"])
      expect(await outputAfterKill(init, shell, "sleep 600 | cat; echo next", "cat sleep")).toBe("");
  },
);

test.each(["postgres", "nginx"])("beside %s, a child in another process group ends too", async (init) => {
  expect(await outputAfterKill(init, "sh", "timeout 600 sleep 600; echo next", "sleep timeout")).toBe("");
});

test.each([
  ["postgres", "collected\n"],
  ["nginx", ""],
])("beside %s, a parent in between prints %j", async (init, output) => {
  const script = `sh -c 'trap "" INT; sleep 600; echo collected'; echo next`;
  expect(await outputAfterKill(init, "sh", script, "sh sleep")).toBe(output);
});

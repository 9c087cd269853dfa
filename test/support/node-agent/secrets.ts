// A job with marked secrets, and the search for them on its node.
import { spawnSync } from "node:child_process";

import { until } from "../until.js";
import { block, IDLE, type Machine, template, valueOf } from "./machine.js";

/** The node's files that have the marked secret or a task's token. With `-xdev`, only those on the disk. */
export function filesWithSecrets(machine: Machine, ...options: string[]): string[] {
  const grep = ["-exec", "grep", "-l", "-e", "marked-secret", "-e", "eyJ.*\\.eyJ", "{}", "+"];
  const words = [machine.dataDir, ...options, "-type", "f", "!", "-name", "node-identity.jwt", ...grep];
  return spawnSync("find", words, { encoding: "utf8" }).stdout.split("\n").filter(Boolean);
}

export async function runWithSecrets(machine: Machine, script = IDLE, resources = ""): Promise<void> {
  await machine.setVariable("password", "marked-secret");
  const blocks = [
    block("identity", { env: true, file: true }),
    block('secret "db"', { provider: "nomad", path: "nomad/jobs/password" }),
    template("secrets/env", `PASSWORD=${valueOf("password")}`, { env: true }),
  ];
  await machine.run("app", machine.task("app", blocks.join(""), script, resources));
}

export async function expectNoneAfterPurge(machine: Machine, ...jobs: string[]): Promise<void> {
  for (const job of jobs) await machine.send("DELETE", `/v1/job/${job}?purge=true`);
  await until(() => filesWithSecrets(machine).length === 0, "the removal of all secrets");
  await machine.cluster.kill("node", "SIGTERM");
}

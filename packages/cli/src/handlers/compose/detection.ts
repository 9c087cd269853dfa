import { readFileSync, statSync } from "node:fs";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";

const COMPOSE_FLAGS = ["env-file", "profile", "project-name", "node", "allow", "pull", "build"];
const JOB_FILE_FLAGS = ["retry", "var", "var-file", "hcl2-strict", "consul-namespace", "vault-namespace"];
/** How a job begins in HCL and in JSON. */
const JOB_FILE = /^job\s+"[^"\n]*"\s*\{|^\s*\{\s*"(Job|job|ID)"\s*:/m;
const JOB_FILE_BYTES_MAX = 16 * 1024 * 1024;

/** Whether the command's FILE is a Compose file. @throws if a flag is only for the other kind of file */
export function isComposeFile(invocation: Invocation): boolean {
  const { flags } = invocation;
  const path = invocation.arg(0);
  const isCompose = /\.ya?ml$/i.test(path) && !flags.switch("json") && !holdsJob(path);
  if (!isCompose && invocation.args.length > 1)
    throw errors.usage({
      expected: "one job file, or several Compose files",
      command: `steppe ${invocation.command.name}`,
    });
  const flag = (isCompose ? JOB_FILE_FLAGS : COMPOSE_FLAGS).find((name) => flags.has(name));
  if (flag !== undefined)
    throw errors.ignoredFlag({
      flag,
      why: isCompose ? "with a Compose file" : "without a Compose file (.yaml or .yml)",
    });
  return isCompose;
}

/** A job file may have any name. */
function holdsJob(path: string): boolean {
  try {
    const status = statSync(path);
    return status.isFile() && status.size < JOB_FILE_BYTES_MAX && JOB_FILE.test(readFileSync(path, "latin1"));
  } catch {
    // Reading the file reports the reason.
    return false;
  }
}

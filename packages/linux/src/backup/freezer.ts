// Pauses the processes of cgroups for a bounded time. They get no signal, and their connections stay open.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";

import { defineErrors } from "@steppe/shared";

import { SYSTEM_ENVIRONMENT } from "./child-program.js";

const errors = defineErrors({
  pauseExpired: { message: "the changed files were not copied within the pause of {seconds} s" },
  pauseFailed: { message: "the tasks cannot be paused: {reason}" },
});

const ROOT = "/sys/fs/cgroup";
const TIMED_OUT = 124;

/** Holds the pause until its input ends, as it does when the parent process dies. */
const FREEZE = `
for file; do case $file in *.state) echo FROZEN ;; *) echo 1 ;; esac >"$file"; done
for file; do
  case $file in
    *.state) until grep -q FROZEN "$file"; do sleep 0.005; echo FROZEN >"$file"; done ;;
    *) until grep -q 'frozen 1' "\${file%.freeze}.events"; do sleep 0.005; done ;;
  esac
done
echo frozen
read -r _ || true`;

const SUPERVISE = `
trap : HUP INT TERM PIPE
seconds=$1 script=$2
shift 2
timeout "$seconds" sh -ec "$script" sh "$@"
code=$?
for file; do case $file in *.state) echo THAWED ;; *) echo 0 ;; esac >"$file"; done
exit $code`;

/** The file that freezes the process's innermost cgroup with a matching name. It is never a cgroup of this process. */
export async function findFreezer(pid: number, name: RegExp): Promise<string | undefined> {
  const [base, file, line] = existsSync(`${ROOT}/cgroup.controllers`)
    ? [ROOT, "cgroup.freeze", /^0::(.*)$/m]
    : [`${ROOT}/freezer`, "freezer.state", /^\d+:freezer:(.*)$/m];
  const groupOf = async (id: number): Promise<string> =>
    line.exec(await readFile(`/proc/${id}/cgroup`, "utf8").catch(() => ""))?.[1] ?? "";
  const parts = (await groupOf(pid)).split("/");
  const group = parts.slice(0, parts.findLastIndex((part) => name.test(part)) + 1).join("/");
  return `${await groupOf(process.pid)}/`.startsWith(`${group}/`) ? undefined : `${base}${group}/${file}`;
}

/** A cgroup that no longer exists is skipped. */
export async function thaw(files: readonly string[]): Promise<void> {
  for (const file of files.filter(existsSync)) await writeFile(file, file.endsWith(".state") ? "THAWED" : "0");
}

/**
 * Resolves if `work` has finished within the pause. A process of its own ends the pause at the limit, also while this
 * one is stopped. The caller must then stop `work`. @throws `pauseExpired`, `pauseFailed`
 */
export async function whileFrozen(files: readonly string[], limitMs: number, work: () => Promise<void>): Promise<void> {
  const seconds = limitMs / 1000;
  const args = ["-c", SUPERVISE, "steppe-pause", `${seconds}`, FREEZE, ...files];
  const child = spawn("/bin/sh", args, { env: SYSTEM_ENVIRONMENT, cwd: "/", detached: true });
  let reason = "the process that holds the pause was killed";
  const exited = new Promise<number | null>((resolve) => {
    child.on("exit", resolve).on("error", () => resolve(null));
  });
  child.stderr.once("data", (text: Buffer) => (reason = text.toString().trim()));
  try {
    const frozen = new Promise((resolve) => child.stdout.once("data", resolve));
    await Promise.race([frozen.then(work), exited]);
  } finally {
    child.stdin.destroy();
    if ((await exited) === null) await thaw(files);
  }
  const code = await exited;
  if (code !== 0) throw code === TIMED_OUT ? errors.pauseExpired({ seconds }) : errors.pauseFailed({ reason });
}

// Starts an agent, with the flags of Node that fit the machine.
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";

import { runBundle } from "./code-cache.js";

/**
 * Replaces this process with one whose heap and threads fit the machine, unless the user has chosen their sizes.
 * Node 20 cannot replace a process, so its defaults apply there. The launcher of the packages passes the flags itself.
 */
export async function restartWithNodeFlags() {
  const { execPath, execArgv, argv, platform, connected } = process;
  // The channel to a parent that forked this process would not survive.
  if (process.execve === undefined || platform !== "linux" || connected) return;
  if (execArgv.some((flag) => /^--max[-_]old[-_]space[-_]size/.test(flag))) return;
  const { spawnSync } = await import("node:child_process");
  const script = '. "$0"; steppe_choose_flags ""; printf %s "$steppe_flags"';
  const file = fileURLToPath(new URL("node-flags.sh", import.meta.url));
  // The new process runs this function too, and must find no flag missing.
  const env = { NODE_OPTIONS: [process.env.NODE_OPTIONS, ...execArgv].join(" ") };
  const { stdout: flags } = spawnSync("/bin/sh", ["-c", script, file], { env, encoding: "utf8" });
  if (flags) process.execve(execPath, [execPath, ...flags.split(" "), ...execArgv, ...argv.slice(1)], process.env);
}

/** Runs the agent's bundle in this directory. */
export function runAgentBundle(directory) {
  // V8 rejects cached code if any flag differs from when it was compiled. The heap keeps the size that it has by now.
  setFlagsFromString("--max-old-space-size=0");
  runBundle(directory, "agent.cjs");
}

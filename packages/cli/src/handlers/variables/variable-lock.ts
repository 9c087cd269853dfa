import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import { setTimeout as delay } from "node:timers/promises";

import type { BodyOf } from "@steppe/api";
import { errorMessage, NS_PER_MS, StatusError } from "@steppe/shared";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { type HeldLock, release, renewUntilLost } from "../../objects/held-lock.js";
import { readSpecification } from "../../objects/specification.js";
import { VARIABLE_FILE } from "./variables.js";

/** The lock is polled, because after a release its lock delay may still be running. */
const RETRY_MS = 1000;
const RETRIES_MAX = 5;
/** The time between SIGTERM and SIGKILL. */
const KILL_TIMEOUT_MS = 10_000;

/** `var lock PATH COMMAND`: runs the command while, and only while, this process holds the variable's lock. */
export async function lockVariable(invocation: Invocation): Promise<number> {
  const [source = "", ...words] = invocation.args;
  if (words.length === 0)
    throw errors.usage({ expected: "PATH COMMAND [ARGUMENT...]", command: `steppe ${invocation.command.name}` });
  const held = await acquire(invocation, source);
  if (held === undefined) return 0;
  const stopped = new AbortController();
  const child = start(words, invocation.flags.optionalSwitch("shell") ?? true);
  const forward = (signal: NodeJS.Signals): boolean => child.kill(signal);
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, forward);
  try {
    const exited = exitCode(child);
    const lost = renewUntilLost(invocation, held, stopped.signal);
    // If the lock is lost before the command exits, the command must be stopped.
    const first = await Promise.race([exited, lost]);
    if (typeof first === "number") return first;
    invocation.note(`The lock of "${held.path}" is lost (${first.reason}): stopping the command`);
    child.kill("SIGTERM");
    const killer = setTimeout(() => child.kill("SIGKILL"), KILL_TIMEOUT_MS);
    await exited.finally(() => clearTimeout(killer));
    return 1;
  } finally {
    stopped.abort();
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.off(signal, forward);
    await release(invocation, held);
  }
}

/** Waits until the lock is free, and acquires it. With -early-return it returns undefined instead of waiting. */
async function acquire(invocation: Invocation, source: string): Promise<HeldLock | undefined> {
  const { api, flags } = invocation;
  const file: BodyOf<"putVariable"> = source.startsWith("@")
    ? await readSpecification(invocation, source.slice(1), VARIABLE_FILE)
    : { Path: source };
  const path = String(file.Path);
  const Lock = { TTL: flags.text("ttl") ?? "", LockDelay: flags.text("delay") ?? "" };
  const namespace = api.namespace ?? file.Namespace ?? undefined;
  const Items = file.Items ?? null;
  let notified = false;
  for (let failures = 0; ;) {
    try {
      const query = { "lock-acquire": "", namespace };
      const { Lock: lock } = await api.request("putVariable", { path, query, body: { Path: path, Items, Lock } });
      if (!lock) throw errors.invalid({ reason: `the server did not return the lock of "${path}"` });
      if (flags.switch("verbose")) invocation.note(`Acquired the lock of "${path}"`);
      return { path, namespace, lock };
    } catch (error) {
      const taken = error instanceof StatusError && error.statusCode === 409;
      const refused = error instanceof StatusError && error.statusCode < 500 && !taken;
      if (refused || (!taken && ++failures > (flags.number("max-retry") ?? RETRIES_MAX))) throw error;
      if (taken && flags.switch("early-return")) {
        invocation.note(`Somebody else holds the lock of "${path}", so the command does not run`);
        return undefined;
      }
      if (taken && !notified) invocation.note(`Waiting for the lock of "${path}", which somebody else holds`);
      notified ||= taken;
      await delay((flags.duration("backoff") ?? RETRY_MS * NS_PER_MS) / NS_PER_MS);
    }
  }
}

function start(words: readonly string[], shell: boolean): ChildProcess {
  const [command = "", ...rest] = words;
  return shell
    ? spawn("/bin/sh", ["-c", words.join(" ")], { stdio: "inherit" })
    : spawn(command, rest, { stdio: "inherit" });
}

/** The child's exit code. As in a shell, it is 128 plus the signal's number if a signal killed the child. */
async function exitCode(child: ChildProcess): Promise<number> {
  try {
    const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals | null];
    return code ?? 128 + (signal === null ? 0 : constants.signals[signal]);
  } catch (error) {
    throw errors.invalid({ reason: `cannot run ${child.spawnfile}: ${errorMessage(error)}` }, error);
  }
}

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, readdir, rm } from "node:fs/promises";
import { join, resolve } from "node:path";

import { errorMessage } from "@steppe/shared";

import type { HostActionLaunch } from "../schemas/hosts.js";
import { errors } from "./errors.js";
import { groupsIn, OWNER_VARIABLE, ownerOf } from "./process-groups.js";
import { type End, LOG_TAIL_CHARS, type Runner, type Running, STOP_TIMEOUT_MS } from "./runner.js";

interface Process {
  readonly child: ChildProcess;
  readonly launch: HostActionLaunch;
  logTail: string;
  end?: End;
}

/** How long the last words of a process may take where something that it has left behind keeps its output open. */
const LAST_WORDS_MS = 1000;

/** Runs launches as processes of this machine, each in a directory and a process group of its own. They end with the agent. */
export class ProcessRunner implements Runner {
  readonly #directory: string;
  readonly #processes = new Map<string, Process>();

  /** `directory`: below it each launch has its working directory. */
  constructor(directory: string) {
    this.#directory = resolve(directory);
  }

  /** Ends what an agent has left behind that was killed: nobody would know of it, and its launches are started anew. */
  async check(): Promise<void> {
    await mkdir(this.#directory, { recursive: true });
    const groups = await groupsIn(this.#directory);
    const agentID = groups.find((group) => group.agentID !== undefined)?.agentID;
    if (agentID !== undefined) throw errors.directoryInUse({ directory: this.#directory, agentID });
    for (const { id } of groups) signalGroup(id, "SIGKILL");
    const left = await readdir(this.#directory);
    await Promise.all(left.map((name) => rm(join(this.#directory, name), { recursive: true, force: true })));
  }

  async launch(launch: HostActionLaunch, environment: Readonly<Record<string, string>>): Promise<void> {
    if ([...this.#processes.values()].some((known) => known.launch.launchId === launch.launchId)) return;
    const { command, args } = (launch.containerConfig ?? {}) as { command?: unknown; args?: unknown };
    if (typeof command !== "string" || command === "") throw errors.noCommand();
    const cwd = this.#directoryOf(launch);
    await mkdir(cwd, { recursive: true });
    const words = Array.isArray(args) ? args.map(String) : [];
    // Nothing of the agent's own environment but what programs are found by: its secrets are there.
    const env = {
      PATH: process.env["PATH"] ?? "",
      HOME: cwd,
      ...environment,
      [OWNER_VARIABLE]: ownerOf(this.#directory),
    };
    const child = spawn(command, words, { cwd, env, detached: true, stdio: ["ignore", "pipe", "pipe"] });
    const running: Process = { child, launch, logTail: "" };
    const keep = (chunk: Buffer): void =>
      void (running.logTail = (running.logTail + chunk.toString()).slice(-LOG_TAIL_CHARS));
    child.stdout.on("data", keep);
    child.stderr.on("data", keep);
    try {
      await once(child, "spawn");
    } catch (error) {
      throw errors.badCommand({ reason: errorMessage(error) }, error);
    }
    const id = `process-${launch.launchId}`;
    this.#processes.set(id, running);
    child.once("exit", (code, signal) => {
      // What it has started ends with it.
      signalGroup(child.pid, "SIGKILL");
      const end = (): void => void (running.end ??= endOf(code, signal));
      child.once("close", end);
      setTimeout(end, LAST_WORDS_MS).unref();
    });
  }

  list(): Promise<readonly Running[]> {
    const running = [...this.#processes].map(([id, { launch, logTail, end }]) => ({
      id,
      launchID: launch.launchId,
      engineID: launch.engineId,
      memoryUsed: 0,
      logTail,
      ...(end === undefined ? {} : { end }),
    }));
    return Promise.resolve(running);
  }

  async terminate(id: string): Promise<void> {
    const known = this.#processes.get(id);
    if (known === undefined) return;
    await stop(known.child);
    this.#processes.delete(id);
    await rm(this.#directoryOf(known.launch), { recursive: true, force: true });
  }

  async close(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((id) => this.terminate(id)));
  }

  #directoryOf({ launchId }: HostActionLaunch): string {
    return join(this.#directory, launchId);
  }
}

async function stop(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, "exit");
  signalGroup(child.pid, "SIGTERM");
  const timer = setTimeout(() => signalGroup(child.pid, "SIGKILL"), STOP_TIMEOUT_MS);
  await gone;
  clearTimeout(timer);
}

function endOf(code: number | null, signal: NodeJS.Signals | null): End {
  return { succeeded: code === 0, how: signal === null ? `exit code ${code}` : `signal ${signal}` };
}

/** The process with all that it has started. */
function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch (error) {
    // It has just ended by itself.
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

import { rm } from "node:fs/promises";

import { findFreezer, ProcessTable, thaw, whileFrozen } from "@steppe/linux";
import { type Clock, Mutex } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { waitUnlessAborted } from "../tasks/abortable-wait.js";
import { errors } from "./errors.js";
import type { Writer } from "./writers.js";

/** Pauses tasks for a backup, one group of them at a time. */
export class Pauses {
  readonly #oneAtATime = new Mutex();
  /** By allocation: the monotonic time at which its last pause has ended. */
  readonly #endMs = new Map<string, number>();

  /** `file` lists the frozen cgroups, for the case that the agent is killed with all its processes. */
  constructor(
    private readonly file: string,
    private readonly clock: Clock,
  ) {}

  /** Ends the pause of an earlier agent. */
  async recover(): Promise<void> {
    const listed = (await readIfExists(this.file))?.split("\n");
    if (listed === undefined) return;
    await thaw(listed.filter((file) => file.startsWith("/sys/fs/cgroup/")));
    await rm(this.file, { force: true });
  }

  wasPausedSince(allocationId: string, monotonicMs: number): boolean {
    return (this.#endMs.get(allocationId) ?? -Infinity) >= monotonicMs;
  }

  /** Resolves with the length of the pause. */
  run(find: () => Writer[], limitMs: number, work: () => Promise<void>): Promise<number> {
    return this.#oneAtATime.run(async () => {
      const writers = find().filter(({ handle }) => handle !== undefined);
      const files = [...new Set(await Promise.all(writers.map(freezerOf)))];
      await writeDurably(this.file, files.join("\n"));
      const startMs = this.clock.monotonicMs();
      for (const [id, endMs] of this.#endMs) if (endMs < startMs - limitMs) this.#endMs.delete(id);
      for (const { runner } of writers) this.#endMs.set(runner.id, Infinity);
      try {
        // A paused task could not react to its kill signal.
        const stopping = AbortSignal.any(writers.map(({ runner }) => runner.signal));
        await whileFrozen(files, limitMs, () => waitUnlessAborted(stopping, work)).catch((error: unknown) => {
          throw stopping.aborted ? errors.stopsInPause() : error;
        });
        return writers.length === 0 ? 0 : Math.round(this.clock.monotonicMs() - startMs);
      } finally {
        for (const { runner } of writers) this.#endMs.set(runner.id, this.clock.monotonicMs());
        await rm(this.file, { force: true });
      }
    });
  }
}

/** A container's cgroup is named after its ID, and another task's after its allocation. */
async function freezerOf({ runner, task, handle }: Writer): Promise<string> {
  const { pid } = (await handle?.storage?.()) ?? {};
  if (pid === undefined) throw errors.notPausable({ task });
  const name = new RegExp(`[0-9a-f]{64}|${runner.id}`);
  let file = await findFreezer(pid, name);
  // A supervisor is outside its task's cgroup.
  for (const child of file ? [] : (await ProcessTable.read()).descendantsOf(pid))
    file ??= await findFreezer(child.pid, name);
  if (file === undefined) throw errors.notPausable({ task });
  return file;
}

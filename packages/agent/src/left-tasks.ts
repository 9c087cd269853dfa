// Tasks outlive the agent. While any may run, a file in the service's runtime directory has the configuration of their
// agent. At a shutdown, steppe-shutdown.service starts a node agent from that file if it exists. The operator's own
// files would not do: they may have been changed since, and an error in them is a common reason why no agent runs.
import { readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { defineErrors, errorMessage, type Logger } from "@steppe/shared";

import type { ConfigurationFile } from "./configuration/index.js";

/** scripts/package/steppe-shutdown.service has this name too. Its content is read by the next release. */
const NAME = "left-tasks.json";

const errors = defineErrors({
  tasksOfAnotherUser: {
    message: "{path} is from an agent of another user: give steppe-shutdown.service the same User= as steppe.service",
  },
});

/** Does nothing without a directory. A failure is only logged, because the agent works without the file. */
export class LeftTasksFile {
  readonly #path: string | undefined;
  readonly #logger: Logger;
  #isWritten = false;

  constructor(directory: string | undefined, logger: Logger) {
    this.#path = directory && join(directory, NAME);
    this.#logger = logger;
  }

  /** Call it once the node agent has started, so that a configuration that fails does not replace one that works. */
  write(configuration: ConfigurationFile): void {
    if (this.#isWritten) return;
    this.#isWritten = true;
    this.#change((path) => {
      // The configuration can have secrets.
      writeFileSync(`${path}.tmp`, JSON.stringify(configuration), { mode: 0o600 });
      renameSync(`${path}.tmp`, path);
    });
  }

  /** Call it when no task runs, or will start. */
  remove(): void {
    this.#change((path) => rmSync(path, { force: true }));
  }

  #change(change: (path: string) => void): void {
    try {
      if (this.#path) change(this.#path);
    } catch (error) {
      this.#logger.warn(`Cannot update ${this.#path} for a shutdown without the agent: ${errorMessage(error)}`);
    }
  }
}

/** @throws `tasksOfAnotherUser` */
export function readLeftTasksFile(path: string): ConfigurationFile {
  // Root must not follow a configuration that another user can write, nor leave its own files in that user's state.
  if (statSync(dirname(path)).uid !== process.getuid?.()) throw errors.tasksOfAnotherUser({ path });
  return JSON.parse(readFileSync(path, "utf8")) as ConfigurationFile;
}

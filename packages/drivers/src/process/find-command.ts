import { stat } from "node:fs/promises";
import * as path from "node:path";

import { isExecutable } from "@steppe/linux";

import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";

/** Searches the task's `local` directory, then its own directory, then PATH. @throws `commandNotFound` */
export async function findCommand(command: string, task: Pick<TaskConfig, "taskDirectory" | "env">): Promise<string> {
  const { taskDirectory } = task;
  const searchPath = task.env["PATH"] ?? "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
  const candidates = path.isAbsolute(command)
    ? [command]
    : [path.join(taskDirectory, "local", command), path.join(taskDirectory, command)];
  if (!command.includes("/"))
    candidates.push(...searchPath.split(":").map((directory) => path.join(directory || ".", command)));
  for (const candidate of candidates) if (await isExecutable(candidate)) return candidate;
  for (const candidate of candidates) {
    if (
      await stat(candidate).then(
        (found) => found.isFile(),
        () => false,
      )
    )
      throw errors.commandNotExecutable({ command: candidate });
  }
  throw errors.commandNotFound({ command, path: taskDirectory });
}

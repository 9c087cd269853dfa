import type { TaskHandle } from "@steppe/drivers";
import { EXEC_ENVIRONMENT_HEADER } from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { NodeRequest } from "./message.js";

type Command = Omit<Parameters<NonNullable<TaskHandle["exec"]>>[0], "tty">;

/** A request with options has its command in `argv`, so that an older agent refuses it instead of ignoring them. */
export function commandOf({ query, upgrade }: NodeRequest, handle: TaskHandle): Command {
  const command = textsOf(query.get("argv") ?? query.get("command") ?? "");
  if (!command?.[0]) throw errors.commandEmpty();
  if (query.get("argv") === undefined) return { command };
  const header = upgrade?.message.headers[EXEC_ENVIRONMENT_HEADER];
  const environment = header === undefined ? [] : textsOf(Buffer.from(String(header), "base64").toString());
  if (!environment?.every((pair) => /^\w[\w.-]*=[^\0]*$/.test(pair))) throw errors.execEnvironment();
  const user = query.get("user") || undefined;
  if (handle.takesExecOptions) return { command, environment, user };
  if (user !== undefined) throw errors.execUser();
  // The helpers that enter a task's isolation run as root, and must not get a variable such as LD_PRELOAD.
  return { command: ["env", ...environment, ...command] };
}

function textsOf(json: string): string[] | undefined {
  try {
    const list: unknown = JSON.parse(json);
    return Array.isArray(list) && list.every((item) => typeof item === "string") ? list : undefined;
  } catch {
    return undefined;
  }
}

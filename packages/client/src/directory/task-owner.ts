import { findUser, type TaskOwner } from "@steppe/linux";
import { runsContainers } from "@steppe/structs";

/** The user that tasks of these drivers run as if the job sets none. */
const DEFAULT_USERS: Readonly<Record<string, string>> = { exec: "nobody", java: "nobody", qemu: "nobody" };

/** The owner for a task's files. Undefined if that is the agent's own user, or if only the container image knows it. */
export async function taskOwner(driver: string, user: string): Promise<TaskOwner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const [, uid, gid] = /^(\d+)(?::(\d+))?$/.exec(user) ?? [];
  if (runsContainers(driver)) return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid ?? 0) };
  const name = user || DEFAULT_USERS[driver];
  if (!name) return undefined;
  // The driver reports an unknown user when it starts the task.
  return await findUser(name).catch(() => undefined);
}

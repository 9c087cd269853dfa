import { findUser, type TaskOwner } from "@steppe/linux";

/** The user that tasks of these drivers run as when they name none. */
const DEFAULT_USERS: Readonly<Record<string, string>> = { exec: "nobody", java: "nobody" };

/** Undefined where it is the agent's own user, or where only an image knows. */
export async function taskOwner(driver: string, user: string): Promise<TaskOwner | undefined> {
  if (process.getuid?.() !== 0) return undefined;
  const [, uid, gid] = /^(\d+)(?::(\d+))?$/.exec(user) ?? [];
  if (driver === "docker") return uid === undefined ? undefined : { uid: Number(uid), gid: Number(gid ?? 0) };
  const name = user || DEFAULT_USERS[driver];
  if (!name) return undefined;
  // A user that does not exist is told by the driver.
  return await findUser(name).catch(() => undefined);
}

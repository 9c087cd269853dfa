import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";

import { BACKGROUND, systemClock } from "@steppe/shared";

import { errors } from "./errors.js";

/** The user that a task runs as. */
export interface TaskUser {
  readonly name: string;
  readonly home: string;
  readonly uid: number;
  readonly gid: number;
  /** All of the user's groups, including the primary one. */
  readonly groups: readonly number[];
}

const LOOKUP_TIMEOUT_MS = 10_000;
/** Lookups are cached briefly: each spawns a process, and tasks that start together share a few users. */
const CACHE_MS = 5_000;
const cache = new Map<string, Promise<TaskUser>>();

/**
 * Looks up a user and their groups by name or UID, in any source of nsswitch.conf(5): files, LDAP, SSSD. @throws
 * `unknownUser`
 */
export async function findUser(user: string): Promise<TaskUser> {
  const known = cache.get(user);
  if (known) return await known;
  const found = lookUp(user);
  cache.set(user, found);
  const evict = (): boolean => cache.delete(user);
  // A failure is not cached, because the user may be created at any moment.
  found.then(() => systemClock.after(CACHE_MS, evict, BACKGROUND), evict);
  return await found;
}

async function lookUp(user: string): Promise<TaskUser> {
  // No user name starts with "-", and `getent` would take it for an option.
  if (user.startsWith("-")) throw errors.unknownUser({ user });
  const known = findLine(await readFile("/etc/passwd", "utf8").catch(() => ""), user);
  // A user that is not in /etc/passwd may be in a directory service.
  const line = known ?? findLine(await outputOf("getent", ["passwd", user]), user);
  if (line === undefined) throw errors.unknownUser({ user });
  const [name = "", , uid, gid, , home = ""] = line;
  const groups = (await outputOf("id", ["-G", name])).split(/\s+/).filter(Boolean).map(Number);
  return { name, home, uid: Number(uid), gid: Number(gid), groups: groups.length > 0 ? groups : [Number(gid)] };
}

/** Requires an exact match of name or UID, because `getent` also accepts other spellings of a number. */
function findLine(passwd: string, user: string): string[] | undefined {
  const lines = passwd.split("\n").map((line) => line.split(":"));
  return lines.find(([name]) => name === user) ?? lines.find(([, , uid]) => uid === user);
}

/** Returns the program's output, or "" if it is missing or fails. */
function outputOf(program: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(program, [...args], { timeout: LOOKUP_TIMEOUT_MS, env: process.env }, (error, stdout) =>
      resolve(error ? "" : stdout),
    );
  });
}

/** The UIDs of those users that are in /etc/passwd. Does not query a directory service. */
export async function localUserIds(users: readonly string[]): Promise<string[]> {
  const passwd = await readFile("/etc/passwd", "utf8").catch(() => "");
  return users.flatMap((user) => findLine(passwd, user)?.[2] ?? []);
}

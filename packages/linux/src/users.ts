import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";

import { errors } from "./errors.js";

/** Whom a task runs as. */
export interface TaskUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  /** All that he is in, the first one included. */
  readonly groups: readonly number[];
}

const LOOK_MS = 10_000;
/** Tasks that start together run as the same few users, and to ask for one takes a process. */
const MEMORY_MS = 5_000;
const remembered = new Map<string, Promise<TaskUser>>();

/**
 * A user by name or number, with his groups, from wherever this machine has them: its own files, LDAP, SSSD (nsswitch.conf(5)).
 * @throws `unknownUser`
 */
export async function findUser(user: string): Promise<TaskUser> {
  const known = remembered.get(user);
  if (known) return await known;
  const found = lookUp(user);
  remembered.set(user, found);
  const forget = (): boolean => remembered.delete(user);
  // Who is not there may be made at any moment.
  found.then(() => setTimeout(forget, MEMORY_MS).unref(), forget);
  return await found;
}

async function lookUp(user: string): Promise<TaskUser> {
  // Names do not begin so, but options of programs do.
  if (user.startsWith("-")) throw errors.unknownUser({ user });
  const known = findLine(await readFile("/etc/passwd", "utf8").catch(() => ""), user);
  // What is not in the file itself may be in a directory.
  const line = known ?? findLine(await ask("getent", ["passwd", user]), user);
  if (line === undefined) throw errors.unknownUser({ user });
  const [name = "", , uid, gid] = line;
  const groups = (await ask("id", ["-G", name])).split(/\s+/).filter(Boolean).map(Number);
  return { name, uid: Number(uid), gid: Number(gid), groups: groups.length > 0 ? groups : [Number(gid)] };
}

/** Exactly that name or number: `getent` takes other spellings of a number too. */
function findLine(passwd: string, user: string): string[] | undefined {
  const lines = passwd.split("\n").map((line) => line.split(":"));
  return lines.find(([name]) => name === user) ?? lines.find(([, , uid]) => uid === user);
}

/** Nothing where the program is not there, or does not know. */
function ask(program: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(program, [...args], { timeout: LOOK_MS, env: process.env }, (error, stdout) =>
      resolve(error ? "" : stdout),
    );
  });
}

/** The UIDs of those users that are in /etc/passwd. Does not query a directory service. */
export async function localUserIds(users: readonly string[]): Promise<string[]> {
  const passwd = await readFile("/etc/passwd", "utf8").catch(() => "");
  return users.flatMap((user) => findLine(passwd, user)?.[2] ?? []);
}

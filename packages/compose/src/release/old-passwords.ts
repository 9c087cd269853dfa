// A rollback leaves databases as they are, and gives the other services their old values. If a database's password has
// changed in between, those services could no longer connect, and one without a health check would look healthy.
import type { Task, TaskGroup } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import { revealed, type Variable } from "../translation/values.js";
import { named } from "./groups.js";

export interface PasswordComparison {
  /** The groups of the release that the rollback returns to. */
  readonly target: readonly TaskGroup[];
  /** Those that run now, and those that would run afterwards, both with the schedules'. */
  readonly current: readonly TaskGroup[];
  readonly wanted: readonly TaskGroup[];
  /** The variables that all of them read. */
  readonly values: readonly Variable[];
}

const PASSWORD_NAME = /pass|pwd/i;
const PASSWORD_OPTION = /--requirepass[ =]+["']?([^\s"']+)/g;

/** Why the rollback is refused, for each password that has changed. The passwords themselves are not named. */
export function oldPasswordRisks({ target, current, wanted, values }: PasswordComparison): string[] {
  return target.flatMap((old) => {
    const successor =
      named(wanted, old.Name) ?? wanted.find((group) => group.Networks?.[0]?.Aliases?.includes(old.Name));
    if (!successor) return [];
    const valid = new Set(passwordsOf(successor, values).values());
    return [...passwordsOf(old, values)].flatMap(([name, password]) => {
      if (valid.has(password)) return [];
      // A weak password such as `postgres` also occurs where it means something else, so only more occurrences count.
      const count = (group: TaskGroup | undefined): number => (group ? countOccurrences(password, group, values) : 0);
      const users = wanted.filter((group) => count(group) > count(named(current, group.Name))).map(({ Name }) => Name);
      return users.length === 0 ? [] : riskText(users, name, successor.Name);
    });
  });
}

const riskText = (users: readonly string[], setting: string, server: string): string =>
  `${users.join(", ")} would get the old password of ${server} (${setting}), which has changed since. ` +
  `Run the file of that release with the present password. If ${server} accepts the old one, add -allow old-password`;

/** By the name of the variable or option. A variable such as `POSTGRES_PASSWORD_FILE` stands for its file's content. */
function passwordsOf({ Tasks }: TaskGroup, values: readonly Variable[]): Map<string, string> {
  const passwords = new Map<string, string>();
  for (const task of Tasks) {
    for (const [name, hidden] of Object.entries(task.Env ?? {})) {
      if (!PASSWORD_NAME.test(name)) continue;
      const value = revealed(hidden, task, values);
      const password = name.endsWith("_FILE") ? registeredFiles(task, values).get(value)?.toString().trim() : value;
      if (password) passwords.set(name, password);
    }
    for (const [, password = ""] of commandOf(task, values).matchAll(PASSWORD_OPTION))
      passwords.set("--requirepass", password);
  }
  return passwords;
}

function countOccurrences(password: string, { Tasks }: TaskGroup, values: readonly Variable[]): number {
  const texts = Tasks.flatMap((task) => [
    ...Object.values(task.Env ?? {}).map((value) => revealed(value, task, values)),
    commandOf(task, values),
    ...[...registeredFiles(task, values).values()].map(String),
  ]);
  const all = texts.join("\0");
  // A URL has the password with escapes.
  const forms = new Set([password, encodeURIComponent(Buffer.from(password).toString())]);
  return [...forms].reduce((total, form) => total + all.split(form).length - 1, 0);
}

function commandOf(task: Task, values: readonly Variable[]): string {
  const words = ["entrypoint", "args"].flatMap((field) => (task.Config?.[field] ?? []) as string[]);
  return revealed(words.join(" "), task, values);
}

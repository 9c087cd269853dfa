// The passwords that a file changes in its databases. Their images read a password only when they create their files,
// so the team has to change it in the database first. Only a login shows whether they have.
import { findGroup, type Job, type Task, type TaskGroup } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import type { Translation } from "../translation/translate.js";
import { type Variable, variablePathsOf, withItems } from "../translation/values.js";
import { copiesOf } from "./copies.js";
import { groupsOf, hasSameData } from "./groups.js";
import type { ObservedJob, PasswordChange } from "./model.js";

/** The usual images trust callers on loopback, so a login goes to the container's own address. */
const PREPARE = 'IFS= read -r password; set -- $(hostname -i); file() { [ -z "$1" ] || cat "$1"; }';
const POSTGRES = `user=\${POSTGRES_USER:-$(file "$POSTGRES_USER_FILE")}
PGPASSWORD=$password PGCONNECT_TIMEOUT=5 exec psql -Xw -h "$1" -U "\${user:-postgres}" -d template1 -c "select 1"`;
const mysql = (user: string): string => `client=$(command -v mariadb || command -v mysql)
MYSQL_PWD=$password exec "$client" --no-defaults --connect-timeout=5 -h "$1" -u "${user}" -e "select 1"`;
const MYSQL_USER = '${MARIADB_USER:-${MYSQL_USER:-$(file "${MARIADB_USER_FILE:-$MYSQL_USER_FILE}")}}';
// Both shells, and RabbitMQ's command, ask for a password that their arguments lack.
const MONGO = `user=\${MONGO_INITDB_ROOT_USERNAME:-$(file "$MONGO_INITDB_ROOT_USERNAME_FILE")}
printf '%s\\n' "$password" |
  HOME=/tmp "$(command -v mongosh || command -v mongo)" --host "$1" --authenticationDatabase admin --eval 1 -u "$user" -p`;
const RABBITMQ = `printf '%s\\n' "$password" | rabbitmqctl authenticate_user "\${RABBITMQ_DEFAULT_USER:-guest}"`;

/** By a setting of those images: a script that exits with 0 if it can log in with the password on its input. */
const LOGINS: Readonly<Record<string, string>> = {
  POSTGRES_PASSWORD: POSTGRES,
  MYSQL_PASSWORD: mysql(MYSQL_USER),
  MARIADB_PASSWORD: mysql(MYSQL_USER),
  MYSQL_ROOT_PASSWORD: mysql("root"),
  MARIADB_ROOT_PASSWORD: mysql("root"),
  MONGO_INITDB_ROOT_PASSWORD: MONGO,
  RABBITMQ_DEFAULT_PASS: RABBITMQ,
};
const USER_ITEM = /^environment\.(POSTGRES|MYSQL|MARIADB|MONGO_INITDB_ROOT|RABBITMQ_DEFAULT)_USER/;

/** A command for the running database, to be given each password as one line. */
export interface Login extends PasswordChange {
  readonly allocationID: string;
  readonly command: readonly string[];
}

/** The stored texts of a task, by names such as `environment.DATABASE_URL`. */
type Items = ReadonlyMap<string, string>;

const itemsOf = (task: Task, values: readonly Variable[]): Items => {
  const paths = variablePathsOf(task);
  return new Map(values.filter(({ path }) => paths.includes(path)).flatMap(({ items }) => Object.entries(items)));
};

const textOf = (item: string, stored: string): string =>
  item.startsWith("file.") ? Buffer.from(stored, "base64").toString() : stored;

/** A password stands in a URL with escapes. A trip through bytes replaces what no URL can hold. */
const spellingsOf = (password: string): string[] => [password, encodeURIComponent(Buffer.from(password).toString())];

const hasPassword = (text: string, password: string): boolean =>
  spellingsOf(password).some((word) => text.includes(word));

function passwordOf(task: Task, setting: string, values: readonly Variable[]): string | undefined {
  const items = itemsOf(task, values);
  const file = items.get(`environment.${setting}_FILE`);
  const content = file === undefined ? undefined : registeredFiles(task, values).get(file);
  return content?.toString().replace(/\n$/, "") ?? items.get(`environment.${setting}`);
}

/** The passwords that differ between `version` and `groups`, for the same users and the same data. */
export function passwordChanges(
  version: Job,
  groups: readonly TaskGroup[],
  values: readonly Variable[],
): PasswordChange[] {
  const usersOf = (task: Task): string =>
    JSON.stringify([...itemsOf(task, values)].filter(([item]) => USER_ITEM.test(item)).sort());
  return groups.flatMap((group) => {
    const old = findGroup(version, group.Name);
    return (old && hasSameData(old, group) ? old.Tasks : []).flatMap((oldTask) => {
      const task = group.Tasks.find(({ Name }) => Name === oldTask.Name);
      if (!task || usersOf(task) !== usersOf(oldTask)) return [];
      return Object.keys(LOGINS).flatMap((setting) => {
        const [before, after] = [oldTask, task].map((each) => passwordOf(each, setting, values));
        return before && after && before !== after
          ? { group: group.Name, task: task.Name, setting, before, after }
          : [];
      });
    });
  });
}

/** What to try before a release. `stored` has the variables of the services with storage. */
export function loginsOf({ main, traits }: Translation, job: ObservedJob, stored: readonly Variable[]): Login[] {
  const [current] = job.versions;
  if (!main || !current || current.Stop) return [];
  const databases = groupsOf(main.job).filter(({ Name }) => traits.get(Name)?.hasDatabase);
  return passwordChanges(current, databases, [...stored, ...main.variables]).flatMap((change) => {
    const copy = copiesOf(job, change.group).find(({ ClientStatus }) => ClientStatus === "running");
    const command = ["sh", "-c", `${PREPARE}\n${LOGINS[change.setting]}`];
    return copy ? { ...change, allocationID: copy.ID, command } : [];
  });
}

export const usesPassword = (task: Task, password: string, values: readonly Variable[]): boolean =>
  [...itemsOf(task, values)].some(([item, stored]) => hasPassword(textOf(item, stored), password));

/** What a comparison of two versions of a job needs. `values` has the variables of both. */
export interface PasswordComparison {
  readonly changes: readonly PasswordChange[];
  readonly values: readonly Variable[];
  readonly key: string;
}

function differsOnlyInPassword(a: string, b: string, { before, after }: PasswordChange): boolean {
  const longestFirst = [before, after].flatMap(spellingsOf).sort((one, other) => other.length - one.length);
  const without = (text: string): string => longestFirst.reduce((rest, word) => rest.replaceAll(word, "\0"), text);
  return without(a) === without(b);
}

/**
 * The text with a new password that takes the place of a stored one. If the file no longer has the task, or the task
 * no longer has the item, that of another task serves, unless it differs in more: it may name another database.
 */
function replacementOf(
  [item, stored]: [string, string],
  own: Items | undefined,
  all: readonly Items[],
  changes: readonly PasswordChange[],
): string | undefined {
  const old = textOf(item, stored);
  for (const change of changes.filter(({ before }) => hasPassword(old, before))) {
    const isNew = (next = stored): boolean => next !== stored && hasPassword(textOf(item, next), change.after);
    const isEqual = (next = stored): boolean => isNew(next) && differsOnlyInPassword(old, textOf(item, next), change);
    const found = own?.has(item) ? [own.get(item)].find(isNew) : all.map((items) => items.get(item)).find(isEqual);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * The groups with each value of `wanted` that has a new password in place of an old one, and the variables that this
 * takes. A value is never edited: a short password such as "postgres" also stands for other things.
 */
export function withNewPasswords(
  groups: readonly TaskGroup[],
  wanted: readonly TaskGroup[],
  { changes, values, key }: PasswordComparison,
): { groups: TaskGroup[]; variables: Variable[] } {
  const newItems = new Map(wanted.flatMap(({ Tasks }) => Tasks).map((task) => [task.Name, itemsOf(task, values)]));
  const all = [...newItems.values()];
  const variables: Variable[] = [];
  const changePasswords = (task: Task): Task => {
    let text = JSON.stringify(task);
    for (const variable of variablePathsOf(task).flatMap((path) => values.find((one) => one.path === path) ?? [])) {
      const replaced = Object.entries(variable.items).flatMap((entry) => {
        const next = replacementOf(entry, newItems.get(task.Name), all, changes);
        return next === undefined ? [] : [[entry[0], next] as const];
      });
      const changed = replaced.length > 0 ? withItems(variable, Object.fromEntries(replaced), key) : undefined;
      if (!changed) continue;
      variables.push(changed);
      text = text.replaceAll(variable.path, changed.path);
    }
    return JSON.parse(text) as Task;
  };
  return { groups: groups.map((group) => ({ ...group, Tasks: group.Tasks.map(changePasswords) })), variables };
}

// The passwords that a file changes in its databases. Their images read a password only when they create their files,
// so the team has to change it in the database first. Only a login shows whether they have.
import { findGroup, type Job, type Task, type TaskGroup } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import type { ProjectJob, Translation } from "../translation/translate.js";
import { type Variable, variablePathsOf, withItems } from "../translation/values.js";
import { groupsOf, hasSameData } from "./groups.js";
import { PASSWORD_SETTINGS, USER_SETTING } from "./logins.js";
import type { Observed, PasswordChange } from "./model.js";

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

export function hasNewPassword(version: Job, change: PasswordChange, values: readonly Variable[]): boolean {
  const task = findGroup(version, change.group)?.Tasks.find(({ Name }) => Name === change.task);
  return task !== undefined && passwordOf(task, change.setting, values) === change.after;
}

/** The passwords that differ between `version` and `groups`, for the same users and the same data. */
function passwordChanges(version: Job, groups: readonly TaskGroup[], values: readonly Variable[]): PasswordChange[] {
  const usersOf = (task: Task): string =>
    JSON.stringify([...itemsOf(task, values)].filter(([item]) => USER_SETTING.test(item)).sort());
  return groups.flatMap((group) => {
    const old = findGroup(version, group.Name);
    return (old && hasSameData(old, group) ? old.Tasks : []).flatMap((oldTask) => {
      const task = group.Tasks.find(({ Name }) => Name === oldTask.Name);
      if (!task || usersOf(task) !== usersOf(oldTask)) return [];
      return PASSWORD_SETTINGS.flatMap((setting) => {
        const [before, after] = [oldTask, task].map((each) => passwordOf(each, setting, values));
        return before && after && before !== after
          ? { group: group.Name, task: task.Name, setting, before, after }
          : [];
      });
    });
  });
}

/**
 * The passwords that the file's databases had in a kept version, in place of the file's. A release can end after the
 * database alone, so the current version does not tell. `stored` has the variables of the services with storage.
 */
export function earlierPasswords(
  { main, traits }: Translation,
  versions: readonly Job[],
  stored: readonly Variable[],
): PasswordChange[] {
  const databases = (main ? groupsOf(main.job) : []).filter(({ Name }) => traits.get(Name)?.hasDatabase);
  const values = [...stored, ...(main?.variables ?? [])];
  const changes = versions.flatMap((version) => passwordChanges(version, databases, values));
  return [...new Map(changes.map((change) => [JSON.stringify(change), change])).values()];
}

/** The `earlierPasswords` that the file replaces in a service or a schedule. `stored` has the variables of those too. */
export function passwordsToTry(
  translation: Translation,
  jobs: Observed["jobs"],
  stored: readonly Variable[],
): PasswordChange[] {
  const lasting = [translation.main ?? [], translation.schedules].flat();
  const values = [...stored, ...lasting.flatMap(({ variables }) => variables)];
  return earlierPasswords(translation, jobs.get(translation.name)?.versions ?? [], stored).filter((change) =>
    lasting.some(({ job }) => {
      const current = jobs.get(job.ID)?.versions[0]?.TaskGroups ?? [];
      return withNewPasswords(current, groupsOf(job), { changes: [change], values, key: "" }).variables.length > 0;
    }),
  );
}

/** The tasks of these jobs of a file that get the new password, apart from the database. */
export const usersOfPassword = (jobs: readonly ProjectJob[], change: PasswordChange): string[] =>
  jobs.flatMap(({ job, variables }) =>
    groupsOf(job)
      .flatMap(({ Tasks }) => Tasks)
      .filter((task) =>
        [...itemsOf(task, variables)].some(([item, stored]) => hasPassword(textOf(item, stored), change.after)),
      )
      .flatMap(({ Name }) => (Name === change.task ? [] : Name)),
  );

/** What a comparison of two versions of a job needs. `values` has the variables of both. */
export interface PasswordComparison {
  readonly changes: readonly PasswordChange[];
  readonly values: readonly Variable[];
  readonly key: string;
}

/** A text that has the new password already can hold a short old one by chance, as a URL holds "postgres". */
function timesOfNew(text: string, { before, after }: PasswordChange): number {
  const longer = before.includes(after) ? spellingsOf(before) : [];
  const rest = longer.reduce((each, word) => each.replaceAll(word, "\0"), text);
  return spellingsOf(after).reduce((times, word) => times + rest.split(word).length - 1, 0);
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
    const isNew = (next = stored): boolean => timesOfNew(textOf(item, next), change) > timesOfNew(old, change);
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

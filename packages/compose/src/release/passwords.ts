// The passwords that a file changes in its databases. Their images read a password only when they create their files,
// so the team has to change it in the database first. Only a login shows whether they have.
import { findGroup, type Job, type Task, type TaskGroup } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import type { ProjectJob, Translation } from "../translation/translate.js";
import { mayHoldPassword, type Variable, variablePathsOf, withItems } from "../translation/values.js";
import { groupsOf, hasSameData, tasksOf } from "./groups.js";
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

const storedFormOf = (item: string, text: string): string =>
  item.startsWith("file.") ? Buffer.from(text).toString("base64") : text;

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

/** The `earlierPasswords` that the file replaces in a service or a schedule. `stored` has their variables too. */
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
    tasksOf(groupsOf(job))
      .filter((task) =>
        [...itemsOf(task, variables)].some(([item, stored]) => hasPassword(textOf(item, stored), change.after)),
      )
      .flatMap(({ Name }) => (Name === change.task ? [] : Name)),
  );

/** Whether a migration gets the new password, and another one of the database with which it can log in to set it. */
export function maySetPassword(migration: ProjectJob, main: ProjectJob | undefined, change: PasswordChange): boolean {
  const database = main && tasksOf(groupsOf(main.job)).find(({ Name }) => Name === change.task);
  const present = database ? PASSWORD_SETTINGS.flatMap((each) => passwordOf(database, each, main.variables) ?? []) : [];
  const others = [change.before, ...present].filter((password) => password !== change.after).flatMap(spellingsOf);
  const isLogin = ([item, stored]: [string, string]): boolean => {
    const text = textOf(item, stored).trim();
    return others.some((word) => text.includes(`:${word}@`) || (text === word && mayHoldPassword(item)));
  };
  const hasLogin = migration.variables.some(({ items }) => Object.entries(items).some(isLogin));
  return hasLogin && usersOfPassword([migration], change).length > 0;
}

/** What a comparison of two versions of a job needs. `values` has the variables of both. */
export interface PasswordComparison {
  readonly changes: readonly PasswordChange[];
  readonly values: readonly Variable[];
  readonly key: string;
}

const timesIn = (text: string, word: string): number => text.split(word).length - 1;

/** A text that has the new password already can hold a short old one by chance, as a URL holds "postgres". */
function timesOfNew(text: string, { before, after }: PasswordChange): number {
  const longer = before.includes(after) ? spellingsOf(before) : [];
  const rest = longer.reduce((each, word) => each.replaceAll(word, "\0"), text);
  return spellingsOf(after).reduce((times, word) => times + timesIn(rest, word), 0);
}

/** The old text with the password that `next` has. Undefined if it is not certain where the old one stands. */
function edited(old: string, next: string, { before, after }: PasswordChange): string | undefined {
  const pairs = spellingsOf(before).flatMap((from) => spellingsOf(after).map((to) => ({ from, to })));
  const inUrl = pairs.map(({ from, to }) => ({ from: `:${from}@`, to: `:${to}@` }));
  // A short password such as "postgres" also stands for other things, which the new text then still has.
  const isReplaced = ({ from, to }: Record<"from" | "to", string>): boolean =>
    old.includes(from) && timesIn(old, from) === timesIn(next, to) && !next.replaceAll(to, "\0").includes(from);
  const found = [...inUrl, ...pairs].find(isReplaced);
  return found && old.split(found.from).join(found.to);
}

/** What takes the place of a stored text that has an old password. `own` is what the file has for it. */
function replacementOf(
  [item, stored]: [string, string],
  own: string | undefined,
  others: readonly string[],
  changes: readonly PasswordChange[],
): string | undefined {
  let [text, isEdited] = [textOf(item, stored), false];
  const isText = storedFormOf(item, text) === stored;
  for (const change of changes.filter(({ before }) => hasPassword(text, before))) {
    const isNew = (next: string): boolean => timesOfNew(textOf(item, next), change) > timesOfNew(text, change);
    const source = (own === undefined ? others : [own]).find(isNew);
    const next = source !== undefined && isText ? edited(text, textOf(item, source), change) : undefined;
    // Another task's text may name another database, so only the task's own is taken whole.
    if (next === undefined && source !== undefined && source === own) return own;
    if (next !== undefined) [text, isEdited] = [next, true];
  }
  return isEdited ? storedFormOf(item, text) : undefined;
}

/** The groups with the new passwords wherever `wanted` has them for old ones, and the variables that this takes. */
export function withNewPasswords(
  groups: readonly TaskGroup[],
  wanted: readonly TaskGroup[],
  { changes, values, key }: PasswordComparison,
): { groups: TaskGroup[]; variables: Variable[] } {
  const newItems = new Map(tasksOf(wanted).map((task) => [task.Name, itemsOf(task, values)]));
  const all = [...newItems.values()];
  const variables: Variable[] = [];
  const changePasswords = (task: Task): Task => {
    let text = JSON.stringify(task);
    for (const variable of variablePathsOf(task).flatMap((path) => values.find((one) => one.path === path) ?? [])) {
      const replaced = Object.entries(variable.items).flatMap((entry) => {
        const others = all.flatMap((items) => items.get(entry[0]) ?? []);
        const next = replacementOf(entry, newItems.get(task.Name)?.get(entry[0]), others, changes);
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

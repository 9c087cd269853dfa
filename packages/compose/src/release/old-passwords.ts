// A rollback gives services their old values, but it changes no database and nothing outside the project. A service
// that gets an old credential may be unable to connect, and one without a health check would look healthy.
import { groupBy } from "@steppe/shared";
import type { Job, Task, TaskGroup } from "@steppe/structs";

import { registeredFiles } from "../translation/file-copies.js";
import { revealed, type Variable } from "../translation/values.js";
import { type Candidate, candidatesOf, commandOf } from "./credentials.js";
import { isSameGroup, named } from "./groups.js";

export interface PasswordComparison {
  /** The groups of the release that the rollback returns to. */
  readonly target: readonly TaskGroup[];
  /** Those that run now, and those that would run afterwards, both with the schedules'. */
  readonly current: readonly TaskGroup[];
  readonly wanted: readonly TaskGroup[];
  /** The variables that `tasksToCompare` read. */
  readonly values: readonly Variable[];
}

interface Risk {
  readonly service: string;
  readonly credential: Candidate;
  /** The service that stays as it is, if the credential is its old password. */
  readonly server?: string;
}

const LABELS_MAX = 5;
const WAY_OUT =
  "Run the file of that release with the present credentials, or leave a service as it is with -keep. " +
  "If the old ones are still accepted, add -allow old-password";

/** The lines of a refusal, or none. They name services and settings, but no value. */
export function oldPasswordRisks(comparison: PasswordComparison): string[] {
  const all = [...oldServerPasswords(comparison), ...replacedCredentials(comparison)];
  const byValue = groupBy(all, ({ service, credential }) => `${service} ${credential.value}`);
  const risks = [...byValue.values()].flatMap((same) => same.slice(0, 1));
  const lines = [...groupBy(risks, subjectOf)].map(([subject, own]) => {
    const labels = [...new Set(own.map(({ credential }) => credential.label))];
    const more = labels.length > LABELS_MAX ? ` and ${labels.length - LABELS_MAX} more` : "";
    return `${subject} (${labels.slice(0, LABELS_MAX).join(", ")}${more}), which has changed since`;
  });
  return lines.length === 0 ? [] : [...lines, WAY_OUT];
}

const subjectOf = ({ service, server }: Risk): string =>
  `${service} would get ${server ? `the old password of ${server}` : "an old credential"}`;

/**
 * The tasks of both versions of a job, without the files of directories and the scripts that they have in common. The
 * path of a variable follows from its content, so equal templates write equal files. An unchanged file stays if it
 * shares a variable with a changed one. So do single files, because `PASSWORD_FILE` can change from one to another.
 */
export function tasksToCompare(earlier: Job, current: Job | undefined): Task[] {
  const tasksOf = (job: Job | undefined): Task[] => job?.TaskGroups.flatMap(({ Tasks }) => Tasks) ?? [];
  const withoutCommon = (tasks: Task[], others: Task[]): Task[] => {
    const common = new Set(others.flatMap(({ Templates }) => Templates ?? []).map(({ EmbeddedTmpl }) => EmbeddedTmpl));
    return tasks.map((task) => ({
      ...task,
      Templates: (task.Templates ?? []).filter(
        ({ DestPath, EmbeddedTmpl }) => DestPath.startsWith("secrets/") || !common.has(EmbeddedTmpl),
      ),
    }));
  };
  return [...withoutCommon(tasksOf(earlier), tasksOf(current)), ...withoutCommon(tasksOf(current), tasksOf(earlier))];
}

/** The settings in which a service would lose one credential and get another. */
function replacedCredentials({ current, wanted, values }: PasswordComparison): Risk[] {
  const leaving = current.filter(({ Name }) => !named(wanted, Name));
  const settingsOf = (tasks: readonly Task[]): Map<string, Candidate[]> =>
    groupBy(
      tasks.flatMap((task) => candidatesOf(task, values)).filter(({ likelihood }) => likelihood !== "unlikely"),
      ({ id }) => id,
    );
  return wanted.flatMap((group) => {
    const now = named(current, group.Name);
    if (isSameGroup(group, now)) return [];
    // A service that the rollback removes may be this one under a newer name.
    const present = settingsOf((now ? [now] : leaving).flatMap(({ Tasks }) => Tasks));
    return [...settingsOf(group.Tasks)].flatMap(([id, old]) => {
      const [gained, lost] = [without(old, present.get(id) ?? []), without(present.get(id) ?? [], old)];
      const isReplaced = lost.length > 0 && [...gained, ...lost].some(({ likelihood }) => likelihood === "likely");
      return isReplaced ? gained.map((credential) => ({ service: group.Name, credential })) : [];
    });
  });
}

/** Each of `others` cancels only one candidate, because a file can have the same password for two servers. */
function without(candidates: readonly Candidate[], others: readonly Candidate[]): Candidate[] {
  const byValue = groupBy(others, ({ value }) => value);
  return candidates.filter(({ value }) => byValue.get(value)?.pop() === undefined);
}

/**
 * The old password of a service that stays is known, so a search finds it where no setting can be compared: under any
 * name, in any syntax, and in a service that was removed.
 */
function oldServerPasswords({ target, current, wanted, values }: PasswordComparison): Risk[] {
  const passwordsOf = ({ Tasks }: TaskGroup): Candidate[] =>
    Tasks.flatMap((task) => candidatesOf(task, values)).filter(
      ({ label, isInFile, likelihood }) => /pass|pwd/i.test(label) && (!isInFile || likelihood === "likely"),
    );
  return target.flatMap((old) => {
    const successor =
      named(wanted, old.Name) ?? wanted.find((group) => group.Networks?.[0]?.Aliases?.includes(old.Name));
    if (!successor || isSameGroup(successor, old)) return [];
    const present = passwordsOf(successor);
    return passwordsOf(old).flatMap((credential) => {
      // A file such as a script for the first start can still have the old password.
      if (present.some(({ value, isInFile }) => value === credential.value && (credential.isInFile || !isInFile)))
        return [];
      // A weak password such as `postgres` also occurs where it means something else, so only more occurrences count.
      const count = (group: TaskGroup | undefined): number =>
        group ? countOccurrences(credential.value, group, values) : 0;
      const users = wanted.filter((group) => count(group) > count(named(current, group.Name)));
      return users.map(({ Name }) => ({ service: Name, credential, server: successor.Name }));
    });
  });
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

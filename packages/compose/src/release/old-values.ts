// A rollback gives services their old values, but it changes no database and nothing outside the project. Any value
// may be a credential that is no longer accepted: its name does not tell, and a health check need not use it. So the
// user decides on every value that differs, unless it only names the release's image.
import type { Job, Task, TaskGroup } from "@steppe/structs";

import { printable } from "../model/problems.js";
import { registeredFiles } from "../translation/file-copies.js";
import { revealed, type Variable } from "../translation/values.js";
import { isSameGroup, named, repositoryOf, tasksOf } from "./groups.js";

export interface ValueComparison {
  /** The groups of the release that the rollback returns to, without those that `-keep` names. */
  readonly target: readonly TaskGroup[];
  /** Those that run now, and those that would run afterwards, both with the schedules'. */
  readonly current: readonly TaskGroup[];
  readonly wanted: readonly TaskGroup[];
  /** The variables that `tasksToCompare` read. */
  readonly values: readonly Variable[];
}

/** By a name for messages, which never has a part of the value. */
type Settings = ReadonlyMap<string, string>;

const WAY_OUT =
  "An old password or key may no longer be accepted. If the old values still work, add -allow old-values. " +
  "Otherwise run the file of that release with the present ones, or leave a service as it is with -keep";
const COMMIT = /^(?:.*-)?([\da-f]{7,64})$/;

const imageOf = ({ Config }: Task): string => String(Config?.["image"]);

/** The lines of a refusal, or none. They name services and settings, but no value. */
export function oldValueRisks({ target, current, wanted, values }: ValueComparison): string[] {
  const returning = wanted.filter((group) => !isSameGroup(group, named(current, group.Name)));
  if (returning.length === 0) return [];
  const [running, earlier] = [tasksOf(current), tasksOf([...target, ...returning])];
  const newer = running.filter(({ Name }) => earlier.every((old) => old.Name !== Name));
  const successorOf = (old: Task): Task | undefined =>
    running.find(({ Name }) => Name === old.Name) ??
    newer.find((task) => repositoryOf(imageOf(task)) === repositoryOf(imageOf(old)));
  const namesRelease = (before = "", after = ""): boolean =>
    earlier.some((old) => namesImage(before, old) && namesImage(after, successorOf(old)));
  const differencesOf = (old: Task): string[] => {
    const successor = successorOf(old);
    const before = settingsOf(old, values);
    // A value of a removed service is up to date if any service has it.
    const present = (successor ? [successor] : running).map((task) => settingsOf(task, values));
    const names = new Set([before, ...(successor ? present : [])].flatMap((each) => [...each.keys()]));
    return [...names].filter((name) =>
      present.every((now) => now.get(name) !== before.get(name) && !namesRelease(before.get(name), now.get(name))),
    );
  };
  const linesOf = (groups: readonly TaskGroup[], text: string): string[] =>
    tasksOf(groups).flatMap((task) => {
      const names = differencesOf(task);
      return names.length === 0 ? [] : `${task.Name} ${text}: ${names.map((name) => printable(name)).join(", ")}`;
    });
  // The old password of a database can be in an image, where only the database's own settings show the change.
  const staying = target.filter(({ Name }) => !named(returning, Name));
  const lines = [
    ...linesOf(returning, "would get old values"),
    ...linesOf(staying, "keeps newer values than that release has run with"),
  ];
  return lines.length === 0 ? [] : [...lines, WAY_OUT];
}

/** Whether the whole value is the task's image, its tag, or the commit in its tag. Those are no secret. */
function namesImage(value: string, task: Task | undefined): boolean {
  if (!task || value === "") return false;
  const image = imageOf(task);
  const tag = image.replace(/@.*/, "").slice(repositoryOf(image).length + 1);
  if (value === image || value === tag || `v${value}` === tag) return true;
  const commit = COMMIT.exec(tag)?.[1];
  return (
    commit !== undefined && COMMIT.exec(value)?.[1] === value && (value.startsWith(commit) || commit.startsWith(value))
  );
}

function settingsOf(task: Task, variables: readonly Variable[]): Settings {
  const reveal = (text: string): string => revealed(text, task, variables);
  const settings = new Map(Object.entries(task.Env ?? {}).map(([name, text]) => [reveal(name), reveal(text)]));
  const words = ["entrypoint", "args"].flatMap((field) => (task.Config?.[field] ?? []) as string[]);
  if (words.length > 0) settings.set("its command", JSON.stringify(words.map(reveal)));
  for (const [path, content] of registeredFiles(task, variables)) settings.set(path, content.toString("latin1"));
  return settings;
}

/**
 * The tasks of both versions of a job, without the files that they have in common. The path of a variable follows from
 * its content, so equal templates write equal files.
 */
export function tasksToCompare(earlier: Job, current: Job | undefined): Task[] {
  const withoutCommon = (tasks: Task[], others: Task[]): Task[] => {
    const common = new Set(others.flatMap(({ Templates }) => Templates ?? []).map(({ EmbeddedTmpl }) => EmbeddedTmpl));
    return tasks.map((task) => ({
      ...task,
      Templates: (task.Templates ?? []).filter(({ EmbeddedTmpl }) => !common.has(EmbeddedTmpl)),
    }));
  };
  const [before, now] = [tasksOf(earlier.TaskGroups), tasksOf(current?.TaskGroups)];
  return [...withoutCommon(before, now), ...withoutCommon(now, before)];
}

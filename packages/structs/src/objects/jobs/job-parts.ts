// Dozens of checks call these for each registration. They are loops, because `flatMap` costs several times as much.
import type { Job } from "./job.js";
import type { Service } from "./service.js";
import type { TaskGroup } from "./task-group.js";
import type { Task } from "./task.js";

export function tasksOf({ TaskGroups }: Pick<Job, "TaskGroups">): Task[] {
  const tasks: Task[] = [];
  for (const { Tasks } of TaskGroups) for (const task of Tasks ?? []) tasks.push(task);
  return tasks;
}

/** The services of a group, and then those of its tasks. */
export function servicesOf(group: TaskGroup): Service[] {
  const services = group.Services?.slice() ?? [];
  for (const { Services } of group.Tasks ?? []) if (Services) for (const service of Services) services.push(service);
  return services;
}

export const hasServices = ({ Services, Tasks }: TaskGroup): boolean =>
  Boolean(Services) || Tasks?.some((task) => task.Services);

export const hasNetworks = ({ Networks, Tasks }: TaskGroup): boolean =>
  Boolean(Networks) || Tasks.some(({ Resources }) => Resources.Networks);

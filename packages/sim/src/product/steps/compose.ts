import { loadProject, type NamedGroup, PULL_TIME_NS, translateProject } from "@steppe/compose";
import { must } from "@steppe/shared";

import type { Release, SimulatedJob } from "./jobs.js";

const TARGET = { namespace: "default", key: "", nodeID: "", volumes: new Map(), allowsUnlimitedMemory: true };

const composeFile = (job: SimulatedJob, count: number): string => `
name: ${job.id}
services:
  migration: { image: app }
  app:
    image: app
    depends_on: { migration: { condition: service_completed_successfully } }
    healthcheck: { test: [CMD, check], interval: 1s, timeout: 1s, retries: 1, start_period: 6s }
    deploy: { replicas: ${count}, update_config: { monitor: 1s } }
`;

/**
 * The job and its migration with the checks, and the rules for releases, drains and restarts, that a Compose file gets.
 * The tasks stay, because simulated nodes have no containers, and `depends_on` stands in for the waiting command.
 */
export function asProject(job: SimulatedJob, migration: SimulatedJob): SimulatedJob {
  const translate = (count: number) => {
    const loaded = loadProject({
      content: composeFile(job, count),
      file: "compose.yaml",
      directory: "/",
      environment: {},
    });
    return translateProject(loaded, "/", TARGET);
  };
  const withGroup = (own: SimulatedJob, release: Release, translated: NamedGroup | undefined): object => {
    const { TaskGroups, ...rest } = own.specification(release) as { TaskGroups: NamedGroup[] };
    const { Name, Tasks } = must(TaskGroups[0], "a simulated job has a group");
    const { Services, Update, ...group } = must(translated, "the file has both services");
    // The simulated service keeps its name and its tags. No image is pulled.
    const tasks = Tasks?.map((task) => ({
      ...task,
      Services: task.Services?.map((service) => ({ ...service, Checks: Services?.[0]?.Checks })),
    }));
    const deadlines = Update && {
      HealthyDeadline: (Update.HealthyDeadline ?? 0) - PULL_TIME_NS,
      ProgressDeadline: (Update.ProgressDeadline ?? 0) - PULL_TIME_NS,
    };
    return {
      ...rest,
      TaskGroups: [{ ...group, Name, Networks: null, Update: Update && { ...Update, ...deadlines }, Tasks: tasks }],
    };
  };
  return {
    ...job,
    summary: `from a Compose file, depends_on ${migration.id}`,
    specification: (release) => withGroup(job, release, translate(release.count ?? job.count).main?.job.TaskGroups[0]),
    needs: {
      ...migration,
      specification: (release) => withGroup(migration, release, translate(1).oneShots[0]?.job.TaskGroups[0]),
    },
  };
}

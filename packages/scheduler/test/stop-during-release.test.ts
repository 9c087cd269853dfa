// What a start runs after a stop that has interrupted a deployment of several groups.
import { describe, expect, test } from "@jest/globals";

import { type JobOptions, makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";

type Releases = Partial<Record<"web" | "worker" | "store" | "mailer", string>>;

/** `store` has storage, and the release `b` of `mailer` waits for a job. Each release has its own schedule. */
function project(releases: Releases): JobOptions {
  const TaskGroups = Object.entries(releases).flatMap(([Name, RELEASE]) => {
    const DependsOn = Name === "mailer" && RELEASE === "b" ? [{ Job: "queue", Condition: "healthy" }] : null;
    const Config = { command: "/bin/true", volumes: Name === "store" ? ["/srv/data:/data"] : [] };
    const group = { Name, DependsOn, Update: { MaxParallel: 1 } };
    return makeJob({ count: Name === "web" ? 3 : 1, group, task: { Config, Env: { RELEASE } } }).TaskGroups;
  });
  const ComposeRelease = { Released: Object.keys(releases), Schedules: { report: Object.values(releases).join("") } };
  return { job: { TaskGroups, Meta: { compose_project: "web" }, ComposeRelease } };
}

function releasing(before: Releases, after: Releases): Cluster {
  const cluster = new Cluster(project(before), 3);
  cluster.apply("jobStability", { namespace: "default", jobID: "web", version: 0, stable: true });
  cluster.release("", project(after));
  return cluster;
}

function report(cluster: Cluster, group: string, isHealthy: boolean): void {
  for (const alloc of cluster.live().filter(({ TaskGroup, Job }) => TaskGroup === group && Job.Version === 1))
    cluster.report(alloc, "running", isHealthy);
  cluster.evaluateJob();
}

function stop(cluster: Cluster) {
  const { TaskGroups, StatusDescription, ComposeRelease } = cluster.stopAndStart();
  const runs = Object.fromEntries(TaskGroups.map(({ Name, Tasks }) => [Name, Tasks[0].Env.RELEASE]));
  return { runs, warning: StatusDescription, schedule: ComposeRelease.Schedules.report };
}

const WARNING = "version 1 did not pass its deployment, so a start runs version 0";
const OLD = { web: "a", worker: "a", store: "a" };
const NEW = { web: "b", worker: "b", store: "a" };

describe("a start after a stop during a release", () => {
  test.each<[string, (cluster: Cluster) => void]>([
    ["no new copy is healthy yet", () => {}],
    ["the only copy of a group is unhealthy", (cluster) => report(cluster, "worker", false)],
    ["another group is half done", (cluster) => report(cluster, "web", true)],
    ["the deployment is paused", (cluster) => cluster.setDeployment("paused")],
  ])("runs the old version as a whole if %s", (_, happen) => {
    const cluster = releasing(OLD, NEW);
    happen(cluster);
    expect(stop(cluster)).toEqual({ runs: OLD, warning: WARNING, schedule: "aaa" });
  });

  test("runs the old version of a job that has only one copy", () => {
    expect(stop(releasing({ worker: "a" }, { worker: "b" }))).toMatchObject({
      runs: { worker: "a" },
      warning: WARNING,
    });
  });

  test("runs the old version of a group that waits for a dependency", () => {
    const cluster = releasing({ worker: "a", mailer: "a" }, { worker: "b", mailer: "b" });
    expect(cluster.releases()).toBe("ab");
    expect(stop(cluster)).toMatchObject({ runs: { worker: "a", mailer: "a" }, warning: WARNING });
  });

  test("keeps the new version of a group with storage and of one that has passed, and the warning names them", () => {
    const cluster = releasing(OLD, { ...NEW, store: "b" });
    report(cluster, "worker", true);
    expect(stop(cluster)).toMatchObject({
      runs: { web: "a", worker: "b", store: "b" },
      warning: `${WARNING}, except that worker keeps version 1 and store keeps version 1`,
    });
  });

  test("is announced with the groups that the release has added and removed", () => {
    expect(stop(releasing({ web: "a", worker: "a" }, { web: "b", store: "b" })).warning).toBe(
      `${WARNING}, except that store keeps version 1 and worker stays removed`,
    );
  });

  test("runs the new version if each changed group has a healthy copy", () => {
    const cluster = releasing(OLD, NEW);
    for (const group of ["web", "worker"]) report(cluster, group, true);
    expect(stop(cluster)).toMatchObject({ runs: NEW, warning: "" });
  });

  test("does not undo a revert, although a group has passed in the failed version", () => {
    const cluster = releasing(OLD, NEW);
    report(cluster, "worker", true);
    cluster.setDeployment("failed");
    cluster.release("", project(OLD));
    expect(stop(cluster)).toMatchObject({ runs: OLD, warning: "" });
  });

  test("does not undo a new count", () => {
    const cluster = new Cluster({ count: 1, group: { Update: { MaxParallel: 1 } } }, 3);
    cluster.scale(3);
    expect(cluster.stopAndStart()).toMatchObject({ TaskGroups: [{ Count: 3 }], StatusDescription: "" });
  });

  test("runs what 0.3.0 has decided while a server of that release is a member", () => {
    const cluster = releasing(OLD, NEW);
    cluster.logVersion = 8;
    expect(stop(cluster)).toEqual({ runs: { ...OLD, worker: "b" }, warning: WARNING, schedule: "bba" });
  });
});

describe("a release with canaries that has no deployment yet", () => {
  const CANARIES = { Canary: 1, MaxParallel: 1 };
  const WAITING = { Update: CANARIES, DependsOn: [{ Job: "queue", Condition: "healthy" }] };

  function waiting(group: object = WAITING): Cluster {
    const cluster = new Cluster({ count: 2, group: { Update: CANARIES } }, 3);
    cluster.release("b", { count: 2, group });
    expect(cluster.releases()).toBe("aa");
    return cluster;
  }

  test("is not promoted by a stop and a start while it waits for a dependency", () => {
    const cluster = waiting();
    expect(cluster.stopAndStart().StatusDescription).toBe(WARNING);
    expect(cluster.releases()).toBe("aa");
  });

  test("is not promoted by a stop that arrives before its evaluation", () => {
    const cluster = new Cluster({ count: 2, group: { Update: CANARIES } }, 3);
    cluster.register(makeJob({ ...cluster.options, task: { Env: { RELEASE: "b" } } }));
    expect(cluster.stopAndStart().StatusDescription).toBe(WARNING);
    expect(cluster.releases()).toBe("aa");
  });

  test("is not promoted beside an unchanged group", () => {
    const withCanaries = (releases: Releases): JobOptions => {
      const { job } = project(releases);
      for (const group of job.TaskGroups) group.Update.Canary = 1;
      return { job };
    };
    const cluster = new Cluster(withCanaries({ worker: "a", mailer: "a" }), 3);
    cluster.release("", withCanaries({ worker: "a", mailer: "b" }));
    expect(stop(cluster)).toMatchObject({ runs: { worker: "a", mailer: "a" }, warning: WARNING });
  });

  test("keeps a new count that has not been evaluated", () => {
    const cluster = new Cluster({ count: 2, group: { Update: CANARIES } }, 3);
    cluster.register(makeJob({ count: 3, group: { Update: CANARIES }, task: { Env: { RELEASE: "a" } } }));
    expect(cluster.stopAndStart().StatusDescription).toBe("");
    expect(cluster.releases()).toBe("aaa");
  });

  test("is not promoted by a count of 0", () => {
    const cluster = waiting();
    expect(cluster.scale(0).earlierVersion).toBe(0);
    cluster.scale(2);
    expect(cluster.releases()).toBe("aa");
  });

  test("leaves the old version the count that was set during its wait", () => {
    const cluster = waiting();
    cluster.scale(3);
    cluster.stopAndStart();
    expect(cluster.releases()).toBe("aaa");
  });

  test("goes on waiting after a new count", () => {
    expect(waiting().scale(3).earlierVersion).toBeUndefined();
  });

  test("differs from one without canaries, which needs no approval", () => {
    const stopped = waiting({ ...WAITING, Update: { MaxParallel: 1 } }).stopAndStart();
    expect(stopped.TaskGroups[0].Tasks[0].Env.RELEASE).toBe("b");
  });
});

test("a new count after a failure names the group that keeps the failed version", () => {
  const cluster = releasing(OLD, { ...NEW, store: "b" });
  cluster.setDeployment("failed");
  expect(cluster.scale(4, "web")).toMatchObject({
    earlierVersion: 0,
    exceptions: ", except that store keeps version 1",
  });
});

import { afterEach, describe, expect, test } from "@jest/globals";

import { A, B, C } from "../nodes/beating-cluster.js";
import { PullingCluster, versionOf } from "./pulling-cluster.js";

const Update = { MaxParallel: 0 };
const WAIT = "keeps its old version until the new images have been pulled";
const [OLD, NEW] = [Array(2).fill("app:1"), Array(2).fill("app:2")];

let web: PullingCluster;
afterEach(() => web.cluster.loops.stop());

const ids = (): string[] => web.live().map(({ ID }) => ID);
const pendingEvaluations = () =>
  [...web.cluster.server.state.scan("evaluations")].filter(({ Status }) => Status === "pending");
const imageOf = ({ TaskGroups }): string => TaskGroups[0].Tasks[0].Config.image;

async function stop() {
  await web.ok("DELETE", "/v1/job/web");
  await web.cluster.pass(2);
  return await web.ok("GET", "/v1/job/web");
}

async function scale(Count: number) {
  const response = await web.ok("POST", "/v1/job/web/scale", { Count, Target: { Group: "g" } });
  await web.cluster.pass(2);
  return response;
}

describe.each(["service", "system"])("a %s job with max_parallel = 0", (Type) => {
  const version = (image: string) => versionOf(image, { Update, Count: Type === "service" ? 2 : 1 }, { Type });
  const start = async (features?: string[]) => (web = await PullingCluster.start(version("app:1"), [A, B], features));

  test("keeps all copies during a pull, also under a new leader, and then replaces all", async () => {
    await start();
    web.statuses.all = "pulling";
    await web.release(version("app:2"));
    expect([web.images(), await web.notes(), web.problems()]).toEqual([OLD, expect.stringContaining(WAIT), []]);
    web.cluster.elect();
    web.statuses.all = "present";
    await web.cluster.pass(2);
    await web.startCopies();
    expect([web.images(), await web.notes(), web.problems(), pendingEvaluations()]).toEqual([NEW, "", [], []]);
  });

  test("keeps all copies if the pulls fail, and says why until a retry succeeds", async () => {
    await start();
    const before = ids();
    await web.release(version("app:2"));
    const problem = {
      Severity: "warning",
      Summary: "Job web cannot get the images of version 1 (2 of 2 healthy)",
      Detail: expect.stringContaining("cannot get app:2: denied"),
    };
    expect([ids(), await web.notes()]).toEqual([before, expect.stringContaining("cannot get app:2: denied")]);
    expect(web.problems()).toMatchObject([problem]);
    // Neither the collector, a new leader nor a slow retry makes the problem disappear.
    await web.ok("PUT", "/v1/system/gc");
    web.cluster.elect();
    web.statuses.all = "pulling";
    await web.cluster.pass(40);
    expect(web.problems()).toMatchObject([problem]);
    web.statuses.all = "present";
    await web.cluster.pass(2);
    await web.startCopies();
    expect([web.images(), web.problems()]).toEqual([NEW, []]);
  });

  test("repeats failed pulls at growing intervals, and at once for the same file", async () => {
    await start();
    await web.release(version("app:2"), 20 * 60);
    expect(web.asked.filter((id) => id === A)).toHaveLength(8);
    web.statuses.all = "present";
    await web.release(version("app:2"), 1);
    expect(web.images()).toEqual(NEW);
  });

  test("is a problem if a pull takes ten minutes", async () => {
    await start();
    web.statuses.all = "pulling";
    await web.release(version("app:2"), 601);
    expect(web.problems()).toMatchObject([{ Summary: expect.stringContaining("still waits for the images") }]);
  });

  test.each([
    ["a corrected file", "app:3"],
    ["the old file", "app:1"],
  ])("takes %s after a failure", async (_, image) => {
    await start();
    await web.release(version("app:2"));
    web.statuses.all = "present";
    await web.release(version(image));
    await web.startCopies();
    expect([web.images(), web.problems(), pendingEvaluations()]).toEqual([[image, image], [], []]);
  });

  test.each(["", "?purge=true"])("ends the pulls at DELETE%s", async (query) => {
    await start();
    web.statuses.all = "pulling";
    await web.release(version("app:2"));
    await web.ok("DELETE", `/v1/job/web${query}`);
    await web.cluster.pass(2);
    web.asked.length = 0;
    await web.cluster.pass(5);
    expect([web.asked, web.images(), web.problems(), pendingEvaluations()]).toEqual([[], [], [], []]);
  });

  test.each(["failed", "pulling"])("starts the old version after a stop, if the pull is %s", async (status) => {
    await start();
    web.statuses.all = status;
    await web.release(version("app:2"));
    const stopped = await stop();
    expect(stopped.StatusDescription).toBe("version 1 did not get its images, so a start runs version 0");
    await web.release({ ...stopped, Stop: false });
    expect(web.images()).toEqual(OLD);
  });

  test.each(["failed", "pulling"])("runs the old version after a count of 0, if the pull is %s", async (status) => {
    await start();
    web.statuses.all = status;
    await web.release(version("app:2"));
    expect((await scale(0)).Warnings).toMatch(/^Version 1 did not get its images, so the job returns to version 0 /);
    await scale(Type === "service" ? 2 : 1);
    expect(web.images()).toEqual(OLD);
  });

  test("stops in the new version once that has been released", async () => {
    await start();
    await web.release(version("app:2"));
    web.statuses.all = "present";
    await web.cluster.pass(35);
    expect(imageOf(await stop())).toBe("app:2");
  });

  test("stops in the new version with an entry of log version 8", async () => {
    await start();
    await web.release(version("app:2"));
    const { server } = web.cluster;
    server.context.propose = (name, payload) => Promise.resolve(server.apply(name, payload, 8));
    expect(imageOf(await stop())).toBe("app:2");
  });

  test("brings stopped copies back in their version", async () => {
    await start();
    await web.release(version("app:2"));
    for (const id of ids()) await web.ok("PUT", `/v1/allocation/${id}/stop`);
    await web.cluster.pass(10);
    expect([web.images(), await web.notes()]).toEqual([OLD, expect.stringContaining(WAIT)]);
    web.statuses.all = "present";
    await web.cluster.pass(35);
    expect(web.images()).toEqual(NEW);
  });

  test("does not wait for nodes that are too old to pull ahead", async () => {
    await start([]);
    await web.release(version("app:2"), 0);
    expect([web.images(), web.asked]).toEqual([NEW, []]);
  });
});

test("a service's added copies wait too, and one node with the images is enough for all", async () => {
  web = await PullingCluster.start(versionOf("app:1", { Update, Count: 2 }), [A, B, C]);
  web.statuses.all = "pulling";
  await web.release(versionOf("app:2", { Update, Count: 3 }));
  expect([web.images(), new Set(web.asked).size]).toEqual([OLD, 1]);
  const [puller] = web.asked;
  web.statuses[puller] = "present";
  await web.cluster.pass(2);
  expect(web.images()).toEqual([...NEW, "app:2"]);
  expect(web.live().map(({ NodeID }) => NodeID)).toContain(puller);
});

test("a higher count leaves a pull to finish, and adds old copies after its failure", async () => {
  web = await PullingCluster.start(versionOf("app:1", { Update, Count: 2 }), [A, B]);
  web.statuses.all = "pulling";
  await web.release(versionOf("app:2", { Update, Count: 2 }));
  expect([(await scale(3)).Warnings, web.images()]).toEqual(["", OLD]);
  web.statuses.all = "failed";
  await web.cluster.pass(3);
  expect([(await scale(4)).Warnings, web.images()]).toEqual([expect.stringContaining("version 0"), [...OLD, ...OLD]]);
});

test("a system job stops in the new version if that has started on a node", async () => {
  const version = (image: string) => versionOf(image, { Update }, { Type: "system" });
  web = await PullingCluster.start(version("app:1"), [A, B]);
  web.statuses[A] = "present";
  await web.release(version("app:2"));
  await web.startCopies();
  expect(imageOf(await stop())).toBe("app:2");
});

test("a node of a system job that cannot pull keeps its copy, and does not hold up the others", async () => {
  const version = (image: string) => versionOf(image, { Update }, { Type: "system" });
  web = await PullingCluster.start(version("app:1"), [A, B]);
  web.statuses[A] = "present";
  await web.release(version("app:2"));
  await web.startCopies();
  expect(web.images()).toEqual(["app:2", "app:1"]);
  expect(web.problems()).toMatchObject([{ Detail: expect.stringContaining(`group g on node bbbbbbbb ${WAIT}`) }]);
});

test("a failed pull fails the deployment of the job's other groups", async () => {
  const version = (image: string) => {
    const job = versionOf(image, { Update });
    return { ...job, TaskGroups: [...job.TaskGroups, { ...versionOf("other:1").TaskGroups[0], Name: "h" }] };
  };
  web = await PullingCluster.start(version("app:1"), [A]);
  await web.release(version("app:2"));
  expect(await web.deployment()).toMatchObject({
    Status: "failed",
    StatusDescription: expect.stringMatching(/denied/),
  });
  expect(web.images().sort()).toEqual(["app:1", "other:1"]);
});

test("a renamed group of a system job is still a problem when only some nodes have the images", async () => {
  web = await PullingCluster.start(versionOf("app:1", { Update }, { Type: "system" }), [A, B]);
  web.statuses[A] = "present";
  await web.release(versionOf("app:2", { Update, Name: "h" }, { Type: "system" }));
  await web.startCopies();
  expect(web.images()).toEqual(["app:2", "app:1"]);
  expect(web.problems()).toMatchObject([{ Detail: expect.stringContaining(`group h on node bbbbbbbb ${WAIT}`) }]);
});

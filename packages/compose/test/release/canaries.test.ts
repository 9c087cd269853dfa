import { expect, test } from "@jest/globals";

import { planRollback, rehearse } from "../../src/index.js";
import { revertedGroups } from "../../src/release/history.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, wantedOf } from "./projects.js";

const web = (tag: number, replicas = 2, more = "") =>
  `web: { image: "site:${tag}", x-https: "shop.example.com:80", scale: ${replicas}, ${more} }`;
const api = (tag: number) => `api: { image: "app:${tag}", x-https: "api.example.com:80", ports: ["8080:80"] }`;

/** Releases the file on nodes that have room for so many canaries, which go to the groups in the order given. */
async function release(observed, services: string[], room: number) {
  const dryRun = ({ TaskGroups }) => {
    const [FailedTGAllocs, DesiredTGUpdates] = [{}, {}];
    let free = room;
    for (const { Name, Update } of TaskGroups.toSorted((a, b) => b.Name.localeCompare(a.Name))) {
      DesiredTGUpdates[Name] = { Canary: Update.Canary ?? 0 };
      if ((free -= Update.Canary ?? 0) < 0) FailedTGAllocs[Name] = {};
    }
    return Promise.resolve({ Warnings: "", FailedTGAllocs, Annotations: { DesiredTGUpdates } });
  };
  const { steps, notes } = await rehearse(wantedOf(services), observed, dryRun);
  const { job } = steps.findLast(({ kind }) => kind === "register");
  return {
    canaries: Object.fromEntries(job.TaskGroups.map(({ Name, Update }) => [Name, Update.Canary])),
    warnings: notes.flatMap(({ kind, text }) => (kind === "warning" ? text : [])),
  };
}

test.each([
  [1, "", 1],
  [2, "", 2],
  [5, "", 2],
  [2, 'ports: ["8080:80"]', 1],
])("a service with %d copies and %j starts %d new ones first", async (replicas, more, expected) => {
  const outcome = await release(clusterWith([[web(1, replicas, more)]]), [web(2, replicas, more)], 9);
  expect(outcome).toEqual({ canaries: { web: expected }, warnings: [] });
});

test("it is one while the cluster is too old to know the image", async () => {
  expect((await release(clusterWith([[web(1)]]), [web(3)], 9)).canaries).toEqual({ web: 1 });
});

test("without room for two it starts one, and says so", async () => {
  expect(await release(clusterWith([[web(1)]]), [web(2)], 1)).toEqual({
    canaries: { web: 1 },
    warnings: ["web: the nodes lack room for several new copies beside the old ones, so one is tried."],
  });
});

test("a second canary does not take the room of another service's only one", async () => {
  const { canaries } = await release(clusterWith([[api(1), web(1)]]), [api(2), web(2)], 2);
  expect(canaries).toEqual({ api: 1, web: 1 });
});

test("an unchanged service keeps its number, so that the job gets no new version", async () => {
  const observed = clusterWith([[web(1)]]);
  observed.jobs.get("shop").versions[0].TaskGroups[0].Update.Canary = 1;
  expect((await release(observed, [web(1)], 9)).canaries).toEqual({ web: 1 });
});

test("a revert needs room for only one", () => {
  const observed = clusterWith([[web(2)], [web(1)]], { isStable: false });
  const situation = new Situation(wantedOf([web(2)]), observed, { watchedMs: 0, own: {} }, {});
  const [group] = revertedGroups(situation, observed.jobs.get("shop").versions[0]);
  expect([group.Tasks[0].Config.image, group.Update.Canary]).toEqual(["site:1", 1]);
});

test("a rollback to a revert starts two again", () => {
  const observed = clusterWith([[web(2)], [web(1)]]);
  for (const { TaskGroups } of observed.jobs.get("shop").versions) TaskGroups[0].Update.Canary = 1;
  const { wanted } = planRollback({ project: "shop", keeps: [], allowsOldImage: false }, observed);
  expect(wanted.translation.main.job.TaskGroups[0].Update.Canary).toBe(2);
});

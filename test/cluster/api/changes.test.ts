import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { ClusterClient } from "../../../packages/api/src/client/index.js";
import { THREE_SERVERS } from "../../../cluster/topology.mjs";
import { until } from "../../support/until.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";

const names = (THREE_SERVERS as AgentPlan[]).map(({ name }) => name);
let cluster: Processes;

beforeAll(async () => {
  cluster = await Processes.layOut(THREE_SERVERS as AgentPlan[]);
  cluster.startAll();
  await cluster.waitForLeader("global");
});

afterAll(() => cluster.dispose());

const register = (ID: string, Priority = 50) =>
  until(async () => {
    const Tasks = [{ Name: "t", Driver: "mock_driver" }];
    const Job = { ID, Name: ID, Type: "service", Datacenters: ["dc1"], Priority, TaskGroups: [{ Name: "g", Tasks }] };
    const name = cluster.running()[0]?.name as string;
    return (await cluster.request(name, "/v1/jobs", { method: "PUT", body: { Job } })).status === 200;
  }, `${ID} to be registered`);

/** Asks one server, as it is, for what is new since an index until a job is among it; resolves with the index and all rows that came. */
async function follow(name: string, since: number, wanted: string) {
  const answers: { readonly isWhole: boolean; readonly ids: readonly string[] }[] = [];
  let index = since;
  while (!answers.some(({ ids }) => ids.includes(wanted))) {
    const answer = await cluster.request(name, `/v1/jobs?stale&changes&index=${index}&wait=60s`);
    const data = JSON.parse(answer.text) as { ID: string }[] | { Written: { ID: string }[] };
    const isWhole = Array.isArray(data);
    answers.push({ isWhole, ids: (isWhole ? data : data.Written).map(({ ID }) => ID) });
    index = Number(answer.headers.get("x-nomad-index"));
  }
  return { index, answers, ids: new Set(answers.flatMap(({ ids }) => ids)) };
}

test("any server tells what is new since another's index, and misses nothing after it has restarted", async () => {
  await register("web");
  const leader = await cluster.waitForLeader("global");
  const follower = names.find((name) => name !== leader) as string;
  const first = await follow(leader, 0, "web");
  expect(first.answers[0]).toEqual({ isWhole: true, ids: ["web"] });
  const waiting = follow(follower, first.index, "api");
  await register("api");
  const second = await waiting;
  expect(second.answers.filter(({ isWhole }) => isWhole)).toEqual([]);
  await register("late");
  await cluster.kill(follower, "SIGKILL");
  cluster.start(follower);
  await cluster.waitForLeader("global");
  await register("later");
  const third = await follow(follower, second.index, "later");
  expect(third.ids).toContain("late");
});

test("the typed client follows a list through the loss of the leader", async () => {
  const client = new ClusterClient({ addresses: names.map((name) => `http://${cluster.agent(name).http}`) });
  const stop = new AbortController();
  const seen: string[] = [];
  const rows: string[] = [];
  const followed = (async () => {
    for await (const { written } of client.follow("listJobs", { query: { prefix: "f-" }, signal: stop.signal })) {
      seen.push(...written.map(({ ID, Priority }) => `${ID} ${Priority}`));
      rows.push(...written.map((row) => JSON.stringify(row)));
    }
  })();
  await register("f-1", 40);
  await until(() => seen.includes("f-1 40"), "the first job");
  const leader = await cluster.waitForLeader("global");
  await cluster.kill(leader, "SIGKILL");
  await register("f-2", 41);
  await until(() => seen.includes("f-2 41"), "the job of the next leader");
  cluster.start(leader);
  stop.abort();
  await followed;
  // A job comes again when the scheduler changes its summary, but no row comes again unchanged.
  expect(rows).toEqual([...new Set(rows)]);
});

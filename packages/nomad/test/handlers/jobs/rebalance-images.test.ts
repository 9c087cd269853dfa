import { afterEach, expect, test } from "@jest/globals";
import { NODE_FEATURES, TASK_PREVIEW_PATH } from "@steppe/structs";

import { uuid } from "../fixture.js";
import { A, B, BeatingCluster, C, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const Drivers = { docker: { Detected: true, Healthy: true }, podman: { Detected: true, Healthy: true } };
const Resources = { CPU: 10, MemoryMB: 10 };

let cluster: BeatingCluster;
/** The requests that the nodes have got. */
let pulls: { node: string; Image: string; Attempt: string }[];
/** By node. The default is `present`, and `silent` is a failed connection. */
let statuses: Record<string, string>;
afterEach(() => cluster.loops.stop());

async function join(id: string, fields = {}): Promise<void> {
  cluster.nodes.push(id);
  const Attributes = { "kernel.name": "linux", "steppe.features": NODE_FEATURES.join() };
  await addWorker(cluster.server, id, { Drivers, Attributes, ...fields });
}

/** Runs the copies on A. B and C join afterwards. Returns the IDs of the copies. */
async function start({ Count = 1, task = {}, target = {}, logVersion = undefined } = {}): Promise<string[]> {
  [pulls, statuses] = [[], {}];
  cluster = await BeatingCluster.start({ nodes: [], logVersion });
  cluster.server.context.nodeAgents = {
    serve: ({ ID }, request) => {
      // The old copy's node cannot tell the values of its task's variables.
      if (request.path === TASK_PREVIEW_PATH) return Promise.resolve({ status: 200, headers: {}, body: "null" });
      pulls.push({ node: ID, ...JSON.parse(request.body.toString()) });
      if (statuses[ID] === "silent") return Promise.reject(new Error("no route"));
      const body = JSON.stringify({ Status: statuses[ID] ?? "present", Error: "denied" });
      return Promise.resolve({ status: 200, headers: {}, body });
    },
  };
  await join(A);
  const Tasks = [{ Name: "t", Driver: "docker", Config: { image: "app:1" }, Resources, ...task }];
  const copies = await cluster.run(jobOf("web", { Count, Tasks, Migrate: { MaxParallel: Count } }));
  await join(B, target);
  await join(C);
  return copies.map(({ ID }) => ID);
}

async function move(ids: readonly string[], ...targets: string[]): Promise<void> {
  const Moves = ids.map((AllocID, at) => ({ AllocID, NodeID: targets[at] ?? B }));
  expect((await cluster.server.ask("PUT", "/v1/jobs/rebalance", { Moves })).status).toBe(200);
  await cluster.pass(4);
}

const nodes = (): string[] =>
  cluster
    .live("web")
    .map(({ NodeID }) => NodeID)
    .sort();
const marksOf = (id: string) => cluster.server.state.get("allocations", id).DesiredTransition;

test("a copy stays if its new node cannot get the image, and the others move", async () => {
  const ids = await start({ Count: 2 });
  statuses[B] = "failed";
  await move(ids, B, C);
  expect(nodes()).toEqual([A, C]);
  const MoveFailure = "the new node cannot get app:1: denied";
  const { json } = await cluster.server.ask("GET", `/v1/allocation/${ids[0]}`);
  expect(json).toMatchObject({ DesiredStatus: "run", DesiredTransition: { Migrate: false, MoveFailure } });
  const why = await cluster.server.ask("GET", "/v1/job/web/why");
  expect(why.json.Notes).toContain(`the last rebalance of ${json.Name} has failed: ${MoveFailure}`);
});

test("another rebalance pulls again, and forgets the failure", async () => {
  const ids = await start();
  statuses[B] = "failed";
  await move(ids);
  statuses[B] = "present";
  await move(ids);
  expect([nodes(), marksOf(ids[0]).MoveFailure]).toEqual([[B], ""]);
  expect(new Set(pulls.map(({ Attempt }) => Attempt)).size).toBe(2);
});

test("a copy runs during a slow pull, also under a new leader", async () => {
  const ids = await start();
  statuses[B] = "pulling";
  await move(ids);
  await cluster.pass(90);
  cluster.elect();
  await cluster.pass(5);
  expect(nodes()).toEqual([A]);
  statuses[B] = "present";
  await cluster.pass(4);
  expect(nodes()).toEqual([B]);
});

test.each([
  ["silent", 60, "its agent does not respond"],
  ["pulling", 1800, "the pull takes too long"],
])("a move to a node that stays %s is dropped after %d seconds", async (status, seconds, reason) => {
  const ids = await start();
  statuses[B] = status;
  await move(ids);
  await cluster.pass(seconds - 10);
  expect(marksOf(ids[0]).MoveTo).toBe(B);
  await cluster.pass(15);
  expect([nodes(), marksOf(ids[0]).MoveFailure]).toEqual([[A], `the new node cannot get app:1: ${reason}`]);
});

test("a cancellation ends the requests, so that the node gives the pull up", async () => {
  const ids = await start();
  statuses[B] = "pulling";
  await move(ids);
  await cluster.server.ask("DELETE", "/v1/jobs/rebalance?job=web");
  pulls.length = 0;
  await cluster.pass(5);
  expect([pulls, nodes(), marksOf(ids[0]).MoveFailure]).toEqual([[], [A], undefined]);
});

test("the copies that go to one node share a pull", async () => {
  await move(await start({ Count: 3 }));
  expect([nodes(), pulls.length]).toEqual([[B, B, B], 1]);
});

test("eight nodes pull at once", async () => {
  const ids = await start({ Count: 10 });
  const targets = [..."0123456789"].map((digit) => uuid(digit));
  for (const id of targets) await join(id);
  for (const id of targets) statuses[id] = "pulling";
  await move(ids, ...targets);
  expect(new Set(pulls.map(({ node }) => node)).size).toBe(8);
  statuses = {};
  await cluster.pass(4);
  expect(nodes()).toEqual(targets);
});

test.each([
  [{ Config: { image: "app:1", image_digests: ["app@sha256:1"] } }, { Digests: ["app@sha256:1"], Policy: "missing" }],
  [{ Config: { image: "https://app:1", force_pull: true } }, { Image: "app:1", Policy: "always" }],
  [
    { Config: { image: "app:1", auth: [{ username: "u", password: "p" }] } },
    { Login: { Username: "u", Password: "p" } },
  ],
  [
    { Config: { image: "${meta.mirror}/${NAME}:${NOMAD_META_tag}" }, Meta: { tag: "2" }, Env: { NAME: "app" } },
    { Image: "near.example/app:2", Namespace: "default" },
  ],
  [{ Config: { image: "app:1", load: "app.tar" } }, { Config: { load: "app.tar" }, Archive: { TaskName: "t" } }],
])("the node pulls as the task %j would", async (task, expected) => {
  await move(await start({ task, target: { Meta: { mirror: "near.example" } } }));
  expect(pulls).toMatchObject([expected]);
});

test.each([
  ["only the task knows the image", { task: { Config: { image: "app:${TAG}" } } }],
  ["only the task knows the login", { task: { Config: { image: "app:1", auth: [{ password: "${PASSWORD}" }] } } }],
  [
    "the image is in an archive, which a node of 0.3.0 cannot load ahead",
    {
      task: { Config: { image: "app:1", load: "app.tar" } },
      target: { Attributes: { "kernel.name": "linux", "steppe.features": "like_compose" } },
    },
  ],
  ["the node is too old to pull ahead", { target: { Attributes: { "kernel.name": "linux" } } }],
])("a copy moves without a pull if %s", async (_, options) => {
  await move(await start(options));
  expect([nodes(), pulls]).toEqual([[B], []]);
});

test("a node on which the job may not run gets no request, which would have the registry's login", async () => {
  const ids = await start({ target: { NodePool: "other" } });
  await move(ids);
  expect([nodes(), pulls, marksOf(ids[0]).MoveFailure]).toEqual([[A], [], "the new node does not suit its group"]);
});

test("the copy also stays while an older server is a member, which gets no unknown field", async () => {
  const ids = await start({ logVersion: 8 });
  statuses[B] = "failed";
  await move(ids);
  expect([nodes(), marksOf(ids[0]).MoveTo, marksOf(ids[0]).MoveFailure]).toEqual([[A], "", undefined]);
});

test("a podman task's image is pulled with that driver", async () => {
  const ids = await start({ task: { Driver: "podman" } });
  statuses[B] = "failed";
  await move(ids);
  expect([nodes(), pulls]).toMatchObject([[A], [{ Driver: "podman", Image: "app:1" }]]);
});

test("a node that would pull a podman task's image with Docker gets neither the request nor the copy", async () => {
  const Attributes = { "kernel.name": "linux", "steppe.features": "like_compose" };
  const ids = await start({ task: { Driver: "podman" }, target: { Attributes } });
  await move(ids);
  expect([nodes(), pulls]).toEqual([[A], []]);
  expect(marksOf(ids[0]).MoveFailure).toContain("too old to pull it for podman");
});

test("the node gets the task's image_pull_timeout, and the leader waits as long", async () => {
  const ids = await start({ task: { Config: { image: "app:1", image_pull_timeout: "1h" } } });
  statuses[B] = "pulling";
  await move(ids);
  await cluster.pass(1830);
  expect([marksOf(ids[0]).MoveTo, pulls[0].Config]).toEqual([B, { image_pull_timeout: "1h" }]);
});

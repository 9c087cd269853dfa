import { afterEach, expect, test } from "@jest/globals";
import { ARCHIVE_PULL_FEATURE, NODE_FEATURES, TASK_PREVIEW_FEATURE, TASK_PREVIEW_PATH } from "@steppe/structs";

import { A, B, BeatingCluster, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const Drivers = { docker: { Detected: true, Healthy: true }, podman: { Detected: true, Healthy: true } };
const VALUES = { "${HOST}": "hidden.test", "${PASS}": "hunter2" };

let cluster: BeatingCluster;
let previews: { node: string }[];
let pulls: { node: string; Image: string }[];
/** What the nodes do with a request for a preview. */
let previewing: "known" | "unknown" | "silent" | "garbled";
let pullStatus: string;
afterEach(() => cluster.loops.stop());

const taskOf = (Config: object, more = {}) => ({
  Name: "t",
  Driver: "docker",
  Config,
  Resources: { CPU: 10, MemoryMB: 10 },
  ...more,
});
const withLogin = (tag: string, more = {}) =>
  jobOf("web", {
    Tasks: [
      taskOf({ image: `\${HOST}/app:${tag}`, auth: [{ username: "u", password: "${PASS}" }], args: ["${PASS}"] }, more),
    ],
  });

function preview({ Job }): string {
  if (previewing === "silent") throw new Error("connection refused");
  if (previewing !== "known") return previewing === "unknown" ? "null" : "hunter2";
  const { Config, Artifacts } = Job.TaskGroups[0].Tasks[0];
  return JSON.stringify({ Config, Artifacts, Secrets: Object.values(VALUES) }).replace(
    /\$\{\w+\}/g,
    (name) => VALUES[name] ?? name,
  );
}

async function join(id: string, features = NODE_FEATURES): Promise<void> {
  cluster.nodes.push(id);
  const Attributes = { "kernel.name": "linux", "steppe.features": features.join() };
  await addWorker(cluster.server, id, { Drivers, Attributes });
}

/** Runs the first version on A. */
async function start(job = withLogin("1"), features = NODE_FEATURES): Promise<void> {
  [previews, pulls, previewing, pullStatus] = [[], [], "known", "failed"];
  cluster = await BeatingCluster.start({ nodes: [] });
  cluster.server.context.nodeAgents = {
    serve: async ({ ID }, request) => {
      const body = { node: ID, ...JSON.parse(request.body.toString()) };
      const isPreview = request.path === TASK_PREVIEW_PATH;
      (isPreview ? previews : pulls).push(body);
      const outcome = { Status: pullStatus, Error: `no route to ${body.Image}` };
      return { status: 200, headers: {}, body: isPreview ? preview(body) : JSON.stringify(outcome) };
    },
  };
  await join(A, features);
  await cluster.run(job);
}

async function release(job = withLogin("2")): Promise<void> {
  await cluster.register(job);
  await cluster.pass(3);
}

const versions = (): number[] => cluster.live("web").map(({ Job }) => Job.Version);
const failure = async (): Promise<string> =>
  (await cluster.server.ask("GET", "/v1/job/web/deployment")).json.StatusDescription;

test("the old copy's node interpolates the image and the login for each node that tries, and no message has them", async () => {
  await start();
  await join(B);
  await release();
  expect([versions(), await failure()]).toEqual([
    [0],
    expect.stringMatching(/cannot get <redacted>\/app:2: no route to <redacted>\/app:2$/),
  ]);
  const pull = { Image: "hidden.test/app:2", Login: { Username: "u", Password: "hunter2" }, IsOwnLogin: true };
  expect(pulls.sort((a, b) => a.node.localeCompare(b.node))).toMatchObject([A, B].map((node) => ({ node, ...pull })));
  expect(previews.map(({ node, Node }) => [node, Node.ID]).sort()).toEqual([
    [A, A],
    [A, B],
  ]);
  expect(JSON.stringify(previews)).not.toMatch(/SecretID|"args"/);
});

test("a drain keeps the last copy until another node has pulled with the task's login", async () => {
  await start();
  await join(B);
  await cluster.server.ask("PUT", `/v1/node/${A}/drain`, { DrainSpec: { Deadline: 3600e9 } });
  await cluster.pass(6);
  expect([cluster.live("web"), pulls]).toMatchObject([[{ NodeID: A }], [{ node: B, Login: { Password: "hunter2" } }]]);
  pullStatus = "present";
  await cluster.pass(35);
  expect(cluster.live("web")).toMatchObject([{ NodeID: B }]);
});

test("a variable that nothing defines stays in the name, as it does at a start", async () => {
  await start();
  await release(withLogin("${TYPO}"));
  expect([versions(), await failure()]).toEqual([[0], expect.stringContaining("/app:${TYPO}")]);
});

test.each([
  ["the node cannot tell", "unknown", withLogin("2")],
  ["its response is damaged", "garbled", withLogin("2")],
  ["the name has a new port", "known", withLogin("${NOMAD_HOST_PORT_new}")],
  ["the task has another identity", "known", withLogin("2", { Identities: [{ Name: "registry", Audience: ["r"] }] })],
  ["the task has another name", "known", withLogin("2", { Name: "other" })],
])("a release goes on without a pull if %s", async (_, mode, job) => {
  await start();
  previewing = mode;
  await release(job);
  expect([versions(), pulls]).toEqual([[1], []]);
});

test("a node of an older release gets no request for a preview", async () => {
  await start(
    undefined,
    NODE_FEATURES.filter((name) => name !== TASK_PREVIEW_FEATURE),
  );
  await release();
  expect([versions(), previews, pulls]).toEqual([[1], [], []]);
});

test("a release waits a minute for a silent agent, and then goes on", async () => {
  await start();
  previewing = "silent";
  await release();
  await cluster.pass(50);
  expect(versions()).toEqual([0]);
  await cluster.pass(15);
  expect(versions()).toEqual([1]);
});

const fromArchive = (tag: string, { Config = {}, ...more } = {}) =>
  taskOf(
    { image: "app:1", load: "app.tar", ...Config },
    { Artifacts: [{ GetterSource: `https://files.test/${tag}/app.tar` }], ...more },
  );
const jobWith = (Tasks: object[], group = {}) => jobOf("web", { Tasks, ...group });
const startWithArchive = (features = NODE_FEATURES) => start(jobWith([fromArchive("1")]), features);
const helper = (Lifecycle: object | null) => taskOf({ image: "helper:1" }, { Name: "helper", Lifecycle });

test.each([
  [
    "docker",
    { load: "app.tar", force_pull: true },
    { Image: "app:1", Config: { load: "app.tar", force_pull: "true" } },
  ],
  ["podman", { image: "oci-archive:local/app.tar", load: undefined }, { Image: "oci-archive:local/app.tar" }],
])("a %s task's last copy serves on if its archive cannot be loaded", async (Driver, Config, expected) => {
  await startWithArchive();
  await release(jobWith([fromArchive("${NOMAD_META_v}", { Driver, Config, Meta: { v: "2" } })]));
  expect([versions(), previews, await failure()]).toEqual([[0], [], expect.stringContaining("cannot get")]);
  const Archive = {
    JobID: "web",
    TaskName: "t",
    Artifacts: [{ GetterSource: "https://files.test/2/app.tar" }],
    HasOtherSource: false,
  };
  expect(pulls).toMatchObject([{ ...expected, Driver, Archive }]);
  expect(pulls[0].Archive.ConfinedFrom).toBeUndefined();
});

test("an artifact's secret comes from the old copy's node, and the namespace's limits apply to its download", async () => {
  await startWithArchive();
  const Capabilities = { DisabledNetworkModes: ["host"] };
  expect((await cluster.server.ask("PUT", "/v1/namespace", { Name: "default", Capabilities })).status).toBe(200);
  await release(jobWith([fromArchive("${PASS}")]));
  const Artifacts = [{ GetterSource: "https://files.test/hunter2/app.tar" }];
  expect(pulls).toMatchObject([{ Archive: { Artifacts, ConfinedFrom: expect.stringContaining("/") } }]);
});

test.each([
  ["a sticky disk", [fromArchive("2")], { EphemeralDisk: { Sticky: true } }, true],
  ["a template", [fromArchive("2", { Templates: [{ EmbeddedTmpl: "x", DestPath: "local/app.tar" }] })], {}, true],
  ["a prestart task", [fromArchive("2"), helper({ Hook: "prestart" })], {}, true],
  ["a task beside it", [fromArchive("2"), helper(null)], {}, false],
])("whether %s may provide an archive", async (_, tasks, group, HasOtherSource) => {
  await startWithArchive();
  await release(jobWith(tasks, group));
  expect(pulls).toMatchObject([{ Archive: { HasOtherSource } }]);
});

test.each([
  ["the node cannot tell", NODE_FEATURES, [fromArchive("2")], ["app:1"]],
  [
    "the node is of an older release",
    NODE_FEATURES.filter((name) => name !== ARCHIVE_PULL_FEATURE),
    [fromArchive("2")],
    [],
  ],
  [
    "a prestart sidecar may serve it",
    NODE_FEATURES,
    [fromArchive("2"), helper({ Hook: "prestart", Sidecar: true })],
    ["helper:1"],
  ],
  ["a later task may use an image of it", NODE_FEATURES, [fromArchive("2"), helper({ Hook: "poststart" })], ["app:1"]],
])("an archive does not hold up a release if %s", async (_, features, tasks, pulled) => {
  await startWithArchive(features);
  pullStatus = "unknown";
  await release(jobWith(tasks));
  expect([versions(), pulls.map(({ Image }) => Image)]).toEqual([[1], pulled]);
});

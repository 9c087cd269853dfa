import { expect, test } from "@jest/globals";
import { AclSystem } from "@steppe/access";
import { endpointEntries } from "@steppe/api";
import { makeRequest, Pipeline } from "@steppe/pipeline";
import { seededRandom } from "@steppe/shared";
import type { TableName } from "@steppe/state";
import * as fc from "fast-check";

import { FollowedList } from "../../../api/src/client/followed-list.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { handlers } from "../../src/handlers/index.js";
import { jobInput, TestServer, uuid } from "./fixture.js";
import { addWorker, settle } from "./scheduling.js";

interface Answer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly json: unknown;
}

const NODES = [uuid("a"), uuid("b")] as const;
const filter = (text: string): string => `filter=${encodeURIComponent(text)}`;

/** What is followed, for each endpoint that answers `?changes`. */
const LISTS: Record<string, string[]> = {
  "GET /v1/jobs": ["/v1/jobs", "/v1/jobs?namespace=*&meta=true", `/v1/jobs?${filter('Status == "running"')}`],
  "GET /v1/jobs/statuses": ["/v1/jobs/statuses?namespace=*", "/v1/jobs/statuses?brief=true&include_children=true"],
  "POST /v1/jobs/statuses": ["/v1/jobs/statuses"],
  "GET /v1/job/:id+/allocations": ["/v1/job/web/allocations", "/v1/job/web/allocations?all=true"],
  "GET /v1/allocations": ["/v1/allocations?namespace=*", `/v1/allocations?${filter('ClientStatus == "pending"')}`],
  "GET /v1/evaluations": ["/v1/evaluations?namespace=*", "/v1/evaluations?status=pending"],
  "GET /v1/deployments": ["/v1/deployments?namespace=*"],
  "GET /v1/nodes": ["/v1/nodes"],
  "GET /v1/node/:id/allocations": [`/v1/node/${NODES[0]}/allocations`],
  "GET /v1/node/pools": ["/v1/node/pools"],
  "GET /v1/node/pool/:name/nodes": ["/v1/node/pool/default/nodes"],
  "GET /v1/node/pool/:name/jobs": ["/v1/node/pool/default/jobs?namespace=*"],
  "GET /v1/acl/tokens": ["/v1/acl/tokens"],
  "GET /v1/vars": ["/v1/vars?namespace=*"],
  "GET /v1/volumes": ["/v1/volumes?type=host&namespace=*"],
  "GET /v1/volumes/claims": ["/v1/volumes/claims?namespace=*"],
};

const endpoints = endpointEntries.map((entry) => entry[1]).filter(({ rowKey }) => rowKey !== undefined);

const rules = (namespace: string): string =>
  ["default", namespace]
    .filter((name, i, all) => all.indexOf(name) === i)
    .map((name) => `namespace "${name}" { policy = "write" }`)
    .concat('node { policy = "read" }', 'node_pool "default" { policy = "read" }')
    .join("\n");

class Cluster {
  readonly server = new TestServer(new ManualClock(), { acl: true });
  /** One generator for all plans, so that no allocation ID is drawn twice. */
  readonly random = seededRandom(3);
  root: Record<string, string> = {};
  reader = { AccessorID: "", SecretID: "" };

  /** Reads bypass the fixture, whose check of each answer against its schema would take most of the time. */
  readonly #pipeline: Pipeline;

  constructor() {
    const { context } = this.server;
    const access = new AclSystem({ ...context, verifier: context.identities });
    const unused = () => Promise.reject(new Error("not in this test"));
    this.#pipeline = new Pipeline({ context, handlers, access, callLeader: unused, forwardToRegion: unused });
  }

  async read(method: string, url: string, body: unknown, headers: Record<string, string>): Promise<Answer> {
    const sent = body === undefined ? {} : { body: Buffer.from(JSON.stringify(body)) };
    const response = await this.#pipeline.handle(makeRequest({ method, url, headers, ...sent }));
    const text = [response.body].flat().join("");
    return { ...response, json: response.status === 200 ? JSON.parse(text) : text };
  }

  async start(): Promise<void> {
    this.root = { "x-nomad-token": ((await this.write("PUT", "acl/bootstrap")) as typeof this.reader).SecretID };
    await this.server.makeRootKey();
    await this.write("PUT", "namespace/dev", { Name: "dev" });
    await this.write("PUT", "acl/policy/reader", { Name: "reader", Rules: rules("default") });
    this.reader = (await this.write("PUT", "acl/token", { Type: "client", Policies: ["reader"] })) as never;
    await addWorker(this.server, NODES[0]);
    await this.register("web", "default", 1);
    await this.register("web", "dev", 1);
    settle(this.server, this.random);
  }

  /** A step may be refused, such as the stop of a job that is not there. */
  async write(method: string, path: string, body?: unknown): Promise<unknown> {
    return (await this.server.ask(method, `/v1/${path}`, body, this.root)).json;
  }

  register(ID: string, Namespace: string, Count: number): Promise<unknown> {
    const TaskGroups = [{ Name: "g", Count, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
    const batch = ID === "batch" ? { Type: "batch", ParameterizedJob: {} } : {};
    return this.write("PUT", `jobs?namespace=${Namespace}`, { Job: jobInput(ID, { Namespace, TaskGroups, ...batch }) });
  }

  pick(table: TableName, n: number): { ID: string } | undefined {
    const rows = [...this.server.state.scan(table)] as { ID: string }[];
    return rows[n % rows.length];
  }
}

const of = <T>(items: readonly T[], n: number): T => items[n % items.length] as T;
const job = (n: number): string => of(["web", "web", "batch"], n);
const namespace = (n: number): string => of(["default", "default", "dev"], n >> 2);

const STEPS: Record<string, (cluster: Cluster, n: number) => unknown> = {
  register: (c, n) => c.register(job(n), namespace(n), n % 4),
  stop: (c, n) => c.write("DELETE", `job/${job(n)}?namespace=${namespace(n)}`),
  purge: (c, n) => c.write("DELETE", `job/${job(n)}?purge=true&namespace=${namespace(n)}`),
  dispatch: (c, n) => c.write("PUT", `job/batch/dispatch?namespace=${namespace(n)}`, {}),
  tag: (c, n) => c.write("POST", `job/web/versions/t${n}/tag`, { Version: n % 2 }),
  schedule: (c) => settle(c.server, c.random),
  report: (c, n) => {
    const ID = c.pick("allocations", n)?.ID ?? "";
    const update = { ID, ClientStatus: of(["running", "complete", "failed"], n), ClientDescription: "" };
    c.server.apply("allocClientUpdate", { allocs: [{ ...update, TaskStates: null }], evaluations: [], nowNs: 1e18 });
  },
  failDeployment: (c, n) => c.write("PUT", `deployment/fail/${c.pick("deployments", n)?.ID ?? uuid("0")}`, {}),
  collectAllocation: (c, n) =>
    c.server.apply("evalDelete", { evalIDs: [], allocIDs: [c.pick("allocations", n)?.ID ?? ""] }),
  collectEvaluation: (c, n) =>
    c.server.apply("evalDelete", { evalIDs: [c.pick("evaluations", n)?.ID ?? ""], allocIDs: [] }),
  collectDeployment: (c, n) => c.server.apply("deploymentDelete", { ids: [c.pick("deployments", n)?.ID ?? ""] }),
  join: (c, n) => addWorker(c.server, of(NODES, n), { NodePool: of(["default", "gpu"], n >> 1) }),
  drain: (c, n) => c.write("PUT", `node/${of(NODES, n)}/drain`, { DrainSpec: n & 2 ? { Deadline: 1e12 } : null }),
  purgeNode: (c, n) => c.write("PUT", `node/${of(NODES, n)}/purge`),
  pool: (c, n) => c.write(of(["PUT", "DELETE"], n), "node/pool/gpu", { Name: "gpu", Description: `${n}` }),
  variable: (c, n) =>
    c.write(of(["PUT", "PUT", "DELETE"], n), `var/v${n % 2}?namespace=${namespace(n)}`, { Items: { n: `${n}` } }),
  volume: (c, n) => {
    const ID = uuid(`${n % 2}`);
    const volume = { ...VOLUME, ID, Name: ID, Namespace: of(["default", "dev"], n), CapacityBytes: n };
    if (n % 3 === 0) c.server.apply("hostVolumeDelete", { id: ID });
    else c.server.apply("hostVolumeUpsert", { volume } as never);
  },
  claim: async (c, n) => {
    const HostVolumes = { data: { Name: "data", Path: "/data", ID: uuid("0") } };
    await addWorker(c.server, NODES[0], { HostVolumes });
    const Volumes = { data: { Type: "host", Source: "data", Sticky: true } };
    const TaskGroups = [{ Name: "g", Volumes, Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
    const registered = await c.write("PUT", "jobs", { Job: jobInput("web", { TaskGroups }) });
    const row = c.server.state.get("jobs", "default\0web");
    if (row) c.server.place(row, `${String(n).padStart(8, "c")}-1111-4111-8111-111111111111`, NODES[0]);
    const nothing = { allocsPlaced: [], allocsUpdated: [], deployment: null, deploymentUpdates: [], evaluations: [] };
    const evalID = (registered as { EvalID?: string } | null)?.EvalID ?? "";
    c.server.apply("planApply", { plans: [{ evalID, snapshotIndex: 0, ...nothing }] });
  },
  releaseClaim: (c, n) => c.write("DELETE", `volumes/claim/${c.pick("volumeClaims", n)?.ID ?? uuid("0")}`),
  token: (c, n) => c.write("PUT", "acl/token", { Name: `${n}`, Type: "management" }),
  policy: (c, n) => c.write("PUT", "acl/policy/reader", { Name: "reader", Rules: rules(of(["default", "dev"], n)) }),
  promoteReader: (c, n) => {
    const rights = n % 2 === 0 ? { Type: "management" } : { Type: "client", Policies: ["reader"] };
    return c.write("POST", `acl/token/${c.reader.AccessorID}`, { AccessorID: c.reader.AccessorID, ...rights });
  },
};

const VOLUME = {
  NodeID: NODES[0],
  NodePool: "default",
  PluginID: "mkdir",
  State: "ready",
  CreateTime: 1,
  ModifyTime: 1,
};

/** A client that always has one blocking query open, so that a missed wake-up shows as well as a missed row. */
class Follower {
  readonly #list: FollowedList<object>;
  readonly #rowKey: readonly string[];
  readonly #ask: (query: string) => Promise<Answer>;
  #rows: ReadonlyMap<string, object> = new Map();
  #index = "0";
  #waiting = false;
  #answer: Answer | undefined;
  changes = 0;

  constructor(
    readonly name: string,
    rowKey: readonly string[],
    ask: (query: string) => Promise<Answer>,
  ) {
    this.#list = new FollowedList(rowKey);
    this.#rowKey = rowKey;
    this.#ask = ask;
  }

  /** Takes the answer if there is one, and asks again. False once it waits. */
  advance(): boolean {
    const answer = this.#answer;
    this.#answer = undefined;
    if (answer && answer.status !== 200) return false;
    if (answer) {
      if (!Array.isArray(answer.json)) this.changes++;
      this.#rows = this.#list.apply(answer.json as never).rows;
      this.#index = answer.headers["X-Nomad-Index"] ?? "";
    }
    if (this.#waiting) return false;
    this.#waiting = true;
    void this.#ask(`changes&index=${this.#index}&wait=60s`).then((next) => {
      this.#answer = next;
      this.#waiting = false;
    });
    return true;
  }

  async check(): Promise<void> {
    const whole = await this.#ask("");
    if (whole.status === 403) return;
    const { rows } = new FollowedList(this.#rowKey).apply(whole.json as object[]);
    expect({ [this.name]: Object.fromEntries(this.#rows) }).toEqual({ [this.name]: Object.fromEntries(rows) });
  }
}

async function follow(steps: readonly (readonly [string, number, boolean])[]): Promise<Follower[]> {
  const cluster = new Cluster();
  await cluster.start();
  const callers = { root: cluster.root, reader: { "x-nomad-token": cluster.reader.SecretID } };
  const followers = endpoints.flatMap(({ method, path, rowKey = [] }) =>
    (LISTS[`${method} ${path}`] ?? []).flatMap((url) =>
      Object.entries(callers).map(([caller, headers]) => {
        const body = method === "POST" ? { Jobs: [{ ID: "web" }, { ID: "batch" }] } : undefined;
        const ask = (query: string) =>
          cluster.read(method, `${url}${url.includes("?") ? "&" : "?"}${query}`, body, headers);
        return new Follower(`${caller} ${method} ${url}`, rowKey, ask);
      }),
    ),
  );
  const catchUp = async (): Promise<void> => {
    // A follower that is refused is asked once a round, and does not count as progress.
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
      for (const follower of followers) follower.advance();
    }
  };
  await catchUp();
  for (const [name, n, read] of steps) {
    await STEPS[name]?.(cluster, n);
    if (read) await catchUp();
  }
  await catchUp();
  for (const follower of followers) await follower.check();
  return followers;
}

test("every endpoint that answers ?changes is followed here", () => {
  expect(endpoints.map(({ method, path }) => `${method} ${path}`).sort()).toEqual(Object.keys(LISTS).sort());
});

test.each([
  ["a job is purged and registered again", ["purge", "register"]],
  ["a job is purged, registered again, and purged", ["purge", "register", "purge"]],
  ["a token becomes a management token", ["promoteReader"]],
])("a follower ends with the whole list when %s", async (_, names) => {
  await follow(names.map((name) => [name, 0, true]));
});

test("each list is sent as changes, not whole", async () => {
  const names = [
    "register",
    "schedule",
    "report",
    "drain",
    "pool",
    "variable",
    "token",
    "failDeployment",
    "claim",
    "releaseClaim",
  ];
  const followers = await follow([...names.map((name) => [name, 0, true] as const), ["volume", 1, true]]);
  expect(followers.filter(({ name, changes }) => name.startsWith("root") && changes === 0)).toEqual([]);
});

test("a follower of any list ends with the same rows as the whole list", async () => {
  const step = fc.tuple(fc.constantFrom(...Object.keys(STEPS), "schedule", "register"), fc.nat(35), fc.boolean());
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 16, size: "max" }), async (steps) => void (await follow(steps))),
    { numRuns: 12 },
  );
});

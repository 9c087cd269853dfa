import { type IncomingMessage, request } from "node:http";
import { connect } from "node:net";

import { resolveConfiguration } from "@steppe/agent";
import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { until } from "../../../support/until.js";
import { type Agent, ask, startAgent } from "../../../support/specification/cluster.js";
import { group, register, registerExamples } from "../../../support/specification/nomad-examples.js";

/**
 * Nomad's HTTP API as its two documents describe it, statement by statement and in their order, tried at one agent: "1.3" is the page of Nomad 1.3,
 * "0.1" the first one, each with its section and the line. What Steppe does otherwise on purpose is in docs/reference/compatibility.md, and said here.
 */
let agent: Agent;
let firstIndex: string | null;

const get = (path: string) => ask(agent.nomad, `GET /v1${path}`);
const put = (path: string, body?: unknown) => ask(agent.nomad, `PUT /v1${path}`, { body });
beforeAll(async () => {
  agent = await startAgent({ http_api_response_headers: { "X-Custom": "hello" } });
  firstIndex = (await get("/jobs")).headers.get("x-nomad-index");
  await put("/namespace/qa", { Name: "qa" });
  await registerExamples(agent);
});
afterAll(() => agent.cluster.stop());

describe("where the API is", () => {
  test("1.3 · Version Prefix (l. 51), 0.1 (l. 15): the routes begin with /v1/", async () => {
    expect((await get("/jobs")).status).toBe(200);
    for (const path of ["/jobs", "/v2/jobs"] as const) expect((await ask(agent.nomad, `GET ${path}`)).status).toBe(404);
  });

  test("1.3 · Addressing and Ports (l. 67): an agent that is bound to 127.0.0.1 is reached by that address alone", async () => {
    const refusal = await new Promise((resolve) => {
      const socket = connect({ host: "127.0.0.2", port: Number(new URL(agent.nomad).port) });
      socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code));
      socket.on("connect", () => resolve(socket.destroy()));
    });
    expect(refusal).toBe("ECONNREFUSED");
  });

  test("1.3 · Addressing and Ports (l. 81): the port is 4646 unless the configuration has another", () => {
    const portOf = (file: object) =>
      resolveConfiguration({ data_dir: "/var/lib/steppe", server: { enabled: true }, ...file }, { dev: false }).bind
        .http.port;
    expect([portOf({}), portOf({ ports: { http: 21400 } })]).toEqual([4646, 21400]);
  });

  test("1.3 · Addressing and Ports (l. 95): a server tells who belongs to the cluster", async () => {
    expect((await get("/agent/members")).json.Members).toMatchObject([{ Name: "server-1.global", Status: "alive" }]);
  });
});

describe("what there is", () => {
  test.each(["jobs", "nodes", "allocations", "deployments", "evaluations"])(
    "1.3 · Data Model and Layout (l. 119), 0.1 (l. 19): there are %s",
    async (noun) => {
      const { json } = await get(`/${noun}`);
      expect(json.length).toBeGreaterThan(0);
      const one = noun.replace(/s$/, "");
      expect((await get(`/${one}/${json[0].ID}`)).json.ID).toBe(json[0].ID);
    },
  );

  test("1.3 · Data Model and Layout (l. 146), 0.1 (l. 25): a job is a desired state: what is stopped is started again", async () => {
    await register(agent, { ID: "desired", Namespace: "qa", TaskGroups: [group("g")] });
    const running = () =>
      until(async () => {
        const { json } = await get("/job/desired/allocations?namespace=qa");
        return json.find((one: { ClientStatus: string }) => one.ClientStatus === "running")?.ID as string | undefined;
      }, "an allocation that runs");
    const first = await running();
    await put(`/allocation/${first}/stop?namespace=qa`);
    await until(async () => (await running()) !== first, "another allocation");
  });

  test("1.3 · Data Model and Layout (l. 149), 0.1 (l. 26): constraints bound where a job runs", async () => {
    expect((await get("/job/countdash/summary")).json.Summary.api).toMatchObject({ Queued: 1, Running: 0 });
  });

  test("1.3 · Data Model and Layout (l. 152): affinities are preferences: a job runs though no node meets them", async () => {
    const Affinities = [{ LTarget: "${attr.kernel.name}", RTarget: "plan9", Operand: "=", Weight: 100 }];
    await register(agent, { ID: "affine", Namespace: "qa", Affinities, TaskGroups: [group("g")] });
    await until(async () => (await get("/job/affine?namespace=qa")).json.Status === "running", "the job to run");
  });

  test("1.3 · Data Model and Layout (l. 158), 0.1 (l. 27): an evaluation places the tasks of a group on a node by an allocation", async () => {
    const { json } = await get("/job/example/allocations");
    const [node] = (await get("/nodes")).json;
    expect(json).toMatchObject([{ TaskGroup: "cache", NodeID: node.ID, TaskStates: { main: { State: "running" } } }]);
    expect((await get(`/evaluation/${json[0].EvalID}`)).json).toMatchObject({ JobID: "example", Status: "complete" });
  });

  test("1.3 · Data Model and Layout (l. 167): a deployment follows the change from one version of a job to the next", async () => {
    const job = { ID: "rolling", Namespace: "qa", TaskGroups: [group("g")] };
    for (const Meta of [{ v: "0" }, { v: "1" }]) {
      await register(agent, { ...job, Meta });
      const { JobVersion } = await until(async () => {
        const { json } = await get("/job/rolling/deployment?namespace=qa");
        return json?.Status === "successful" && String(json.JobVersion) === Meta.v && json;
      }, `the deployment of version ${Meta.v}`);
      const { json: allocations } = await get("/job/rolling/allocations?namespace=qa");
      const meant = allocations.filter((one: { DesiredStatus: string }) => one.DesiredStatus === "run");
      expect(meant).toMatchObject([{ JobVersion, DeploymentStatus: { Healthy: true } }]);
    }
  });

  test("1.3 · Data Model and Layout (l. 178), 0.1 (l. 32): the agent's routes are about the one that is asked", async () => {
    expect((await get("/agent/self")).json.member.Name).toBe("server-1.global");
  });

  test("1.3 · Namespaces (l. 263): a job in another namespace is seen where the request names that one", async () => {
    await register(agent, { ID: "apart", Namespace: "qa", TaskGroups: [group("g")] });
    const seen = async (path: string) => (await get(path)).json.map(({ ID }: { ID: string }) => ID);
    expect(await seen("/jobs")).toEqual(["countdash", "example"]);
    expect(await seen("/jobs?namespace=qa")).toContain("apart");
    expect([(await get("/job/apart")).status, (await get("/job/apart?namespace=qa")).status]).toEqual([404, 200]);
  });
});

describe("who may ask", () => {
  let closed: Agent;
  let secret: string;
  beforeAll(async () => {
    closed = await startAgent({ acl: { enabled: true } });
    const management = { "X-Nomad-Token": closed.cluster.token as string };
    const Rules = 'namespace "default" { policy = "read" }';
    await ask(closed.nomad, "PUT /v1/acl/policy/reader", { headers: management, body: { Name: "reader", Rules } });
    const token = { Name: "reader", Type: "client", Policies: ["reader"] };
    secret = (await ask(closed.nomad, "PUT /v1/acl/token", { headers: management, body: token })).json.SecretID;
  });
  afterAll(() => closed.cluster.stop());

  test.each([
    ["1.3 · Authentication (l. 214): the header X-Nomad-Token has the token", () => ({ "X-Nomad-Token": secret }), 200],
    [
      "1.3 · Authentication (l. 236): the header Authorization has it, with the scheme Bearer",
      () => ({ Authorization: `Bearer ${secret}` }),
      200,
    ],
    ["1.3 · ACLs (l. 194): without a token the request is refused", () => ({}), 403],
    [
      "1.3 · HTTP Response Codes (l. 1977): with a token that nobody has it is 403",
      () => ({ "X-Nomad-Token": "11111111-2222-3333-4444-555555555555" }),
      403,
    ],
  ])("%s", async (_statement, headers, status) => {
    expect((await ask(closed.nomad, "GET /v1/jobs", { headers: headers() })).status).toBe(status);
  });

  test("1.3 · ACLs (l. 194): a token allows what its policies do, and no more", async () => {
    const body = { Job: { ID: "x", Datacenters: ["dc1"], TaskGroups: [group("g")] } };
    const answer = await ask(closed.nomad, "PUT /v1/jobs", { headers: { "X-Nomad-Token": secret }, body });
    expect([answer.status, answer.text]).toEqual([403, "Permission denied"]);
  });
});

describe("blocking queries", () => {
  const indexOf = async (path: string) => Number((await get(path)).headers.get("x-nomad-index"));

  test("1.3 · Blocking Queries (l. 1676), 0.1 (l. 40): the answer has X-Nomad-Index, the state of what was asked for", async () => {
    const before = await indexOf("/namespaces");
    await put("/namespace/blocking", { Name: "blocking" });
    expect(await indexOf("/namespaces")).toBeGreaterThan(before);
  });

  test("1.3 · Blocking Queries (l. 1682): on a new cluster the index begins at 1", () => expect(firstIndex).toBe("1"));

  test("1.3 · Blocking Queries (l. 1687), 0.1 (l. 42): with ?index= the answer waits for a change after that one", async () => {
    const index = await indexOf("/namespace/qa");
    let answered = false;
    const waiting = get(`/namespace/qa?index=${index}`).finally(() => (answered = true));
    await put("/namespace/another", { Name: "another" });
    expect(answered).toBe(false);
    await put("/namespace/qa", { Name: "qa", Description: "changed" });
    expect((await waiting).json.Description).toBe("changed");
    expect((await get(`/namespace/qa?index=${index}`)).json.Description).toBe("changed");
  });

  describe("how long an answer waits", () => {
    const ended = new Map<string, number>();
    let startMs: number;
    let waiting: Promise<unknown>;
    beforeAll(async () => {
      const { clock } = agent.cluster;
      const index = await indexOf("/namespaces");
      startMs = clock.nowMs();
      waiting = Promise.all(
        ["", "&wait=10s", "&wait=5m", "&wait=1h", "&wait=0h4m0s"].map(async (wait) => {
          await get(`/namespaces?index=${index}${wait}`);
          ended.set(wait, clock.nowMs() - startMs);
        }),
      );
    });
    afterAll(() => waiting);

    test.each([
      ['1.3 · Blocking Queries (l. 1724), 0.1 (l. 49): "10s" are ten seconds', "&wait=10s", 10],
      ["1.3 · Blocking Queries (l. 1715), 0.1 (l. 46): ?wait= is a maximum", "&wait=0h4m0s", 240],
      ['1.3 · Blocking Queries (l. 1724), 0.1 (l. 49): "5m" are five minutes', "&wait=5m", 300],
      ["1.3 · Blocking Queries (l. 1721), 0.1 (l. 48): without it 5 minutes", "", 300],
      ["1.3 · Blocking Queries (l. 1721), 0.1 (l. 47): never more than 10 minutes", "&wait=1h", 600],
    ])("%s, and up to a sixteenth more (l. 1727)", async (_statement, wait, seconds) => {
      const { clock } = agent.cluster;
      await clock.advance(Math.max(0, startMs + (seconds * 1000 * 17) / 16 - clock.nowMs()));
      await until(() => ended.has(wait), "the answer, without more time", 60_000);
      expect(ended.get(wait)).toBeGreaterThanOrEqual(seconds * 1000);
    });
  });

  test("1.3 · Blocking Queries (l. 1702), 0.1 (l. 51): an answer is no guarantee of a change", async () => {
    const { headers, json } = await get("/namespaces");
    const later = await get(`/namespaces?index=${headers.get("x-nomad-index")}&wait=1ms`);
    expect([later.status, later.json]).toEqual([200, json]);
  });
});

describe("how answers are written", () => {
  const raw = (path: string, headers: Record<string, string>) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      request(`${agent.nomad}/v1${path}`, { headers, agent: false }, (answer) => resolve(answer.resume()))
        .on("error", reject)
        .end();
    });

  test.each([
    ["1.3 · Compressed Responses (l. 1854): gzip, for who accepts it", "/jobs", "gzip", "gzip"],
    ["1.3 · Compressed Responses (l. 1854): as it is, for others", "/jobs", "identity", undefined],
    [
      "1.3 · Compressed Responses (l. 1854): answers of less than 1 KiB are never compressed (compatibility.md)",
      "/namespace/qa",
      "gzip",
      undefined,
    ],
  ])("%s", async (_statement, path, accepted, encoding) => {
    expect((await raw(path, { "Accept-Encoding": accepted })).headers["content-encoding"]).toBe(encoding);
  });

  test.each([
    ["1.3 · Formatted JSON Output (l. 1884), 0.1 (l. 91): without superfluous blanks", "", undefined],
    ["1.3 · Formatted JSON Output (l. 1887), 0.1 (l. 91): for people with ?pretty", "?pretty", 4],
  ])("%s", async (_statement, query, indentation) => {
    for (const path of ["/jobs", "/job/example"]) {
      const { json, text } = await get(`${path}${query}`);
      expect(text).toBe(JSON.stringify(json, null, indentation));
    }
  });

  test("http_api_response_headers are sent with every answer", async () => {
    for (const path of ["/jobs", "/job/none"]) expect((await get(path)).headers.get("x-custom")).toBe("hello");
  });
});

describe("methods and statuses", () => {
  test("1.3 · HTTP Methods (l. 1933): PUT /v1/jobs makes a job, GET /v1/jobs reads all", async () => {
    const before = (await get("/jobs?namespace=qa")).json.length;
    expect((await register(agent, { ID: "made", Namespace: "qa", TaskGroups: [group("g")] })).status).toBe(200);
    expect((await get("/jobs?namespace=qa")).json.length).toBe(before + 1);
  });

  test("1.3 · HTTP Methods (l. 1922): one path may have GET, PUT and DELETE; another method is told which", async () => {
    const path = "/v1/var/qa/methods" as const;
    const body = { Path: "qa/methods", Items: { a: "b" } };
    expect((await ask(agent.nomad, `PUT ${path}`, { body })).status).toBe(200);
    expect((await ask(agent.nomad, `GET ${path}`)).json.Items).toEqual({ a: "b" });
    expect((await ask(agent.nomad, `DELETE ${path}`)).status).toBe(204);
    const other = await ask(agent.nomad, "DELETE /v1/jobs");
    expect([other.status, other.headers.get("allow")]).toEqual([405, "GET, PUT, POST"]);
  });

  test.each([
    ["l. 1968): 200 is success", "GET /v1/jobs", undefined, 200],
    ["l. 1968): 204 is success without a word", "DELETE /v1/var/none", undefined, 204],
    ["l. 1971): 400 is a request that may succeed once it is changed", "PUT /v1/jobs", { Job: { ID: "x" } }, 400],
    ["l. 1980): 404 is what does not exist", "GET /v1/job/none", undefined, 404],
  ] as const)("1.3 · HTTP Response Codes (%s", async (_statement, request, body, status) => {
    expect((await ask(agent.nomad, request, { body })).status).toBe(status);
  });
});

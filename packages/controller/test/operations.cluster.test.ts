import { connect } from "node:net";

import { describe, expect, test } from "@jest/globals";

import { controllerEndpointEntries, controllerEndpoints } from "../src/endpoints/index.js";
import { controllerOpenApi } from "../src/openapi.js";
import { DEFAULT_SETTINGS } from "../src/settings.js";
import { until } from "../../../test/support/until.js";
import { HOST_STATUS, runningEngine, World } from "./fixture.js";

type Running = Awaited<ReturnType<typeof runningEngine>> & { world: World; buildID: string; workID: string };

/** What each operation is asked with, and what it answers where all is well. `as` is whose token is shown. */
interface Row {
  readonly status: number;
  readonly as?: "host" | "instance";
  /** The id in the path. */
  readonly id?: (running: Running) => string;
  readonly body?: (running: Running) => object;
  readonly answer?: object;
}

const success = { success: true };
const hostID = ({ host }: Running) => host.id;
const instanceID = ({ instance }: Running) => instance.id;
const engineID = (running: Running) => running.engineID;
const buildID = (running: Running) => running.buildID;
const ofHost = { id: hostID, as: "host", status: 200 } as const;
const ofHosts = { status: 200, body: ({ host }: Running) => ({ hostIDs: [host.id] }) } as const;
const ofInstance = { id: instanceID, as: "instance" } as const;

const rows: Record<keyof typeof controllerEndpoints, Row> = {
  registerHost: {
    status: 201,
    body: () => ({ info: {}, status: HOST_STATUS }),
    answer: { mount: [], status: { mode: "continue", launchContainer: [], terminateContainer: [] } },
  },
  updateHostStatus: { ...ofHost, body: () => HOST_STATUS, answer: { mode: "continue" } },
  drainHost: { ...ofHost, body: () => ({ reason: "spot", detail: "two minutes" }), answer: success },
  terminateHost: { ...ofHost, body: () => ({ reason: "hardware" }), answer: success },
  pauseHost: { ...ofHost, answer: success },
  resumeHost: { ...ofHost, answer: success },
  getHostDetail: { ...ofHost, answer: { drainReason: "none", shouldExpire: false } },
  getHostStatus: { ...ofHost, answer: { numCPU: 16, memoryUsed: 2e9 } },
  getHostLaunch: { ...ofHost, answer: { success: true, result: { launchStatus: "running", launchSuccessful: true } } },
  listHosts: { status: 200, answer: { success: true, result: [{ shouldExpire: false }] } },
  registerInstance: {
    status: 200,
    body: (running) => ({ engineID: running.engineID }),
    answer: { action: "launch", runtimeExpirationSeconds: 3600 },
  },
  registerHostInstance: {
    status: 200,
    id: hostID,
    body: (running) => ({ engineID: running.engineID }),
    answer: { action: "launch" },
  },
  getWork: { ...ofInstance, status: 200, body: () => ({}), answer: { success: true, result: { action: "process" } } },
  updateInstanceStatus: { ...ofInstance, status: 201, body: () => ({ mode: "idle" }) },
  terminateInstance: { ...ofInstance, status: 204 },
  getInstanceStatus: { ...ofInstance, status: 200, answer: { mode: "idle" } },
  getInstanceWork: { ...ofInstance, status: 200, answer: { success: true, result: { workItem: [] } } },
  getInstanceLogs: { ...ofInstance, status: 200 },
  createEngine: {
    status: 201,
    body: () => ({ engineName: "e2" }),
    answer: { engineName: "e2", engineState: "active" },
  },
  listEngines: { status: 200, answer: { success: true, result: [{ engineState: "active" }] } },
  getEngine: { status: 200, id: engineID, answer: { engineState: "active" } },
  getEngineOrInstance: { ...ofInstance, status: 200, answer: { status: "active", launchStatus: "running" } },
  updateEngine: { status: 200, id: engineID, body: () => ({ engineName: "n" }), answer: { engineName: "n" } },
  pauseEngine: { status: 200, id: engineID, answer: { engineState: "paused" } },
  resumeEngine: { status: 200, id: engineID, answer: { engineState: "active" } },
  replaceEngine: { status: 404, id: engineID, body: () => ({ replacementEngineID: "x" }) },
  deleteEngine: { status: 200, id: engineID, answer: success },
  deleteEngineByAction: { status: 200, id: engineID, answer: success },
  createBuild: { status: 201, id: engineID, body: () => ({ dockerImage: "engine:2" }), answer: { version: 2 } },
  listBuilds: { status: 200, id: engineID, answer: { success: true, result: [{ version: 1 }] } },
  getBuild: { status: 200, id: buildID, answer: { version: 1, dockerImage: "engine:1" } },
  updateBuild: {
    status: 200,
    id: buildID,
    body: () => ({ dockerImage: "engine:1b" }),
    answer: { dockerImage: "engine:1b" },
  },
  pauseBuild: { status: 200, id: buildID, answer: { buildState: "paused" } },
  resumeBuild: { status: 200, id: buildID, answer: { buildState: "active" } },
  replaceBuild: { status: 404, id: buildID, body: () => ({ replacementBuildID: "x" }) },
  deleteBuild: { status: 200, id: buildID, answer: success },
  deleteBuildByAction: { status: 200, id: buildID, answer: success },
  submitWork: { status: 201, id: engineID, body: () => ({ workItem: [{ taskPayload: 1 }] }), answer: success },
  listWork: { status: 200, id: engineID, answer: { success: true, result: [{ status: "queued" }] } },
  listQueues: { status: 200, answer: { total: 1, result: [{ queued: 1, failed: 0, instances: 1 }] } },
  countWork: { status: 200, id: engineID, answer: { result: { queued: 1 } } },
  getWorkItem: { status: 200, id: ({ workID }) => workID, answer: { status: "queued", priority: 0 } },
  abortWork: { status: 200, id: ({ workID }) => workID, answer: { status: "aborted" } },
  drainHosts: { ...ofHosts, answer: success },
  terminateHosts: { ...ofHosts, answer: success },
  pauseHosts: { ...ofHosts, answer: success },
  resumeHosts: { ...ofHosts, answer: success },
  listEngineInstances: {
    status: 200,
    id: engineID,
    answer: { total: 1, result: [{ status: "active", mode: "idle" }] },
  },
  listEngineLaunches: { status: 200, id: engineID, answer: { total: 1, result: [{ launchStatus: "running" }] } },
  listHostInstances: { ...ofHost, answer: { total: 1 } },
  listHostLaunches: { ...ofHost, answer: { total: 1 } },
  retryWork: { status: 200, id: engineID, answer: { count: 0 } },
  abortAllWork: { status: 200, id: engineID, answer: { count: 1 } },
  retryWorkItem: { status: 409, id: ({ workID }) => workID },
  getControllerOpenApi: { status: 200, answer: { openapi: "3.1.0" } },
};

async function makeRunning(): Promise<Running> {
  const world = new World();
  const running = await runningEngine(world);
  const builds = await world.get(`/engine/${running.engineID}/builds`);
  const [workID = ""] = await world.addWork(running.engineID, [{ taskPayload: {} }]);
  return { ...running, world, buildID: builds.json.result[0].buildID as string, workID };
}

const tokenOf = (running: Running, as: Row["as"]) => (as === undefined ? undefined : running[as].token);

describe("every operation, in every spelling of its path", () => {
  test.each(controllerEndpointEntries.map(([name, { method, path }]) => [name, method, path] as const))(
    "%s: %s %s",
    async (name, method, path) => {
      const running = await makeRunning();
      const row = rows[name as keyof typeof rows];
      const url = path.replace(":id", row.id?.(running) ?? "");
      const { world } = running;
      const answer = await world.ask(method, url, row.body?.(running), tokenOf(running, row.as));
      expect([answer.status, answer.raw.toString()]).toEqual([row.status, expect.anything()]);
      if (row.answer !== undefined) expect(answer.json).toMatchObject(row.answer);
      if (row.status === 204 || name === "updateInstanceStatus") expect(answer.raw).toHaveLength(0);
      expect(answer.headers["X-Aiware-Version"]).toBe("0.1.0");
      expect(answer.headers["X-Correlation-Id"]).toMatch(/^[0-9a-f-]{36}$/);
      world.loops.stop();
    },
  );

  test("POST is as good as PUT, and the path of a host may be joined", async () => {
    const running = await makeRunning();
    const { world, host } = running;
    for (const path of [`/host${host.id}/terminate`, `/edge/v1/host${host.id}/terminate`])
      expect((await world.ask("POST", path, { reason: "user" }, host.token)).json).toEqual(success);
    expect((await host.report()).json.mode).toBe("terminate");
  });

  test("a body that is null is one that says nothing", async () => {
    for (const [name, { method, path, body }] of controllerEndpointEntries) {
      if (body === undefined) continue;
      const running = await makeRunning();
      const { id, as } = rows[name as keyof typeof rows];
      const url = path.replace(":id", id?.(running) ?? "");
      const answer = await running.world.ask(method, url, "null", tokenOf(running, as));
      expect([name, path, answer.status < 500, answer.raw.toString()]).toEqual([name, path, true, expect.anything()]);
      running.world.loops.stop();
    }
  });

  // Written down from the documents, and not from the table of endpoints: a path that is misspelt there is missing here.
  test.each([
    ...["POST /host/register", "POST /host/ID/updatestatus", "POST /host/ID/terminate", "POST /hostID/terminate"],
    ...["GET /host/ID/detail", "GET /host/ID/status", "POST /host/ID/drain"],
    ...["POST /host/ID/pause", "POST /host/ID/resume", "GET /host/ID/launch", "GET /hosts"],
    ...["POST /engine/register", "POST /engine/instance/register", "POST /host/ID/engine/register"],
    ...["engine_instance", "engine", "engine/instance"].flatMap((instance) => [
      ...["getwork", "updatestatus", "terminate"].map((action) => `POST /${instance}/ID/${action}`),
      ...["detail", "status", "workdetail", "logs"].map((what) => `GET /${instance}/ID/${what}`),
    ]),
  ])("the documents' %s is served, bare and under /edge/v1", async (operation) => {
    const [method = "", path = ""] = operation.replace("ID", "11111111-1111-4111-8111-111111111111").split(" ");
    const world = new World();
    for (const url of [path, `/edge/v1${path}`]) {
      const { status, json } = await world.ask(method, url, method === "GET" ? undefined : {}, "nobody's");
      // Nobody has such a token: that is said of what is there only.
      const expected = /register$/.test(path) ? { ErrorId: "missing" } : { ErrorId: "unauthenticated" };
      const spelt = url === path ? json.ErrorId : json.errorId;
      expect([url, status, spelt]).toEqual([url, expected.ErrorId === "missing" ? 400 : 401, expected.ErrorId]);
    }
  });

  test("the OpenAPI document has every operation once", () => {
    const document = controllerOpenApi("1") as { paths: Record<string, Record<string, { operationId: string }>> };
    const ids = Object.values(document.paths).flatMap((path) => Object.values(path).map((each) => each.operationId));
    expect(ids.sort()).toEqual(Object.keys(controllerEndpoints).sort());
  });
});

test("the OpenAPI document says how each operation answers, which words there are, and what is needed", () => {
  const { paths, components } = controllerOpenApi("1") as {
    paths: Record<string, Record<string, { responses: Record<string, { content?: object }> }>>;
    components: { schemas: Record<string, { required?: string[]; properties: Record<string, object> }> };
  };
  for (const [name, { method, path }] of Object.entries(controllerEndpoints)) {
    const { status } = rows[name as keyof typeof rows];
    const spelt = method === "PUT" ? "post" : method.toLowerCase();
    const { responses } = paths[path.replace(":id", "{id}")]?.[spelt] ?? { responses: {} };
    if (status < 300) expect([name, Object.keys(responses)]).toEqual([name, [String(status), "4XX", "5XX"]]);
    const $ref = "#/components/schemas/Error";
    expect(responses["4XX"]?.content).toEqual({ "application/json": { schema: { $ref } } });
  }
  const { schemas } = components;
  expect(schemas["HostRegisterRequestInput"]?.required).toEqual(["info", "status"]);
  expect(schemas["TaskStatusDetailInput"]?.properties["taskStatus"]).toMatchObject({
    enum: expect.arrayContaining(["complete", "failed", "aborted", "timeout", "running"]),
  });
  expect(schemas["HostAction"]?.properties["mode"]).toMatchObject({
    enum: ["continue", "drain", "pause", "terminate"],
  });
});

describe("the codes of the seed", () => {
  const id = "11111111-1111-4111-8111-111111111111";

  test("401 where nobody has the token, 403 where somebody else has", async () => {
    const { world, host, instance } = await makeRunning();
    const other = await world.addHost();
    for (const [name, { method, path, capability }] of controllerEndpointEntries) {
      if (capability === "none") continue;
      const own = capability.split("|")[0];
      const target = path.replace(":id", own === "instance" ? instance.id : own === "host" ? host.id : id);
      expect([name, (await world.ask(method, target, {}, "nobody's")).status]).toEqual([name, 401]);
      expect([name, (await world.ask(method, target, {}, other.token)).status]).toEqual([name, 403]);
      if (own === "host" || own === "instance") continue;
      expect([name, (await world.ask(method, target, {}, host.token)).status]).toEqual([name, 403]);
    }
    expect((await world.post(`/host/${host.id}/updatestatus`, HOST_STATUS)).status).toBe(401);
    expect((await world.post(`/engine/${instance.id}/getwork`, {})).status).toBe(401);
  });

  test("a token may also be shown as api_key", async () => {
    const { world, host } = await makeRunning();
    const headers = { api_key: host.token };
    const answer = await world.ask("POST", `/host/${host.id}/updatestatus`, HOST_STATUS, undefined, headers);
    expect(answer.status).toBe(200);
  });

  test("with ACLs on, operators need a token that may, and a launch its ID", async () => {
    const world = new World({ acl: true });
    const root = (await world.server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string };
    expect((await world.get("/hosts")).status).toBe(401);
    expect((await world.get("/hosts", "unknown")).status).toBe(401);
    expect((await world.get("/hosts", root.SecretID)).status).toBe(200);
    const host = await world.addHost({}, {}, root.SecretID);
    expect((await world.get(`/host/${host.id}/detail`)).status).toBe(401);
    expect((await host.beat()).status).toBe(200);
    expect((await world.post(`/host/${host.id}/updatestatus`, HOST_STATUS, root.SecretID)).status).toBe(403);
    expect((await world.post(`/host/${host.id}/drain`, {}, root.SecretID)).status).toBe(200);
    expect((await world.post("/engine/register", { engineID: id })).status).toBe(400);
  });

  test("with ACLs on, a right in one namespace is none in another, whatever the request says", async () => {
    const world = new World({ acl: true });
    const { SecretID: root } = (await world.server.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string };
    const secret = { "x-nomad-token": root };
    for (const Name of ["dev", "prod"]) await world.server.ask("PUT", `/v1/namespace/${Name}`, { Name }, secret);
    const Rules = 'namespace "dev" {\n policy = "write"\n capabilities = ["alloc-lifecycle"]\n}';
    await world.server.ask("PUT", "/v1/acl/policy/dev", { Name: "dev", Rules }, secret);
    const made = await world.server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: ["dev"] }, secret);
    const { SecretID: dev } = made.json as { SecretID: string };
    const ask = (url: string, body?: object, token = dev) =>
      world.ask(body === undefined ? "GET" : "POST", `${url}?namespace=dev`, body, token);

    const host = await world.addHost({}, {}, root);
    const theirs = (await ask("/engine/create", { namespace: "prod" }, root)).json.engineID as string;
    const build = (await ask(`/engine/${theirs}/build/create`, { dockerImage: "engine:1" }, root)).json
      .buildID as string;
    const work = (await ask(`/engine/${theirs}/work`, { workItem: [{}] }, root)).json.result[0] as string;
    const own = await ask("/engine/create", {});
    expect([own.status, own.json.namespace]).toEqual([201, "dev"]);
    const mine = own.json.engineID as string;
    await ask(`/engine/${mine}/build/create`, { dockerImage: "engine:1" });
    world.settle();
    await host.beat();
    const launchOf = (id: string) => [...host.containers.values()].find((each) => each.engineID === id)?.launchID;
    await host.report();
    await world.server.ask("PUT", "/v1/acl/policy/nodes", { Name: "nodes", Rules: 'node { policy = "read" }' }, secret);
    const reader = await world.server.ask(
      "PUT",
      "/v1/acl/token",
      { Type: "client", Policies: ["dev", "nodes"] },
      secret,
    );
    const shownTo = async (token: string) =>
      (await world.get(`/host/${host.id}/status`, token)).json.containerStatus.map(({ launchID }) => launchID);
    expect(await shownTo(root)).toHaveLength(2);
    expect(await shownTo(reader.json.SecretID)).toEqual([launchOf(mine)]);
    const register = async (info: object) => {
      const { engineInstanceID, engineInstanceToken } = (await world.post("/engine/register", info, host.token)).json;
      return { id: engineInstanceID as string, token: engineInstanceToken as string };
    };
    const foreign = await register({ engineID: theirs, launchID: launchOf(theirs) });
    expect((await ask("/engine/create", { namespace: "prod" })).status).toBe(403);
    expect((await ask("/engines")).json.result).toMatchObject([{ engineID: mine }]);

    const ids = { engine: theirs, build, work, instance: foreign.id };
    for (const [name, { method, path, capability, body }] of controllerEndpointEntries) {
      const { id } = rows[name as keyof typeof rows];
      if (id === undefined || id === hostID || capability.startsWith("host")) continue;
      const kind = id === instanceID ? "instance" : id === buildID ? "build" : id === engineID ? "engine" : "work";
      const url = `${path.replace(":id", ids[kind])}?namespace=dev`;
      const answer = await world.ask(method, url, body === undefined ? undefined : {}, dev);
      expect([name, path, answer.status]).toEqual([name, path, 403]);
    }
    // Whoever takes the ID of a thing for one of another kind has not got the thing.
    for (const squatted of [work, build, foreign.id]) await ask("/engine/create", { engineID: squatted });
    expect((await ask(`/work/${work}`)).status).toBe(403);
    expect((await ask(`/build/${build}`)).status).toBe(403);
    expect((await ask(`/engine_instance/${foreign.id}/status`)).status).toBe(403);

    // Nor does an instance come to their work by naming their engine.
    await ask(`/engine/${mine}/work`, { workItem: [{}] });
    const instance = await register({ engineID: theirs, additionalEngineIDs: [mine], launchID: launchOf(mine) });
    const turn = async (body: object) =>
      (await world.post(`/engine/${instance.id}/getwork`, body, instance.token)).json.result;
    const first = await turn({});
    expect(first).toMatchObject({ action: "process", workItem: [{ engineID: mine }] });
    const [{ internalTaskID }] = first.workItem;
    const next = await turn({ taskStatuses: [{ internalTaskID, taskStatus: "complete" }] });
    expect(next).toMatchObject({ action: "wait", workItem: [] });
    expect((await world.get(`/work/${work}`, root)).json.status).toBe("queued");
  });

  test("a cluster may ask for a token of registrations", async () => {
    const world = new World({ settings: { registrationToken: "let me in" } });
    const body = { info: {}, status: HOST_STATUS };
    expect((await world.post("/host/register", body)).status).toBe(401);
    expect((await world.post("/host/register", body, "let-me-in")).status).toBe(401);
    const secret = new World({ settings: { registrationToken: "secret" } });
    const first = await secret.post("/host/register", body, "secret");
    expect(first.status).toBe(201);
    const again = await secret.post("/host/register", body, first.json.hostToken as string);
    expect(again.json).toMatchObject({ hostID: first.json.hostID, hostToken: first.json.hostToken });
  });

  test.each<[string, number, string, unknown, string, Record<string, string>]>([
    ["no body", 400, "/host/register", undefined, "emptyBody", {}],
    ["no JSON", 400, "/host/register", "{", "invalidBody", {}],
    ["no info", 400, "/host/register", { status: HOST_STATUS }, "missing", {}],
    ["no status", 400, "/host/register", { info: {} }, "missing", {}],
    ["no processor", 400, "/host/register", { info: {}, status: { ...HOST_STATUS, numCPU: 0 } }, "invalid", {}],
    ["an ID that is none", 400, "/host/register", { info: { hostID: "x" }, status: HOST_STATUS }, "invalid", {}],
    ["a wrong type", 400, "/host/register", { info: { ips: 3 }, status: HOST_STATUS }, "", {}],
    [
      "less than nothing",
      400,
      "/host/register",
      { info: {}, status: { ...HOST_STATUS, memoryUsed: -1 } },
      "invalid",
      {},
    ],
    [
      "a million processors",
      400,
      "/host/register",
      { info: {}, status: { ...HOST_STATUS, numGPU: 1e6 } },
      "invalid",
      {},
    ],
    ["an instance of no engine", 400, "/engine/register", {}, "missing", {}],
    ["an engine that is not there", 404, "/engine/register", { engineID: id }, "engineNotFound", {}],
    ["a host that is not there", 404, `/host/${id}/drain`, {}, "hostNotFound", {}],
    ["a wrong reason", 400, "/host/HOST/drain", { reason: "boredom" }, "invalid", {}],
    ["a build without an image", 400, "/engine/ENGINE/build/create", {}, "missing", {}],
    ["XML", 415, "/host/register", "<host/>", "notJson", { "content-type": "application/xml" }],
    ["nothing there", 404, "/hosts/x/y", {}, "notFound", {}],
  ])("%s: %d", async (_, status, path, body, code, headers) => {
    const { world, host, engineID: engine } = await makeRunning();
    const url = path.replace("HOST", host.id).replace("ENGINE", engine);
    const bare = await world.ask("POST", url, body, undefined, headers);
    // What stands in the way: the engine, which the path does not name.
    const ErrorDetail = code === "engineNotFound" ? id : url;
    expect([bare.status, bare.json]).toEqual([
      status,
      { ErrorId: code === "" ? expect.any(String) : code, ErrorDescription: expect.any(String), ErrorDetail },
    ]);
    const edge = await world.ask("POST", `/edge/v1${url}`, body, undefined, headers);
    expect(Object.keys(edge.json as object)).toEqual(["errorId", "errorDescription", "errorDetail"]);
  });

  test("405 with what is allowed", async () => {
    const answer = await new World().ask("DELETE", "/hosts");
    expect([answer.status, answer.headers["Allow"]]).toEqual([405, "GET"]);
  });

  test("408 where a body does not come, in each of an error's two spellings", async () => {
    const { world, host } = await makeRunning();
    // Time only passes for bodies: the host stays.
    world.loops.stop();
    await world.api.start();
    for (const [base, spelling] of [
      ["", "ErrorId"],
      ["/edge/v1", "errorId"],
    ] as const)
      for (const path of [
        "/host/register",
        `/host/${host.id}/updatestatus`,
        "/engine/create",
        "/host/register?region=eu",
      ]) {
        const headers = ["Host: h", `Authorization: Bearer ${host.token}`, "Content-Type: application/json"];
        const socket = connect(world.api.address?.port ?? 0, "127.0.0.1");
        let [answer, closed] = ["", false];
        socket.on("data", (chunk) => (answer += chunk.toString())).on("close", () => (closed = true));
        socket.write([`POST ${base}${path} HTTP/1.1`, ...headers, "Content-Length: 10", "", "{"].join("\r\n"));
        // The rest never comes. Whoever has waited so long closes the connection: what is left of the request was not read.
        await until(() => {
          world.clock.advance(DEFAULT_SETTINGS.bodyTimeoutMs);
          return closed;
        }, "the connection to end");
        expect(answer).toMatch(/^HTTP\/1.1 408 /);
        expect(answer).toContain(`"${spelling}":"bodyTimeout"`);
        expect(answer).toMatch(/^Connection: close\r$/im);
      }
    await world.api.stop();
  });

  test("409: an engine instance is registered once, and again by nobody but itself", async () => {
    const { world, engineID: engine, instance, host } = await makeRunning();
    const info = { engineID: engine, launchID: instance.launchID, hostID: host.id };
    expect((await world.post("/engine/register", info)).status).toBe(409);
    const again = await world.ask("POST", "/engine/register", info, instance.token);
    expect(again.json).toMatchObject({ engineInstanceID: instance.id, engineInstanceToken: instance.token });
  });

  test("a launch that nobody wants is told to terminate", async () => {
    const { world, engineID: engine } = await makeRunning();
    const answer = await world.post("/engine/register", { engineID: engine, launchID: id });
    expect(answer.json).toMatchObject({ action: "terminate", engineInstanceToken: "" });
  });

  test("429 with Retry-After where there are too many requests", async () => {
    const world = new World({ settings: { requestsMax: 1 } });
    const [first, second] = await Promise.all([
      world.post("/engine/create", { engineName: "a" }),
      world.post("/engine/create", { engineName: "b" }),
    ]);
    expect([first.status, second.status]).toEqual([201, 429]);
    expect(second.headers["Retry-After"]).toBe("1");
    expect((await world.post("/engine/create", {})).status).toBe(201);
  });

  test("never a 500: what fails is a 503 that says when to come again", async () => {
    const propose = () => Promise.reject(new Error("a secret of the inside"));
    const world = new World({ context: { propose } });
    const answer = await world.post("/engine/create", {});
    expect([answer.status, answer.headers["Retry-After"]]).toEqual([503, "1"]);
    expect(answer.raw.toString()).not.toContain("secret");
  });

  test("a correlation ID comes back", async () => {
    const answer = await new World().ask("GET", "/hosts", undefined, undefined, { "x-correlation-id": "abc" });
    expect(answer.headers["X-Correlation-Id"]).toBe("abc");
  });
});

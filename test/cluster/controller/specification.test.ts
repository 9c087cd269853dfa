import { connect, type Socket } from "node:net";

import { resolveConfiguration } from "@steppe/agent";
import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { until } from "../../support/until.js";
import { type Agent, type Answer, ask, startAgent } from "../../support/specification/cluster.js";

/**
 * The Controller's API as its page describes it ("page", with the line), and a note on what else is known of it ("note"), statement by statement.
 * What Steppe does otherwise on purpose is in docs/reference/compatibility.md, and said here.
 */
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
const REQUESTS_MAX = 20;
/** What a host has: processors in percent, memory and disk in bytes. */
const STATUS = {
  CPUUtilized: 12.5,
  numCPU: 8,
  numGPU: 1,
  memoryAvailable: 30e9,
  memoryUsed: 2e9,
  diskAvailableRoot: 4e11,
};
const INFO = { dockerHostID: "machine-1", serverTypeID: "gold", ips: ["10.1.2.3"], agentVersionNumber: "1.2" };

let agent: Agent;
beforeAll(async () => {
  // Hosts and instances of these tests speak when they are asked to.
  const patient = {
    heartbeat_interval: "1h",
    silence_timeout: "24h",
    check_in_interval: "24h",
    instance_runtime: "24h",
  };
  agent = await startAgent({ controller_api: { ...patient, max_requests: REQUESTS_MAX } });
});
afterAll(() => agent.cluster.stop());

const send = (method: "POST" | "PUT" | "DELETE", path: string, body: unknown = {}, token = "", more = {}) => {
  const authorization: Record<string, string> = token === "" ? {} : { Authorization: `Bearer ${token}` };
  const headers = { "Content-Type": "application/json", ...authorization, ...more };
  return ask(agent.controller, `${method} ${path as "/"}`, { body, headers });
};
const post = (path: string, body?: unknown, token?: string) => send("POST", path, body, token);
const get = (path: string, headers = {}) => ask(agent.controller, `GET ${path as "/"}`, { headers });

interface Host {
  readonly id: string;
  readonly token: string;
}

async function registerHost(info: object = INFO): Promise<Host> {
  const { json } = await post("/host/register", { info, status: STATUS });
  return { id: json.hostID, token: json.hostToken };
}
const report = ({ id, token }: Host, containerStatus: object[] = []) =>
  post(`/host/${id}/updatestatus`, { ...STATUS, containerStatus }, token);

/** A launch may go to any host that is open: all others are paused. */
async function closeOthers(host: Host): Promise<void> {
  const { json } = await ask(agent.nomad, "GET /v1/nodes?filter=SchedulingEligibility==eligible");
  const ids = (json as { ID: string; Name: string }[])
    .filter(({ Name }) => Name.startsWith("host-"))
    .map(({ ID }) => ID);
  for (const id of ids) if (id !== host.id) expect((await post(`/host/${id}/pause`)).json).toEqual({ success: true });
}

/** An engine with one build, and its first launch on the host, whose container runs. */
async function launched(host: Host) {
  await closeOthers(host);
  const engineID = (await post("/engine/create", { engineName: "transcribe" })).json.engineID as string;
  const build = { dockerImage: "engine:1", softMemoryBytesLimit: 5e8, softVCPULimit: 512, env: { MODE: "fast" } };
  const buildID = (await post(`/engine/${engineID}/build/create`, build)).json.buildID as string;
  const launch = await until(async () => {
    const { launchContainer } = (await report(host)).json;
    return launchContainer.find(({ engineId }: { engineId: string }) => engineId === engineID);
  }, "the launch");
  const container = { dockerContainerId: `c-${launch.launchId}`, launchID: launch.launchId, engineID };
  await report(host, [container]);
  return { engineID, buildID, launch, container };
}

async function registerInstance({ engineID, launch }: Awaited<ReturnType<typeof launched>>, host: Host) {
  const info = { engineID, launchID: launch.launchId, hostID: host.id };
  const { json } = await post("/engine/instance/register", info);
  return { info, id: json.engineInstanceID as string, token: json.engineInstanceToken as string, answer: json };
}

describe("methods", () => {
  test("page, l. 2, 3, 5: POST creates, updates and acts, GET reads, DELETE deletes", async () => {
    const { status, json } = await post("/engine/create", { engineName: "one" });
    expect([status, json.engineID]).toEqual([201, expect.stringMatching(UUID)]);
    await post(`/engine/${json.engineID}/update`, { engineName: "two" });
    await post(`/engine/${json.engineID}/pause`);
    expect((await get(`/engine/${json.engineID}`)).json).toMatchObject({ engineName: "two", engineState: "paused" });
    expect((await send("DELETE", `/engine/${json.engineID}`)).json).toEqual({ success: true });
    expect((await get(`/engine/${json.engineID}`)).status).toBe(404);
  });

  test("page, l. 4: PUT does the same as POST", async () => {
    const { status, json } = await send("PUT", "/engine/create", { engineName: "put" });
    expect([status, json.engineName]).toEqual([201, "put"]);
  });
});

describe("errors", () => {
  const register = (body: unknown, headers = {}) => send("POST", "/host/register", body, "", headers);

  test("page, l. 9: an error is JSON with ErrorId, ErrorDescription and ErrorDetail; note, l. 14: below /edge/v1 in small letters", async () => {
    const id = "11111111-2222-4333-8444-555555555555";
    const { headers, json } = await get(`/engine/${id}`);
    expect(headers.get("content-type")).toMatch("application/json");
    expect(json).toEqual({
      ...{ ErrorId: "engineNotFound", ErrorDescription: expect.any(String), ErrorDetail: expect.stringContaining(id) },
    });
    const edge = (await get(`/edge/v1/engine/${id}`)).json;
    expect(Object.keys(edge)).toEqual(["errorId", "errorDescription", "errorDetail"]);
  });

  test.each([
    ["l. 16", 400, "what is no JSON", "{", {}],
    ["l. 16", 400, "what lacks a part", { status: STATUS }, {}],
    ["l. 20", 415, "XML", "<host/>", { "Content-Type": "application/xml" }],
  ])("page, %s: %i for %s", async (_line, status, _what, body, headers) => {
    const answer = await register(body, headers);
    expect([answer.status, answer.json.ErrorId]).toEqual([status, expect.any(String)]);
  });

  test("page, l. 17: 401 without the token that a registration returned", async () => {
    const { id } = await registerHost({});
    for (const token of ["", "wrong"]) expect((await report({ id, token })).status).toBe(401);
  });

  describe("with clients that do not send their body", () => {
    const sockets: Socket[] = [];
    const answers: string[] = [];
    beforeAll(async () => {
      const port = Number(new URL(agent.controller).port);
      const head =
        "POST /host/register HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n";
      for (let i = 0; i < REQUESTS_MAX; i++) {
        const socket = connect({ port, host: "127.0.0.1" }, () => socket.write(head));
        socket.on("data", (chunk) => (answers[i] = (answers[i] ?? "") + chunk.toString()));
        sockets.push(socket);
      }
    });
    afterAll(() => sockets.forEach((socket) => socket.destroy()));

    test("page, l. 21: 429 with Retry-After, in seconds, where there are too many requests", async () => {
      const answer = await until(async () => {
        const { status, headers } = await get("/hosts");
        return status === 429 && headers;
      }, "the server to have too many requests");
      expect(answer.get("retry-after")).toMatch(/^\d+$/);
    });

    test("page, l. 18: 408 for a client that takes too long, which may repeat its request", async () => {
      await agent.cluster.clock.advance("30s");
      await until(
        () => answers.filter((text) => text.startsWith("HTTP/1.1 408 ")).length === REQUESTS_MAX,
        "the answers",
      );
      expect((await register({ info: {}, status: STATUS })).status).toBe(201);
    });
  });

  test("page, l. 22: there is no 500 (compatibility.md: 503 instead)", async () => {
    const { paths } = (await get("/openapi.json")).json;
    const statuses = Object.values<object>(paths).flatMap((path) =>
      Object.values<{ responses: object }>(path as never).flatMap(({ responses }) => Object.keys(responses)),
    );
    expect(statuses).not.toContain("500");
  });
});

describe("hosts", () => {
  let host: Host;
  let registered: Answer;
  beforeAll(async () => {
    registered = await post("/host/register", { info: INFO, status: STATUS, launchConfig: { modes: [] } });
    host = { id: registered.json.hostID, token: registered.json.hostToken };
  });

  test("page, l. 15, 28: a host registers with what it is, has and runs: 201, with its ID and its token", () => {
    const action = { mode: "continue", launchContainer: expect.any(Array), terminateContainer: [] };
    expect([registered.status, registered.json]).toMatchObject([
      201,
      {
        ...{ hostID: expect.stringMatching(UUID), hostToken: expect.any(String), mount: [], status: action },
        configProperties: { heartbeatSeconds: "3600" },
      },
    ]);
  });

  test("page, l. 31; note, l. 40: /detail is what the host said of itself", async () => {
    expect((await get(`/host/${host.id}/detail`)).json).toMatchObject({ hostID: host.id, ...INFO, status: "ready" });
  });

  test("page, l. 32; note, l. 42: /status is its last report", async () => {
    await post(`/host/${host.id}/updatestatus`, { ...STATUS, CPUUtilized: 50 }, host.token);
    expect((await get(`/host/${host.id}/status`)).json).toMatchObject({ ...STATUS, CPUUtilized: 50 });
  });

  test("note, l. 24: a host that registers again keeps its ID, and with its token that too", async () => {
    const body = { info: { ...INFO, hostID: host.id }, status: STATUS };
    expect((await post("/host/register", body, host.token)).json).toMatchObject({
      hostID: host.id,
      hostToken: host.token,
    });
  });

  test("note, l. 24: without its token it gets a new one (compatibility.md)", async () => {
    const other = await registerHost({});
    const { json } = await post("/host/register", { info: { hostID: other.id }, status: STATUS });
    expect([json.hostID, json.hostToken === other.token]).toEqual([other.id, false]);
    expect((await report(other)).status).toBe(401);
  });

  test("note, l. 11: a token may be sent as `api_key`, and is for its own host only", async () => {
    const other = await registerHost({});
    const reportBy = (id: string) => send("POST", `/host/${id}/updatestatus`, STATUS, "", { api_key: host.token });
    expect([(await reportBy(host.id)).status, (await reportBy(other.id)).status]).toEqual([200, 403]);
  });

  test("note, l. 28: a paused host is told so, until it is resumed", async () => {
    expect((await post(`/host/${host.id}/pause`)).json).toEqual({ success: true });
    expect((await report(host)).json.mode).toBe("pause");
    expect((await post(`/host/${host.id}/resume`)).json).toEqual({ success: true });
    expect((await report(host)).json.mode).toBe("continue");
  });

  test("note, l. 29, 52: hosts are listed, by 1000 at most, and say how they were launched", async () => {
    const { json } = await get("/hosts?limit=5000");
    expect(json.result.map(({ hostID }: { hostID: string }) => hostID)).toContain(host.id);
    expect((await get(`/host/${host.id}/launch`)).json).toMatchObject({ success: true, result: { hostID: host.id } });
  });

  test("note, l. 55, 60: a host is a node of Nomad's API", async () => {
    expect((await ask(agent.nomad, `GET /v1/node/${host.id}`)).json).toMatchObject({
      ...{ ID: host.id, NodeClass: INFO.serverTypeID, Status: "ready" },
      NodeResources: { Cpu: { CpuShares: 8 * 1024 }, Memory: { MemoryMB: Math.floor(32e9 / 2 ** 20) } },
    });
  });

  test.each([
    ["page, l. 30", (id: string) => `/host${id}/terminate`],
    ["note, l. 27", (id: string) => `/host/${id}/terminate`],
  ])("%s: an order to terminate is told with the next report", async (_place, path) => {
    const doomed = await registerHost({});
    expect((await post(path(doomed.id), { reason: "hardware", detail: "disk" })).json).toEqual({ success: true });
    expect((await report(doomed)).json).toMatchObject({ mode: "terminate", reason: "hardware", detail: "disk" });
  });

  test("page, l. 33: no engine on a drained host gets new work", async () => {
    const running = await launched(host);
    const instance = await registerInstance(running, host);
    await post(`/engine/${running.engineID}/work`, { workItem: [{}] });
    expect((await post(`/host/${host.id}/drain`, { reason: "user" })).json).toEqual({ success: true });
    expect((await report(host, [running.container])).json.mode).toBe("drain");
    const { json } = await post(`/engine_instance/${instance.id}/getwork`, {}, instance.token);
    expect(json.result).toMatchObject({ action: expect.not.stringMatching("process"), workItem: [] });
    await post(`/host/${host.id}/resume`);
    await send("DELETE", `/engine/${running.engineID}`);
  });
});

describe("engines", () => {
  let host: Host;
  let running: Awaited<ReturnType<typeof launched>>;
  let instance: Awaited<ReturnType<typeof registerInstance>>;
  beforeAll(async () => {
    host = await registerHost();
    for (const { hostID } of (await get("/hosts")).json.result)
      if (hostID !== host.id) await post(`/host/${hostID}/pause`);
    running = await launched(host);
    instance = await registerInstance(running, host);
  });

  test("page, l. 29; note, l. 45: a report is answered with the containers to launch", () => {
    expect(running.launch).toMatchObject({
      ...{ launchId: expect.stringMatching(UUID), engineId: running.engineID, buildId: running.buildID },
      ...{ dockerImage: "engine:1", containerType: "engine", containerConfig: {}, softMinMemory: expect.any(Number) },
      env: expect.arrayContaining([{ key: "MODE", value: "fast" }]),
    });
  });

  test("page, l. 29: and with those to terminate", async () => {
    const stray = { dockerContainerId: "stray", launchID: "", engineID: running.engineID };
    const { json } = await report(host, [running.container, stray]);
    expect(json).toMatchObject({ launchContainer: [], terminateContainer: [{ dockerContainerId: "stray" }] });
  });

  test("page, l. 7; note, l. 30: an instance gets a token when it registers, and sends it as a bearer token", async () => {
    const { answer, id, token } = instance;
    expect(answer).toMatchObject({ action: "launch", runtimeExpirationSeconds: expect.any(Number) });
    const checkIn = (shown: string) => post(`/engine_instance/${id}/updatestatus`, { mode: "idle" }, shown);
    expect([(await checkIn("")).status, (await checkIn(token)).status]).toEqual([401, 201]);
  });

  test.each(["/engine/register", "/engine/instance/register", "/host/ID/engine/register", "the same ID"])(
    "page, l. 19: an instance that is registered is 409, and the one that runs keeps its token: %s",
    async (path) => {
      const again = path.startsWith("/") ? {} : { engineInstanceID: instance.id };
      const url = path.startsWith("/") ? path.replace("ID", host.id) : "/engine/instance/register";
      const { status, json } = await post(url, { ...instance.info, ...again });
      expect([status, json]).toMatchObject([409, { ErrorId: "instanceRegistered", ErrorDetail: instance.id }]);
      const checkIn = await post(`/engine_instance/${instance.id}/updatestatus`, { mode: "idle" }, instance.token);
      expect([checkIn.status, checkIn.text]).toEqual([201, ""]);
    },
  );

  test.each(["/engine_instance", "/engine", "/engine/instance"])(
    "page, l. 24; note, l. 31-37: the life of an instance, below %s/{id}",
    async (base) => {
      const { id, token } = instance;
      const own = (path: string, body = {}) => post(`${base}/${id}/${path}`, body, token);
      const [item] = (await post(`/engine/${running.engineID}/work`, { workItem: [{ taskPayload: { a: 1 } }] })).json
        .result;
      const { result } = (await own("getwork", { requestWorkForEngineIds: [running.engineID] })).json;
      expect(result).toMatchObject({ action: "process", workItem: [{ internalTaskID: item, taskPayload: { a: 1 } }] });
      expect((await get(`${base}/${id}/workdetail`)).json.result.workItem).toHaveLength(1);
      expect((await own("updatestatus", { mode: "processing", secondsToTTL: 60 })).status).toBe(201);
      expect((await get(`${base}/${id}/status`)).json).toMatchObject({ mode: "processing", secondsToTTL: 60 });
      expect((await get(`${base}/${id}/detail`)).json).toMatchObject({ engineInstanceID: id, status: "active" });
      expect((await get(`${base}/${id}/logs`)).headers.get("content-type")).toBe("application/zip");
      const done = { taskStatuses: [{ internalTaskID: item, taskStatus: "complete" }] };
      expect((await own("getwork", done)).json.result).toMatchObject({ action: "wait", workItem: [] });
    },
  );

  test("note, l. 56-61: an engine is a job, a build its version, a launch an allocation of Nomad's API", async () => {
    const nomad = async (path: string) => (await ask(agent.nomad, `GET /v1${path as "/"}`)).json;
    expect(await nomad(`/job/${running.engineID}`)).toMatchObject({ ID: running.engineID, Status: "running" });
    const allocation = await nomad(`/allocation/${running.launch.launchId}`);
    expect(allocation).toMatchObject({ JobID: running.engineID, NodeID: host.id, ClientStatus: "running" });
  });

  test("note, l. 35: builds and engines are listed, changed, paused, resumed, replaced and deleted", async () => {
    const { engineID } = (await post("/engine/create", { engineName: "other", instances: 0 })).json;
    const create = async (dockerImage: string) =>
      (await post(`/engine/${engineID}/build/create`, { dockerImage })).json.buildID as string;
    const [first, second] = [await create("a:1"), await create("a:2")];
    const states = async () =>
      (await get(`/engine/${engineID}/builds`)).json.result.map((build: { buildState: string }) => build.buildState);
    await post(`/build/${second}/pause`);
    expect(await states()).toEqual(["active", "paused"]);
    await post(`/build/${second}/resume`);
    await post(`/build/${first}/replace`, { replacementBuildID: second });
    expect(await states()).toEqual(["replaced", "active"]);
    await post(`/build/${second}/update`, { dockerImage: "a:3" });
    expect((await get(`/build/${second}/detail`)).json.dockerImage).toBe("a:3");
    expect((await post(`/build/${first}/delete`)).json).toEqual({ success: true });
    const replaced = await post(`/engine/${engineID}/replace`, { replacementEngineID: running.engineID });
    expect(replaced.json).toMatchObject({ engineState: "replace", replacementEngineID: running.engineID });
    expect((await get("/engines")).json.result).toHaveLength((await get("/engines")).json.total);
    expect((await post(`/engine/${engineID}/delete`)).json).toEqual({ success: true });
  });

  test("note, l. 33: an instance ends with 204", async () => {
    const { status, text } = await post(`/engine_instance/${instance.id}/terminate`, {}, instance.token);
    expect([status, text]).toEqual([204, ""]);
  });
});

describe("conventions", () => {
  test("note, l. 9: all paths are there bare and below /edge/v1", async () => {
    for (const base of ["", "/edge/v1"]) expect((await get(`${base}/hosts`)).json.success).toBe(true);
  });

  test("note, l. 15: X-Correlation-Id is given back, or made; every answer has X-Aiware-Version", async () => {
    const given = (await get("/hosts", { "X-Correlation-Id": "mine" })).headers;
    const made = (await get("/nowhere")).headers;
    expect([given.get("x-correlation-id"), made.get("x-correlation-id")]).toEqual([
      "mine",
      expect.stringMatching(UUID),
    ]);
    for (const headers of [given, made]) expect(headers.get("x-aiware-version")).toMatch(/^\d/);
  });
});

describe("timing", () => {
  const { controllerApi } = resolveConfiguration({ controller_api: { enabled: true } }, { dev: true, dataDir: "/d" });

  test.each([
    ["l. 9", "the port is 9000", controllerApi?.port, 9000],
    ["l. 50", "a host reports every 5 s", controllerApi?.settings.heartbeatMs, 5000],
    ["l. 50", "an instance checks in every 60 s", controllerApi?.settings.checkInMs, 60_000],
    ["l. 50", "a host that misses three reports has failed", controllerApi?.settings.missedHeartbeats, 3],
    ["l. 51", "one that is silent for 180 s is terminated", controllerApi?.settings.silenceMs, 180_000],
    ["l. 51", "an instance runs for an hour at most", controllerApi?.settings.instanceRuntimeMs, 3_600_000],
    ["l. 51", "and 15 minutes of grace", controllerApi?.settings.instanceGraceMs, 900_000],
    ["l. 52", "a host lives for 12 hours", controllerApi?.settings.hostLifetimeMs, 43_200_000],
    ["l. 52", "and is drained an hour before its end", controllerApi?.settings.drainBeforeMs, 3_600_000],
  ])("note, %s: %s, unless the configuration says otherwise", (_line, _statement, value, expected) => {
    expect(value).toBe(expected);
  });

  describe("of hosts that fall silent", () => {
    let usual: Agent;
    let silent: Host;
    const status = async () => (await ask(usual.nomad, `GET /v1/node/${silent.id}`)).json?.Status;
    const say = () =>
      ask(usual.controller, `POST /host/${silent.id}/updatestatus`, {
        ...{ body: STATUS, headers: { "Content-Type": "application/json", Authorization: `Bearer ${silent.token}` } },
      });

    beforeAll(async () => {
      usual = await startAgent();
      const headers = { "Content-Type": "application/json" };
      const { json } = await ask(usual.controller, "POST /host/register", {
        headers,
        body: { info: {}, status: STATUS },
      });
      silent = { id: json.hostID, token: json.hostToken };
    });
    afterAll(() => usual.cluster.stop());

    test("note, l. 50: one that has missed three reports has failed; when it returns it goes on (compatibility.md)", async () => {
      await usual.cluster.clock.advance("20s");
      await until(async () => (await status()) === "down", "the host to have failed");
      expect((await say()).json).toMatchObject({ mode: "continue", reason: "late" });
      expect(await status()).toBe("ready");
    });

    test("note, l. 51: one that is silent for 180 s is gone, and has to register again", async () => {
      await usual.cluster.clock.advance("200s");
      await until(async () => (await say()).status === 401, "the host to be gone");
    });
  });
});

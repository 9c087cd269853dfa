import { beforeEach, describe, expect, test } from "@jest/globals";
import type { DynamicHostVolume, Node } from "@steppe/structs";

import type { ApiRequest } from "@steppe/pipeline";
import { textResponse } from "../../../../pipeline/src/messages/response.js";
import { jobInput, TestServer, uuid } from "../fixture.js";

const [NODE, OTHER, ALLOC] = [uuid("a"), uuid("b"), uuid("c")];
let server: TestServer;
let orders: string[];
let answer: { status: number; body: string };

beforeEach(async () => {
  orders = [];
  answer = { status: 200, body: JSON.stringify({ HostPath: "/volumes/x", CapacityBytes: 1024 }) };
  const serve = (node: Node, request: ApiRequest) => {
    orders.push(`${request.path} ${node.ID}`);
    return Promise.resolve(textResponse(answer.status, answer.body));
  };
  server = new TestServer(undefined, { context: { nodeAgents: { serve } } });
  for (const id of [NODE, OTHER]) await server.addNode(id);
  withPlugin(OTHER);
});

/** As the node's next registration says it. */
function withPlugin(id: string): void {
  const node = server.state.get("nodes", id)!;
  const Attributes = { ...node.Attributes, "plugins.host_volume.mkdir.version": "0.0.1" };
  server.apply("nodeRegister", { node: { ...node, Attributes }, nowMs: 1, evaluations: [] });
}

const put = (verb: string, Volume: object) => server.ask("PUT", `/v1/volume/host/${verb}`, { Volume });

async function create(fields: object = {}): Promise<DynamicHostVolume> {
  const made = await put("create", { Name: "data", ...fields });
  expect([made.status, made.text]).toEqual([200, expect.anything()]);
  return (made.json as { Volume: DynamicHostVolume }).Volume;
}

describe("the volume of a node that was removed", () => {
  const purgeNode = () => server.apply("nodeDelete", { nodeIDs: [OTHER], evaluations: [] });

  /** The volume's state when it is read, and when it is listed. */
  async function statesOf({ ID }: DynamicHostVolume): Promise<string[]> {
    const read = await server.get(`/v1/volume/host/${ID}`);
    const listed = await server.get("/v1/volumes?type=host");
    return [read.json.State, listed.json[0].State];
  }

  test("is unavailable until the node registers again", async () => {
    const volume = await create();
    expect(await statesOf(volume)).toEqual(["ready", "ready"]);
    purgeNode();
    expect(await statesOf(volume)).toEqual(["unavailable", "unavailable"]);
    await server.addNode(OTHER);
    expect(await statesOf(volume)).toEqual(["ready", "ready"]);
  });

  test("is found by a filter on that state", async () => {
    const { ID } = await create();
    purgeNode();
    const filter = encodeURIComponent('State == "unavailable"');
    expect((await server.get(`/v1/volumes?type=host&filter=${filter}`)).json).toMatchObject([{ ID }]);
  });

  test.each(["/v1/volumes?type=host", "/v1/volume/host/ID?pretty"])("ends a blocking read of %s", async (path) => {
    const { ID } = await create();
    const blocked = server.get(`${path.replace("ID", ID)}&index=${server.state.index}`);
    purgeNode();
    expect((await blocked).text).toContain("unavailable");
  });

  test("reaches a client that asks only for changes", async () => {
    await create();
    const { index } = server.state;
    purgeNode();
    expect((await server.get(`/v1/volumes?type=host&changes&index=${index}`)).text).toContain("unavailable");
  });

  test("keeps its stored state for a restore, and can be deleted", async () => {
    const { ID } = await create();
    purgeNode();
    expect(server.state.get("hostVolumes", ID).State).toBe("ready");
    expect((await server.ask("DELETE", `/v1/volume/host/${ID}`)).status).toBe(200);
    expect((await server.get("/v1/volumes?type=host")).json).toEqual([]);
  });
});

describe("host volumes", () => {
  test("are made on a node that has the plugin, and can be read and listed", async () => {
    const volume = await create({ Parameters: { mode: "0755" } });
    expect(volume).toMatchObject({ NodeID: OTHER, State: "ready", HostPath: "/volumes/x", CapacityBytes: 1024 });
    expect(orders).toEqual([`/v1/client/host-volume-create ${OTHER}`]);
    expect((await server.get(`/v1/volume/host/${volume.ID}`)).json).toMatchObject({ Name: "data", Allocations: [] });
    const names = async (query: string): Promise<string[]> =>
      ((await server.get(`/v1/volumes?type=host${query}`)).json as { Name: string }[]).map(({ Name }) => Name);
    expect(await names("")).toEqual(["data"]);
    expect([await names(`&node_id=${NODE}`), await names("&namespace=other"), await names("&namespace=*")]).toEqual([
      ...[[], [], ["data"]],
    ]);
  });

  test("are found by the beginning of their ID, in their namespace", async () => {
    const { ID } = await create();
    const found = async (Namespace: string) =>
      (await server.ask("PUT", "/v1/search", { Prefix: ID.slice(0, 4), Context: "host_volumes", Namespace })).json;
    expect(await found("default")).toMatchObject({ Matches: { host_volumes: [ID] } });
    expect(await found("other")).toMatchObject({ Matches: { host_volumes: null } });
  });

  test("that only their node knows cause a warning, or a refusal for a caller who asks for one", async () => {
    const node = { ...server.state.get("nodes", NODE)!, HostVolumes: { data: { ID: uuid("d"), Path: "/volumes/d" } } };
    server.apply("nodeRegister", { node, nowMs: 1, evaluations: [] });
    const wayOut = expect.stringContaining('host_path = "/volumes/d"');
    const body = { Volume: { Name: "data" }, RefuseIfUnlisted: true };
    expect(await server.ask("PUT", "/v1/volume/host/create", body)).toMatchObject({ status: 412, text: wayOut });
    expect([orders, (await server.get("/v1/volumes?type=host")).json]).toEqual([[], []]);
    expect(await put("create", { Name: "data" })).toMatchObject({ status: 200, json: { Warnings: wayOut } });
  });

  test("are filtered, paged and read in reverse as other lists are", async () => {
    for (const Name of ["a", "b", "c"]) await create({ Name });
    const list = async (query: string) => server.get(`/v1/volumes?type=host${query}`);
    const names = async (query: string): Promise<string[]> =>
      ((await list(query)).json as { Name: string }[]).map(({ Name }) => Name);
    const all = await names("");
    expect([...all].sort()).toEqual(["a", "b", "c"]);
    expect(await names("&reverse=true")).toEqual([...all].reverse());
    expect(await names(`&filter=${encodeURIComponent('Name == "b"')}`)).toEqual(["b"]);
    const page = await list("&per_page=2");
    expect(await names(`&per_page=2&next_token=${page.headers["X-Nomad-Nexttoken"]}`)).toEqual(all.slice(2));
    expect((await list("&filter=Nope")).status).toBe(400);
    expect((await server.get("/v1/volumes")).json).toEqual([]);
  });

  test("what the node refuses is not there afterwards, and the node's reason is said", async () => {
    answer = { status: 400, body: "no space" };
    const refused = await put("create", { Name: "data" });
    expect([refused.status, refused.text]).toEqual([400, expect.stringContaining("no space")]);
    expect((await server.get("/v1/volumes?type=host")).json).toEqual([]);
  });

  test("no node that fits: 409, and nothing is asked of any", async () => {
    for (const fields of [{ NodeID: NODE }, { NodePool: "gpu" }, { PluginID: "zfs" }])
      expect((await put("create", { Name: "data", ...fields })).status).toBe(409);
    const constraint = { LTarget: "${node.unique.id}", RTarget: NODE, Operand: "=" };
    expect((await put("create", { Name: "data", Constraints: [constraint] })).status).toBe(409);
    expect(orders).toEqual([]);
  });

  test("a directory is registered on any node by its path", async () => {
    expect((await put("register", { Name: "own", HostPath: "/srv" })).status).toBe(400);
    const answered = await put("register", { Name: "own", HostPath: "/srv", NodeID: NODE });
    expect(answered.status).toBe(200);
    expect(orders).toEqual([`/v1/client/host-volume-register ${NODE}`]);
    // The same name once more on that node.
    expect((await put("register", { Name: "own", HostPath: "/srv", NodeID: NODE })).status).toBe(409);
  });

  test("one that an allocation uses stays; then it goes, from the node first", async () => {
    const volume = await create();
    const group = {
      ...{ Name: "g", Count: 1, Tasks: [{ Name: "t", Driver: "mock_driver" }] },
      Volumes: { data: { Name: "data", Type: "host", Source: "data" } },
    };
    const body = { Job: jobInput("user", { Type: "service", TaskGroups: [group] as never }) };
    expect((await server.ask("PUT", "/v1/jobs", body)).status).toBe(200);
    server.place(server.state.get("jobs", "default\0user")!, ALLOC, OTHER);
    const path = `/v1/volume/host/${volume.ID}`;
    const refused = await server.ask("DELETE", path);
    expect([refused.status, refused.text]).toEqual([409, expect.stringContaining(ALLOC)]);
    expect((await server.get(path)).json).toMatchObject({ Allocations: [{ ID: ALLOC }] });
    server.apply("allocClientUpdate", {
      allocs: [{ ID: ALLOC, ClientStatus: "complete" }],
      evaluations: [],
      nowNs: 1,
    } as never);
    answer = { status: 500, body: "gone" };
    expect((await server.ask("DELETE", path)).status).toBe(400);
    expect((await server.ask("DELETE", `${path}?force=true`)).status).toBe(200);
    expect((await server.get(path)).status).toBe(404);
  });

  test("of another namespace are nobody else's", async () => {
    const secured = new TestServer(undefined, { acl: true });
    const root = {
      "x-nomad-token": ((await secured.ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string }).SecretID,
    };
    secured.apply("hostVolumeUpsert", {
      volume: { ...EMPTY, ID: uuid("d"), Name: "data", Namespace: "default", NodeID: NODE },
    });
    const rules = 'namespace "other" { policy = "write" }';
    await secured.ask("PUT", "/v1/acl/policy/other", { Name: "other", Rules: rules }, root);
    const made = await secured.ask("PUT", "/v1/acl/token", { Type: "client", Policies: ["other"] }, root);
    const headers = { "x-nomad-token": (made.json as { SecretID: string }).SecretID };
    const path = `/v1/volume/host/${uuid("d")}?namespace=other`;
    expect((await secured.get(path, headers)).status).toBe(403);
    expect((await secured.ask("DELETE", path, undefined, headers)).status).toBe(403);
    expect((await secured.get("/v1/volumes?type=host&namespace=*", headers)).json).toEqual([]);
    const body = { Volume: { Name: "x", Namespace: "default" } };
    expect((await secured.ask("PUT", "/v1/volume/host/create?namespace=other", body, headers)).status).toBe(403);
  });
});

const EMPTY: DynamicHostVolume = {
  ...{ Namespace: "default", ID: "", Name: "", PluginID: "mkdir", NodePool: "default", NodeID: "", Constraints: null },
  ...{ RequestedCapacityMinBytes: 0, RequestedCapacityMaxBytes: 0, RequestedCapabilities: null, CapacityBytes: 0 },
  ...{ Parameters: null, HostPath: "", State: "ready", CreateIndex: 0, CreateTime: 0, ModifyIndex: 0, ModifyTime: 0 },
};

test("a request cannot claim that its volume has replaced another, and an update keeps the method of backups", async () => {
  const { ID, ...created } = await create({ FormerIDs: [uuid("d")], FormerNodeIDs: [NODE], BackupMethod: "off" });
  expect(Object.keys(created).filter((name) => /^(Former|Backup)/.test(name))).toEqual([]);
  server.apply("backupUpdate", {
    sets: [],
    volumes: [{ ...server.state.get("hostVolumes", ID)!, BackupMethod: "live" }],
  });
  expect(await create({ ID })).toMatchObject({ BackupMethod: "live" });
});

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { until } from "../../../../../test/support/until.js";
import { capabilities, StorageCluster, WRITER } from "./fixture.js";

let cluster: StorageCluster;
let tokens: Record<string, Record<string, string>>;

const refusal = (status: number, text: string) => ({ status, text: expect.stringContaining(text) });
const SHARED = { status: 200, json: { Warnings: expect.stringContaining("shares its data with a volume of another") } };
const APART = { status: 200, json: { Warnings: "" } };

async function start(acl: boolean) {
  cluster = new StorageCluster({ acl });
  const { server } = cluster;
  const headersOf = ({ json }: { json: unknown }) => ({ "x-nomad-token": (json as { SecretID: string }).SecretID });
  const root = acl ? headersOf(await server.ask("PUT", "/v1/acl/bootstrap")) : {};
  tokens = { root };
  await cluster.addNode("a");
  for (const Name of ["staging", "production"]) {
    await server.ask("PUT", `/v1/namespace/${Name}`, { Name }, root);
    if (!acl) continue;
    const Rules = `namespace "${Name}" { policy = "write" }\nplugin { policy = "read" }`;
    await server.ask("PUT", `/v1/acl/policy/${Name}`, { Name, Rules }, root);
    tokens[Name] = headersOf(await server.ask("PUT", "/v1/acl/token", { Type: "client", Policies: [Name] }, root));
  }
}

function put(verb: "create" | "register", namespace: string, fields: object = {}, caller = namespace) {
  const volume = { ID: "data", PluginID: "disks", RequestedCapabilities: capabilities(WRITER), ...fields };
  const path = `/v1/volume/csi/${volume.ID}${verb === "create" ? "/create" : ""}?namespace=${namespace}`;
  return cluster.server.ask("PUT", path, { Volumes: [volume] }, tokens[caller]);
}

afterEach(() => cluster.loops.stop());

describe("with ACLs, beside the volume of another namespace", () => {
  beforeEach(async () => {
    await start(true);
    expect(await put("create", "production")).toMatchObject(APART);
    cluster.controller.take();
  });

  test.each(["staging", "root"])("the token of %s cannot create its name, and gets one that works", async (caller) => {
    expect(await put("create", "staging", {}, caller)).toMatchObject(refusal(409, '"staging-data"'));
    expect(cluster.controller.take()).toEqual([]);
    expect(await put("create", "staging", { Name: "staging-data" }, caller)).toMatchObject(APART);
  });

  test("a name is refused for which the plugin returns a registered volume, and that volume is kept", async () => {
    await put("register", "production", { ID: "old", ExternalID: "ext-legacy" });
    expect(await put("create", "staging", { Name: "legacy" })).toMatchObject(refusal(409, "another namespace"));
    expect(cluster.controller.take()).toEqual(["ValidateVolumeCapabilities ext-legacy", "CreateVolume"]);
  });

  test.each(["create", "register"] as const)("one of two teams that %s one volume at once gets it", async (verb) => {
    let release = () => {};
    cluster.hold = new Promise((resolve) => (release = resolve));
    const fields = { ID: "new", ...(verb === "register" && { ExternalID: "ext-new" }) };
    const both = Promise.all([put(verb, "staging", fields), put(verb, "production", fields)]);
    await until(() => cluster.controller.calls.length === 2, "both calls");
    release();
    expect((await both).map(({ status }) => status).sort()).toEqual([200, verb === "create" ? 409 : 403]);
  });

  test("a team can neither register nor clone it, but its owner can clone it", async () => {
    const clone = { ID: "copy", CloneID: "ext-data" };
    expect(await put("register", "staging", { ExternalID: "ext-data" })).toMatchObject(refusal(403, "in both"));
    expect(await put("create", "staging", clone)).toMatchObject(refusal(403, "in both"));
    expect(cluster.controller.take()).toEqual([]);
    expect(await put("create", "production", clone)).toMatchObject(APART);
  });

  test("an operator can share it, and both teams can then update their volume", async () => {
    expect(await put("register", "staging", { ExternalID: "ext-data" }, "root")).toMatchObject(SHARED);
    expect(await put("register", "staging", { ExternalID: "ext-data" })).toMatchObject({ status: 200 });
    expect(await put("create", "production")).toMatchObject({ status: 200 });
  });

  test.each(["external", "snapshot"])("only its owner sees it in /v1/volumes/%s", async (list) => {
    const get = (team: string) =>
      cluster.server.get(`/v1/volumes/${list}?plugin_id=disks&namespace=${team}`, tokens[team]);
    expect(await get("production")).toMatchObject({ status: 200, text: expect.stringContaining("ext-data") });
    expect(await get("staging")).toMatchObject({ status: 200, text: expect.not.stringContaining("ext-data") });
  });

  describe("a snapshot", () => {
    const ask = (team: string, method: string, path: string, body?: object) =>
      cluster.server.ask(method, `/v1/${path}&namespace=${team === "root" ? "staging" : team}`, body, tokens[team]);
    const SNAPSHOTS = "volumes/snapshot?plugin_id=disks";
    const take = (team: string) => ask(team, "PUT", SNAPSHOTS, { Snapshots: [{ SourceVolumeID: "data", Name: "1" }] });
    const removeSource = async (path: string) =>
      expect(await ask("production", "DELETE", `volume/csi/data${path}`)).toMatchObject({ status: 200 });
    /** Whether the team sees the snapshot, and the statuses of restoring and of deleting it. */
    const access = async (team: string) => [
      (await ask(team, "GET", SNAPSHOTS)).text.includes("snap-1"),
      (await put("create", team === "root" ? "staging" : team, { ID: "copy", SnapshotID: "snap-1" }, team)).status,
      (await ask(team, "DELETE", `${SNAPSHOTS}&snapshot_id=snap-1`)).status,
    ];
    const DENIED = [false, 403, 403];
    const ALLOWED = [true, 200, 200];

    test("stays with the namespace that took it, when another one gets its source", async () => {
      await take("production");
      await removeSource("?force=true");
      expect(await put("create", "staging")).toMatchObject(APART);
      expect(await take("staging")).toMatchObject(refusal(409, "another name"));
      expect(await access("staging")).toEqual(DENIED);
      expect(cluster.controller.take()).not.toContain("DeleteSnapshot");
      expect(await access("production")).toEqual(ALLOWED);
      expect(cluster.server.state.count("csiSnapshots")).toBe(0);
    });

    test.each([
      ["exists", ""],
      ["is deleted", "/delete?"],
      ["is deregistered", "?"],
    ])("without a record belongs to the namespace of its source, which %s", async (_, removal) => {
      if (removal) await removeSource(removal);
      expect([await access("staging"), await access("production")]).toEqual([DENIED, ALLOWED]);
    });

    test("of an unknown owner needs a management token", async () => {
      cluster.controller.failures.set("ListSnapshots", "INTERNAL");
      await removeSource("/delete?");
      cluster.controller.failures.clear();
      expect([await access("production"), await access("root")]).toEqual([DENIED, ALLOWED]);
    });

    test("is not taken over by its name", async () => {
      await put("create", "staging", { Name: "staging-data" });
      expect(await take("staging")).toMatchObject(refusal(409, "another name"));
      expect(await access("staging")).toEqual(DENIED);
    });
  });
});

test("without ACLs, the second namespace that creates a name gets a warning", async () => {
  await start(false);
  expect(await put("create", "production")).toMatchObject(APART);
  expect(await put("create", "staging")).toMatchObject(SHARED);
});

test("a job joins the plugin of another namespace only with the capability there", async () => {
  await start(true);
  const Rules = 'namespace "staging" { capabilities = ["submit-job", "csi-register-plugin"] }';
  await cluster.server.ask("PUT", "/v1/acl/policy/staging", { Name: "staging", Rules }, tokens.root);
  const run = (Namespace: string, ID: string, caller: string) => {
    const Tasks = [{ Name: "t", Driver: "mock_driver", CSIPluginConfig: { ID, Type: "monolith", MountDir: "/csi" } }];
    const Job = { ID: "plugin", Namespace, TaskGroups: [{ Name: "g", Tasks }] };
    return cluster.server.ask("PUT", "/v1/jobs", { Job }, tokens[caller]);
  };
  await run("production", "ceph", "root");
  expect(await run("staging", "ceph", "staging")).toMatchObject(refusal(403, "belongs to another namespace"));
  expect(await run("staging", "own", "staging")).toMatchObject({ status: 200 });
  for (const caller of ["root", "staging"])
    expect(await run("staging", "ceph", caller)).toMatchObject({
      json: { Warnings: expect.stringContaining("also runs") },
    });
});

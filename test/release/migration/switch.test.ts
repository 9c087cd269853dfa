// `steppe migrate switch` and `mirror` with a real Nomad and Consul. test/soak/migration has the long runs.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Flags } from "../../../packages/cli/src/flags.js";
import { oldNomad } from "../../../packages/cli/src/handlers/migration/connections.js";
import { publishInNomad } from "../../../packages/migrate/src/mirror-nomad.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import type { Target } from "../../support/peers/target.js";
import { serviceJob, startCalls } from "../../support/peers/migration/calls.js";
import * as move from "../../support/peers/migration/clusters.js";
import { deployed, migrate, startMirror, write } from "../../support/peers/migration/clusters.js";

let nomad: Target, consul: Target, here: Target;
const listed = async (target: Target) => (await target.json("GET /v1/service/web")).map(({ JobID }) => JobID);

function oldApi() {
  const flags = new Flags();
  flags.add("from", nomad.address);
  flags.add("token", nomad.token);
  return oldNomad(flags);
}

unlessMissing(missingPrograms("nomad", "consul", "perl")).describe("a switch between Nomad and Steppe", () => {
  beforeAll(async () => {
    here = await move.startNewCluster();
    const [{ Name }] = await here.json("GET /v1/nodes");
    [nomad, consul] = [await move.startNomad({ name: Name }), await move.startConsul()];
  });
  afterAll(() => Promise.all([nomad?.stop(), consul?.stop(), here?.stop()]));

  test("a service moves and returns, while callers on both sides find it", async () => {
    await write(nomad, "PUT /v1/jobs", { Job: serviceJob("web") });
    await deployed(nomad, "web");
    expect(await migrate({ here, nomad })).toMatchObject({ code: 0 });
    await using _mirror = await startMirror({ here, nomad });
    await until(async () => (await listed(here)).length === 2, "Nomad's instances here");
    await using calls = startCalls({ nomad, here }, ["web"]);

    expect(await migrate({ here, nomad }, "switch", "web")).toEqual({
      code: 0,
      text: expect.stringContaining("runs in Steppe"),
    });
    expect([await listed(nomad), await listed(here)]).toEqual([
      ["steppe-mirror", "steppe-mirror"],
      ["web", "web"],
    ]);
    expect(await migrate({ here, nomad }, "switch", "-back", "web")).toEqual({
      code: 0,
      text: expect.stringContaining("runs in Nomad"),
    });
    expect([await listed(nomad), await listed(here)]).toEqual([
      ["web", "web"],
      ["", ""],
    ]);

    expect(await calls.stop()).toEqual({ calls: expect.any(Number), failures: [] });
    expect((await migrate({ here, nomad }, "status")).text).toMatch(/^default +web +Nomad +running +held$/m);
  });

  test("after Ctrl-C while it drains, the way back lists the instances again", async () => {
    const command = move.startMigrate({ here, nomad }, "switch", "-drain", "1h", "web");
    await until(async () => command.text().includes("it is healthy") && !(await listed(nomad)).includes("web"));
    expect(await command.stop("SIGINT")).toEqual({
      code: 130,
      text: expect.stringContaining("it runs in Nomad and runs in Steppe, and its switch is unfinished (draining)"),
    });
    expect(await migrate({ here, nomad }, "switch", "-back", "-drain", "1ms", "web")).toEqual({
      code: 0,
      text: expect.stringContaining("runs in Nomad"),
    });
    expect((await listed(nomad)).filter((job) => job === "web")).toHaveLength(2);
  });

  test("a namespace that allows none of the stand-in's drivers does not keep the others from being mirrored", async () => {
    await write(nomad, "PUT /v1/namespace", { Name: "a-team", Capabilities: { EnabledTaskDrivers: ["docker"] } });
    const instances = ["a-team", "default"].map((Namespace) => ({
      Namespace,
      ServiceName: "api",
      Address: "10.0.0.1",
      Port: 1,
    }));
    await expect(publishInNomad(oldApi(), instances)).rejects.toThrow(/^namespace a-team: .* other namespaces: 1$/);
    await until(async () => (await nomad.json("GET /v1/service/api")).length === 1);
    await publishInNomad(oldApi(), []);
  });

  test("a change of the mirrored instances keeps the stand-in's allocation, so that the others stay listed", async () => {
    const instance = (Port: number) => ({
      Namespace: "default",
      ServiceName: "many",
      Address: "10.0.0.1",
      Port,
      CreateIndex: Port,
    });
    const allocations = new Set<string>();
    for (const ports of [[1], [1, 2], [1, 2, 3], [1, 3]]) {
      await publishInNomad(oldApi(), ports.map(instance));
      await until(async () => {
        const instances = await nomad.json("GET /v1/service/many");
        if (allocations.size > 0) expect(instances.map(({ Port }) => Port)).toContain(1);
        for (const { AllocID } of instances) allocations.add(AllocID);
        return (
          instances
            .map(({ Port }) => Port)
            .sort()
            .join() === ports.join()
        );
      });
    }
    expect(allocations.size).toBe(1);
    await publishInNomad(oldApi(), []);
  });

  test("Consul's healthy instances are listed here, and no longer when they fail", async () => {
    const Check = { TTL: "1h", Status: "passing" };
    await write(consul, "PUT /v1/agent/service/register", { Name: "cache", Port: 6379, Check });
    const agent = { CheckID: "serfHealth", Name: "agent", Status: "passing" };
    const api = { Node: "n", Address: "10.0.0.1", Service: { Service: "api", Port: 80 }, Check: agent };
    await write(here, "PUT /consul/v1/catalog/register", api);
    await using _mirror = await startMirror({ here, nomad, consul });
    const cache = async () =>
      (await here.json("GET /consul/v1/health/service/cache")).map(({ Service }) => Service.Port);
    await until(async () => (await cache()).join() === "6379", "Consul's instance here");
    await until(async () => (await consul.json("GET /v1/catalog/service/api"))[0]?.ServiceAddress === "10.0.0.1");
    // Fabio routes only to instances that have a passing check.
    expect(await consul.json("GET /v1/health/checks/api")).toMatchObject([{ Status: "passing" }]);
    expect(await here.json("GET /consul/v1/health/checks/cache")).toMatchObject([{ Status: "passing" }]);
    expect(await migrate({ here, nomad, consul }, "-dry-run")).toEqual({
      code: 2,
      text: expect.stringContaining("services of Consul's agents, cache: it has no instance here"),
    });
    await write(consul, "PUT /v1/agent/check/fail/service:cache");
    await until(async () => (await cache()).length === 0, "the failed instance to go");
  });

  test("the report names a service of two namespaces, and Nomad's provider stays out of the old Consul", async () => {
    await write(nomad, "PUT /v1/namespace", { Name: "staging" });
    for (const Namespace of ["default", "staging"])
      await write(nomad, "PUT /v1/jobs", { Job: { ...serviceJob("orders"), Namespace, Stop: true } });
    expect((await migrate({ here, nomad })).text).toMatch(/"orders"\s+is\s+also\s+used\s+in\s+staging/);

    await write(here, "PUT /v1/jobs", { Job: serviceJob("own") });
    await until(async () => (await here.json("GET /consul/v1/health/service/own?passing")).length === 2);
    await using _mirror = await startMirror({ here, nomad, consul });
    // The second marker is copied by a later round than the first.
    for (const Service of ["first", "second"]) {
      await write(here, "PUT /consul/v1/catalog/register", { Node: "n", Address: "10.0.0.1", Service: { Service } });
      await until(async () => (await consul.json(`GET /v1/catalog/service/${Service}`)).length === 1, "the marker");
    }
    expect(await consul.json("GET /v1/catalog/service/own")).toEqual([]);
    await write(here, "DELETE /v1/job/own?purge=true");
  });

  test("a volume is registered with its ID and directory on the node of the same name", async () => {
    const HostPath = mkdtempSync(join(tmpdir(), "volume-"));
    const [{ ID: NodeID }] = await nomad.json("GET /v1/nodes");
    const { Volume } = await nomad.json("PUT /v1/volume/host/register", { Volume: { Name: "data", NodeID, HostPath } });
    await until(async () => (await nomad.json(`GET /v1/volume/host/${Volume.ID}`)).State === "ready");
    expect(move.countsOf((await migrate({ here, nomad })).text, "volumes")).toEqual([1, 0, 0, 0, 0]);
    const copy = await here.json(`GET /v1/volume/host/${Volume.ID}`);
    expect(copy).toMatchObject({ Name: "data", HostPath, State: "ready" });
    await until(async () => (await here.json(`GET /v1/node/${copy.NodeID}`)).HostVolumes?.data, "the node's volume");
    await write(nomad, `DELETE /v1/volume/host/${Volume.ID}`);
    expect(move.countsOf((await migrate({ here, nomad })).text, "volumes")).toEqual([0, 0, 1, 0, 0]);
    rmSync(HostPath, { recursive: true });
  });
});

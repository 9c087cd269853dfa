// Tags: never-repeat
// Every job of cluster/jobs runs in two namespaces at once, on one node, with ACLs and a marked secret in each.
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { findEngine } from "../../../packages/drivers/test/docker/engine-socket.js";
import { missingForCsi, volumeRequest } from "../../support/csi/cluster.js";
import { Storage } from "../../support/csi/storage.js";
import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { missingForGuests } from "../../support/machines/guest.js";
import { addressOf, fetchText, missingBridge, startMeshCluster } from "../../support/peers/mesh/mesh-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { statusError, until } from "../../support/until.js";

const DIRECTORY = new URL("../../../cluster/jobs/", import.meta.url);
const SAMPLES = readdirSync(DIRECTORY).flatMap((file) => /^(.*)\.json$/.exec(file)?.[1] ?? []);
const TEAMS = ["production", "staging"];
const otherThan = (team: string) => TEAMS.find((one) => one !== team)!;
const markerOf = (team: string) => `MARKER-${team}`;

const OWNED = /belongs to namespace "production".*service_names/;
/** Why a sample is refused, for each team. All others must run. */
const REFUSALS: Record<string, Record<string, RegExp>> = {
  "beside-consul": { staging: OWNED },
  mesh: { staging: OWNED },
  "csi-mock": { production: /csi-register-plugin/, staging: /csi-register-plugin/ },
};

const engine = await findEngine();
const missing = missingBridge ?? missingForCsi ?? ("missing" in engine ? engine.missing : undefined);

unlessMissing(missing ?? (missingForEngines || missingForGuests)).describe("in two namespaces", () => {
  const [engines, storage] = [new Engines(), new Storage()];
  const disks = createServer((_request, response) => response.end(Buffer.alloc(2 ** 20)));
  const tokens: Record<string, string> = {};
  let mesh: Awaited<ReturnType<typeof startMeshCluster>>;

  async function request(token: string, line: string, body?: object) {
    const [method, path] = line.split(" ");
    const headers = { Authorization: `Bearer ${token}` };
    const url = `http://${mesh.cluster.agent("s").http}${path}`;
    const response = await fetch(url, { method, headers, body: JSON.stringify(body) });
    return { status: response.status, text: await response.text() };
  }

  /** A team's request in its own namespace. The operator's is `default`. */
  const requestAs = (team: string, line: string, body?: object) =>
    request(tokens[team], `${line}${line.includes("?") ? "&" : "?"}namespace=${team}`, body);

  async function send(team: string, line: string, body?: object) {
    const { status, text } = await requestAs(team, line, body);
    if (status !== 200) throw statusError(line, status, text);
    return text;
  }
  const read = async (team: string, path: string) => JSON.parse(await send(team, `GET ${path}`));
  const fileOf = ({ ID, Namespace }, path: string) =>
    until(() => send(Namespace, `GET /v1/client/fs/cat/${ID}?path=${path}`), path);

  /** One copy of the sample on node `a`, with what this machine has. Each task also writes its secret and its token. */
  function sample(name: string, edit = (text: string) => text) {
    const text = readFileSync(new URL(`${name}.json`, DIRECTORY), "utf8")
      .replaceAll("/var/lib/csi-mock", storage.directory)
      .replace(/https:[^"]*\.img/, `http://127.0.0.1:${(disks.address() as AddressInfo).port}/disk.img`);
    const { Job } = JSON.parse(edit(text));
    (Job.Constraints ??= []).push({ LTarget: "${node.unique.name}", Operand: "=", RTarget: "a" });
    const EmbeddedTmpl = '{{ with nomadVar "nomad/jobs" }}{{ .password }}{{ end }} {{ env "NOMAD_TOKEN" }}';
    for (const group of Job.TaskGroups) {
      Object.assign(group, { Count: 1 }, name === "mesh" && { Update: { MaxParallel: 0 } });
      for (const port of group.Networks?.[0].DynamicPorts ?? []) port.Count &&= 3;
      for (const task of group.Tasks) {
        Object.assign(task, { Identity: { Env: true, File: true }, KillTimeout: 1e9 });
        (task.Templates ??= []).push({ DestPath: "local/given", EmbeddedTmpl, ChangeMode: "noop" });
        if (task.Driver === "podman") Object.assign(task.Config, { image: engines.image, auth: [engines.credentials] });
      }
    }
    return Job;
  }

  /** The allocations of the job or of its child, once every task has started. */
  async function started(team: string, job) {
    const stubs = await until(async () => {
      const own = (await read(team, "/v1/allocations")).filter(({ JobID }) => JobID.split("/")[0] === job.ID);
      const states = own.flatMap(({ TaskStates }) => Object.values(TaskStates ?? { unreported: {} }));
      if (states.some(({ Failed }) => Failed)) throw new Error(JSON.stringify(states));
      return own.length === job.TaskGroups.length && states.every(({ StartedAt }) => StartedAt) && own;
    }, `${job.ID} of ${team}`);
    return await Promise.all(stubs.map(({ ID }) => read(team, `/v1/allocation/${ID}`)));
  }

  async function expectApart(alloc) {
    const [team, other] = [alloc.Namespace, otherThan(alloc.Namespace)];
    for (const task of Object.keys(alloc.TaskStates).filter((name) => !name.startsWith("connect-"))) {
      const [marker, identity] = (await fileOf(alloc, `${task}/local/given`)).split(" ");
      expect([marker, identity]).toEqual([markerOf(team), expect.stringMatching(/^eyJ/)]);
      const refused = [
        request(identity, `GET /v1/var/nomad/jobs?namespace=${other}`),
        request(identity, `GET /v1/service/web?namespace=${other}`),
        request(identity, "GET /consul/v1/agent/connect/ca/leaf/counter"),
        requestAs(other, `GET /v1/client/fs/cat/${alloc.ID}?path=${task}/local/given`),
        requestAs(other, `GET /v1/client/fs/logs/${alloc.ID}?task=${task}&type=stdout`),
      ];
      for (const { status } of await Promise.all(refused)) expect([403, 404]).toContain(status);
    }
    expect(JSON.stringify(alloc)).not.toContain("MARKER");
  }

  const stop = (team: string, id: string) => send(team, `DELETE /v1/job/${id}?no_shutdown_delay=true`);
  const frontOf = (allocs) =>
    addressOf(
      allocs.find(({ TaskGroup }) => TaskGroup === "front"),
      "http",
    );
  const nextVisit = (front: string) =>
    until(async () => Number(/^visit (\d+)/.exec(await fetchText(front))?.[1]), "a visit");

  async function addTeam(team: string) {
    const variables = (capabilities: string) => `variables {\npath "*" { capabilities = [${capabilities}] }\n}`;
    const Rules = `namespace "${team}" {\npolicy = "write"\n${variables('"read", "write"')}\n}\nplugin { policy = "read" }`;
    await send("default", "PUT /v1/namespace", { Name: team });
    await send("default", `PUT /v1/acl/policy/${team}`, { Name: team, Rules });
    await send("default", `PUT /v1/acl/policy/${team}-vault`, {
      Name: `${team}-vault`,
      Rules: `namespace "${team}" {\n${variables('"read"')}\n}`,
      JobACL: { Namespace: team, JobID: "vault-secret" },
    });
    tokens[team] = JSON.parse(
      await send("default", "PUT /v1/acl/token", { Type: "client", Policies: [team] }),
    ).SecretID;
    const Items = { password: markerOf(team), greeting: markerOf(team), colour: markerOf(team) };
    for (const path of ["nomad/jobs", "nomad/jobs/configured", "nomad/jobs/always-up", "secret/default/vault-secret"])
      await send(team, `PUT /v1/var/${path}`, { Items });
  }

  beforeAll(async () => {
    await Promise.all([engines.start(), storage.build(), once(disks.listen(0, "127.0.0.1"), "listening")]);
    mesh = await startMeshCluster({
      config: { plugin: { "nomad-driver-podman": { config: { socket_path: engines.endpoint("podman") } } } },
      client: { resource: { licence: { count: 2 } }, memory_total_mb: 16_000 },
    });
    await mesh.start();
    tokens.default = mesh.cluster.token;
    for (const team of TEAMS) await addTeam(team);
    await mesh.consul.json("PUT /v1/kv/app/color", "blue");
    await mesh.consul.json("PUT /v1/acl/policy", { Name: "colors", Rules: 'key "app/color" { policy = "read" }' });
    await mesh.consul.json("PUT /v1/acl/role", { Name: "nomad-tasks-production", Policies: [{ Name: "colors" }] });
    await send("default", "PUT /v1/jobs", { Job: sample("csi-mock") });
    await send("default", "PUT /v1/var/nomad/jobs", { Items: { password: "none" } });
  });

  afterAll(async () => {
    try {
      await mesh?.dispose();
    } finally {
      disks.close().closeAllConnections();
      storage.remove();
      await engines.stop();
    }
  });

  async function createDisks() {
    await until(async () => (await read("default", "/v1/plugin/csi/mock")).ControllersHealthy, "the plugin");
    const create = (team: string, Name: string) =>
      requestAs(
        team,
        "PUT /v1/volume/csi/diary/create",
        volumeRequest("diary", "mock", { Name, Secrets: { key: markerOf(team) } }),
      );
    expect(await create("production", "diary")).toMatchObject({ status: 200 });
    expect(await create("staging", "diary")).toMatchObject({ status: 409, text: expect.stringContaining("namespace") });
    expect(await create("staging", "staging-diary")).toMatchObject({ status: 200 });
  }

  const printsOwn = (path: string, expected: (team: string) => string) => async (allocs) => {
    for (const alloc of allocs) expect(await fileOf(alloc, path)).toBe(`${expected(alloc.Namespace)}\n`);
  };

  /** Further checks for the samples that use secrets, disks or names. Each gets the allocations of both teams. */
  const CHECKS = {
    "always-up": printsOwn("alloc/logs/app.stdout.0", markerOf),
    configured: printsOwn("alloc/data/seen", (team) => `${markerOf(team)} greeting=${markerOf(team)} peers=none`),
    "vault-secret": printsOwn("alloc/logs/app.stdout.0", (team) => String(markerOf(team).length)),

    async diary(allocs) {
      await printsOwn("alloc/logs/diary.stdout.0", () => "started on a")(allocs);
      for (const team of TEAMS) await stop(team, "diary");
      await until(() => storage.audit().left.length === 0, "the release of both disks");
    },

    async web(allocs) {
      for (const { ID, Namespace } of allocs) {
        const instances = await until(async () => {
          const found = await read(Namespace, "/v1/service/web");
          return found.length > 0 && found;
        });
        expect(instances).toMatchObject([{ AllocID: ID }]);
      }
      await until(async () => (await mesh.consul.json("GET /v1/health/service/web?passing")).length > 0);
      const inCatalog = await mesh.consul.json("GET /v1/catalog/service/web");
      expect(inCatalog).toMatchObject([{ ServiceID: expect.stringContaining(allocs[0].ID) }]);
    },

    async mesh(production) {
      // With the namespace in its names the same file runs, and each front end counts only its own visits.
      const Job = sample("mesh", (text) => text.replace("${NOMAD_UPSTREAM_ADDR_counter}", "127.0.0.1:9001"));
      const [counter, front] = Job.TaskGroups.map(({ Services }) => Services[0]);
      for (const service of [counter, front]) service.Name += "-${NOMAD_NAMESPACE}";
      front.Connect.SidecarService.Proxy.Upstreams[0].DestinationName = counter.Name;
      await send("staging", "PUT /v1/jobs", { Job });
      for (const suffix of ["", "-staging"]) await mesh.intend(`front${suffix}`, `counter${suffix}`, "allow");
      const fronts = [frontOf(production), frontOf(await started("staging", Job))];
      for (const count of [1, 2, 3]) for (const address of fronts) expect(await nextVisit(address)).toBe(count);

      // Once the operator has given the name to production, a new sidecar of staging gets no certificate for it.
      await send("default", "PUT /v1/namespace", { Name: "production", Capabilities: { ServiceNames: ["front-*"] } });
      await until(async () => (await mesh.consul.json("GET /v1/health/connect/front-staging")).length === 0);
      const allocations = () => send("staging", "GET /v1/job/mesh/allocations");
      await send("staging", "PUT /v1/job/mesh/scale", { Count: 0, Target: { Group: "front" } });
      await until(async () => (await allocations()).includes('"ClientStatus":"complete"'), "the front end's stop");
      await send("staging", "PUT /v1/job/mesh/scale", { Count: 1, Target: { Group: "front" } });
      await until(async () => (await allocations()).includes("belongs to the namespace production"), "the refusal");
      await stop("staging", "mesh");
    },
  };

  test.each(SAMPLES)("%s is refused with a reason, or stays apart", async (name) => {
    const Job = sample(name);
    if (name === "diary") await createDisks();
    const accepted = TEAMS.filter((team) => !REFUSALS[name]?.[team]);
    for (const team of TEAMS) {
      const { status, text } = await requestAs(team, "PUT /v1/jobs", { Job });
      expect([status === 200, text]).toEqual([
        accepted.includes(team),
        expect.stringMatching(REFUSALS[name]?.[team] ?? /EvalID/),
      ]);
      const Meta = Object.fromEntries((Job.ParameterizedJob?.MetaRequired ?? []).map((key) => [key, team]));
      if (Job.ParameterizedJob) await send(team, `PUT /v1/job/${name}/dispatch`, { Meta });
      if (Job.Periodic) await send(team, `PUT /v1/job/${name}/periodic/force`);
    }
    const allocs = (await Promise.all(accepted.map((team) => started(team, Job)))).flat();
    for (const alloc of allocs) await expectApart(alloc);
    await CHECKS[name]?.(allocs);
    for (const team of accepted) await stop(team, name);
    for (const agent of ["s", "a"]) expect(mesh.cluster.log(agent)).not.toContain("MARKER");
  });
});

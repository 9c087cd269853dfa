// Switches of a real Nomad that others keep using. search.test.ts has the kills and the elections.
import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import type { Target } from "../../support/peers/target.js";
import {
  migrate,
  mockJob,
  SECOND_NS,
  startMigrate,
  startNewCluster,
  startNomad,
  write,
} from "../../support/peers/migration/clusters.js";
import { startProxy } from "../../support/peers/migration/proxy.js";

let nomad: Target, here: Target;
const run = (...words: string[]) => migrate({ here, nomad }, ...words);
const says = (code: number, pattern: RegExp) => ({ code, text: expect.stringMatching(pattern) });
const STATIC_PORT = { Networks: [{ ReservedPorts: [{ Label: "http", Value: 18_080 }] }] };

function release(id: string, V: string, group: object = {}, job: object = {}, task: object = {}) {
  const Job = mockJob(id, group, job);
  Object.assign(Job.TaskGroups[0].Tasks[0], { Env: { V } }, task);
  return Job;
}

async function deploy(target: Target, Job: { ID: string }) {
  await write(target, "PUT /v1/jobs", { Job });
  await until(async () => (await target.json(`GET /v1/job/${Job.ID}`)).Stable, `${Job.ID} to be deployed`);
}

async function versionsIn(target: Target, id: string) {
  const stubs = (await target.json(`GET /v1/job/${id}/allocations`)).filter((one) => one.ClientStatus === "running");
  const allocations = await Promise.all(stubs.map(({ ID }) => target.json(`GET /v1/allocation/${ID}`)));
  return allocations.map(({ Job }) => Job.TaskGroups[0].Tasks[0].Env.V).join();
}

/** Waits until Nomad and Steppe run these versions. */
const runs = (id: string, inNomad: string, inSteppe: string) =>
  until(async () => (await versionsIn(nomad, id)) === inNomad && (await versionsIn(here, id)) === inSteppe);

unlessMissing(missingPrograms("nomad")).describe("a cluster that is in use", () => {
  beforeAll(async () => {
    const configuration = { consul_api: { enabled: true, port: 0, dns: { enabled: false } } };
    [nomad, here] = await Promise.all([
      startNomad({ client: { meta: { side: "old" } } }),
      startNewCluster({ configuration }),
    ]);
  });
  afterEach(async () => {
    for (const target of [nomad, here])
      for (const { ID } of await target.json("GET /v1/jobs")) await write(target, `DELETE /v1/job/${ID}?purge=true`);
  });
  afterAll(() => Promise.all([nomad?.stop(), here?.stop()]));

  test("a canary is refused before and after its rejection, and the stable version moves and returns", async () => {
    const group = { Count: 2, Update: { Canary: 1, MaxParallel: 2, MinHealthyTime: SECOND_NS / 10 } };
    await deploy(nomad, release("shop", "1", group));
    await write(nomad, "PUT /v1/jobs", { Job: release("shop", "2", group) });
    await until(async () => (await versionsIn(nomad, "shop")).includes("2"));
    expect(await run("-dry-run")).toEqual(says(0, /To decide[^]*manual\s+promotion[^]*default\/shop +no/));
    await run();
    expect(await run("switch", "shop")).toEqual(says(1, /version 1 in Nomad is running .*-use-version/));
    await write(nomad, `PUT /v1/deployment/fail/${(await nomad.json("GET /v1/job/shop/deployment")).ID}`, {});
    expect(await run("switch", "shop")).toEqual(says(1, /version 1 in Nomad is failed/));
    // Once the failed deployment is collected, only the allocations show that its version does not run.
    await until(async () => {
      await write(nomad, "PUT /v1/system/gc");
      return (await nomad.json("GET /v1/job/shop/deployment"))?.JobVersion !== 1;
    });
    expect(await run("switch", "shop")).toEqual(says(1, /version 1 in Nomad is not deployed: .* runs version 0/));
    expect(await run("switch", "-use-version", "stable", "shop")).toMatchObject({ code: 0 });
    await runs("shop", "", "1,1");
    expect(await run("switch", "-back", "shop")).toMatchObject({ code: 0 });
    await runs("shop", "1,1", "");
  });

  test("what reaches Nomad after a switch is carried, and a change of both sides needs a choice", async () => {
    await deploy(nomad, release("api", "1"));
    await run();
    await run("switch", "api");
    await deploy(nomad, release("api", "2"));
    expect(await run()).toEqual(says(2, /default\/api: it was changed there/));
    expect(await run("switch", "-all")).toEqual(says(0, /updating it in Steppe/));
    await runs("api", "", "2");
    await write(nomad, "PUT /v1/job/api/scale", { Count: 2, Target: { Group: "g" } });
    expect(await run("status")).toEqual(says(0, /changed in Nomad since/));
    expect(await run("switch", "-all")).toMatchObject({ code: 0 });
    await runs("api", "", "2,2");
    await Promise.all([deploy(nomad, release("api", "3")), deploy(here, release("api", "4"))]);
    expect(await run("switch", "api")).toEqual(says(1, /both sides have changed the job: choose with -prefer/));
    expect(await run("switch", "-prefer", "nomad", "api")).toMatchObject({ code: 0 });
    await runs("api", "", "3");
    await Promise.all([deploy(nomad, release("api", "5")), deploy(here, release("api", "5"))]);
    expect(await run("switch", "api")).toMatchObject({ code: 0 });
    await runs("api", "", "5");
    // A rollback in Nomad is a change, although Nomad has had this version.
    await deploy(here, release("api", "6"));
    await deploy(nomad, release("api", "5"));
    expect(await run("switch", "api")).toEqual(says(1, /both sides have changed/));
    expect(await run("switch", "-prefer", "nomad", "api")).toMatchObject({ code: 0 });
    await runs("api", "", "5");
    // A release that runs nowhere must not take the place of one that does.
    const broken = { Config: { start_error: "no such image" } };
    const once = { RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
    await write(nomad, "PUT /v1/jobs", { Job: release("api", "7", once, {}, broken) });
    await until(async () =>
      (await nomad.json("GET /v1/job/api/allocations")).some((one) => one.ClientStatus === "failed"),
    );
    expect(await run("switch", "-use-version", "latest", "api")).toEqual(
      says(1, /no such image.*left running in Steppe/),
    );
    await runs("api", "", "5");
  });

  test("a release that arrives in the instant before the stop is named, and an election is outlasted", async () => {
    await deploy(nomad, release("late", "1"));
    await run();
    let failures = -1;
    await using proxy = await startProxy(nomad, async (method) => {
      if (failures > 0 && failures--)
        return "rpc error: failed to get conn: dial tcp 127.0.0.1:1: connect: connection refused";
      if (method !== "DELETE") return undefined;
      await write(nomad, "PUT /v1/jobs", {
        Job: release("late", "2", { Update: { MinHealthyTime: 200 * SECOND_NS } }),
      });
      failures = 3;
    });
    expect(await run("switch", "-from", proxy.address, "late")).toEqual(
      says(1, /runs in Steppe, but version 1 reached Nomad/),
    );
    await runs("late", "", "1");
    expect(await run("finish")).toEqual(says(1, /default\/late: it was changed there/));
  });

  test("an instance that restarts while the old ones drain undoes the switch", async () => {
    await deploy(nomad, release("web", "1", { Services: [{ Name: "web", Provider: "nomad" }] }));
    await run();
    await using proxy = await startProxy(nomad, async (method, url) => {
      if (method !== "DELETE" || !url.startsWith("/v1/service/")) return;
      const [{ ID }] = await here.json("GET /v1/job/web/allocations");
      await write(here, `PUT /v1/client/allocation/${ID}/restart`, {});
      await until(async () => (await here.json(`GET /v1/allocation/${ID}`)).TaskStates.t.Restarts > 0);
    });
    expect(await run("switch", "-from", proxy.address, "-drain", "1ms", "web")).toEqual(
      says(1, /has failed in Steppe.*left running in Nomad/),
    );
    await runs("web", "1", "");
    expect(await nomad.json("GET /v1/service/web")).toHaveLength(1);
  });

  test("a stop in Nomad during a switch is named", async () => {
    await deploy(nomad, release("old", "1"));
    await run();
    await using proxy = await startProxy(nomad, async () => {
      if (!(await here.json("GET /v1/job/old")).Stop) await write(nomad, "DELETE /v1/job/old");
    });
    expect(await run("switch", "-from", proxy.address, "old")).toEqual(
      says(0, /somebody else has stopped it in Nomad/),
    );
  });

  test("a switch that was interrupted after the stop survives a copy, and a second operator waits for the lock", async () => {
    await deploy(nomad, release("edge", "1", STATIC_PORT));
    await run();
    let second, during;
    await using proxy = await startProxy(nomad, async (method) => {
      if (method !== "DELETE") return;
      during = await run("status");
      void first.stop("SIGINT");
    });
    const first = startMigrate({ here, nomad }, "switch", "-from", proxy.address, "-all");
    expect(await first.ended).toEqual(
      says(130, /stopped in Nomad and is stopped in Steppe.*switch edge` continues it/),
    );
    expect(during).toEqual(says(0, /running on .*: to Steppe, stopping/));
    await until(async () => {
      await write(nomad, "PUT /v1/system/gc");
      return (await nomad.text("GET /v1/job/edge")).startsWith("404");
    });
    await run();
    expect(await run("status")).toEqual(says(0, /edge +neither +absent +held +unfinished: to Steppe/));
    await using holding = await startProxy(nomad, async (_method, url) => {
      if (second || !url.startsWith("/v1/vars")) return;
      second = startMigrate({ here, nomad }, "switch", "-back", "edge");
      await until(() => second.text().includes("waiting for its lock"));
    });
    expect(await run("switch", "-from", holding.address, "-all")).toEqual(says(0, /continuing[^]*it runs in Steppe/));
    await second.ended;
    // On a slow machine the second operator has given up waiting.
    expect(await run("switch", "-back", "edge")).toEqual(says(0, /it runs in Nomad/));
    await runs("edge", "1", "");
  });

  test("-all goes on past what it refuses, stops nothing of that, and a system job leaves last", async () => {
    const system = { Type: "system" };
    const Constraints = [{ LTarget: "${meta.side}", Operand: "=", RTarget: "old" }];
    const Templates = [{ DestPath: "local/out", EmbeddedTmpl: '{{ if false }}{{ key "a" }}{{ end }}' }];
    await Promise.all([
      deploy(nomad, release("a-ingress", "1", STATIC_PORT, { ...system, Constraints })),
      deploy(nomad, release("b-logs", "1", {}, system)),
      deploy(nomad, release("c-ledger", "1", { EphemeralDisk: { Sticky: true, SizeMB: 150 } })),
      deploy(nomad, release("d-proxy", "1", {}, {}, { Templates })),
      deploy(nomad, release("e-plain", "1")),
    ]);
    const answers = /a-ingress +no: group g[^]*c-ledger +no[^]*d-proxy +no: .*nomad-tasks-default[^]*b-logs +yes/;
    expect(await run("-dry-run")).toEqual(says(0, answers));
    await run();
    const refusals =
      /cannot place group g[^]*-discard-disks[^]*nomad-tasks-default[^]*e-plain: it runs in Steppe[^]*b-logs: it runs in both/;
    expect(await run("switch", "-all")).toEqual(says(1, refusals));
    for (const id of ["a-ingress", "c-ledger", "d-proxy"])
      expect(await nomad.json(`GET /v1/job/${id}`)).toMatchObject({ Stop: false, Version: 0 });
    await write(here, "DELETE /v1/job/a-ingress?purge=true");
    await write(here, "PUT /consul/v1/acl/role", { Name: "nomad-tasks-default" });
    expect(await run("switch", "-all", "-discard-disks")).toEqual(
      says(0, /purged in Steppe[^]*b-logs: it runs in Steppe\n$/),
    );
  });

  test("no job of a mesh leaves while one of them is refused", async () => {
    // Without Consul, Nomad could not place an instance.
    const inMesh = (id: string, Proxy: object) => {
      const Services = [{ Name: id, PortLabel: "80", Connect: { SidecarService: { Proxy } } }];
      return release(id, "1", { Count: 0, Networks: [{ Mode: "bridge" }], Services });
    };
    await write(nomad, "PUT /v1/jobs", { Job: inMesh("callee", {}) });
    await run();
    const Upstreams = [{ DestinationName: "callee", LocalBindPort: 9001 }];
    await write(nomad, "PUT /v1/jobs", { Job: inMesh("caller", { Upstreams }) });
    expect(await run("switch", "-split-mesh", "callee", "caller")).toEqual(
      says(1, /callee: not switched: it stays in one mesh with default\/caller[^]*caller: .*it was not copied/),
    );
    expect(await nomad.json("GET /v1/job/callee")).toMatchObject({ Stop: false });
    expect(await here.json("GET /v1/job/callee")).toMatchObject({ Stop: true });
    await run();
    expect(await run("switch", "-split-mesh", "-drain", "1ms", "callee", "caller")).toEqual(
      says(0, /callee: it runs in Steppe[^]*caller: it runs in Steppe/),
    );
  });

  test("finish lists what only Nomad has, and a switch brings the job's own variables", async () => {
    await deploy(nomad, release("db", "1"));
    await write(nomad, "PUT /v1/jobs", { Job: mockJob("render", {}, { Type: "batch", ParameterizedJob: {} }) });
    const child = (await nomad.json("PUT /v1/job/render/dispatch", {})).DispatchedJobID;
    const setVariables = async (password: string) => {
      for (const path of ["nomad/jobs/db", "other"])
        await until(() => nomad.json(`PUT /v1/var/${path}`, { Items: { password } }));
    };
    await setVariables("old");
    await run();
    await setVariables("rotated");
    expect(await run("switch", "-all")).toMatchObject({ code: 0 });
    expect(await here.json("GET /v1/var/nomad/jobs/db")).toMatchObject({ Items: { password: "rotated" } });
    expect(await run("status")).toEqual(says(0, /render\/dispatch-\S+ +Nomad/));
    expect(await run("finish")).toEqual(
      says(1, /render\/dispatch-\S+: it is not stopped[^]*variables, default\/other: it was updated/),
    );
    await write(nomad, `DELETE /v1/job/${encodeURIComponent(child)}`);
    await run();
    expect(await run("finish")).toMatchObject({ code: 0 });
    expect(await here.json("GET /v1/vars?prefix=steppe")).toEqual([]);
    expect(await run("finish")).toEqual(says(0, /^There is nothing to finish/));
  });
});

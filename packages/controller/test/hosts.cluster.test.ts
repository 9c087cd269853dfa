import { describe, expect, test } from "@jest/globals";
import type { ServerContext } from "@steppe/server-context";

import { DEFAULT_SETTINGS } from "../src/settings.js";
import { countRows, HOST_STATUS, runningEngine, type TestHost, World } from "./fixture.js";

const launches = (json: { launchContainer: { launchId: string }[] }) =>
  json.launchContainer.map((each) => each.launchId);
const ended = (json: { terminateContainer: { dockerContainerId: string }[] }) =>
  json.terminateContainer.map((each) => each.dockerContainerId);

describe("hosts are nodes", () => {
  test("a host is a node of the Nomad API, with its capacity, and shows no secret", async () => {
    const world = new World();
    const host = await world.addHost({ serverTypeID: "gold", ips: ["10.1.2.3"] }, { numGPU: 2 });
    const { json } = (await world.server.get(`/v1/node/${host.id}`)) as { json: Record<string, any> };
    expect(json).toMatchObject({ ID: host.id, Status: "ready", NodeClass: "gold", SecretID: "" });
    expect(json["NodeResources"]).toMatchObject({ Cpu: { CpuShares: 16 * 1024 }, Memory: { MemoryMB: 30517 } });
    expect(JSON.stringify([...world.server.state.scan("controllerHosts")])).not.toContain(host.token);
  });

  test("registering again keeps the ID; with the token also the token, without it the old one is void", async () => {
    const world = new World();
    const host = await world.addHost();
    const body = { info: { hostID: host.id }, status: HOST_STATUS };
    const same = await world.post("/host/register", body, host.token);
    expect(same.json).toMatchObject({ hostID: host.id, hostToken: host.token });
    const anew = await world.post("/host/register", body);
    expect(anew.json.hostID).toBe(host.id);
    expect(anew.json.hostToken).not.toBe(host.token);
    expect((await host.report()).status).toBe(401);
    expect(world.server.state.count("nodes")).toBe(1);
  });

  test("a machine that comes back is the host that failed, and no clone takes a live one's place", async () => {
    const world = new World();
    const host = await world.addHost({ dockerHostID: "ABC" });
    const clone = await world.addHost({ dockerHostID: "ABC" });
    expect(clone.id).not.toBe(host.id);
    for (let i = 0; i < 5; i++) {
      await world.clock.pass(4000);
      await clone.beat();
    }
    expect((await world.addHost({ dockerHostID: "ABC" })).id).toBe(host.id);
  });

  test("a Nomad job that needs no more than a container is launched, one that a host cannot run fails and says why", async () => {
    const world = new World();
    const host = await world.addHost();
    const job = (id: string, tasks: object[]) => ({
      Job: { ID: id, Datacenters: ["*"], TaskGroups: [{ Name: "g", Tasks: tasks }] },
    });
    const task = (name: string) => ({ Name: name, Driver: "docker", Config: { image: "redis:7", args: ["--x"] } });
    await world.server.ask("PUT", "/v1/jobs", job("one", [task("a")]));
    await world.server.ask("PUT", "/v1/jobs", job("two", [task("a"), task("b")]));
    world.settle();
    const { json } = await host.beat();
    expect(json.launchContainer).toMatchObject([
      { dockerImage: "redis:7", containerType: "service", containerConfig: { args: ["--x"] }, runtimeTTL: 0 },
    ]);
    expect(world.allocations("two")).toMatchObject([{ ClientStatus: "failed" }]);
  });
});

describe("updatestatus answers with the difference", () => {
  test("a launch is repeated until it is reported, and writes nothing after that", async () => {
    const world = new World();
    const host = await world.addHost();
    const engine = await world.addEngine({ instances: 3 });
    const first = launches((await host.report()).json);
    expect(first).toHaveLength(3);
    expect(launches((await host.report()).json)).toEqual(first);
    await host.beat();
    expect(launches((await host.beat()).json)).toEqual([]);
    expect(world.allocations(engine).map(({ ClientStatus }) => ClientStatus)).toEqual([
      "running",
      "running",
      "running",
    ]);
    const index = world.index;
    for (let i = 0; i < 50; i++) await host.beat();
    expect(world.index).toBe(index);
  });

  test("what is asked of a host while its report is written is in the answer: an order from before could undo a later one", async () => {
    let meanwhile = async (): Promise<void> => {};
    const propose: ServerContext["propose"] = async (name, payload) => {
      if (name === "allocClientUpdate") await meanwhile();
      return world.server.apply(name, payload);
    };
    const world = new World({ context: { propose } });
    const host = await world.addHost();
    await world.addEngine();
    await host.beat();
    meanwhile = async () => void (await world.post(`/host/${host.id}/pause`));
    expect((await host.report()).json.mode).toBe("pause");
  });

  test("what nobody asked for is terminated, but not the host's own containers", async () => {
    const world = new World();
    const launchConfig = { registry: { containerId: "mine" } };
    const answer = await world.post("/host/register", { info: {}, launchConfig, status: HOST_STATUS });
    const { hostID, hostToken } = answer.json as { hostID: string; hostToken: string };
    const containerStatus = ["mine", "stranger"].map((dockerContainerId) => ({ dockerContainerId }));
    const report = await world.post(`/host/${hostID}/updatestatus`, { ...HOST_STATUS, containerStatus }, hostToken);
    expect(ended(report.json)).toEqual(["stranger"]);
  });

  test("of two containers of one launch, one goes on", async () => {
    const world = new World();
    const { host } = await runningEngine(world);
    const [container] = [...host.containers.values()];
    const answer = await host.report([{ ...container, dockerContainerId: "twin" }]);
    expect(ended(answer.json)).toEqual(["twin"]);
  });

  test("a container that two reports do not mention has ended, and is replaced; one report may have come late", async () => {
    const world = new World();
    const { host, engineID } = await runningEngine(world);
    const containers = new Map(host.containers);
    host.containers.clear();
    await host.report();
    for (const [id, container] of containers) host.containers.set(id, container);
    await host.report();
    expect(world.allocations(engineID)).toMatchObject([{ ClientStatus: "running" }]);
    host.containers.clear();
    await host.report();
    await host.report();
    expect(world.allocations(engineID)).toMatchObject([{ ClientStatus: "failed" }]);
  });

  test("a container is healthy when it has run for a while, so that a new build which crashes does not replace the others", async () => {
    const world = new World();
    const { host, engineID } = await runningEngine(world);
    const health = () =>
      world.server.state.byIndex("allocations", "byJob", `default\0${engineID}`)[0]?.DeploymentStatus;
    expect(health()?.Healthy).toBeUndefined();
    await world.clock.pass(5000);
    await host.report();
    expect(health()?.Healthy).toBeUndefined();
    await world.clock.pass(5000);
    await host.report();
    expect(health()?.Healthy).toBe(true);
  });

  test("what moves from a drained host becomes healthy too, so that the next one may move", async () => {
    const world = new World();
    const host = await world.addHost();
    const task = { Name: "t", Driver: "docker", Config: { image: "redis:7" } };
    const group = { Name: "g", Tasks: [task], Update: { MaxParallel: 0 } };
    await world.server.ask("PUT", "/v1/jobs", { Job: { ID: "moved", Datacenters: ["*"], TaskGroups: [group] } });
    world.settle();
    await host.beat();
    await host.beat();
    await world.clock.pass(10_000);
    await host.beat();
    const [alloc] = world.server.state.byIndex("allocations", "byJob", "default\0moved");
    expect([alloc?.DeploymentID ?? "", alloc?.DeploymentStatus?.Healthy]).toEqual(["", true]);
  });

  test("a launch that has ended by itself is over at once, with the reason; a batch job's is complete", async () => {
    const world = new World();
    const { host, engineID } = await runningEngine(world);
    const task = { Name: "t", Driver: "docker", Config: { image: "redis:7" } };
    const group = { Name: "g", Tasks: [task] };
    await world.server.ask("PUT", "/v1/jobs", {
      Job: { ID: "Nightly", Type: "batch", Datacenters: ["*"], TaskGroups: [group] },
    });
    world.settle();
    await host.beat();
    const end = async (job: string, reasons: object[]) => {
      const [alloc] = world.allocations(job);
      const info = { launchID: alloc?.ID, engineID: job, launchStatus: "complete", status: "terminated" };
      const path = `/host/${host.id}/engine/register`;
      return (await world.post(path, { ...info, errors: reasons }, host.token)).status;
    };
    const error = {
      errorId: "launchEnded",
      errorDescription: "It ended with exit code 3: boom",
      errorDetail: "a\nboom",
    };
    expect(await end(engineID, [error])).toBe(200);
    expect(world.allocations(engineID)).toMatchObject([
      {
        ...{ ClientStatus: "failed", ClientDescription: error.errorDescription },
        TaskStates: {
          engine: {
            Events: [
              { Type: "Started" },
              { Type: "Terminated", DisplayMessage: error.errorDescription, Details: { output: "a\nboom" } },
            ],
          },
        },
      },
    ]);
    expect(await end("Nightly", [])).toBe(200);
    expect(world.allocations("Nightly")).toMatchObject([{ ClientStatus: "complete" }]);
  });

  test("a deleted engine's containers are terminated", async () => {
    const world = new World();
    const { host, engineID } = await runningEngine(world);
    await world.ask("DELETE", `/engine/${engineID}`);
    world.settle();
    expect(ended((await host.beat()).json)).toHaveLength(1);
    await host.beat();
    await host.beat();
    expect(world.allocations(engineID)).toMatchObject([{ DesiredStatus: "stop", ClientStatus: "complete" }]);
  });
});

describe("the timing rules", () => {
  test("a host that misses three reports has failed, and is removed after 180 s", async () => {
    const world = new World();
    const { host, engineID } = await runningEngine(world);
    await world.clock.pass(14_000);
    expect(world.server.state.get("nodes", host.id)?.Status).toBe("ready");
    await world.clock.pass(3000);
    expect(world.server.state.get("nodes", host.id)?.Status).toBe("down");
    world.settle();
    expect(world.allocations(engineID)[0]).toMatchObject({ ClientStatus: "lost" });
    await world.clock.pass(160_000);
    expect(world.server.state.get("controllerHosts", host.id)).toBeDefined();
    await world.clock.pass(20_000);
    expect(world.server.state.get("controllerHosts", host.id)).toBeUndefined();
    expect(world.server.state.get("nodes", host.id)).toBeUndefined();
    expect((await host.report()).status).toBe(401);
  });

  test("a host that was missed hears that it was late, goes on, and ends what runs elsewhere now", async () => {
    const world = new World();
    const { host } = await runningEngine(world);
    await world.clock.pass(17_000);
    world.settle();
    const { json } = await host.report();
    expect(json).toMatchObject({ mode: "continue", reason: "late" });
    expect(ended(json)).toEqual([...host.containers.keys()]);
    expect(world.server.state.get("nodes", host.id)?.Status).toBe("ready");
    expect((await host.beat()).json.reason).toBeUndefined();
  });

  test("a failed host that registers again is a host again", async () => {
    const world = new World();
    const host = await world.addHost();
    await world.clock.pass(20_000);
    const again = await world.post("/host/register", { info: { hostID: host.id }, status: HOST_STATUS });
    expect(again.json).toMatchObject({ hostID: host.id, status: { mode: "continue" } });
    expect(world.server.state.get("nodes", host.id)?.Status).toBe("ready");
  });

  test.each(["continue", "pause"])(
    "a host (%s) that is to expire is drained before its end, then removed",
    async (mode) => {
      const world = new World({ settings: { drainBeforeMs: 120_000 } });
      const host = await world.addHost({ shouldExpire: true, suggestedRuntimeTTL: 240 });
      if (mode === "pause") await world.post(`/host/${host.id}/pause`);
      const passWithReports = async (ms: number) => {
        for (let passed = 0; passed < ms; passed += 10_000) {
          await world.clock.pass(10_000);
          await host.beat();
        }
      };
      await passWithReports(110_000);
      expect((await host.report()).json.mode).toBe(mode);
      await passWithReports(20_000);
      expect((await host.report()).json.mode).toBe("drain");
      expect((await world.get(`/host/${host.id}/detail`)).json).toMatchObject({ drainReason: "expiration" });
      await passWithReports(120_000);
      expect((await host.report()).json.mode).toBe("terminate");
      // Until then it can be read what has become of it.
      await world.clock.pass(DEFAULT_SETTINGS.retentionMs + 20_000);
      expect(world.server.state.count("controllerHosts")).toBe(0);
    },
  );

  test("a paused host gets no launches and its instances wait; resumed, all goes on", async () => {
    const world = new World();
    const { host, engineID, instance } = await runningEngine(world);
    await world.addWork(engineID, [{}]);
    await world.post(`/host/${host.id}/pause`);
    expect((await host.report()).json.mode).toBe("pause");
    expect(world.server.state.get("nodes", host.id)?.SchedulingEligibility).toBe("ineligible");
    const getWork = () => world.post(`/engine/${instance.id}/getwork`, {}, instance.token);
    expect((await getWork()).json.result.action).toBe("wait");
    await world.post(`/host/${host.id}/resume`);
    expect((await getWork()).json.result.action).toBe("process");
  });

  test("whoever was last is right: the node may be drained and opened through the Nomad API as well", async () => {
    const world = new World();
    const { host } = await runningEngine(world);
    const ofNode = (path: string, body: object) => world.server.ask("PUT", `/v1/node/${host.id}/${path}`, body);
    const mode = async () => (await host.report()).json.mode;
    await ofNode("drain", { DrainSpec: { Deadline: 3600e9 } });
    expect(await mode()).toBe("drain");
    await world.post(`/host/${host.id}/resume`);
    expect(await mode()).toBe("continue");
    expect(world.server.state.get("nodes", host.id)).toMatchObject({
      ...{ DrainStrategy: null, SchedulingEligibility: "eligible" },
    });
    await world.post(`/host/${host.id}/pause`);
    expect(await mode()).toBe("pause");
    // What is placed there now is to be launched.
    await ofNode("eligibility", { Eligibility: "eligible" });
    expect(await mode()).toBe("continue");
    await world.post(`/host/${host.id}/pause`);
    expect(await mode()).toBe("pause");
  });

  test("a drained host's instance finishes its work before it is terminated", async () => {
    const world = new World();
    const { host, engineID, instance } = await runningEngine(world);
    const [item = ""] = await world.addWork(engineID, [{}]);
    const turnOf = (body: object) => world.post(`/engine/${instance.id}/getwork`, body, instance.token);
    await turnOf({});
    await world.post(`/host/${host.id}/drain`, { reason: "spot" });
    const [alloc] = world.allocations(engineID);
    const stop = { ID: alloc?.ID ?? "", DesiredStatus: "stop", DesiredDescription: "moved" };
    const plan = { evalID: "", snapshotIndex: 0, allocsPlaced: [], allocsUpdated: [stop], deployment: null };
    world.server.apply("planApply", { plans: [{ ...plan, deploymentUpdates: [], evaluations: [] }] } as never);
    expect(ended((await host.report()).json)).toEqual([]);
    const done = await turnOf({ taskStatuses: [{ internalTaskID: item, taskStatus: "complete" }] });
    expect(done.json.result.action).toBe("terminate");
    expect(ended((await host.report()).json)).toHaveLength(1);
  });

  test("an instance that misses its check-ins has failed, and its launch with it", async () => {
    const world = new World();
    const { host, engineID, instance } = await runningEngine(world);
    await world.addWork(engineID, [{}]);
    await world.post(`/engine/${instance.id}/getwork`, {}, instance.token);
    for (let i = 0; i < 20; i++) {
      await world.clock.pass(10_000);
      await host.report();
    }
    expect(world.allocations(engineID)[0]).toMatchObject({ ClientStatus: "failed" });
    expect((await world.get(`/engine/${instance.id}/detail`)).json.status).toBe("terminated");
    expect((await world.get(`/engine/${engineID}/workcount`)).json.result).toMatchObject({ queued: 1, leased: 0 });
  });

  test("an instance is told to end at its time, and is ended after the grace", async () => {
    const world = new World({ settings: { instanceRuntimeMs: 120_000, instanceGraceMs: 60_000 } });
    const { host, engineID, instance } = await runningEngine(world);
    const live = async (ms: number) => {
      for (let passed = 0; passed < ms; passed += 10_000) {
        await world.clock.pass(10_000);
        await host.report();
        await world.post(`/engine_instance/${instance.id}/updatestatus`, { mode: "idle" }, instance.token);
      }
    };
    const getWork = () => world.post(`/engine/${instance.id}/getwork`, {}, instance.token);
    await live(110_000);
    expect((await getWork()).json.result.action).toBe("wait");
    await live(20_000);
    expect((await getWork()).json.result.action).toBe("terminate");
    await live(60_000);
    expect(world.server.state.get("allocations", instance.launchID)?.DesiredTransition?.Migrate).toBe(true);
    expect(world.allocations(engineID)).not.toHaveLength(0);
  });
});

describe("a fleet of 5,000 hosts", () => {
  test("writes nothing with its reports, each of which looks at as many rows as in a fleet of 50", async () => {
    const world = new World({ settings: { missedHeartbeats: 1000 } });
    const hosts: TestHost[] = [(await runningEngine(world)).host];
    // What the reports cost in time is measured by bench/heartbeats.mjs: how busy a machine is must not decide here.
    const rowsPerReport = async (fleet: number): Promise<number> => {
      while (hosts.length < fleet) hosts.push(await world.addHost());
      const { index } = world;
      const rows = countRows();
      for (const host of hosts) expect((await host.report()).status).toBe(200);
      expect(world.index).toBe(index);
      return rows.stop() / fleet;
    };
    const few = await rowsPerReport(50);
    expect(few).toBeGreaterThan(0);
    expect(await rowsPerReport(5000)).toBeLessThanOrEqual(few);
  });
});

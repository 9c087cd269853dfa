// A registry that hangs or is slow, with nodes that each have an engine of their own.
import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";
import type { AllocListStub } from "@steppe/structs";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const FALLBACK = "The image that the node has is used";
/** Far below the two minutes of `pull_activity_timeout`, with room for a busy machine. */
const START_MS_MAX = 30_000;

unlessMissing(missingForEngines).describe("with a registry in trouble", () => {
  const [engines, others] = [new Engines(), new Engines()];
  const endpoints = { docker: engines.endpoint("docker"), podman: engines.endpoint("podman") };
  let cluster: Processes;

  const put = (path: string, body = {}) => cluster.json("s", path, { method: "PUT", body });
  const allocsOf = (job: string) => cluster.json<AllocListStub[]>("s", `/v1/job/${job}/allocations`);
  const running = (job: string, earlier?: AllocListStub) =>
    until(async () => {
      const isNew = ({ ID, TaskStates }: AllocListStub) =>
        ID !== earlier?.ID || TaskStates.t.StartedAt !== earlier.TaskStates.t.StartedAt;
      const wanted = (await allocsOf(job)).filter(({ DesiredStatus }) => DesiredStatus === "run");
      return wanted.find((alloc) => alloc.TaskStates?.t.State === "running" && isNew(alloc));
    }, `a new start of ${job}`);

  function register(ID: string, tag: string, Constraints: object[] = [], CPU = 100) {
    const Config = {
      image: engines.image.replace(/1$/, tag),
      auth: [engines.credentials],
      network_mode: "none",
      command: "/bin/sh",
      args: ["-c", "trap exit TERM; cat /version >/alloc/version; sleep inf & wait"],
    };
    const Tasks = [{ Name: "t", Driver: "docker", Config, Resources: { CPU, MemoryMB: 64 } }];
    return put("/v1/jobs", {
      Job: { ID, Constraints, TaskGroups: [{ Name: "g", Update: { MaxParallel: 0 }, Tasks }] },
    });
  }
  const on = (name: string, Operand = "=") => [{ LTarget: "${node.unique.name}", Operand, RTarget: name }];

  async function restart(job: string) {
    const [before, beganMs] = [await running(job), performance.now()];
    await put(`/v1/client/allocation/${before.ID}/restart`);
    const { ID, TaskStates } = await running(job, before);
    const tookMs = performance.now() - beganMs;
    const events = TaskStates.t.Events.slice(TaskStates.t.Events.findLastIndex(({ Type }) => Type === "Restarting"));
    const version = await until(async () => {
      const { text } = await cluster.request("s", `/v1/client/fs/cat/${ID}?path=alloc/version`);
      return text.startsWith(job) && text;
    }, "the version");
    return { version, tookMs, events: events.map(({ DisplayMessage }) => DisplayMessage).join("\n") };
  }

  beforeAll(async () => {
    await Promise.all([engines.start(), others.start()]);
    const nodes = Object.entries({ ...endpoints, other: others.endpoint("docker") }).map(
      ([name, endpoint]): AgentPlan => ({
        name,
        region: "global",
        role: "client",
        config: { plugin: [{ docker: [{ config: [{ endpoint }] }] }] },
      }),
    );
    cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }, ...nodes], {
      server: { heartbeat_grace: "1h" },
    });
    cluster.startAll();
    await cluster.waitForNodes("s", nodes.length);
  });
  afterEach(async () => {
    engines.registryFaults = {};
    for (const { ID } of await cluster.json<{ ID: string }[]>("s", "/v1/jobs"))
      await cluster.json("s", `/v1/job/${ID}?purge=true`, { method: "DELETE" });
    const allocs = () => cluster.json<AllocListStub[]>("s", "/v1/allocations");
    await until(async () => (await allocs()).every(({ ClientStatus }) => !/pending|running/.test(ClientStatus)));
  });
  afterAll(async () => {
    await cluster?.dispose();
    await Promise.all([engines.stop(), others.stop()]);
  });

  test.each(Object.keys(endpoints))("a restart on %s waits for `latest` only while the pull advances", async (name) => {
    engines.publish(`${name} 1`);
    await register(name, "latest", on(name));
    await running(name);
    engines.publish(`${name} 2`);
    for (const hangsAt of [/^/, /blobs/]) {
      engines.registryFaults = { hangsAt };
      const { version, events, tookMs } = await restart(name);
      expect([version, events]).toEqual([`${name} 1`, expect.stringContaining(FALLBACK)]);
      expect(tookMs).toBeLessThan(START_MS_MAX);
    }
    for (const [at, faults] of [{}, { layerMs: 12_000 }, { delayMs: 2_500 }].entries()) {
      engines.publish(`${name} ${at + 3}`);
      engines.registryFaults = faults;
      const { version, events } = await restart(name);
      expect([version, events]).toEqual([`${name} ${at + 3}`, expect.not.stringContaining(FALLBACK)]);
    }
  });

  test("a revert after a collection, and then a replacement, go to the node that has the image", async () => {
    const { ID: otherID } = (await cluster.json<{ ID: string; Name: string }[]>("s", "/v1/nodes")).find(
      ({ Name }) => Name === "other",
    );
    const setOther = (Eligibility: string) => put(`/v1/node/${otherID}/eligibility`, { NodeID: otherID, Eligibility });
    // Bin packing prefers the node of this job.
    await register("ballast", "ballast", on("other"), 500);
    await running("ballast");
    await setOther("ineligible");
    engines.publish("old");
    await register("web", "old", on("podman", "!="));
    const first = await running("web");
    await setOther("eligible");
    engines.publish("new");
    await register("web", "new", on("other"));
    const second = await running("web", first);
    await until(async () => {
      await cluster.request("s", "/v1/system/gc", { method: "PUT" });
      return (await allocsOf("web")).length === 1;
    });

    engines.registryFaults = { hangsAt: /^/ };
    await put("/v1/job/web/revert", { JobID: "web", JobVersion: 0 });
    const nodes = async () => (await allocsOf("web")).flatMap((one) => (one.JobVersion === 2 ? one.NodeName : []));
    const reverted = await running("web", second);
    await put(`/v1/allocation/${reverted.ID}/stop`);
    await running("web", reverted);
    expect(await nodes()).toEqual(["docker", "docker"]);
  });
});

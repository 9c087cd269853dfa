import { afterEach, describe, expect, test } from "@jest/globals";
import type { Node, TaskGroup } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { RunLimit } from "../src/runners/run-limit.js";
import { inheritedVariables } from "../src/config/config.js";
import { ConfigReader } from "../../drivers/src/config/config-reader.js";
import { binds } from "../../drivers/src/container/container-mounts.js";
import type { ContainerRules } from "../../drivers/src/container/container-rules.js";
import type { TaskEnvironment } from "../src/tasks/task-environment.js";
import { hostMounts } from "../src/hooks/volumes/host-mounts.js";
import { templateSettings, templateWait } from "../src/hooks/templates/template-settings.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, preparedTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

describe("max_run_duration", () => {
  test("ends a batch allocation as complete, without its poststop task", async () => {
    const server = await startServer();
    await startClient(() => [server.address], await temporaryDirectory());
    const after = mockTask({}, { Name: "after", Lifecycle: { Hook: "poststop", Sidecar: false } });
    const row = allocation([mockTask({ run_for: "1h" }), after], { group: { MaxRunDuration: 50e6 } });
    server.assign(row);
    const { ClientDescription, TaskStates } = await server.status(row.ID, "complete");
    expect(ClientDescription).toBe("Allocation exceeded max_run_duration");
    expect(TaskStates?.["after"]?.StartedAt).toBeNull();
  });

  test.each([
    ["batch", 1],
    ["service", 0],
  ])("counts from the stored start after a restart of the agent: a %s job ends %i times", async (type, ends) => {
    const clock = new ManualClock();
    const exceeded: number[] = [];
    const { Job } = allocation([], { type, group: { MaxRunDuration: 60e9 } });
    new RunLimit(clock, clock.nowMs() - 50_000, (limitNs) => exceeded.push(limitNs)).arm(Job, Job.TaskGroups[0]);
    await clock.advance(9_000);
    expect(exceeded).toHaveLength(0);
    await clock.advance(2_000);
    expect(exceeded).toHaveLength(ends);
  });
});

describe("a template's wait", () => {
  test.each([
    [{ Min: 1e9, Max: 9e9 }, {}, 1000, 9000],
    [{ Min: 1e9, Max: null }, {}, 1000, 4000],
    [null, { wait: { min: "2s", max: "3s" } }, 2000, 3000],
    [{ Min: 1e9, Max: 9e9 }, { wait_bounds: { min: "2s", max: "5s" } }, 2000, 5000],
  ])("%j on a node with %j", (wait, template, minMs, maxMs) => {
    expect(templateWait(wait, templateSettings({ template }))).toEqual({ minMs, maxMs });
  });
});

test("a service's weights, tagged addresses, tag override and notes reach the servers", async () => {
  const server = await startServer();
  await startClient(() => [server.address], await temporaryDirectory());
  const check = { Name: "up", Type: "script", Command: "true", Interval: 60e9, Timeout: 1e9, Notes: "note" };
  const own = { Weights: { Passing: 5, Warning: 2 }, EnableTagOverride: true };
  const service = { Name: "web", PortLabel: "80", Address: "", TaggedAddresses: { wan: "${NOMAD_JOB_ID}" }, ...own };
  const task = mockTask({ run_for: "1h" }, { Services: [{ ...service, Checks: [check] }] as never });
  server.assign(allocation([task], { type: "service" }));
  const row = await until(() => server.upserts[0], "the service");
  expect(row).toMatchObject({ ...own, TaggedAddresses: { wan: "web" }, Checks: [{ Notes: "note" }] });
});

test.each([
  [{}, "/srv:/v"],
  [{ PropagationMode: "host-to-task", SELinuxLabel: "z" }, "/srv:/v:rslave,z"],
  [{ PropagationMode: "bidirectional", SELinuxLabel: "Z" }, "/srv:/v:rshared,Z"],
  [{ PropagationMode: "bidirectional", SELinuxLabel: "rw", ReadOnly: true }, "/srv:/v:ro,rslave"],
])("docker mounts a volume with %j as %s", async (fields, bind) => {
  const group = { Volumes: { v: { Type: "host", Source: "data" } } } as unknown as TaskGroup;
  const node = { HostVolumes: { data: { Path: "/srv" } } } as unknown as Node;
  const task = mockTask({}, { VolumeMounts: [{ Volume: "v", Destination: "/v", ...fields }] as never });
  const environment = { interpolate: (text: string) => text } as TaskEnvironment;
  const mounts = hostMounts({ Name: "web.g[0]" }, group, task, node, environment);
  expect(binds(new ConfigReader({}), await preparedTask({ mounts }), {} as ContainerRules, false)).toContain(bind);
});

test("the option env.denylist hides variables of the agent from tasks", () => {
  expect(inheritedVariables({ options: { "env.denylist": "A, B" } }, { A: "1", B: "2", C: "3" })).toEqual({ C: "3" });
});

test("the first service of a group is registered when an in-place update adds it", async () => {
  const server = await startServer();
  await startClient(() => [server.address], await temporaryDirectory());
  const row = allocation([mockTask({ run_for: "1h" })], { type: "service" });
  server.assign(row);
  await server.status(row.ID, "running");
  const Services = [{ Name: "web", PortLabel: "80", Address: "" }] as never;
  const { Job } = allocation([mockTask({ run_for: "1h" }, { Services })], { type: "service" });
  server.assign({ ...row, Job: { ...Job, Version: 1, JobModifyIndex: row.Job.JobModifyIndex + 1 } });
  expect(await until(() => server.upserts[0], "the service")).toMatchObject({ ServiceName: "web", AllocID: row.ID });
});

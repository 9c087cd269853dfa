import { expect, jest, test } from "@jest/globals";

import { notYet, until } from "../../../../test/support/until.js";
import { Wait } from "../../src/waiting/wait.js";
import { Running, testCells, withCluster } from "./cases.js";
import type { Site } from "./site.js";

const newSite = withCluster();
const run = (site: Site, line: string) => new Running(line).finish(site);

/** A command announces its wait after five seconds, and gives advice later still. */
function shortenWaits(factor: number): void {
  const { hasLasted } = Wait.prototype;
  jest.spyOn(Wait.prototype, "hasLasted").mockImplementation(function (this: Wait, ms) {
    return hasLasted.call(this, ms / factor);
  });
}

testCells(newSite, "cluster");

test("job stop says which task is slow to stop, and when it will be killed", async () => {
  const site = newSite();
  await site.deploy();
  site.set("hold");
  shortenWaits(30);
  const running = new Running(`job stop ${site.id}`);
  await until(() => /to stop \(t on node-\d: Sent interrupt. Waiting 30s/.test(running.written.err), "the reason");
  jest.restoreAllMocks();
  site.clear("hold");
  expect((await running.finish(site)).code).toBe(0);
});

/** Each command stops a copy of release 1 that no new copy has to wait for. */
const RETIRING: Record<string, (site: Site) => Promise<string>> = {
  "job promote": async (site) => {
    await site.deploy({ release: "2", update: { Canary: 1 } });
    return site.id;
  },
  "deployment promote": async (site) => {
    await site.deploy({ release: "2", update: { Canary: 1 } });
    return (await site.deployment()).ID;
  },
  "job run": async (site) => {
    await site.deploy({ release: "2", update: { Canary: 1 } });
    const DeploymentID = (await site.deployment()).ID;
    await site.cluster.api.put(`/v1/deployment/promote/${DeploymentID}`, { DeploymentID, All: true });
    return site.file({ release: "2", update: { Canary: 1 } });
  },
};

test.each(Object.keys(RETIRING))("%s does not succeed while an old copy is still stopping", async (command) => {
  const site = newSite();
  await site.deploy();
  site.set("hold");
  const words = await RETIRING[command](site);
  shortenWaits(30);
  const running = new Running(`${command} ${words}`, () => site.runs("2"));
  await until(async () => (await site.deployment()).Status === "successful", "the end of the deployment");
  await until(() => running.hasEnded || running.written.err.includes("1 old allocation(s)"), "the wait");
  expect([running.hasEnded, site.runs("1", "2")]).toEqual([false, true]);
  jest.restoreAllMocks();
  site.clear("hold");
  expect(await running.finish(site)).toMatchObject({ code: 0, seen: true });
});

test.each(["returns", "is removed"])("a lost copy fails only stops and drains, until its node %s", async (end) => {
  const site = newSite();
  const exitOf = async (line: string) => {
    const running = new Running(line);
    await until(() => running.hasEnded, "the command's end");
    return running.finish(site);
  };
  // The site does not let time pass while a process runs that the servers have given up.
  site.group = { Migrate: { MaxParallel: 1, HealthCheck: "task_states", MinHealthyTime: 1e6, HealthyDeadline: 150e9 } };
  const file = (release: string) => site.file({ release, update: { MaxParallel: 0, MinHealthyTime: 1e6 } });
  await exitOf(`job run ${file("1")}`);
  const [{ node: name }] = await until(() => site.runs("1") && site.processes(), "the copy");
  const [node, id] = [site.cluster.nodes.find((one) => one.name === name), await site.node(name)];
  await node.stop();
  try {
    await site.cluster.clock.advance("2m");
    await until(() => site.runs("1", "1"), "the replacement");
    for (const line of [`job run ${file("2")}`, `job scale ${site.id} 2`, `job scale ${site.id} 1`])
      expect(await exitOf(line)).toMatchObject({ code: 0 });
    const says = new RegExp(`may still run[^]*Everything else[^]*steppe cluster remove ${name}`);
    for (const _ of [1, 2]) {
      expect(await exitOf(`job stop ${site.id}`)).toMatchObject({ code: 2, out: expect.stringMatching(says) });
      expect(site.runs("1")).toBe(true);
    }
    expect(await exitOf(`node drain -enable -yes ${name}`)).toMatchObject({ code: 2 });
    if (end === "returns") {
      await node.start();
      await until(() => site.runs(), "the end of the lost copy");
    } else await site.cluster.api.put(`/v1/node/${id}/purge`, {});
    expect(await exitOf(`job stop ${site.id}`)).toMatchObject({ code: 0 });
  } finally {
    if (!node.running) await node.start();
  }
});

test("a drain that makes no progress names the command that ends it", async () => {
  const site = newSite();
  site.set("hold");
  await site.register({ type: "batch" });
  await until(() => site.runs("1"), "the work");
  shortenWaits(30);
  const running = new Running(`node drain -enable -yes ${site.processes()[0].node}`);
  const [, advised] = await until(() => /`steppe (.*)` stops the rest/.exec(running.written.err), "the advice");
  jest.restoreAllMocks();
  expect((await run(site, advised.replace("drain", "drain -yes"))).code).toBe(0);
  expect([(await running.finish(site)).code, site.processes()]).toEqual([0, []]);
});

test.each(["", "-reschedule"])("job restart %s stops no copy while another is missing", async (flag) => {
  const site = newSite();
  await site.deploy({ count: 2 });
  for (const { name } of site.cluster.nodes) await site.setEligible(name, false);
  await site.cluster.api.put(`/v1/allocation/${(await site.allocations())[0].ID}/stop`, {});
  await until(async () => (await site.allocations()).some(({ ClientStatus }) => ClientStatus === "complete"));
  const [last] = site.processes();
  shortenWaits(10);
  const running = new Running(`job restart ${flag} ${site.id}`);
  await until(() => running.hasEnded || running.written.err.includes("enough healthy copies to spare"));
  expect([running.hasEnded, site.processes()]).toEqual([false, [last]]);
  jest.restoreAllMocks();
  await site.setEligible("node-1", true);
  await until(() => site.processes().length === 2, "the missing copy");
  expect(site.processes()).toContainEqual(last);
  expect((await running.finish(site)).code).toBe(0);
  expect(site.processes()).toHaveLength(2);
  expect(site.processes()).not.toContainEqual(last);
});

test("job restart leaves the other copies alone until the first is healthy, and if it never is", async () => {
  const site = newSite();
  await site.deploy({ count: 3, update: { MaxParallel: 3 } });
  site.set("crash");
  const { code, err } = await run(site, `job restart ${site.id}`);
  expect([code, err, site.processes().length]).toEqual([1, expect.stringContaining("3 of 3 allocation(s)"), 2]);
});

test.each([
  ["job run", "Monitoring deployment"],
  ["job eval -force-reschedule", "to keep running"],
])(
  "%s of a failed system job does not take copies that have only just started for a success",
  async (command, says) => {
    const site = newSite();
    const line = `job run ${site.file({ type: "system" })}`;
    site.set("crash");
    expect((await run(site, line)).code).toBe(1);
    site.clear("crash");
    await until(async () => {
      await site.register({ type: "system" });
      return site.runs("1", "1");
    }, "new copies");
    const isHealthy = (one) => one.ClientStatus === "running" && one.TaskStates.t.Health === "healthy";
    await site.advanceUntil(async () => (await site.allocations()).filter(isHealthy).length === 2);
    const running = new Running(command === "job run" ? line : `${command} ${site.id}`);
    await until(() => running.hasEnded || (running.written.out + running.written.err).includes(says));
    site.set("crash");
    for (const { pid } of site.processes()) process.kill(pid, "SIGTERM");
    expect((await running.finish(site)).code).toBe(1);
  },
);

test.each(["service", "system"])("the same file repeats the failed first release of a %s job", async (type) => {
  const site = newSite();
  const line = `job run ${site.file({ type })}`;
  site.set("crash");
  expect((await run(site, line)).code).toBe(1);
  site.clear("crash");
  expect((await run(site, line)).code).toBe(0);
  expect(await site.deployment()).toMatchObject({ JobVersion: 1, Status: "successful" });
});

test("job restart of a job without a running copy says how to start it", async () => {
  const site = newSite();
  site.set("crash");
  await run(site, `job run ${site.file()}`);
  const { code, out } = await run(site, `job restart ${site.id}`);
  expect([code, out]).toEqual([1, expect.stringContaining(`steppe job eval -force-reschedule ${site.id}`)]);
});

test("job restart of a job without copies does not advise to replace failed ones", async () => {
  const site = newSite();
  await site.register({ count: 0 });
  const { code, out } = await run(site, `job restart ${site.id}`);
  expect([code, out]).toEqual([1, expect.stringContaining(`steppe job why ${site.id}`)]);
});

test("job restart -task leaves out the groups without that task", async () => {
  const site = newSite();
  const [first] = site.spec().TaskGroups;
  const [second] = site.spec({ release: "2" }).TaskGroups;
  const other = { ...second, Name: "other", Tasks: [...second.Tasks, { ...second.Tasks[0], Name: "u" }] };
  await site.register({ job: { TaskGroups: [first, other] } });
  await until(() => site.runs("1", "2", "2"), "the tasks");
  await until(async () => {
    await site.cluster.clock.advance("20s");
    return (await site.deployment()).Status === "successful";
  });
  site.markStart();
  const typo = await run(site, `job restart -task typo ${site.id}`);
  expect([typo.code, typo.err]).toEqual([1, expect.stringContaining('has no task "typo"')]);
  const running = new Running(`job restart -task u ${site.id}`);
  await until(() => running.hasEnded || site.processes().some(site.isNew), "the restart");
  await until(async () => running.hasEnded || void (await site.cluster.clock.advance("20s")), "the command's end");
  expect((await running.finish(site)).code).toBe(0);
  expect(site.processes().filter(site.isNew)).toMatchObject([{ release: "2" }]);
});

test("a rolling restart of a task that is between two starts is met by its next start", async () => {
  const site = newSite();
  // The delay outlasts healthy_deadline, and still passes in small steps: a start in a large one can time out.
  site.group = { RestartPolicy: { Attempts: 2, Delay: 300e9, Interval: 86_400e9, Mode: "fail" } };
  await site.deploy();
  const state = async () => (await site.allocations())[0].TaskStates.t;
  process.kill(site.processes()[0].pid, "SIGTERM");
  await until(async () => (await state()).State === "pending", "the restart delay");
  await site.cluster.api.put(`/v1/client/allocation/${(await site.allocations())[0].ID}/restart`, { Rolling: true });
  await until(async () => {
    await site.cluster.clock.advance("5s");
    const now = await state();
    return now.RollingRestart?.Status === "done" || notYet(JSON.stringify(now));
  }, "the end of the restart");
  expect([site.started().length, site.processes().length]).toEqual([2, 1]);
});

test("the advice after a release that failed half-way leads to all copies of that release", async () => {
  const site = newSite();
  await site.deploy({ count: 2 });
  const line = `job run ${site.file({ count: 2, release: "2" })}`;
  site.set("crash");
  const plan = line.replace("run", "plan");
  for (const _ of [1, 2, 3]) {
    expect(await run(site, line)).toMatchObject({
      code: 1,
      out: expect.stringContaining("the same file to try again"),
    });
    expect(site.runs("1")).toBe(true);
  }
  site.clear("crash");
  expect(await run(site, plan)).toMatchObject({
    code: 1,
    out: expect.stringContaining("tries it again, as version 4"),
  });
  for (const next of [line, plan]) expect((await run(site, next)).code).toBe(0);
  expect(site.runs("2", "2")).toBe(true);
});

test("job run -retry says that it does nothing for a service", async () => {
  const site = newSite();
  const { code, err } = await run(site, `job run -retry -detach ${site.file({ count: 0 })}`);
  expect([code, err]).toEqual([0, expect.stringContaining("-retry has no effect")]);
});

test("-yes does not take the name of a job that is gone for a prefix of another", async () => {
  const site = newSite();
  await site.deploy();
  const { code, err } = await run(site, `job stop -yes ${site.id.replace(/-x$/, "")}`);
  expect([code, err, site.runs("1")]).toEqual([1, expect.stringContaining("give its whole ID"), true]);
});

test("a release that depends_on holds back is no success", async () => {
  const site = newSite();
  const group = { DependsOn: [{ Job: "typo", Condition: "complete" }] };
  const { code, out } = await run(site, `job run ${site.file({ group })}`);
  expect([code, out]).toEqual([2, expect.stringMatching(/waits for job "typo"[^]*`steppe job why/)]);
  expect(site.started()).toEqual([]);
});

test("a system job that suits no node is no success, unless its count is 0", async () => {
  const site = newSite();
  const job = { Constraints: [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: "typo" }] };
  const { code, out } = await run(site, `job run ${site.file({ type: "system", job })}`);
  expect([code, out]).toEqual([2, expect.stringContaining("runs nowhere")]);
  expect((await run(site, `job scale ${site.id} 0`)).code).toBe(0);
});

test("a failed batch job fails again when it is repeated, and runs again with -retry", async () => {
  const site = newSite();
  const file = site.file({ type: "batch" });
  site.set("crash");
  await run(site, `job run -wait ${file}`);
  site.clear("crash");
  expect(await run(site, `job run ${file}`)).toMatchObject({
    code: 1,
    out: expect.stringContaining("-retry"),
  });
  for (const _ of [1, 2]) expect((await run(site, `job run -wait -retry ${file}`)).code).toBe(0);
  expect([site.has("done"), site.started().length]).toEqual([true, 1]);
});

test("work that timed out has failed for the job's health, its runs and the metric alike", async () => {
  const site = newSite();
  site.set("hold");
  await site.register({ type: "batch", job: { ParameterizedJob: {} }, group: { MaxRunDuration: 60e9 } });
  await run(site, `job dispatch -wait ${site.id}`);
  const { out } = await run(site, `job status ${site.id}`);
  expect(out).toMatch(/Health += degraded \(its last run has failed: .* exceeded max_run_duration\)/);
  const metric = new RegExp(`^steppe_job_last_run_failed\\{.*job="${site.id}".*\\} 1$`, "m");
  await site.advanceUntil(async () =>
    metric.test(await (await fetch(`${site.cluster.address}/v1/metrics?format=prometheus`)).text()),
  );
});

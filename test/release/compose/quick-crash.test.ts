import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const FILE = `services:
  web:
    image: busybox:1
    init: true
    command: \${COMMAND}
    deploy: { replicas: 2, update_config: { monitor: 1s, parallelism: 3 }, restart_policy: { delay: 200ms } }
`;

const LATE = `name: late
x-app: &app { image: "busybox:1", init: true }
services:
  worker:
    <<: *app
    command: \${COMMAND}
    deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } }
  slow:
    <<: *app
    command: sleep 3600
    environment: { MONITOR: "\${MONITOR}" }
    deploy: { update_config: { monitor: "\${MONITOR}" } }
`;

const site = (name: string) => `name: ${name}
services:
  ${name}:
    image: busybox:1
    init: true
    command: \${COMMAND}
    healthcheck: { test: "test ! -e /ill" }
    deploy: { replicas: 2 }
`;

const gated = (name: string) => `name: ${name}
x-app: &app
  image: busybox:1
  init: true
  environment: { RELEASE: "\${RELEASE}" }
  command: sleep 3600
  deploy: { update_config: { monitor: 1s, order: stop-first }, restart_policy: { delay: "\${DELAY}" } }
services:
  ${name}-worker: { <<: *app }
  ${name}-gate:
    <<: *app
    healthcheck: { test: "test $$RELEASE = 1 -o -e /open", interval: 1s, start_period: 5m }
`;

unlessMissing(missingForDockerMachine).describe("a service whose new version crashes", () => {
  const machine = new DockerMachine();
  beforeAll(() => machine.start());
  afterAll(() => machine.stop());

  test("keeps its old copies if its new version exits at once", async () => {
    writeFileSync(machine.path("compose.yaml"), FILE);
    const up = (COMMAND: string) => machine.begin("job run compose.yaml", { COMMAND }).outcome;
    expect(await up("sleep 3600")).toMatchObject({ code: 0 });
    const before = machine.containers("web");
    expect(before).toHaveLength(2);
    const { code, output } = await up("/bin/false");
    expect(code).not.toBe(0);
    expect(output).toContain("the version before it runs");
    expect(machine.containers("web")).toEqual(expect.arrayContaining(before));
  });

  test.each([
    ["crashing", "exit 1"],
    ["failing", "touch /ill; sleep 3600"],
  ])(
    "keeps its old copies if it begins %s just after it is healthy, with no setting or command",
    async (name, fault) => {
      writeFileSync(machine.path("compose.yaml"), site(name));
      expect(await machine.steppe("compose up", { COMMAND: "sleep 3600" })).toMatchObject({ code: 0 });
      const before = machine.containers(name);
      expect(before).toHaveLength(2);
      const COMMAND = `sh -c 'sleep 10; ${fault}'`;
      expect(await machine.steppe("job run -detach compose.yaml", { COMMAND })).toMatchObject({ code: 0 });
      const output = async (words: string) => (await machine.steppe(words, { COMMAND })).output;
      await until(async () => /revert of 1/.test(await output("compose releases")), "the revert");
      const { TaskGroups } = JSON.parse(await output(`job deployments -json ${name}`)).find(
        (one) => one.JobVersion === 1,
      );
      expect(TaskGroups[name]).toMatchObject({ HealthyAllocs: 2, Promoted: false });
      expect(machine.containers(name)).toEqual(expect.arrayContaining(before));
    },
    300_000,
  );

  test("is reverted if it crashes after each time that it was healthy, while another service starts", async () => {
    writeFileSync(machine.path("compose.yaml"), LATE);
    const up = (COMMAND: string, MONITOR: string) =>
      machine.begin("job run compose.yaml", { COMMAND, MONITOR }).outcome;
    expect(await up("sleep 3600", "1s")).toMatchObject({ code: 0 });
    const { code, output } = await up("sh -c 'sleep 6; exit 1'", "55s");
    expect(output).toMatch(/worker has restarted[^]*worker keeps crashing[^]*the version before it runs/);
    expect(code).toBe(1);
  }, 240_000);

  // The deployment waits for 46 seconds after a crash, and the command for 30 seconds after the copy's restart.
  test.each([
    ["detached", "200ms", "running"],
    ["attached", "40s", "successful"],
  ])(
    "is reverted too if all others become healthy between two such crashes, when the command is %s",
    async (NAME, DELAY, status) => {
      writeFileSync(machine.path("compose.yaml"), gated(NAME));
      const [worker, gate] = [`${NAME}-worker`, `${NAME}-gate`];
      expect(await machine.steppe("compose up", { RELEASE: "1", DELAY })).toMatchObject({ code: 0 });
      const up = machine.begin(`job run${NAME === "detached" ? " -detach" : ""} compose.yaml`, { RELEASE: "2", DELAY });
      const read = async (words: string) => JSON.parse((await machine.steppe(`job ${words} -json ${NAME}`)).output);
      const hasPassed = async (name: string) => {
        const { JobVersion, TaskGroups } = await read("deployments -latest");
        return JobVersion === 1 && TaskGroups[name].HealthyAllocs === 1;
      };
      const isHealthyAgain = async () =>
        (await read("allocs")).some(({ TaskStates }) => {
          const { Restarts, Health } = TaskStates?.[worker] ?? {};
          return Restarts === 1 && Health === "healthy";
        });
      const crash = () => machine.docker("kill", ...machine.containers(worker));
      await until(() => hasPassed(worker), "the first verdict");
      crash();
      await until(isHealthyAgain, "the restart");
      machine.docker("exec", ...machine.containers(gate), "touch", "/open");
      await until(() => hasPassed(gate), "the other service");
      await until(async () => (await read("deployments -latest")).Status === status, `a ${status} deployment`);
      crash();
      expect(await up.outcome).toMatchObject({ code: NAME === "detached" ? 0 : 1 });
      const releases = async () => (await machine.steppe("compose releases")).output;
      await until(async () => /healthy, current, revert of 1[^]*reverted/.test(await releases()), "the revert");
      expect(machine.docker("exec", ...machine.containers(worker), "sh", "-c", "echo $RELEASE")).toBe("1\n");
      expect(await read("deployments")).toContainEqual(expect.objectContaining({ JobVersion: 1, Status: "failed" }));
    },
    400_000,
  );
});

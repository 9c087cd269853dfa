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

const GATED = `name: gated
x-app: &app
  image: busybox:1
  init: true
  environment: { RELEASE: "\${RELEASE}" }
  command: sleep 3600
  deploy: { update_config: { monitor: 1s, order: stop-first }, restart_policy: { delay: 200ms } }
services:
  relapsing: { <<: *app }
  gate:
    <<: *app
    healthcheck: { test: "test $$RELEASE = 1 -o -e /open", interval: 1s, start_period: 5m }
`;

unlessMissing(missingForDockerMachine).describe("a service with a short monitor and no check", () => {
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

  test("is reverted if it crashes after each time that it was healthy, while another service starts", async () => {
    writeFileSync(machine.path("compose.yaml"), LATE);
    const up = (COMMAND: string, MONITOR: string) =>
      machine.begin("job run compose.yaml", { COMMAND, MONITOR }).outcome;
    expect(await up("sleep 3600", "1s")).toMatchObject({ code: 0 });
    const { code, output } = await up("sh -c 'sleep 6; exit 1'", "55s");
    expect(output).toMatch(/worker has restarted[^]*worker keeps crashing[^]*the version before it runs/);
    expect(code).toBe(1);
  }, 240_000);

  test("is reverted too if its deployment succeeds between two such crashes", async () => {
    writeFileSync(machine.path("compose.yaml"), GATED);
    expect(await machine.steppe("compose up", { RELEASE: "1" })).toMatchObject({ code: 0 });
    const up = machine.begin("compose up", { RELEASE: "2" });
    const crash = () => machine.docker("kill", ...machine.containers("relapsing"));
    const timesHealthy = () => up.output().split("relapsing: 1 of 1 healthy").length - 1;
    const deployments = async () => JSON.parse((await machine.steppe("job deployments -json -latest gated")).output);
    await until(async () => timesHealthy() === 1 && up.output().includes("gate: 0 of 1"), "the new copies");
    await until(async () => (await deployments()).TaskGroups.relapsing.HealthyAllocs === 1, "the first verdict");
    crash();
    await until(() => timesHealthy() === 2, "the restart");
    await until(() => machine.containers("gate").length === 1, "the other service");
    machine.docker("exec", ...machine.containers("gate"), "touch", "/open");
    await until(async () => (await deployments()).Status === "successful", "the deployment's success");
    crash();
    const { code, output } = await up.outcome;
    expect(output).toMatch(/relapsing keeps crashing[^]*the version before it runs/);
    expect(code).toBe(1);
    expect(machine.docker("exec", ...machine.containers("relapsing"), "sh", "-c", "echo $RELEASE")).toBe("1\n");
    expect((await machine.steppe("compose releases")).output).toMatch(/revert of 1[^]*reverted/);
  }, 240_000);
});

import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";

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
});

import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const FILE = `
services:
  migrate:
    image: busybox:1
    command: [sh, -c, 'echo $$0 >> /data/runs; until [ -e /data/$$0 ]; do sleep 0.1; done', "\${RELEASE}"]
    volumes: ["data:/data"]
  web:
    image: busybox:1
    command: [sleep, inf]
    depends_on: { migrate: { condition: service_completed_successfully } }
    stop_grace_period: 1s
    deploy: { update_config: { monitor: 1s } }
volumes: { data: {} }
`;
const ACCEPT = "-allow unknown-outcome";

unlessMissing(missingForDockerMachine).describe("a migration that ends and is pruned while no agent runs", () => {
  const machine = new DockerMachine();
  const run = (RELEASE: string) => machine.begin("job run compose.yaml", { RELEASE });
  const inVolume = (script: string) => machine.shell(`cd ${machine.directory}/data/host_volumes/*/ && ${script}`);
  const runsOf = (release: string) =>
    inVolume("cat runs")
      .split("\n")
      .filter((line) => line === release).length;

  async function finishWithoutAgent(release: string): Promise<void> {
    const { child, output, outcome } = run(release);
    await until(() => output().includes("migrate: running"), "the migration's start");
    child.kill("SIGINT");
    await outcome;
    await machine.killAgent();
    inVolume(`touch ${release}`);
    await until(() => machine.containers("migrate").length === 0, "the migration's end");
    machine.docker("container", "prune", "--force");
  }

  async function startAgent(): Promise<void> {
    machine.startAgent();
    await until(async () => /Status += dead/.test((await machine.steppe("job status shop-migrate")).output), "its end");
  }

  beforeAll(async () => {
    await machine.start();
    writeFileSync(machine.path("compose.yaml"), FILE);
  });
  afterAll(() => machine.stop());

  test("counts as complete while Docker remembers its exit code", async () => {
    await finishWithoutAgent("first");
    const prunedMs = Date.now();
    await startAgent();
    const [{ TaskStates }] = JSON.parse((await machine.steppe("operator api /v1/job/shop-migrate/allocations")).output);
    expect(Date.parse(TaskStates.migrate.FinishedAt)).toBeLessThanOrEqual(prunedMs);
    expect(await run("first").outcome).toMatchObject({ code: 0, output: expect.stringContaining("and has run") });
    expect(runsOf("first")).toBe(1);
  });

  test("otherwise has an unknown outcome, and runs again only on request", async () => {
    await finishWithoutAgent("second");
    await machine.restartEngine();
    await startAgent();
    expect(runsOf("second")).toBe(1);
    const output = expect.stringMatching(/outcome of migrate is unknown.*`steppe job stop -purge shop-migrate`/);
    expect(await run("second").outcome).toMatchObject({ code: 1, output });
    expect(runsOf("second")).toBe(1);
    expect(await machine.steppe("job stop -purge shop-migrate")).toMatchObject({ code: 0 });
    expect(await run("second").outcome).toMatchObject({ code: 0, output: expect.any(String) });
    expect(runsOf("second")).toBe(2);
  });

  test("or is accepted as run", async () => {
    await finishWithoutAgent("third");
    await machine.restartEngine();
    await startAgent();
    expect(await run("third").outcome).toMatchObject({ code: 1, output: expect.stringContaining(ACCEPT) });
    const accepted = await machine.begin(`compose up ${ACCEPT}`, { RELEASE: "third" }).outcome;
    expect(accepted).toMatchObject({ code: 0, output: expect.stringContaining("migrate is recorded as run") });
    expect(await run("third").outcome).toMatchObject({ code: 0 });
    expect(await machine.begin("job plan compose.yaml", { RELEASE: "third" }).outcome).toMatchObject({ code: 0 });
    expect(runsOf("third")).toBe(1);
    expect((await machine.steppe("job status shop-migrate")).output).toMatch(/^Health += complete/m);
    expect(await machine.steppe("compose run -T -p shop migrate true")).toMatchObject({ code: 0 });
  });
});

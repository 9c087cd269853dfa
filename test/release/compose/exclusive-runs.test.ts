import { writeFileSync } from "node:fs";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

/** A run notes its start and its end, and lasts while the file `hold` exists. It ignores SIGTERM. */
const fileWith = (schedule: string) => `
x-run: &run
  image: busybox:1
  entrypoint: [sh, -c, 'echo +$$0 >> /data/runs; while [ -e /data/hold ]; do sleep 0.1; done; echo -$$0 >> /data/runs']
  volumes: ["data:/data"]
  stop_grace_period: 5m
services:
  migrate: { <<: *run, command: ["\${RELEASE}"] }
  ${schedule}: { <<: *run, command: [${schedule}], x-schedule: "0 0 29 2 *" }
  web:
    image: busybox:1
    command: [sleep, inf]
    depends_on: { migrate: { condition: service_completed_successfully } }
    stop_grace_period: 1s
    deploy: { update_config: { monitor: 1s } }
volumes: { data: {} }
`;

unlessMissing(missingForDockerMachine).describe("no two runs of one service overlap", () => {
  const machine = new DockerMachine();
  const up = (RELEASE: string) => machine.begin("compose up", { RELEASE });
  const inVolume = (script: string) => machine.shell(`cd ${machine.directory}/data/host_volumes/*/ && ${script}`);
  const hold = () => inVolume("touch hold; : > runs");
  const runs = () => inVolume("cat runs").trim().split("\n").join(" ");
  const reach = (text: string) => until(() => runs() === text, `the runs ${text}`);

  async function ok(words: string): Promise<string> {
    const { code, output } = await machine.steppe(words);
    expect({ code, output }).toEqual({ code: 0, output: expect.any(String) });
    return output;
  }

  async function forceHeldLaunch(schedule: string): Promise<void> {
    await ok(`job periodic force -detach shop-${schedule}-schedule`);
    const isHeld = ({ JobID, ClientStatus, TaskStates }) =>
      JobID.includes(schedule) &&
      ClientStatus === "pending" &&
      JSON.stringify(TaskStates).includes("Waiting for alloc");
    await until(async () => JSON.parse(await ok("operator api /v1/allocations")).some(isHeld), "the launch's wait");
  }

  beforeAll(async () => {
    await machine.start();
    writeFileSync(machine.path("compose.yaml"), fileWith("report"));
    expect(await up("one").outcome).toMatchObject({ code: 0 });
  });
  afterEach(() => void inVolume("rm -f hold"));
  afterAll(() => machine.stop());

  test("a release waits for a command of its migration, and a second command is refused", async () => {
    hold();
    await ok("compose run -p shop -detach migrate command");
    const output = expect.stringContaining("migrate runs only once at a time");
    expect(await machine.steppe("compose run -p shop -T migrate second")).toMatchObject({ code: 1, output });
    const release = up("two");
    await until(() => release.output().includes("Waiting for the earlier run of migrate"), "the release's wait");
    inVolume("rm hold");
    expect(await release.outcome).toMatchObject({ code: 0 });
    expect(runs()).toBe("+command -command +two -two");
  });

  test("a command of a name that only the file has does not run beside the old name", async () => {
    const run = (file: string, service: string) =>
      machine.steppe(`compose run -file ${file} -p shop -T ${service} new`);
    writeFileSync(machine.path("renamed.yaml"), fileWith("summary").replaceAll("migrate", "upgrade"));
    const withBoth = fileWith("report").replace("  web:", '  summary: { <<: *run, x-schedule: "0 0 29 2 *" }\n  web:');
    writeFileSync(machine.path("added.yaml"), withBoth);
    hold();
    const output = expect.stringContaining("summary may be the new name of report");
    expect(await run("renamed.yaml", "summary")).toMatchObject({ code: 1, output });
    await ok("compose run -p shop -detach migrate old");
    const refusal = expect.stringContaining("migrate runs only once at a time");
    expect(await run("renamed.yaml", "upgrade")).toMatchObject({ code: 1, output: refusal });
    inVolume("rm hold");
    await until(async () => (await run("renamed.yaml", "upgrade")).code === 0, "the end of the old name's command");
    expect(await run("added.yaml", "summary")).toMatchObject({ code: 0 });
    expect(runs()).toBe("+old -old +new -new +new -new");
  });

  test("a launch waits for a command of its service, and a renamed schedule for that launch", async () => {
    hold();
    await ok("compose run -p shop -detach report command");
    await forceHeldLaunch("report");
    writeFileSync(machine.path("compose.yaml"), fileWith("summary"));
    expect(await up("two").outcome).toMatchObject({ code: 0 });
    await forceHeldLaunch("summary");
    inVolume("rm hold");
    await reach("+command -command +report -report +summary -summary");
  });

  test("a restore of the state repeats no finished migration, and the next waits for one that it stops", async () => {
    await ok("operator snapshot save state.snap");
    expect(await up("three").outcome).toMatchObject({ code: 0 });
    await ok("operator snapshot restore state.snap");
    hold();
    expect(await up("three").outcome).toMatchObject({ code: 0, output: expect.stringContaining("recorded as run") });

    const interrupted = up("four");
    await reach("+four");
    interrupted.child.kill("SIGINT");
    await interrupted.outcome;
    await ok("operator snapshot restore state.snap");
    const release = up("five");
    await until(() => release.output().includes("Waiting for the earlier run of migrate"), "the release's wait");
    inVolume("rm hold");
    expect(await release.outcome).toMatchObject({ code: 0 });
    expect(runs()).toBe("+four -four +five -five");
  });

  test("a migration that exits with 0 after a restore has stopped it has an unknown outcome", async () => {
    await ok("operator snapshot save later.snap");
    hold();
    const first = up("six");
    await reach("+six");
    await ok("operator snapshot restore later.snap");
    expect(await first.outcome).toMatchObject({ code: 1, output: expect.stringContaining("state was restored") });
    const isSignalled = ({ ClientStatus, TaskStates }) =>
      ClientStatus === "running" && JSON.stringify(TaskStates?.migrate ?? {}).includes("Killing");
    await until(async () => JSON.parse(await ok("operator api /v1/allocations")).some(isSignalled), "the signal");
    inVolume("rm hold");
    expect(await up("six").outcome).toMatchObject({ code: 1, output: expect.stringContaining("is unknown") });
    const accepted = machine.begin("compose up -allow unknown-outcome", { RELEASE: "six" });
    expect(await accepted.outcome).toMatchObject({ code: 0, output: expect.stringContaining("recorded as run") });
    expect(runs()).toBe("+six -six");
  });
});

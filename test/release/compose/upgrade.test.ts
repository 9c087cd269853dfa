import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { steppe } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { until } from "../../support/until.js";

const VERSION_0_2_0 = "4a4472b5";
/** A new project could not have this port, nor this second writer, without `-allow`. */
const FILE = `
x-quick: &quick
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } }
services:
  db:
    <<: *quick
    image: postgres:15
    volumes: ["pgdata:/var/lib/postgresql/data"]
    ports: ["15432:5432"]
  backup: { <<: *quick, image: "app:1", command: sleep inf, volumes: ["pgdata:/data"] }
  migrate:
    image: app:1
    user: "0"
    command: [sh, -c, 'echo $$0 >>/data/migrations', "\${RELEASE}"]
    volumes: ["pgdata:/data"]
    depends_on: [db]
  web:
    <<: *quick
    image: app:1
    command: [sh, -c, "\${COMMAND:-sleep inf}", "\${RELEASE}"]
    expose: [8000]
    healthcheck: { test: "[ '\${COMMAND:-}' != false ]" }
    depends_on: { migrate: { condition: service_completed_successfully } }
volumes: { pgdata: {} }
`;

unlessMissing(missingForDockerMachine ?? withoutReleased).describe("a Compose project that 0.2.0 has released", () => {
  const machine = new DockerMachine();
  let before: string[][];

  const run = (values: Record<string, string>) => machine.steppe("job run compose.yaml", values);
  const containers = () => ["db", "backup", "web"].map((name) => machine.containers(name));
  const migrations = () => machine.docker("exec", before[0][0], "cat", "/var/lib/postgresql/data/migrations");

  beforeAll(async () => {
    machine.program = await buildReleased(VERSION_0_2_0, join(machine.directory, "released"));
    await machine.start();
    writeFileSync(machine.path("compose.yaml"), FILE);
    expect((await run({ RELEASE: "1" })).output).toContain("version 1 is healthy");
    before = containers();
    await machine.killAgent();
    machine.program = steppe;
    machine.startAgent();
    await until(async () => (await machine.steppe("node status")).output.includes("ready"), "the node");
  });
  afterAll(() => machine.stop());

  test("keeps its containers and its version when its file is run after the upgrade", async () => {
    expect(await run({ RELEASE: "1" })).toMatchObject({
      code: 0,
      output: expect.stringMatching(/migrate is unchanged[^]*Job "shop" is unchanged/),
    });
    expect(containers()).toEqual(before);
    expect(migrations()).toBe("1\n");
    expect(await machine.steppe("job plan compose.yaml", { RELEASE: "1" })).toMatchObject({
      code: 0,
      output: expect.not.stringContaining("create"),
    });
  });

  test("returns to its containers after a failed release", async () => {
    expect(await run({ RELEASE: "1", COMMAND: "false" })).toMatchObject({
      code: 1,
      output: expect.stringContaining("the version before it runs"),
    });
    await until(() => machine.containers("web").length === 1, "one web");
    expect(containers()).toEqual(before);
  });

  test("gets a release, which replaces only what has changed", async () => {
    expect(await run({ RELEASE: "2" })).toMatchObject({ code: 0, output: expect.any(String) });
    expect(containers().slice(0, 2)).toEqual(before.slice(0, 2));
    expect(containers()[2]).not.toEqual(before[2]);
    expect(migrations()).toBe("1\n2\n");
  });
});

// Tags: never-repeat
// access.test.ts has the rules. This shows that a real agent and its servers give the driver what they need.
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { steppe } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";

const VERSION_0_2_0 = "4a4472b5";
const LOGIN = { auth: [{ username: "team", password: "hunter2" }] };
const REFUSAL = "steppe registry login";

unlessMissing(missingForDockerMachine || withoutReleased).describe("a private image", () => {
  const machine = new DockerMachine();
  let count = 0;
  const ok = async (line: string) => expect(await machine.steppe(line)).toMatchObject({ code: 0 });

  async function run(Namespace: string, name: string, login = {}): Promise<string> {
    const Config = { image: `${REGISTRY}/${name}:1`, network_mode: "none", command: "true", ...login };
    const once = { RestartPolicy: { Attempts: 0 }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
    const TaskGroups = [{ Name: "g", ...once, Tasks: [{ Name: "t", Driver: "docker", Config }] }];
    writeFileSync(
      machine.path("job.json"),
      JSON.stringify({ ID: `job${++count}`, Namespace, Type: "batch", TaskGroups }),
    );
    const { code, output } = await machine.steppe("job run -wait job.json");
    return code === 0 ? "ran" : output;
  }

  beforeAll(async () => {
    machine.program = await buildReleased(VERSION_0_2_0, join(machine.directory, "released"));
    await machine.start();
    await machine.startRegistry();
    for (const name of ["collected", "old", "new"]) machine.push(`${name}:1`, `COPY --from=busybox:1 /app /${name}`);
    await machine.stopRegistry();
    await machine.startRegistry("team:hunter2");
    await ok("namespace apply team");
  });
  afterAll(() => machine.stop());

  test("that 0.2.0 has pulled belongs to its namespace after the upgrade", async () => {
    expect(await run("default", "collected", LOGIN)).toBe("ran");
    await ok("namespace apply other");
    await ok("job stop -purge job1");
    await ok("system gc");
    expect(await run("team", "old", LOGIN)).toBe("ran");
    machine.program = steppe;
    await machine.configureDocker({});
    expect(await run("team", "collected")).toContain(REFUSAL);
    expect(await run("default", "old")).toContain(REFUSAL);
    expect(await run("team", "old")).toBe("ran");
  });

  test("does not pass to a new namespace of the same name", async () => {
    expect(await run("team", "new", LOGIN)).toBe("ran");
    await ok("namespace delete team");
    await ok("namespace apply team");
    for (const name of ["old", "new"]) expect(await run("team", name)).toContain(REFUSAL);
    expect(await run("team", "new", LOGIN)).toBe("ran");
  });
});

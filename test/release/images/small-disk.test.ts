// The node's Docker has a disk of 400 MB, which is nearly full below 100 MB. The user's Docker is another engine.
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { Engines } from "../../support/containers/engines.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const MIB = 1024 * 1024;
const FILE = `name: shop
services:
  migrate: { build: ., command: "true", restart: "no" }
  tick: { build: ., deploy: { update_config: { monitor: 1s } } }
  web: { build: ., deploy: { update_config: { monitor: 1s } } }
`;
const DOCKERFILE = `FROM busybox:1
COPY code /code
CMD ["sh", "-c", "trap exit TERM; sleep inf & wait"]
`;

unlessMissing(missingForDockerMachine).describe("images on a small disk", () => {
  const machine = new DockerMachine();
  const engines = new Engines();
  const env = { DOCKER_HOST: engines.endpoint("docker"), DOCKER_BUILDKIT: "0" };
  const disk = join(machine.directory, "data-root");
  const freeMB = (): number => (statfsSync(disk).bavail * statfsSync(disk).bsize) / MIB;
  const fillUntil = (leftMB: number) =>
    execFileSync("fallocate", ["-l", `${Math.floor(freeMB() - leftMB)}M`, join(disk, "filler")]);
  const writeCode = (version: string): void => writeFileSync(machine.path("code"), Buffer.alloc(90 * MIB, version));

  async function watched(words: string) {
    let leastMB = freeMB();
    const timer = setInterval(() => (leastMB = Math.min(leastMB, freeMB())), 5);
    const { code, output } = await machine.steppe(words, env).finally(() => clearInterval(timer));
    return { outcome: `${output}exit code ${code}`, leastMB };
  }

  beforeAll(async () => {
    mkdirSync(disk);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=400m", "tmpfs", disk]);
    await engines.start();
    await machine.start();
    await machine.startRegistry();
    machine.push("big:1", "RUN head -c 140000000 /dev/zero >/zeros");
    execFileSync("docker", ["--host", env.DOCKER_HOST, "import", join(machine.directory, "image.tar"), "busybox:1"]);
    writeFileSync(machine.path("compose.yaml"), FILE);
    writeFileSync(machine.path("Dockerfile"), DOCKERFILE);
  });

  afterEach(() => rmSync(join(disk, "filler"), { force: true }));

  afterAll(async () => {
    await machine.stop();
    await engines.stop();
  });

  test("three services with one build need the room of one", async () => {
    writeCode("1");
    const { outcome, leastMB } = await watched("compose up");
    expect(outcome).toMatch(/exit code 0$/);
    expect(leastMB).toBeGreaterThan(180);
  });

  test("a release without room is refused, and changes nothing", async () => {
    const before = machine.containers("web");
    writeCode("2");
    fillUntil(170);
    const { outcome, leastMB } = await watched("compose up");
    expect(outcome).toMatch(
      /nothing was changed, because on node one: No room .* needs 180 MB.*data-root has 17[01] MB/,
    );
    expect(outcome).toMatch(/exit code 1$/);
    expect(leastMB).toBeGreaterThan(160);
    expect(machine.containers("web")).toEqual(before);
  });

  test("a pull that does not fit fails its allocation at once, and leaves nothing behind", async () => {
    const Tasks = [{ Name: "t", Driver: "docker", Config: { image: `${REGISTRY}/big:1`, network_mode: "none" } }];
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID: "big", TaskGroups: [{ Name: "g", Tasks }] }));
    fillUntil(130);
    await machine.steppe("job run -detach job.json");
    const failed = await until(async () => {
      const { output } = await machine.steppe("operator api /v1/job/big/allocations");
      return JSON.parse(output).find(({ ClientStatus }) => ClientStatus === "failed");
    }, "the failure");
    expect(JSON.stringify(failed.TaskStates.t.Events)).toContain("No room for");
    expect(failed.TaskStates.t.Restarts).toBe(0);
    await until(() => freeMB() > 120, "the room");
  });
});

import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SERVER = 'CMD ["sh", "-c", "trap exit TERM; sleep inf & wait"]';

unlessMissing(missingForDockerMachine).describe("a release whose image cannot be pulled", () => {
  const machine = new DockerMachine();

  async function run(
    ID: string,
    Type: string,
    MaxParallel: number,
    tag: string,
    code: number,
    Meta = {},
  ): Promise<string> {
    const Tasks = [{ Name: ID, Driver: "docker", Config: { image: `${REGISTRY}/${ID}:${tag}`, network_mode: "none" } }];
    const TaskGroups = [{ Name: "g", Update: { MaxParallel, MinHealthyTime: 1e8 }, Tasks }];
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID, Type, Meta, TaskGroups }));
    const outcome = await machine.steppe("job run job.json");
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  const versionIn = (name: string): string[] =>
    machine.containers(name).map((id) => machine.docker("exec", id, "sh", "-c", "echo $VERSION").trim());

  beforeAll(async () => {
    await machine.start();
    await machine.startRegistry();
  });
  afterAll(async () => {
    await machine.stopRegistry();
    await machine.stop();
  });

  test("fails a system job's deployment, and leaves its container running", async () => {
    for (const tag of ["1", "2"]) machine.push(`proxy:${tag}`, `ENV VERSION=${tag}`, SERVER);
    await run("proxy", "system", 1, "1", 0);
    const before = machine.containers("proxy");
    expect(await run("proxy", "system", 1, "typo", 1)).toMatch(/on node \w+: the node cannot get \S+:typo/);
    expect([machine.containers("proxy"), versionIn("proxy")]).toEqual([before, ["1"]]);
    await run("proxy", "system", 1, "2", 0);
    expect(versionIn("proxy")).toEqual(["2"]);
  });

  test.each(["service", "system"])("leaves the container of a %s job with max_parallel = 0 running", async (type) => {
    const name = `${type}-at-once`;
    for (const tag of ["1", "2"]) machine.push(`${name}:${tag}`, `ENV VERSION=${tag}`, SERVER);
    await run(name, type, 0, "1", 0);
    const before = machine.containers(name);
    await machine.stopRegistry();
    expect(await run(name, type, 0, "2", 1)).toMatch(/was not released.*cannot get/);
    await machine.killAgent();
    machine.startAgent();
    const health = async (): Promise<string> => (await machine.steppe("cluster health")).output;
    await until(async () => (await health()).includes(`Job ${name} cannot get the images`), "the problem");
    expect((await machine.steppe(`job why ${name}`)).output).toMatch(/keeps its old version.*cannot get/);
    expect([machine.containers(name), versionIn(name)]).toEqual([before, ["1"]]);
    await machine.startRegistry();
    await run(name, type, 0, "2", 0);
    expect(versionIn(name)).toEqual(["2"]);
  });

  test("fails a run of `latest` that starts the image which the node had pulled earlier", async () => {
    const release = (name: string, code: number) => run("moving", "service", 1, "latest", code, { name });
    machine.push("moving:latest", "ENV VERSION=1", SERVER);
    await release("a", 0);
    machine.push("moving:latest", "ENV VERSION=2", SERVER);
    await machine.stopRegistry();
    expect(await release("b", 1)).toMatch(/runs, but moving.g\[0\] has not got its image.*\n.*steppe job restart/);
    await release("b", 1);
    const isListed = async () => (await machine.steppe("cluster health")).output.includes("Job moving runs an image");
    await until(isListed, "the problem");
    const restart = await machine.steppe("job restart -yes moving");
    expect(restart).toMatchObject({ code: 1, output: expect.stringContaining("moving.g[0] has not got its image") });
    expect(versionIn("moving")).toEqual(["1"]);
    await machine.startRegistry();
    expect((await machine.steppe("job restart -yes moving")).code).toBe(0);
    await release("b", 0);
    await until(async () => !(await isListed()), "the end of the problem");
    expect(versionIn("moving")).toEqual(["2"]);
  });
});

import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SERVER = 'CMD ["sh", "-c", "trap exit TERM; sleep inf & wait"]';
const FILES = "127.0.0.1:8000";

unlessMissing(missingForDockerMachine).describe("a release whose image the servers cannot name", () => {
  const machine = new DockerMachine();

  async function steppe(words: string, code = 0): Promise<string> {
    const outcome = await machine.steppe(words);
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  function run(ID: string, Type: string, task: { Config: object }, code: number): Promise<string> {
    const Tasks = [{ Name: ID, Driver: "docker", ...task, Config: { ...task.Config, network_mode: "none" } }];
    const TaskGroups = [
      {
        Name: "g",
        Update: { MaxParallel: 1, MinHealthyTime: 1e8, ProgressDeadline: 20e9, HealthyDeadline: 10e9 },
        Tasks,
      },
    ];
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID, Type, TaskGroups }));
    return steppe("job run job.json", code);
  }

  const versionIn = (name: string): string[] =>
    machine.containers(name).map((id) => machine.docker("exec", id, "sh", "-c", "echo $VERSION").trim());

  const downloads = (): string[] =>
    readdirSync(join(machine.directory, "data/alloc")).filter((name) => name.startsWith("."));

  beforeAll(async () => {
    await machine.start();
    mkdirSync(machine.path("files"));
    await machine.serveFiles(FILES, machine.path("files"));
    await machine.startRegistry();
    for (const name of ["web", "proxy"])
      for (const tag of ["1", "2"]) machine.push(`${name}:${tag}`, `ENV VERSION=${name}-${tag}`, SERVER);
  });
  afterAll(() => machine.stop());

  async function demandPassword(job: string, password: string): Promise<void> {
    await machine.stopRegistry();
    await machine.startRegistry(`deployer:${password}`);
    await steppe(`var put -force nomad/jobs/${job} user=deployer password=${password} registry=${REGISTRY}`);
  }

  test("keeps a service's only copy, whose login comes from a template", async () => {
    const EmbeddedTmpl = '{{ with nomadVar "nomad/jobs/web" }}USER={{ .user }}\nPASS={{ .password }}{{ end }}';
    const version = (TAG: string) => ({
      Config: { image: `${REGISTRY}/web:\${TAG}`, auth: [{ username: "${USER}", password: "${PASS}" }] },
      Env: { TAG },
      Templates: [{ EmbeddedTmpl, DestPath: "secrets/env", Envvars: true }],
    });
    await demandPassword("web", "first-password");
    await run("web", "service", version("1"), 0);
    const before = machine.containers("web");
    expect(await run("web", "service", version("typo"), 1)).toMatch(/the new node cannot get \S+web:typo/);
    await machine.stopRegistry();
    expect(await run("web", "service", version("2"), 1)).toMatch(/the new node cannot get \S+web:2/);
    expect(machine.containers("web")).toEqual(before);
    await machine.startRegistry("deployer:first-password");
    await run("web", "service", version("2"), 0);
    expect(versionIn("web")).toEqual(["web-2"]);
  });

  test("keeps a system job's copy, hides its secrets, and pulls with a password that has changed", async () => {
    const version = (tag: string) => ({
      Config: {
        image: `\${secret.login.registry}/proxy:${tag}`,
        auth: [{ username: "${secret.login.user}", password: "${secret.login.password}" }],
      },
      Secrets: [{ Name: "login", Provider: "nomad", Path: "nomad/jobs/proxy" }],
    });
    await demandPassword("proxy", "first-password");
    await run("proxy", "system", version("1"), 0);
    const before = machine.containers("proxy");
    const output = await run("proxy", "system", version("typo"), 1);
    expect(output).toContain("the node cannot get <redacted>/proxy:typo");
    expect(output).not.toContain(REGISTRY);
    expect(machine.containers("proxy")).toEqual(before);
    await demandPassword("proxy", "second-password");
    await run("proxy", "system", version("2"), 0);
    expect(versionIn("proxy")).toEqual(["proxy-2"]);
  });

  test.each(["service", "system"])("keeps the copy of a %s job whose image comes from an archive", async (type) => {
    const name = `${type}-archive`;
    // Both archives give their image the same name.
    for (const tag of ["1", "2"]) {
      machine.docker(
        "import",
        "--change",
        `ENV VERSION=${tag}`,
        "--change",
        SERVER,
        join(machine.directory, "image.tar"),
        `${name}:1`,
      );
      machine.docker("save", "--output", machine.path(`files/${name}-${tag}.tar`), `${name}:1`);
      machine.docker("rmi", `${name}:1`);
    }
    writeFileSync(machine.path(`files/${name}-damaged.tar`), "no archive".repeat(100));
    const version = (TAG: string, Config = {}) => ({
      Config: { image: `${name}:1`, load: `${name}-\${TAG}.tar`, ...Config },
      Env: { TAG },
      Artifacts: [
        { GetterSource: `http://${FILES}/${name}-\${TAG}.tar?archive=false`, RelativeDest: "${NOMAD_TASK_DIR}" },
      ],
    });
    await run(name, type, version("1"), 0);
    const before = machine.containers(name);
    expect(await run(name, type, version("typo"), 1)).toMatch(/cannot get .*failed to download .*-typo.tar: .*404/);
    expect(await run(name, type, version("damaged"), 1)).toMatch(/cannot get .*not a tar archive/);
    expect(await run(name, type, version("2", { load: "typo.tar" }), 1)).toMatch(
      /cannot get .*no artifact has typo.tar/,
    );
    expect(await run(name, type, version("2", { image: `${REGISTRY}/typo:1` }), 1)).toMatch(/cannot get \S+typo:1/);
    expect(machine.containers(name)).toEqual(before);

    // The engine has the second image now.
    await steppe(`job restart -yes ${name}`);
    expect(versionIn(name)).toEqual(["1"]);
    await run(name, type, version("2"), 0);
    expect(versionIn(name)).toEqual(["2"]);
    expect(downloads()).toEqual([]);
  });

  test("gives no token the secrets that the leader gets from a node", () => {
    const request = `-X PUT -d {} -H "X-Nomad-Token: ${machine.token}" http://127.0.0.1:4646/v1/client/task-preview`;
    expect(machine.shell(`curl -s -o /dev/null -w '%{http_code}' ${request}`)).toBe("404");
  });

  test("leaves no download behind after a crash of the agent", async () => {
    await machine.killAgent();
    mkdirSync(join(machine.directory, "data/alloc/.archive-abcdef/local"), { recursive: true });
    machine.startAgent();
    await until(() => downloads().length === 0, "the removal of the download");
  });
});

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { DockerMachine, missingForDockerMachine, type Outcome } from "../../support/containers/docker-machine.js";

/** Every layer between the file and the container could take a part of this for its own syntax. */
const PASSWORD = `s3cret "a" 'b' \\n $HOME \${node.datacenter} \${NOMAD_ALLOC_ID} {{ env "X" }} #é\nline two\n`;
const LARGE_FILE = randomBytes(100_000);
const POLICY = `namespace "team" {
  policy = "write"
  variables { path "nomad/jobs/*" { capabilities = ["write", "read", "destroy"] } }
}
host_volume "*@team" { policy = "write" }`;

const composeFile = (db = "db") => `
x-quick: &quick
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } }
services:
  ${db}:
    <<: *quick
    image: postgres:15
    volumes: ["pgdata:/var/lib/postgresql/data", "uploads:/backup:ro"]
    ports: ["127.0.0.1:15432:5432"]
    healthcheck: { test: "wget -qO- http://127.0.0.1:5432/" }
  migrate:
    image: app:1
    restart: "no"
    environment: { RELEASE: "\${RELEASE}", DATABASE: "http://${db}:5432" }
    command: [sh, -ec, 'wget -O- $$DATABASE; [ ! -e /app/uploads/outage ] || { echo no connection >&2; exit 3; }; echo $$RELEASE >>/app/uploads/migrations']
    volumes: ["uploads:/app/uploads"]
    depends_on: { ${db}: { condition: service_healthy } }
  web:
    <<: *quick
    image: app:1
    environment: { RELEASE: "\${RELEASE}", PASSWORD: "\${PASSWORD}", FAULT: "\${FAULT:-}" }
    command: [sh, -ec, '[ -z "$$FAULT" ] || { echo "$$FAULT" >&2; exit 1; }; httpd -f -p 8000 -h /app/uploads', "\${PASSWORD}"]
    labels: { note: "\${PASSWORD}" }
    expose: [8000]
    volumes: ["./large.bin:/large.bin:ro"]
    healthcheck: { test: [CMD, sh, -c, '[ "$$0" = "$$PASSWORD" ]', "\${PASSWORD}"] }
    depends_on: { migrate: { condition: service_completed_successfully }, ${db}: { condition: service_started } }
volumes: { pgdata: {}, uploads: {} }
`;

unlessMissing(missingForDockerMachine).describe("a Compose file on Docker, with a team's token", () => {
  const machine = new DockerMachine();
  let team: Record<string, string>;

  const run = (values: Record<string, string>) =>
    machine.begin("job run compose.yaml", { ...team, PASSWORD, ...values });
  const inside = (service: string, script: string) =>
    machine.docker("exec", "--user=0", machine.containers(service)[0], "sh", "-c", script);
  const inspect = (service: string) => JSON.parse(machine.docker("inspect", machine.containers(service)[0]))[0];
  const uploads = (script: string) => {
    const { Source } = inspect(machine.containers("db").length > 0 ? "db" : "database").Mounts.find(
      ({ Destination }) => Destination === "/backup",
    );
    return machine.shell(`cd ${Source}; ${script}`);
  };
  const succeeded = ({ code, output }: Outcome): string => {
    expect({ code, output }).toMatchObject({ code: 0, output: expect.any(String) });
    return output;
  };
  const onlyWeb = () => until(() => machine.containers("web").length === 1 && machine.containers("web"), "one web");

  beforeAll(async () => {
    await machine.start();
    writeFileSync(machine.path("compose.yaml"), composeFile());
    writeFileSync(machine.path("large.bin"), LARGE_FILE);
    writeFileSync(machine.path("team.hcl"), POLICY);
    succeeded(await machine.steppe("namespace apply team"));
    succeeded(await machine.steppe("acl policy apply team team.hcl"));
    const { SecretID } = JSON.parse(succeeded(await machine.steppe("acl token create -policy team -json")));
    team = { NOMAD_TOKEN: SecretID, NOMAD_NAMESPACE: "team" };
  });
  afterAll(() => machine.stop());

  test("a first run that is interrupted is finished by two runs at once, with one migration", async () => {
    const first = run({ RELEASE: "1" });
    await until(
      () => first.output().includes("Releasing version 0") || first.child.exitCode !== null,
      "the database's start",
    );
    first.child.kill("SIGINT");
    expect(await first.outcome).toMatchObject({ code: 130, output: expect.stringContaining("Storage is on node") });
    const outcomes = await Promise.all([run({ RELEASE: "1" }).outcome, run({ RELEASE: "1" }).outcome]);
    const output = outcomes.map(succeeded).join("");
    expect(output).toContain('Job "shop" is unchanged');
    expect(output).toMatch(/web: app:1 is sha256:\w{12}\n/);
    // The volume has the image's file, and its owner, or the migration could not have written.
    expect(uploads("cat logo migrations")).toBe("of the image\n1\n");
  });

  test("values arrive byte for byte, and are in no job", async () => {
    const { Config, HostConfig } = inspect("web");
    expect(Config.Env).toContain(`PASSWORD=${PASSWORD}`);
    expect([Config.Cmd.at(-1), Config.Labels.note]).toEqual([PASSWORD, PASSWORD]);
    expect(Buffer.from(inside("web", "base64 /large.bin"), "base64").equals(LARGE_FILE)).toBe(true);
    expect(HostConfig).toMatchObject({ Memory: 0, MemoryReservation: 128 * 2 ** 20 });
    expect(succeeded(await machine.steppe("job inspect shop", team))).not.toContain("s3cret");
    const reaches = (address: string) =>
      machine.shell(`curl -sf --max-time 20 http://${address}:15432/ 2>/dev/null || echo refused`);
    expect([reaches("127.0.0.1"), reaches("10.0.0.1")]).toEqual(["of the image\n", "refused\n"]);
  });

  test("a failed migration leaves the old version, and the same command retries it", async () => {
    const [db, web] = [machine.containers("db"), machine.containers("web")];
    uploads("touch outage");
    const failed = await run({ RELEASE: "2" }).outcome;
    expect(failed).toMatchObject({ code: 1, output: expect.stringMatching(/\| no connection\n.*migrate has failed/) });
    expect(machine.containers("web")).toEqual(web);
    uploads("rm outage");
    succeeded(await run({ RELEASE: "2" }).outcome);
    // The command has waited for the old copy.
    expect(machine.containers("web")).toHaveLength(1);
    expect(machine.containers("web")).not.toEqual(web);
    expect(machine.containers("db")).toEqual(db);
    expect(uploads("cat migrations")).toBe("1\n2\n");
  });

  test("a release that crashes is reverted, and the old version keeps its password", async () => {
    succeeded(await machine.steppe("system gc"));
    const web = machine.containers("web");
    const failed = await run({ RELEASE: "2", FAULT: "out of luck", PASSWORD: "new" }).outcome;
    expect(failed).toMatchObject({
      code: 1,
      output: expect.stringMatching(/\| out of luck[^]*the version before it runs/),
    });
    expect(await onlyWeb()).toEqual(web);
    await machine.killAgent();
    machine.docker("kill", web[0]);
    machine.startAgent();
    expect(await onlyWeb()).not.toEqual(web);
    expect(inspect("web").Config.Env).toContain(`PASSWORD=${PASSWORD}`);
    expect(uploads("cat migrations")).toBe("1\n2\n");
  });

  test("a release that finds no node is reverted, so that the old version can start again", async () => {
    const web = machine.containers("web");
    writeFileSync(machine.path("compose.yaml"), composeFile().replace("expose:", "mem_reservation: 900g\n    expose:"));
    expect(await run({ RELEASE: "2" }).outcome).toMatchObject({
      code: 2,
      output: expect.stringMatching(/has found no node[^]*the version before it runs/),
    });
    expect(await onlyWeb()).toEqual(web);
    expect(succeeded(await machine.steppe("job inspect shop", team))).not.toContain("921600");
  });

  test("the data is found again after a rename", async () => {
    inside("db", "echo a row >/var/lib/postgresql/data/index.html");
    writeFileSync(machine.path("compose.yaml"), composeFile("database"));
    succeeded(await run({ RELEASE: "3" }).outcome);
    expect(machine.containers("db")).toEqual([]);
    await onlyWeb();
    expect(inside("web", "wget -qO- http://database:5432/")).toBe("a row\n");
  });

  test("a port is printed with the addresses on which it is open, and a database's needs one", async () => {
    const reaches = (port: number) =>
      ["10.0.0.1", "192.0.2.1"].map((address) =>
        machine.shell(`curl -sf --max-time 20 http://${address}:${port}/ 2>/dev/null || echo refused`).trim(),
      );
    machine.shell("ip address add 192.0.2.1/32 dev eth0");
    const file = composeFile("database").replace("127.0.0.1:15432", "15432");
    writeFileSync(machine.path("compose.yaml"), file);
    expect(await run({ RELEASE: "3" }).outcome).toMatchObject({
      code: 1,
      output: expect.stringContaining("add -allow public-port"),
    });
    const ports = '["15432:5432", "0.0.0.0:15433:5432"]\n    x-ports: private';
    writeFileSync(machine.path("compose.yaml"), file.replace('["15432:5432"]', ports));
    expect(succeeded(await run({ RELEASE: "3" }).outcome)).toMatch(
      /database +0.0.0.0:15433 [^]*database +10.0.0.1:15432 /,
    );
    expect([reaches(15432), reaches(15433)]).toEqual([
      ["a row", "refused"],
      ["a row", "a row"],
    ]);
  });

  test("a drain says what it leaves down, and a purge keeps the volumes", async () => {
    const drained = succeeded(await machine.steppe("node drain -self -enable -force -yes"));
    expect(drained).toContain('"database" of job "shop" is down');
    expect(drained).not.toContain('"migrate"');
    expect(succeeded(await machine.steppe("job stop -purge shop", team))).toContain('The volumes of "shop" stay');
    expect(succeeded(await machine.steppe("var list -out terse", team))).toBe("nomad/jobs/shop/~compose\n");
    expect(machine.shell(`cat ${machine.directory}/data/host_volumes/*/index.html`)).toBe("a row\n");
  });
});

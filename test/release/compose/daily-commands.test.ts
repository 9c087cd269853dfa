import { createHash, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine, REGISTRY } from "../../support/containers/docker-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const POLICY = `namespace "team" {
  policy = "write"
  variables {
    path "nomad/jobs/*" { capabilities = ["write", "read", "destroy"] }
    path "nomad/registries/*" { capabilities = ["write", "list", "destroy"] }
  }
}
host_volume "*@team" { policy = "write" }`;
const DATA = "/var/lib/postgresql/data";
const FILE = `
x-quick: &quick
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 1s }, restart_policy: { delay: 200ms } }
x-app: &app
  image: ${REGISTRY}/shop:\${RELEASE:?}
  environment: { PASSWORD: "s3cret-\${RELEASE}" }
services:
  db:
    <<: *quick
    image: postgres:15
    environment: { RELEASE: "\${RELEASE}" }
    volumes: ["pgdata:${DATA}", "notes:/notes:ro"]
  migrate:
    <<: *app
    command: [sh, -c, 'echo migrated $$VERSION | tee -a /notes/migrations']
    volumes: ["notes:/notes"]
    depends_on: [db]
  web:
    <<: [*quick, *app]
    command: [sh, -c, 'echo serves $$VERSION; httpd -p 127.0.0.1:9000 -h /app/uploads; nc -ll -p 7 -e sh -c "echo hello; cat"']
    volumes: ["./site.conf:/site.conf:ro"]
    depends_on: { migrate: { condition: service_completed_successfully } }
  report:
    <<: *app
    x-schedule: { cron: "0 0 29 2 *", time_zone: Europe/Berlin }
    command: [sh, -c, 'echo report $$VERSION $$PASSWORD $$(wget -qO- http://db:5432/)']
    depends_on: [db]
  tool: { image: "busybox:1", profiles: [tools], command: echo a tool }
volumes: { pgdata: {}, notes: {} }
`;
/** After its signal, a job needs three more seconds, and then a new connection to the database. */
const LAST_JOB = `trap 'sleep 3; echo "finished with the page $(wget -qO- http://db:5432/)" | tee -a /notes/jobs; exit' TERM; echo begun; sleep inf & wait`;
const WORKERS = `
name: works
x-quick: &quick { deploy: { update_config: { monitor: 1s } } }
services:
  db: { <<: *quick, image: "postgres:15", stop_grace_period: 1s, volumes: ["pgdata:${DATA}"] }
  worker:
    <<: *quick
    image: busybox:1
    command: ${JSON.stringify(["sh", "-c", LAST_JOB.replaceAll("$", "$$$$")])}
    volumes: ["notes:/notes"]
    depends_on: [db]
volumes: { pgdata: {}, notes: {} }
`;
const BYTES = randomBytes(12_000_000);
const SUM = createHash("md5").update(BYTES).digest("hex");

unlessMissing(missingForDockerMachine).describe("the daily commands, with a team's token", () => {
  const machine = new DockerMachine();
  let team: Record<string, string>;

  /** Resolves with stdout and stderr. */
  async function steppe(line: string, { code = 0, input = "" as string | Buffer, env = {} } = {}): Promise<string> {
    const { child, outcome } = machine.begin(line, { ...team, ...env });
    child.stdin!.end(input);
    const ended = await outcome;
    expect(`${line}\n${ended.output}exit code ${ended.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return ended.output;
  }
  const up = (RELEASE: string, code = 0) => steppe("compose up -d", { code, env: { RELEASE } });
  const inside = (service: string, input: string) => steppe(`compose exec ${service} sh`, { input });
  const webs = (count: number) => until(() => machine.containers("web").length === count, `${count} of web`);

  async function begin(line: string, text: string, input = "") {
    const call = machine.begin(line, team);
    call.child.stdin!.write(input);
    await until(() => call.output().includes(text) || call.child.exitCode !== null, text);
    expect(call.output()).toContain(text);
    return call;
  }

  async function expectReport(version: number): Promise<void> {
    await steppe("job periodic force shop-report-schedule");
    const last = async () => (await machine.steppe("compose logs --tail 1 report", team)).output;
    await until(async () => (await last()).includes(`report ${version} s3cret-${version} of the image`), "the report");
  }

  beforeAll(async () => {
    await machine.start();
    await machine.startRegistry();
    for (const version of [1, 2, 3])
      machine.push(`shop:${version}`, `ENV VERSION=${version}`, 'ENTRYPOINT ["env", "ENTERED=yes"]');
    await machine.stopRegistry();
    await machine.startRegistry("team:hunter2");
    const files = {
      "compose.yaml": FILE,
      "works.yaml": WORKERS,
      "team.hcl": POLICY,
      "site.conf": "a setting\n",
      bytes: BYTES,
    };
    for (const [name, content] of Object.entries(files)) writeFileSync(machine.path(name), content);
    await steppe("namespace apply team");
    await steppe("acl policy apply team team.hcl");
    const { SecretID } = JSON.parse(await steppe("acl token create -name ada -policy team -json"));
    team = { NOMAD_TOKEN: SecretID, NOMAD_NAMESPACE: "team" };
  });
  afterAll(() => machine.stop());

  test("a refused pull names the login, which serves releases and job files of its namespace alone", async () => {
    const advice = `steppe registry login ${REGISTRY}`;
    expect(await up("1", 1)).toContain(advice);
    await steppe(`registry login ${REGISTRY} -u team --password-stdin`, { input: "hunter2\n" });
    expect(await up("1")).toContain('report runs at "0 0 29 2 *" (Europe/Berlin)');

    const Config = { image: `${REGISTRY}/shop:3`, network_mode: "none", command: "true" };
    const once = { RestartPolicy: { Attempts: 0 }, ReschedulePolicy: { Attempts: 0, Unlimited: false } };
    const TaskGroups = [{ Name: "g", ...once, Tasks: [{ Name: "t", Driver: "docker", Config }] }];
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID: "plain", Type: "batch", TaskGroups }));
    const env = { NOMAD_TOKEN: machine.token, NOMAD_NAMESPACE: "default" };
    expect(await steppe("job run -wait job.json", { code: 1, env })).toContain(advice);
    await steppe("job run -wait job.json");
    // The node has the image now.
    writeFileSync(machine.path("job.json"), JSON.stringify({ ID: "second", Type: "batch", TaskGroups }));
    expect(await steppe("job run -wait job.json", { code: 1, env })).toContain(advice);
    expect(await steppe("compose up -p copy", { code: 1, env: { ...env, RELEASE: "1" } })).toContain(advice);
    expect(machine.shell(`grep -rls -D skip hunter2 ${machine.directory}/data || true`)).toBe("");
  });

  test("ps, logs and exec take the names of services, and need no variable of the file", async () => {
    expect(await steppe("compose ps")).toMatch(
      /\ndb-1 +postgres:15 +running +one .*\nreport .* scheduled .*\nweb-1 +\S+shop:1 +running .*\n$/,
    );
    expect(await steppe("compose ps -a migrate")).toContain("exited (0)");
    expect(await steppe("compose logs --no-log-prefix migrate web")).toBe("migrated 1\nserves 1\n");
    expect(await steppe("compose logs")).toMatch(/migrated 1\n.*serves 1\n/);
    for (const line of ["migrated 1", "serves 1"]) expect(await steppe("compose logs --tail 1")).toContain(line);
    expect(await steppe("compose exec -T db md5sum", { input: BYTES })).toContain(SUM);
    expect(await steppe("compose exec -u 1000 -e A=ä web sh", { input: "echo $A $(id -u)" })).toBe("ä 1000\n");
    expect(await steppe("exec -job -task web shop cat /site.conf")).toBe("a setting\n");
  });

  test("with a terminal, the end of the input ends neither the command nor its output", async () => {
    const script = "cat >/dev/null; sleep 1; echo dump; exit 4";
    await inside("web", `echo '${script}' >/local/late.sh`);
    const inJob = "exec -job -task web -t shop";
    for (const command of [inJob, "compose exec -t -i=false web"])
      expect(await steppe(`${command} sh /local/late.sh`, { code: 4 })).toBe("dump\r\n");
    for (const command of [inJob, "compose run -t web"])
      expect(await steppe(`${command} sh`, { input: "echo $((6 * 7))\n" })).toContain("42\r\n");
    // As in Docker Compose, `compose exec` gives a pipe no terminal.
    for (const flags of ["-t", "-it"])
      expect(await steppe(`compose exec ${flags} web sh /local/late.sh`, { code: 4 })).toBe("dump\n");
  });

  test("restart takes a service after those that it depends on", async () => {
    const idOf = async (service: string) => (await steppe(`compose ps -q ${service}`)).slice(0, 8);
    const order = new RegExp(`Restarting ${await idOf("db")}[^]*Restarting ${await idOf("web")}`);
    for (const line of ["compose restart", "compose restart web db"]) expect(await steppe(line)).toMatch(order);
  });

  test("port-forward carries both directions, reaches no port of the node, and outlasts a restart", async () => {
    const ports = ["db 15432:5432", "web 17000:7", "web 9000", "web 14646:4646"];
    const calls = await Promise.all(ports.map((words) => begin(`port-forward shop ${words}`, "Forwarding")));
    const get = (url: string) => machine.shell(`curl -sf --max-time 30 http://${url} || echo refused`);
    try {
      expect([get("127.0.0.1:15432/"), get("127.0.0.1:9000/logo")]).toEqual(["of the image\n", "of the image\n"]);
      expect([get("10.0.0.1:15432/"), get("127.0.0.1:14646/v1/status/leader")]).toEqual(["refused\n", "refused\n"]);
      // The server speaks first, and ends only after the client has.
      const client = `${process.execPath} -e 'process.stdin.pipe(net.connect(17000, "127.0.0.1")).pipe(process.stdout)'`;
      expect(
        machine.shell(`timeout 100 ${client} <${machine.path("bytes")} | (read line; echo $line; md5sum)`),
      ).toContain(`hello\n${SUM}`);
      const [db, web] = [machine.containers("db"), machine.containers("web")];
      await steppe("compose restart db");
      expect(machine.containers("db")).not.toEqual(db);
      expect(machine.containers("web")).toEqual(web);
      expect(get("127.0.0.1:15432/")).toBe("of the image\n");
      expect(await steppe("port-forward shop db 15432", { code: 1 })).toContain("Choose another local port");
    } finally {
      for (const { child } of calls) child.kill("SIGINT");
    }
    for (const { outcome } of calls) expect((await outcome).code).toBe(0);
    expect(calls[3].output()).toContain("nothing accepts connections at port 4646");
  });

  test("run has the service's entrypoint, values, files and network, and returns the exit code", async () => {
    const input = "echo $ENTERED $VERSION $PASSWORD $A $PWD $(id -u); cat /site.conf; wget -qO- db:5432; exit 7";
    expect(await steppe("compose run --rm -e A=${b} -w /app -u 1000 web sh", { input, code: 7 })).toContain(
      "yes 1 s3cret-1 ${b} /app 1000\na setting\nof the image\n",
    );
    const text = BYTES.toString("base64");
    const { child, outcome } = machine.begin("compose run web cat", team);
    child.stdin!.end(text);
    expect((await outcome).output.endsWith(text)).toBe(true);
    expect(await steppe("compose run -t web sh", { input: "sleep 1; tty; exit 3\n", code: 3 })).toMatch(
      /\/dev\/(pts|console)/,
    );
    expect(await steppe("compose run tool", { env: { RELEASE: "1" } })).toContain("a tool\n");
    expect(await steppe("compose run --entrypoint /absent web exec", { code: 1 })).toMatch(
      /not started.*exec: "\/absent".*no such file/,
    );
    expect(await steppe("compose run db absent", { code: 1 })).toContain('"absent": executable file not found');
    expect((await steppe("job status")) + (await steppe("var list"))).not.toContain("~run-");
  });

  test("run cannot write to a database's files, and reaches the real one by its name", async () => {
    const output = await steppe("compose run db sh", { input: `wget -qO- db:5432; touch ${DATA}/second`, code: 1 });
    for (const text of ["shop_pgdata@team is read-only", "of the image", "Read-only file system"])
      expect(output).toContain(text);
  });

  test("a command ends with its caller, and a restart of the agent does not repeat it", async () => {
    for (const signal of ["SIGINT", "SIGKILL"] as const) {
      const { child, outcome } = await begin("compose run web sh", "begun", "echo begun; sleep inf\n");
      child.kill(signal);
      expect((await outcome).code).toBe(signal === "SIGINT" ? 130 : null);
      await webs(1);
    }
    const { outcome } = await begin("compose run migrate sh", "begun", "echo begun | tee -a /notes/runs; sleep inf\n");
    await machine.killAgent();
    machine.startAgent();
    expect(await outcome).toMatchObject({ code: 1, output: expect.stringContaining("may have done a part") });
    expect(machine.containers("migrate")).toEqual([]);
    expect(await inside("db", "cat /notes/runs")).toBe("begun\n");
    expect((await machine.steppe("cluster health")).output).not.toContain("~run-");
  });

  test("a release leaves a detached command running, and the schedule follows it", async () => {
    await expectReport(1);
    await steppe("compose run -d web sleep inf");
    expect(await up("2")).not.toMatch(/remove/i);
    expect(await steppe("compose ps web")).toMatch(/web-1 +\S+shop:2 +running.*\nweb-run +\S+shop:1 +running/);
    await expectReport(2);
  });

  test("a rollback returns the services and the schedule, but runs no migration and leaves the database", async () => {
    expect(await steppe("compose releases")).toMatch(
      /Images\n3 .*ada.* healthy, current .*shop:2\n1 .*ada.* healthy .*shop:1\n$/,
    );
    const db = machine.containers("db");
    expect(await steppe("compose rollback", { code: 1 })).toContain("web would get old values: PASSWORD");
    expect(await steppe("compose rollback -allow old-values")).toContain("db stays as it is");
    expect(await steppe("compose rollback")).toMatch(/Back to release 1[^]*Job "shop" is unchanged/);
    expect(await inside("web", "echo $VERSION $PASSWORD")).toBe("1 s3cret-1\n");
    expect(machine.containers("db")).toEqual(db);
    await expectReport(1);
    await steppe("compose up --no-deps web", { env: { RELEASE: "3" } });
    expect(await inside("web", "echo $VERSION")).toBe("3\n");
    expect(machine.containers("db")).toEqual(db);
    await up("2");
    expect(await inside("db", "cat /notes/migrations")).toBe("migrated 1\nmigrated 2\n");
  });

  test("scaling keeps the releases, and `job revert` takes the schedule back too", async () => {
    await up("3");
    for (const count of [2, 1, 2, 1, 2, 1, 2, 1]) await steppe(`job scale shop web ${count}`);
    const plan = await steppe("compose rollback -dry-run -allow old-values");
    expect(plan).toMatch(/web returns to \S+shop:2/);
    await steppe(`job revert shop ${/Back to release (\d+)/.exec(plan)![1]}`);
    expect(await steppe("compose ps report")).toContain("shop:2");
  });

  test("a new quota on memory leaves the way back, and limits a one-off command", async () => {
    const env = { NOMAD_TOKEN: machine.token };
    expect(await up("3")).toContain("have no backup");
    const db = machine.containers("db");
    const Limits = [{ Region: "global", RegionLimit: { MemoryMB: 4096 } }];
    await steppe("quota apply -json -", { env, input: JSON.stringify({ Name: "small", Limits }) });
    await steppe("namespace apply -quota small team", { env });
    expect(await steppe("compose rollback -allow old-values")).toMatch(/web returns to \S+shop:2/);
    expect(machine.containers("db")).toEqual(db);
    expect(await steppe("compose run web env")).toContain("NOMAD_MEMORY_LIMIT=512\n");
    await steppe("quota apply -json -", {
      env,
      input: JSON.stringify({ Name: "small", Limits: [{ Region: "global", RegionLimit: {} }] }),
    });
  });

  test("down stops everything, and the next up finds the data", async () => {
    await inside("db", `echo a row >${DATA}/row`);
    expect(await steppe("compose down -v", { code: 1 })).toContain("deletes no data");
    const { outcome } = await begin(
      "compose run web sh",
      "begun",
      "trap 'exit 0' TERM; echo begun; sleep inf & wait\n",
    );
    expect(await steppe("compose down")).toContain('The volumes of "shop" stay');
    expect(await outcome).toMatchObject({ code: 1, output: expect.stringContaining("The command was stopped") });
    expect([...machine.containers("web"), ...machine.containers("db")]).toEqual([]);
    expect(await steppe("compose ps report")).toContain("stopped");
    await steppe("compose up db", { env: { RELEASE: "2" } });
    expect(machine.containers("web")).toEqual([]);
    await up("2");
    expect(await inside("db", `cat ${DATA}/row`)).toBe("a row\n");
    expect(await steppe("compose ps report")).toContain("scheduled");
    await steppe("job stop -purge shop");
    await steppe(`registry logout ${REGISTRY}`);
    expect(await steppe("var list -out terse")).toBe("nomad/jobs/shop/~compose\n");
  });

  test("a worker and a one-off command keep their database until they have exited", async () => {
    await steppe("compose -f works.yaml up -d");
    const { outcome } = await begin("compose -f works.yaml run worker sh", "begun", `${LAST_JOB}\n`);
    await steppe("compose -f works.yaml down");
    expect((await outcome).output).toContain("finished with the page of the image\n");
    expect(machine.containers("db")).toEqual([]);
    await steppe("compose -f works.yaml up -d");
    await steppe("job stop -purge works");
    await steppe("compose -f works.yaml up -d");
    expect(await steppe("compose -f works.yaml exec worker cat /notes/jobs")).toBe(
      "finished with the page of the image\n".repeat(2),
    );
  });
});

// These nodes have no Docker, so processes stand in for the containers. test/release/compose has real ones.
import { execFile, spawn } from "node:child_process";
import { createServer } from "node:http";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

import { expect } from "@jest/globals";

import { steppe as program } from "../../../../test/support/processes/processes.js";
import { until } from "../../../../test/support/until.js";
import { call as callCommand, wordsOf } from "../transcript.js";
import { running, type Stage } from "./caller.js";

const SERVER = `net.createServer((socket) => socket.on("error", () => {}).pipe(socket))
  .listen(process.env.NOMAD_PORT_echo, process.env.NOMAD_IP_echo, () => console.log("first\\nsecond"))`;

async function register(stage: Stage, RELEASE: string): Promise<void> {
  const Config = { command: process.execPath, args: ["-e", SERVER] };
  const Tasks = [{ Name: "web", Driver: "raw_exec", Config, Env: { RELEASE } }];
  const Update = { MaxParallel: 1, MinHealthyTime: 0, HealthCheck: "task_states" };
  const TaskGroups = [{ Name: "web", Update, Networks: [{ DynamicPorts: [{ Label: "echo" }] }], Tasks }];
  writeFileSync("blog.json", JSON.stringify({ ID: "blog", Meta: { compose_project: "blog" }, TaskGroups }));
  await stage.steppe.ok("job run blog.json");
}

async function exitWithoutReader(line: string): Promise<number> {
  const child = spawn(process.execPath, [program, ...wordsOf(line)], {
    env: process.env,
    stdio: ["ignore", "pipe", "ignore"],
  });
  child.stdout.destroy();
  return (await once(child, "close"))[0];
}

async function composeProjects({ steppe, cluster }: Stage): Promise<void> {
  mkdirSync("blog");
  writeFileSync("named.yaml", 'name: a-${STAGE:?}\nservices: { web: { image: "a:${TAG:?}" } }');
  writeFileSync("named.env", "STAGE=test\nCOMPOSE_FILE=named.yaml");
  for (const verb of ["ps", "logs", "exec web ls", "run web", "restart", "down", "releases", "rollback"]) {
    const line = (flags: string) => `compose ${verb.replace(/^\w+/, `$& ${flags}`)}`;
    await steppe.fails(line("--file named.yaml --profile tools"), /cannot read the project's name[^]*STAGE/);
    await steppe.fails(line("--env-file named.env"), 'has no project "a-test"');
    await steppe.fails(line("-p other"), 'has no project "other"');
    const verbLast = await callCommand(wordsOf(`compose -f named.yaml --env-file=named.env ${verb}`), 0);
    expect(verbLast.err).toContain('has no project "a-test"');
  }
  const service = '{ image: "a:${STAGE}", profiles: [night], x-schedule: "0 0 29 2 *", volumes: ["/data"] }';
  writeFileSync("nightly.yaml", `services: { report: ${service} }`);
  const up = "compose up -f nightly.yaml -p night --env-file named.env --profile night -d --wait --remove-orphans";
  await steppe.fails(`${up} -allow all`, "-allow needs one of");
  await steppe.fails(`${up} web`, 'no service "web". It has: report');
  await steppe.shows(`${up} -node node-2 --pull always`, /Storage is on node node-2[^]*report runs at/);
  expect(steppe.requests).toMatch(/"Image":"a:test".*"Policy":"always"/);
  writeFileSync("needs.yaml", "services: { report: { depends_on: [db] }, db: { image: postgres, ports: [5432] } }");
  await steppe.fails(`${up} -f needs.yaml report`, "-allow public-port");
  await steppe.shows(`${up} -f needs.yaml --no-deps report`, "report runs at");
  writeFileSync("side.yaml", "services: { tool: { image: a, x-schedule: '0 0 29 2 *' } }");
  await steppe.ok(`${up} -f side.yaml`);
  await steppe.fails(up, /released from side.yaml.*would remove the job "night-tool-schedule".*-allow missing-file/);
  await steppe.ok(`${up} -allow missing-file`);
  await steppe.ok("compose up -p night -f side.yaml tool");
  await steppe.fails(up, "released from side.yaml");
  await steppe.ok(`${up} -allow missing-file`);
  for (const checkout of ["ci", "laptop"]) {
    for (const folder of [".git", "tools"]) mkdirSync(`${checkout}/${folder}`, { recursive: true });
    const tool = (name: string) => `${name}: { image: a, x-schedule: '0 0 29 2 *' }`;
    writeFileSync(`${checkout}/compose.yaml`, `services: { ${tool("one")}, ${tool(checkout)} }`);
    writeFileSync(`${checkout}/tools/compose.yaml`, `services: { ${tool("one")} }`);
  }
  await steppe.ok("compose up -p tidy -f ci/compose.yaml");
  await steppe.fails("compose up -p tidy -f laptop/tools/compose.yaml", "released from compose.yaml.");
  await steppe.shows("compose up -p tidy -f laptop/compose.yaml", 'removes them: the job "tidy-ci-schedule"');
  await steppe.ok("job stop -purge -detach tidy");
  const schedule = "{ image: a, x-schedule: '0 0 29 2 *' }";
  writeFileSync("kept.yaml", `services: { one: { image: a, x-schedule: '0 0 29 2 *', volumes: [/data] } }`);
  writeFileSync("bare.yaml", `services: { one: ${schedule} }`);
  for (const name of ["extra.yaml", "bare.prod.yaml"]) writeFileSync(name, `services: { two: ${schedule} }`);
  for (const [name, other, warning] of [
    ["kept", "extra.yaml", "last released with extra.yaml"],
    ["bare", "bare.prod.yaml", "bare.prod.yaml is not read"],
  ]) {
    const alone = `compose up -p ${name} -node node-2 -f ${name}.yaml`;
    await steppe.ok(`${alone} -f ${other}`);
    await steppe.ok(`job stop -purge -detach ${name}`);
    expect((await steppe.run(alone)).err).toContain(warning);
    expect((await steppe.run(alone)).err).not.toContain(other);
    await steppe.ok(`job stop -purge -detach ${name}`);
  }
  writeFileSync("both.env", "STAGE=test\nCOMPOSE_FILE=nightly.yaml:needs.yaml");
  expect((await steppe.run("job validate -env-file both.env nightly.yaml")).err).toContain("needs.yaml is not read");
  await steppe.fails("compose run -p night -allow all report", "-allow needs shared-data");

  const findOneOff = async () => (await cluster.api.get("/v1/jobs?prefix=night~")).data[0]?.ID;
  const interrupted = promisify(execFile)(
    process.execPath,
    [program, ...wordsOf("compose run -p night -T report ls")],
    {
      env: process.env,
    },
  );
  await until(findOneOff, "the one-off job");
  interrupted.child.kill("SIGINT");
  await expect(interrupted).rejects.toMatchObject({ code: 130, stderr: expect.stringContaining("is being stopped") });

  // Its job finds no node, so the command ends when the test stops that.
  for (const [flags, parts] of [
    [
      "-t -i=false -u 7 -w /srv -e A=b --entrypoint 'sh -c' --rm --no-deps",
      ['"tty":true', '"User":"7"', '"work_dir":"/srv"', '"environment.A":"b"', '"entrypoint.2":"-c"'],
    ],
    ["-T -i=false", ['"interactive":false,"tty":false', '"Disabled":true']],
    ["-d", ['"Disabled":false']],
  ] as const) {
    const call = steppe.fails(`compose run -p night ${flags} report ls`, "its job was stopped");
    await cluster.api.delete(`/v1/job/${await until(findOneOff, "the one-off job")}`);
    await call;
    for (const part of parts) expect(steppe.requests).toContain(part);
  }
  await steppe.ok("var put nomad/jobs/night~run-abcdef/~values/web-0123456789abcdef A=b");
  await steppe.ok("job stop -purge -detach night");
  expect(await steppe.ok("var list")).not.toContain("~run-");
  await steppe.ok("volume delete night_report-data");
  await steppe.ok("var purge nomad/jobs/night/~compose");
}

async function composeServices(stage: Stage): Promise<void> {
  const { steppe } = stage;
  await register(stage, "1");
  const logs = "compose logs -p blog";
  await until(async () => (await steppe.run(logs)).out.includes("second"), "the output");
  await steppe.shows(`${logs} -t -n 1 --no-log-prefix web`, /^second$/);
  await steppe.sends(`${logs} --since 2000-01-01T00:00:00Z --until 2100-01-01T00:00:00Z`, /since=2000.*until=2100/);
  await steppe.fails(`${logs} --follow --since never`, "since");
  expect(steppe.requests).toContain("follow=true");
  await steppe.fails(`${logs} app`, 'no service "app". It has: web');

  await register(stage, "2");
  await until(async () => (await steppe.ok("compose logs -p blog")).split("second").length > 2, "the listener");
  const [{ ID }] = await running(stage, "blog", 1);
  await steppe.formats("compose ps -p blog", "0.Name", "web-1");
  await steppe.adds("compose ps -p blog", "-a", "exited");
  expect(await steppe.ok("compose ps -p blog -q")).toBe(ID);
  expect(await steppe.ok("compose ps -p blog --services --status running")).toBe("web");
  expect(JSON.parse(await steppe.ok("compose ps -p blog --format json"))).toMatchObject({ ID, State: "running" });
  const exec = "compose exec -p blog -i=false";
  await steppe.shows(`${exec} -T -e A=b -w /usr --index 1 web sh -c 'echo $A $PWD $RELEASE'`, "b /usr 2");
  expect(steppe.requests).not.toMatch(/A(=|%3D)b/);
  await steppe.fails(`${exec} -u root web id`, "only a container");
  await steppe.shows(`${exec} -t web tty`, "/dev/pts");
  await steppe.fails(`${exec} --index 2 web ls`, "copy 2 of web does not run");

  await steppe.fails("compose restart -p blog --no-deps app", 'no service "app". It has: web');
  await steppe.formats("compose releases -p blog", "0.Release", 1);
  await steppe.shows("compose rollback -p blog -allow old-values -dry-run", /Back to release 0.*\nweb returns/);
  expect(steppe.requests).not.toMatch(/^PUT/m);
  await steppe.fails("compose rollback -p blog -keep web", "only web differs from release 0");
  await steppe.fails("compose rollback -p blog -allow all", "-allow needs old-image");

  expect(await exitWithoutReader(`${exec} web yes`)).toBe(141);
  expect(await exitWithoutReader("compose rollback -p blog -allow old-values")).toBe(0);
  await steppe.shows("compose releases -p blog", "healthy, current, rollback to 0");
  await until(async () => (await steppe.ok(logs)).split("second").length > 3, "the listener");
}

async function oldPasswords({ steppe }: Stage): Promise<void> {
  for (const password of ["first", "second"]) {
    const Path = `nomad/jobs/bank/~values/${password}`;
    await steppe.ok(`var put ${Path} PASSWORD=${password}-password`);
    const task = {
      Driver: "raw_exec",
      Config: { command: "sleep", args: ["600"] },
      Env: { PASSWORD: "${secret.values.PASSWORD}" },
      Secrets: [{ Name: "values", Provider: "nomad", Path }],
    };
    const Update = { MaxParallel: 1, MinHealthyTime: 0, HealthCheck: "task_states" };
    const TaskGroups = ["db", "web"].map((Name) => ({ Name, Update, Tasks: [{ ...task, Name }] }));
    writeFileSync("bank.json", JSON.stringify({ ID: "bank", Meta: { compose_project: "bank" }, TaskGroups }));
    await steppe.ok("job run bank.json");
  }
  const rollback = "compose rollback -p bank -keep db -dry-run";
  await steppe.fails("port-forward bank db", "a port after db, such as 15432:5432");
  await steppe.fails("port-forward bank 5432", 'name one of the groups of job "bank" before the port: db, web');
  await steppe.fails(rollback, "web would get old values: PASSWORD");
  await steppe.shows(`${rollback} -allow old-values`, "web returns");
  await steppe.ok("job stop -purge bank");
}

async function publishedPorts({ steppe }: Stage): Promise<void> {
  const TaskGroups = [{ Name: "web", Count: 0, Tasks: [{ Name: "web", Driver: "mock_driver" }] }];
  writeFileSync("2024.json", JSON.stringify({ ID: "2024", Meta: { compose_project: "2024" }, TaskGroups }));
  await steppe.ok("job run -detach 2024.json");
  for (const flags of ["-p 8080", "-p 8080-8090", "-p 53/udp", "-p shop -p 2024"])
    await steppe.fails(`compose run ${flags} web`, "publishes no port: `steppe port-forward`");
  // This refusal comes after the project has been found.
  await steppe.fails("compose run -p 2024 -allow all web", "-allow needs shared-data");
  await steppe.ok("job stop -purge -detach 2024");
}

/** In a terminal, a pager would wait for a key for ever. */
async function terminalsWithoutKeys(): Promise<void> {
  const printed = async (command: string, input: "ignore" | "pipe"): Promise<string> => {
    const words = [program, ...wordsOf(`${command} sh -c 'test -t 1 && echo terminal || echo plain'`)];
    const child = spawn(process.execPath, words, { env: process.env, stdio: [input, "pipe", "inherit"] });
    child.stdin?.end();
    return (await Promise.all([text(child.stdout!), once(child, "close")]))[0].trim();
  };
  expect(await printed("compose exec -p blog -t web", "ignore")).toBe("plain");
  expect(await printed("compose exec -p blog -t web", "pipe")).toBe("plain");
  expect(await printed("alloc exec -t -job blog", "ignore")).toBe("plain");
  expect(await printed("alloc exec -t -job blog", "pipe")).toContain("terminal");
}

async function forwardedPorts({ steppe, cluster }: Stage): Promise<void> {
  await steppe.fails(`port-forward blog :${new URL(cluster.address).port}`, "no such port. It has: echo");
  const tokenWith = async (...capabilities: string[]) => {
    const Rules = `namespace "default" { capabilities = ${JSON.stringify(["read-job", ...capabilities])} }`;
    await cluster.api.put("/v1/acl/policy/forward", { Name: "forward", Rules });
    return steppe.json("acl token create -policy forward");
  };
  const weak = await tokenWith("alloc-exec");
  await steppe.fails(`port-forward -token ${weak.SecretID} blog echo`, "Permission denied");
  const token = await tokenWith("alloc-exec", "alloc-node-exec", "list-jobs");
  const exec = `compose exec -token ${token.SecretID} -p blog -i=false`;
  await steppe.ok(`${exec} web id`);
  await steppe.fails(`${exec} -u root web id`, "Permission denied");
  const call = promisify(execFile)(
    process.execPath,
    [program, "port-forward", `-token=${token.SecretID}`, "blog", "echo"],
    { env: process.env },
  );
  try {
    const [line] = await once(call.child.stdout!, "data");
    const socket = connect(Number(/:(\d+)/.exec(line)![1]), "127.0.0.1").on("error", () => undefined);
    socket.write("ping");
    expect(String((await once(socket, "data"))[0])).toBe("ping");
    for (const { AccessorID } of [weak, token]) await steppe.ok(`acl token delete ${AccessorID}`);
    await until(() => socket.closed, "the end of the deleted token's connection");
  } finally {
    call.child.kill("SIGINT");
  }
  await call;
  await steppe.ok("acl policy delete forward");
}

/** Each copy stops listening after its first connection, and still counts as healthy. */
async function forwardedCopies({ steppe }: Stage): Promise<void> {
  const script = `const { env } = process; setInterval(() => {}, 1e6);
    const server = net.createServer((socket) => (server.close(), socket.on("error", () => {}).end(env.NOMAD_ALLOC_INDEX)))
      .listen(env.NOMAD_PORT_once, env.NOMAD_IP_once, () => console.log("listens"))`;
  const Tasks = [{ Name: "t", Driver: "raw_exec", Config: { command: process.execPath, args: ["-e", script] } }];
  const TaskGroups = [
    { Name: "g", Count: 2, Update: { MinHealthyTime: 0 }, Networks: [{ DynamicPorts: [{ Label: "once" }] }], Tasks },
  ];
  writeFileSync("pair.json", JSON.stringify({ ID: "pair", TaskGroups }));
  await steppe.ok("job run pair.json");
  await until(async () => (await steppe.run("job logs pair")).out.split("listens").length > 2, "the listeners");
  const call = promisify(execFile)(process.execPath, [program, "port-forward", "pair", "once"], { env: process.env });
  try {
    const [line] = await once(call.child.stdout!, "data");
    const read = async () => (await connect(Number(/:(\d+)/.exec(line)![1]), "127.0.0.1").toArray()).join("");
    expect([await read(), await read()].sort()).toEqual(["0", "1"]);
  } finally {
    call.child.kill("SIGINT");
  }
  await call;
  await steppe.ok("job stop -purge -detach pair");
}

async function composeDown({ steppe, cluster }: Stage): Promise<void> {
  writeFileSync("blog/compose.yaml", "services: { api: { image: a } }");
  await steppe.fails("compose down -f blog/compose.yaml", "give -project-name blog and no file");
  writeFileSync("tools.yaml", "name: blog\nservices: { adminer: { image: adminer } }");
  for (const flags of ["", "-p blog"])
    await steppe.fails(
      `compose down ${flags} -f tools.yaml`,
      "that tools.yaml lacks (web), and this command acts on all",
    );
  process.env.COMPOSE_PROJECT_NAME = "blog";
  try {
    writeFileSync("tools.env", "COMPOSE_FILE=tools.yaml");
    await steppe.fails("compose down --env-file tools.env", "tools.yaml lacks (web)");
    process.env.COMPOSE_FILE = "tools.yaml";
    for (const verb of ["down", "restart"])
      await steppe.fails(`compose ${verb} -p blog`, /tools.yaml lacks \(web\).*also not in COMPOSE_FILE/);
    await steppe.fails("compose restart -p blog app", 'no service "app"');
  } finally {
    delete process.env.COMPOSE_FILE;
    delete process.env.COMPOSE_PROJECT_NAME;
  }
  const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "raw_exec", Config: { command: "true" } }] }];
  const schedule = { Type: "batch", Meta: { compose_project: "blog" }, Periodic: { Spec: "0 0 29 2 *" }, TaskGroups };
  const ids = ["blog-nightly", "blog-paused"];
  for (const ID of ids) await cluster.api.put("/v1/jobs", { Job: { ...schedule, ID } });
  expect((await steppe.run("job revert -detach blog 0")).err).toContain('"blog-nightly" stays as it is');
  await steppe.ok("job stop blog-paused");
  await until(async () => (await steppe.run("job scale blog web 0")).code === 0, "the end of the deployment");
  await steppe.shows("compose ps -p blog web", "stopped");
  await steppe.ok("job scale blog web 1");
  writeFileSync("base.yaml", "name: blog\nservices: { web: { image: a } }");
  await steppe.ok("compose down -f base.yaml");
  await steppe.ok("job start -detach blog");
  const stops = ids.map(async (id) => (await cluster.api.get(`/v1/job/${id}`)).data.Stop);
  expect(await Promise.all(stops)).toEqual([false, true]);
  await steppe.ok("compose down -p blog --remove-orphans");
  await steppe.shows("compose ps -p blog", "stopped");
  await steppe.ok("job stop -purge -detach blog");
}

function logIn(password: string, ...rest: string[]) {
  const words = ["registry", "login", "-u", "a", "-password-stdin", ...rest];
  const call = promisify(execFile)(process.execPath, [program, ...words], { env: process.env });
  call.child.stdin!.end(password);
  return call;
}

async function triedLogins({ steppe }: Stage): Promise<void> {
  let [challenge, checkedAt] = ['Basic realm="r"', "/v2/"];
  const registry = createServer(({ url, headers }, response) => {
    const isRight = url === checkedAt && headers.authorization === `Basic ${btoa("a:right")}`;
    response.writeHead(isRight ? 200 : 401, { "WWW-Authenticate": challenge }).end("{}");
  });
  await new Promise<void>((resolve) => registry.listen(0, "127.0.0.1", resolve));
  const host = `127.0.0.1:${registry.address().port}`;
  try {
    await expect(logIn("wrong", host)).rejects.toThrow("has refused the login");
    await steppe.shows("registry list", "No logins");
    expect((await logIn("right", host)).stdout).toContain("accepts it");
    [challenge, checkedAt] = [`Bearer realm="http://${host}/token",service="s"`, "/token?service=s"];
    await expect(logIn("wrong", host)).rejects.toThrow("has refused the login");
    expect((await logIn("right", host)).stdout).toContain("accepts it");
    expect((await logIn("wrong", "-no-verify", host)).stdout).toContain("The next pull tries it");
    registry.on("connection", (socket) => socket.destroy());
    expect((await logIn("wrong", host)).stderr).toContain("could not be tried");
  } finally {
    registry.close();
  }
  await steppe.shows(`registry logout ${host}`, "Deleted");
}

async function registryLogins({ steppe }: Stage): Promise<void> {
  await steppe.fails("registry login -u a -no-verify ghcr.io", "-password-stdin, or a terminal");
  await steppe.fails("registry login -u a -password-stdin ghcr.io/team", "a host without a path");
  await logIn(" b \r\n", "-no-verify", "https://index.docker.io/v1/");
  expect((await steppe.json("var get nomad/registries/docker_io")).Items).toEqual({ username: "a", password: " b " });
  await steppe.shows("registry list", /docker\.io +default/);
  await steppe.shows("registry logout docker.io", "Deleted");
  await steppe.shows("registry list", "No logins");
}

export const composeCommandAreas = [
  composeProjects,
  composeServices,
  terminalsWithoutKeys,
  forwardedPorts,
  forwardedCopies,
  composeDown,
  oldPasswords,
  publishedPorts,
  registryLogins,
  triedLogins,
];

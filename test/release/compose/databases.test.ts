// Real servers, whose directory is chosen inside their images, where the command cannot see it.
import { execFileSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { DockerMachine, missingForDockerMachine } from "../../support/containers/docker-machine.js";
import { ROOT } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const QUICK = "deploy: { update_config: { monitor: 2s }, restart_policy: { delay: 200ms } }";
const DATA = "/var/lib/postgresql/data";
/** As the published image does, it initializes an empty directory with a temporary server. */
const POSTGRES = `export PGDATA=$PLACE; sleep \${DELAY:-0}; if [ ! -f $PGDATA/PG_VERSION ]; then initdb -N -A trust;
  pg_ctl -o --listen_addresses= start; sleep 1; pg_ctl stop; fi; exec postgres -F -h 0.0.0.0`;
const REDIS = 'mkdir -p $PLACE; exec redis-server --enable-protected-configs local --dir $PLACE --save "$SAVE"';

const hasPrograms = ["/usr/lib/postgresql", "/var/cache/steppe-tests/brokers"].every(existsSync);
const missing =
  missingForDockerMachine ||
  missingPrograms("restic") ||
  (hasPrograms ? undefined : "PostgreSQL or Redis is missing: run .ci/install");

unlessMissing(missing).describe("the directory of a running database", () => {
  const machine = new DockerMachine();

  function write(name: string, keys: string, volume = "{}"): void {
    const services = `services:\n  ${name}: { ${keys}, ${QUICK} }`;
    writeFileSync(machine.path("compose.yaml"), `name: ${name}\n${services}\nvolumes: { data: ${volume} }\n`);
  }

  async function run(name: string, keys: string, code: number, ...flags: string[]): Promise<string> {
    write(name, keys);
    const outcome = await machine.steppe(["job run", ...flags, "compose.yaml"].join(" "));
    expect(`${outcome.output}exit code ${outcome.code}`).toMatch(new RegExp(`exit code ${code}$`));
    return outcome.output;
  }

  const inside = (service: string, ...command: string[]): string =>
    machine.docker("exec", machine.containers(service)[0], ...command).trim();
  const read = async (path: string): Promise<string> => (await machine.steppe(`operator api /v1/${path}`)).output;
  const untilResponse = (path: string, pattern: RegExp): Promise<unknown> =>
    until(() => read(path).then((text) => pattern.test(text) || notYet(text)), `${path} with ${pattern}`);

  function addImage(archive: string, name: string, script: string, ...lines: string[]): void {
    const changes = [`CMD ${JSON.stringify(["sh", "-ec", script])}`, ...lines].flatMap((line) => ["--change", line]);
    machine.docker("import", ...changes, join(machine.directory, `${archive}.tar`), name);
  }

  beforeAll(async () => {
    await machine.start();
    execFileSync(join(ROOT, "test/support/machines/build-images.sh"), [
      machine.directory,
      "postgres",
      "redis",
      "rabbitmq",
    ]);
    for (const tag of [1, 2])
      addImage("postgres", `store:${tag}`, POSTGRES, "USER postgres", `ENV PLACE=${DATA}/${tag}`);
    addImage("redis", "redis:7", REDIS, "VOLUME /data");
  });
  afterAll(() => machine.stop());

  test("an image that moves PostgreSQL is reverted, also without the command, unless that is allowed", async () => {
    const db = (tag: number, delay = 0) =>
      `image: "store:${tag}", volumes: ["data:${DATA}"], environment: [DELAY=${delay}]`;
    const sql = (query: string) => inside("db", "psql", "-Atc", query);
    await run("db", `${db(1)}, healthcheck: { test: pg_isready -h 127.0.0.1 }`, 0);
    sql("create table orders as select 7");
    // Without a check, this version would be healthy before its server starts.
    const output = await run("db", db(2, 4), 1);
    expect(output).toContain(`has started in ${DATA}/2, but its data is in ${DATA}/1`);
    expect(output).toContain("the version before it runs.");
    expect(sql("table orders")).toBe("7");

    // The first attempt has left a database in the new directory.
    await run("db", db(2, 3), 0, "-detach");
    await until(() => machine.docker("ps", "--quiet", "--filter=ancestor=store:2") !== "", "the new container");
    await machine.killAgent();
    machine.startAgent();
    await untilResponse("job/db/deployment", /"JobVersion": ?4\b.*"successful"/s);
    expect(sql("table orders")).toBe("7");

    await run("db", db(2), 0, "-allow unused-volume");
    expect(sql("show data_directory")).toBe(`${DATA}/2`);
    expect(await run("db", db(2), 0)).toContain('Job "db" is unchanged');
    await run("db", db(2, 1), 0);

    write("db", db(2, 1), "{ x-backup: off }");
    const plan = await machine.steppe("job plan compose.yaml");
    expect(plan).toMatchObject({
      code: 1,
      output: expect.stringMatching(/backup of the volume "db_data" from auto .* to off/),
    });
  });

  test("RabbitMQ has its data after a restore under another name, and is stopped with another host name", async () => {
    const variables =
      "HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_LOGS=- PATH=/usr/lib/rabbitmq/sbin:/usr/lib/erlang/bin:/bin";
    addImage("rabbitmq", "rabbitmq:3", "exec rabbitmq-server", `ENV ${variables}`);
    const broker =
      'image: "rabbitmq:3", volumes: ["data:/var/lib/rabbitmq"], healthcheck: { test: "netstat -ltn | grep :5672" }';
    await run("broker", broker, 0);
    inside("broker", "rabbitmqctl", "add_vhost", "orders");
    for (const words of [
      `setup backup -repository ${machine.path("store")}`,
      "backup now broker",
      "backup restore broker -as copy",
    ])
      expect(await machine.steppe(words)).toMatchObject({ code: 0 });
    await run("copy", broker, 0);
    expect(await run("copy", `${broker}, hostname: other`, 1)).toContain("rabbit@other, but its data is in");
    expect(inside("copy", "rabbitmqctl", "list_vhosts")).toContain("orders");
  });

  const redis = (place: string, save = "60 1") =>
    `image: "redis:7", init: true, volumes: ["data:/data"], environment: [PLACE=${place}, SAVE=${save}]`;

  test("a Redis that saves outside its volume stays stopped until that is allowed", async () => {
    expect(await run("queue", redis("/srv"), 1)).toMatch(/data in \/srv, which is in no volume.*-allow lost-writes/);
    await untilResponse("problems", /queue has a database that was stopped because it ran outside its volumes/);
    await untilResponse("job/queue/allocations", /Database Stopped/);
    expect(machine.containers("queue")).toEqual([]);
    await run("queue", redis("/srv"), 0, "-allow lost-writes");
    await run("queue", redis("/srv", "30 1"), 0);
    expect(await read("problems")).not.toContain("has a database");
  });

  test("a Redis with a password is stopped outside its volume, unless it saves nothing", async () => {
    addImage("redis", "keys:1", "true");
    const keys = (more) =>
      `image: "keys:1", volumes: ["data:/data"], command: [redis-server, --requirepass, pw, --dir, /etc${more}]`;
    expect(await run("secret", keys(""), 1)).toContain("data in /etc, which is in no volume");
    await run("secret", keys(', --save, ""'), 0);
  });

  test("a Redis keeps its data through a new appendonly, and through a script that moves it late", async () => {
    const keys = (command) => `image: "redis:7", volumes: ["data:/data"], command: ${command}`;
    await run("store", keys("redis-server --dir /data"), 0);
    inside("store", "redis-cli", "set", "order", "7");
    const withLog = keys("redis-server --dir /data --appendonly yes");
    expect(await run("store", withLog, 1)).toContain("config set appendonly yes");
    addImage("redis", "redis:7-log", "exec redis-server --dir /data --appendonly yes", "VOLUME /data");
    // The second attempt finds the empty log of the first.
    for (let attempt = 0; attempt < 2; attempt++) {
      expect(await run("store", 'image: "redis:7-log", volumes: ["data:/data"]', 1)).toMatch(
        /not loaded its data, which is in dump.rdb.*the version before it runs/s,
      );
      expect(inside("store", "redis-cli", "get", "order")).toBe("7");
    }
    inside("store", "redis-cli", "config", "set", "appendonly", "yes");
    await run("store", withLog, 0, "-allow unused-volume");
    addImage("redis", "redis:8", "sleep 38; mkdir -p /data/new; exec redis-server --dir /data/new", "VOLUME /data");
    expect(await run("store", 'image: "redis:8", volumes: ["data:/data"]', 1)).toContain("has started in /data/new");
    expect(inside("store", "redis-cli", "get", "order")).toBe("7");
  });

  test.each([
    ["renamed", "", "--dbfilename new.rdb"],
    ["locked", "--requirepass pw", "--dbfilename new.rdb"],
    ["logged", "--appendonly yes", "--appendfilename new.aof"],
    ["unlogged", "--appendonly yes --save ''", "--appendonly no --save 60 1"],
  ])("the Redis %s (%s) keeps its data through an image with %s", async (name, settings, change) => {
    for (const [tag, more] of ["", change, "--maxclients 99"].entries())
      addImage("redis", `${name}:${tag}`, `exec redis-server --dir /data ${settings} ${more}`);
    const release = (tag, code) => run(name, `image: "${name}:${tag}", volumes: ["data:/data"]`, code);
    const login = name === "locked" ? ["--no-auth-warning", "-a", "pw"] : [];
    await release(0, 0);
    inside(name, "redis-cli", ...login, "set", "order", "7");
    inside(name, "touch", "-t", "202001010000", "/data/copy.rdb");
    expect(await release(1, 1)).toMatch(/not loaded its data.*the version before it runs/s);
    await release(2, 0);
    expect(inside(name, "redis-cli", ...login, "get", "order")).toBe("7");
  });

  /** The script reads the snapshot, so that its time of access says nothing, as on a `noatime` mount. */
  function addLockedImages(name: string, settings: string, before = "") {
    for (const [tag, more] of ["", "--dbfilename new.rdb", "--maxclients 99"].entries()) {
      const server = `exec redis-server --dir /data --requirepass pw ${settings} ${more}`;
      addImage("redis", `${name}:${tag}`, `cat /data/*.rdb >/dev/null || true; ${before} ${server}`);
    }
    return {
      keys: (tag, more = "") => `image: "${name}:${tag}", volumes: ["data:/data"]${more}`,
      client: (...words) => inside(name, "redis-cli", "--no-auth-warning", "-a", "pw", ...words),
    };
  }

  test.each([
    ["output", "", "", ""],
    ["variable", "--loglevel warning", "", ", environment: [REDIS_PASSWORD=pw]"],
    ["second", "", "mkdir -p /data/b; redis-server --port 7000 --dir /data/b & sleep 5;", ""],
  ])("a Redis with a password keeps its small snapshot: %s", async (name, settings, before, more) => {
    const { keys, client } = addLockedImages(name, settings, before);
    await run(name, keys(0, `${more}, healthcheck: { test: "netstat -ltn | grep :6379" }`), 0);
    client("set", "order", "7");
    expect(await run(name, keys(1, more), 1)).toContain("not loaded its data, which is in dump.rdb");
    await run(name, keys(2, more), 0);
    expect(client("get", "order")).toBe("7");
  });

  test("a release waits for a Redis that shows nothing, and the next one still knows its snapshot", async () => {
    const { keys, client } = addLockedImages("silent", "--loglevel warning");
    await run("silent", keys(0), 0);
    client("set", "order", "7");
    await run("silent", keys(1), 0, "-detach");
    await untilResponse("job/silent/allocations", /does not show whether it has loaded its snapshot/);
    expect(await read("job/silent/deployment")).toMatch(/"Status": ?"running"/);
    client("save");
    const login = ", environment: [REDISCLI_AUTH=pw]";
    expect(await run("silent", keys(1, login), 1)).toContain("which is in dump.rdb");
    await run("silent", keys(2, ", command: redis-server --dir /data --loglevel warning --requirepass pw"), 0);
    expect(client("get", "order")).toBe("7");
  });

  test("the flag ends the wait for a sound Redis that shows nothing", async () => {
    const { keys, client } = addLockedImages("held", "--loglevel warning");
    await run("held", keys(0), 0);
    client("set", "order", "7");
    expect(await run("held", keys(2), 1)).toContain("does not show whether it has loaded its snapshot");
    await run("held", keys(2), 0, "-allow unused-volume");
    expect(client("get", "order")).toBe("7");
  });

  test("a release waits for a Redis that is slow to say which file it has loaded", async () => {
    const slowClient = "mkdir -p /slow; printf '#!/bin/sh\\nsleep 9' >/slow/redis-cli; chmod +x /slow/redis-cli";
    for (const tag of [0, 1])
      addImage(
        "redis",
        `slow:${tag}`,
        `${slowClient}; exec redis-server --dir /data --dbfilename ${tag}.rdb`,
        "ENV PATH=/slow:/usr/local/bin:/usr/bin:/bin",
      );
    await run("slow", 'image: "slow:0", volumes: ["data:/data"]', 0);
    expect(await run("slow", 'image: "slow:1", volumes: ["data:/data"]', 1)).toContain("which is in 0.rdb");
  });

  test("a cache runs anywhere, moved files are followed, and a move while it runs is only reported", async () => {
    await run("cache", redis("/srv", ""), 0);
    await run("cache", redis("/data/a"), 0);
    inside("cache", "redis-cli", "set", "order", "7");
    expect(await run("cache", redis("/data/b"), 1)).toContain("its data is in /data/a");
    inside("cache", "mv", "/data/a", "/data/c");
    await run("cache", redis("/data/c"), 0);
    expect(inside("cache", "redis-cli", "get", "order")).toBe("7");
    const containers = machine.containers("cache");
    inside("cache", "redis-cli", "config", "set", "dir", "/etc");
    await untilResponse("problems", /cache has a database that runs without its data/);
    expect(machine.containers("cache")).toEqual(containers);
  });
});

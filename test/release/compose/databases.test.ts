// Real servers, whose directory is chosen inside their images, where the command cannot see it.
import { beforeAll, expect, test } from "@jest/globals";

import { databaseReleases, missingForDatabases } from "../../support/containers/database-releases.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const DATA = "/var/lib/postgresql/data";
/** As the published image does, it initializes an empty directory with a temporary server. */
const POSTGRES = `export PGDATA=$PLACE; sleep \${DELAY:-0}; if [ ! -f $PGDATA/PG_VERSION ]; then initdb -N -A trust;
  pg_ctl -o --listen_addresses= start; sleep 1; pg_ctl stop; fi; exec postgres -F -h 0.0.0.0`;

unlessMissing(missingForDatabases).describe("the directory of a running database", () => {
  const { machine, write, run, inside, read, untilResponse, addImage } = databaseReleases("postgres", "rabbitmq");

  beforeAll(() => {
    for (const tag of [1, 2])
      addImage("postgres", `store:${tag}`, POSTGRES, "USER postgres", `ENV PLACE=${DATA}/${tag}`);
  });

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

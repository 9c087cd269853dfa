// Real database servers, with services that would not show a wrong password: they have no check, and keep running.
import { writeFileSync } from "node:fs";

import { beforeAll, expect, test } from "@jest/globals";

import { databaseReleases, missingForDatabases } from "../../support/containers/database-releases.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const SHOP = `
name: shop
x-quick: &quick
  stop_grace_period: 1s
  deploy: { update_config: { monitor: 2s }, restart_policy: { delay: 200ms } }
x-app: &app
  <<: *quick
  image: client:1
  environment: { URL: "postgres://postgres:\${IN_URL}@db/postgres", VERSION: "\${VERSION}" }
services:
  db:
    <<: *quick
    image: postgres:17
    environment: { POSTGRES_PASSWORD: "\${PASSWORD}" }
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s }
  web: { <<: *app }
  worker: { <<: *app, command: "\${WORKER:-sleep inf}" }
  report: { <<: *app, x-schedule: "0 0 29 2 *", command: "true" }
volumes: { data: {} }
`;
const MIGRATE = '  migrate: { <<: *app, command: "false", depends_on: [db] }\n';
const AFTER_MIGRATION = "web: { <<: *app, depends_on: { migrate: { condition: service_completed_successfully } } }";

/** As the published image does, it creates the user only with the files. */
const MARIADB = `cd /var/lib/mysql; touch /tmp/init
  [ -d mysql ] || { cp -r /empty/. .; echo "create user $MARIADB_USER identified by '$(cat $MARIADB_PASSWORD_FILE)';" >/tmp/init; }
  exec mariadbd --no-defaults --user=root --datadir=$PWD --init-file=/tmp/init --skip-name-resolve --innodb-log-file-size=8M --innodb-use-native-aio=0`;
const BLOG = `
name: blog
x-quick: &quick
  deploy: { update_config: { monitor: 2s } }
  secrets: [login]
services:
  maria:
    <<: *quick
    image: mariadb:10
    environment: { MARIADB_USER: blog, MARIADB_PASSWORD_FILE: /run/secrets/login }
    volumes: ["data:/var/lib/mysql"]
    healthcheck: { test: "mariadb -e 'do 1'", interval: 1s }
  site: { <<: *quick, image: "busybox:1", command: sleep inf, stop_grace_period: 1s }
secrets: { login: { file: login.txt } }
volumes: { data: {} }
`;
const QUEUE = `
name: queue
services:
  broker:
    image: rabbitmq:3
    environment: { RABBITMQ_DEFAULT_USER: app, RABBITMQ_DEFAULT_PASS: "\${PASSWORD}" }
    volumes: ["data:/var/lib/rabbitmq"]
    healthcheck: { test: "netstat -ltn | grep :5672", interval: 1s, start_period: 2m }
  consumer: { image: "busybox:1", command: sleep inf, environment: { URL: "amqp://app:\${IN_URL}@broker" } }
volumes: { data: {} }
`;

const missing = missingForDatabases || missingPrograms("mariadb-install-db");
unlessMissing(missing).describe("a release that changes the password of a database", () => {
  const { machine, inside, addImage } = databaseReleases("postgres", "mariadb", "rabbitmq");
  beforeAll(() => {
    addImage("postgres", "postgres:17", "exec entrypoint postgres");
    addImage("postgres", "client:1", "exec sleep inf");
    addImage("mariadb", "mariadb:10", MARIADB);
  });

  const run = (words: string, PASSWORD: string, VERSION: string, more = {}) =>
    machine.steppe(words, { PASSWORD, IN_URL: encodeURIComponent(PASSWORD), VERSION, ...more });
  const change = (password: string) =>
    inside("db", "psql", "-U", "postgres", "-c", `alter user postgres password '${password}'`);
  const LOG_IN = 'psql -At "$URL" -c "select $VERSION"';
  /** The versions with which the services and the schedule can log in. */
  async function logins(): Promise<string[]> {
    await until(() => ["web", "worker"].every((name) => machine.containers(name).length === 1), "one copy of each");
    const script = "psql${IFS}-At${IFS}$URL${IFS}-c${IFS}select+$VERSION";
    const report = await machine.steppe(`compose run -T -i=false report sh -c ${script}`);
    const last = report.output.trim().split("\n").at(-1) ?? "";
    return [...["web", "worker"].map((name) => inside(name, "sh", "-c", LOG_IN)), last];
  }

  test("is refused until the database has it", async () => {
    writeFileSync(machine.path("compose.yaml"), SHOP);
    expect(await run("compose up", "postgres", "1")).toMatchObject({ code: 0 });
    const before = machine.containers("db");
    const { code, output } = await run("compose up", "s3cr/et", "2");
    expect(output).toMatch(/web, worker, report would get the new POSTGRES_PASSWORD of db, .*-allow new-password/);
    expect(output).not.toContain("s3cr");
    expect([code, machine.containers("db")]).toEqual([1, before]);
  });

  test("is still refused after a release of the database alone", async () => {
    expect(await run("compose up db", "s3cr/et", "2")).toMatchObject({ code: 0 });
    expect((await run("compose up", "s3cr/et", "2")).output).toContain("would get the new POSTGRES_PASSWORD");
    expect(await run("compose up", "postgres", "1")).toMatchObject({ code: 0 });
  });

  test("leaves all services and the schedule with it if another change fails", async () => {
    change("s3cr/et");
    const plan = await run("job plan compose.yaml", "s3cr/et", "2");
    expect(plan.output).toMatch(
      /1\. A database has a new password.*\n2\. Give the schedule.*\n3\. Release the services/,
    );
    const { outcome } = machine.begin("compose up", {
      PASSWORD: "s3cr/et",
      IN_URL: "s3cr%2Fet",
      VERSION: "2",
      WORKER: "false",
    });
    const first = machine.containers("db")[0];
    const second = await until(() => machine.containers("db").find((id) => id !== first), "the database's restart");
    expect(await outcome).toMatchObject({ code: 1, output: expect.stringContaining("the version before it runs") });
    expect(await logins()).toEqual(["1", "1", "1"]);
    expect(machine.containers("db")).toEqual([second]);
    expect((await machine.steppe("compose releases")).output).toMatch(/revert of 4.*\n.*reverted.*\n.*new password/);
  }, 400_000);

  test("does so if a migration fails, and a rollback of the corrected file keeps it", async () => {
    change("third");
    const failing = SHOP.replace("web: { <<: *app }", AFTER_MIGRATION).replace("  worker:", `${MIGRATE}  worker:`);
    writeFileSync(machine.path("compose.yaml"), failing);
    expect(await run("compose up", "third", "1")).toMatchObject({
      code: 1,
      output: expect.stringContaining("migrate has failed"),
    });
    expect(await logins()).toEqual(["1", "1", "1"]);

    writeFileSync(machine.path("compose.yaml"), SHOP);
    expect(await run("compose up", "third", "1", { WORKER: "sleep 9999" })).toMatchObject({ code: 0 });
    const refusal = await machine.steppe("compose rollback");
    expect(refusal.output).toMatch(/worker would get old values: its command\n(?!.*URL)/);
    expect(await machine.steppe("compose rollback -allow old-values")).toMatchObject({ code: 0 });
    expect(await logins()).toEqual(["1", "1", "1"]);
  }, 400_000);

  test("keeps it through a stop in the middle of the release", async () => {
    change("fourth");
    const { child, output, outcome } = machine.begin("compose up", {
      PASSWORD: "fourth",
      IN_URL: "fourth",
      VERSION: "1",
    });
    await until(() => output().includes("Releasing version"), "the release");
    child.kill("SIGINT");
    await outcome;
    for (const words of ["job stop shop", "job start shop"])
      expect(await machine.steppe(words)).toMatchObject({ code: 0 });
    expect(inside("web", "sh", "-c", LOG_IN)).toBe("1");
    expect(await run("compose up", "fourth", "1")).toMatchObject({ code: 0 });
    expect(await logins()).toEqual(["1", "1", "1"]);
  }, 400_000);

  test("gives it also to the services that the command does not name", async () => {
    change("partial");
    expect(await run("compose up db", "partial", "2")).toMatchObject({ code: 0 });
    expect(await logins()).toEqual(["1", "1", "1"]);
  });

  test("fails afterwards if the database did not run before, and lacks it", async () => {
    expect(await machine.steppe("compose down")).toMatchObject({ code: 0 });
    const failure = {
      code: 1,
      output: expect.stringContaining("web, worker, report cannot log in with the new POSTGRES_PASSWORD of db"),
    };
    expect(await run("compose up", "fifth", "1")).toMatchObject(failure);
    expect(await run("compose up", "fifth", "1")).toMatchObject(failure);
    change("fifth");
    expect(await run("compose up", "fifth", "1")).toMatchObject({
      code: 0,
      output: expect.not.stringContaining("PASSWORD"),
    });
  });

  test("asks MariaDB too, also for a password in a file", async () => {
    writeFileSync(machine.path("compose.yaml"), BLOG);
    writeFileSync(machine.path("login.txt"), "one\n");
    expect(await machine.steppe("compose up")).toMatchObject({ code: 0 });
    writeFileSync(machine.path("login.txt"), "two\n");
    expect((await machine.steppe("compose up")).output).toContain("site would get the new MARIADB_PASSWORD of maria");
    inside("maria", "mariadb", "-e", "alter user blog identified by 'two'");
    expect(await machine.steppe("compose up")).toMatchObject({
      code: 0,
      output: expect.stringContaining("has a new password"),
    });
    expect(inside("site", "cat", "/run/secrets/login")).toBe("two");
  });

  test("asks RabbitMQ too", async () => {
    const variables =
      "HOME=/var/lib/rabbitmq LANG=C.UTF-8 RABBITMQ_LOGS=- PATH=/usr/lib/rabbitmq/sbin:/usr/lib/erlang/bin:/bin";
    addImage("rabbitmq", "rabbitmq:3", "exec rabbitmq-server", `ENV ${variables}`);
    writeFileSync(machine.path("compose.yaml"), QUEUE);
    expect(await run("compose up", "one", "1")).toMatchObject({ code: 0 });
    const plan = async () => (await run("job plan compose.yaml", "t w'o", "1")).output;
    expect(await plan()).toContain("consumer would get the new RABBITMQ_DEFAULT_PASS of broker");
    inside("broker", "rabbitmqctl", "change_password", "app", "t w'o");
    expect(await plan()).toContain("1. A database has a new password");
  });
});

// One file runs under the real Compose and under Steppe, on one machine, so that both meet the same events.
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const FILE = `name: beside
x-common: &common
  restart: always
  stop_grace_period: 90s
  deploy: { placement: { constraints: [node.hostname == server-3] } }
services:
  db: # No name of a known database, and no mount.
    <<: *common
    image: registry.example.com/team/store:15
    environment: { POSTGRES_PASSWORD: example, RELEASE: "\${RELEASE}" }
  cache:
    <<: *common
    image: redis:7
    command: sh -c 'exec redis-server --appendonly yes --appendfsync always --bind cache 127.0.0.1 --protected-mode no'
    environment: [RELEASE]
  queue:
    <<: *common
    image: rabbitmq:3
    volumes: ["queue:/var/lib/rabbitmq"]
    environment: [RELEASE]
  peer:
    <<: *common
    image: busybox:1
    init: true
    command: httpd -f -p 8000 -h /secrets
    volumes: ["./conf:/secrets:ro"]
  probe:
    <<: *common
    image: busybox:1
    init: true
    user: "1000:1000"
    command: sleep inf
    tmpfs: ["/own:uid=1000,mode=700,exec"]
volumes: { queue: {} }
`;

const SIDES = ["compose", "steppe"] as const;
const STORES = ["db", "cache", "queue"];
const SQL = "psql -h 127.0.0.1 -U postgres -At";
const DEFAULT_VHOST = 'rabbit_misc:r(<<"/">>';
/** What each database is given once. */
const WRITES = {
  db: `${SQL} -c 'create table orders as select 7'`,
  cache: "redis-cli set order 7",
  queue: `rabbitmqctl eval 'rabbit_amqqueue:declare(${DEFAULT_VHOST}, queue, <<"orders">>), true, false, [], none, <<>>),
    rabbit_basic:publish(${DEFAULT_VHOST}, exchange, <<>>), <<"orders">>, [{delivery_mode, 2}], <<"7">>).'`,
};
/** For each cell: the service, its command, and the output under both. */
const CELLS = {
  "a row": ["db", `${SQL} -c 'table orders'`, "7"],
  "a key": ["cache", "redis-cli get order", "7"],
  "a message": ["queue", "rabbitmqctl -s list_queues name messages", "orders\t1"],
  "the first name server": ["probe", "grep -m 1 ^nameserver /etc/resolv.conf", "nameserver 127.0.0.11"],
  "a query for a service": ["probe", "nslookup -type=a peer 127.0.0.11 | grep -c ^Name:", "1"],
  "a listener on its own name": ["cache", "redis-cli -h cache ping", "PONG"],
  "a mount at /secrets": ["probe", "wget -qO- http://peer:8000/a.conf", "own"],
  "an empty directory of a mount": ["peer", "find /secrets/empty", "/secrets/empty\n/secrets/empty/inner"],
  "a file's mode and owner": ["peer", "stat -c %a:%u /secrets/key", "600:70"],
  "the links of a mount": ["peer", "readlink /secrets/near; readlink /secrets/far", "a.conf\n/etc/hosts"],
  "the container's name": ["probe", "wget -qO- http://beside-peer-1:8000/a.conf", "own"],
  "the options of a tmpfs": ["probe", "cp /bin/busybox /own/echo && /own/echo runs", "runs"],
};
const EXPECTED = Object.fromEntries(Object.entries(CELLS).map(([name, [, , output]]) => [name, output]));

const missing =
  missingForMachines ??
  missingForImages ??
  missingPrograms("docker-compose-5") ??
  (existsSync("/var/cache/steppe-tests/brokers") ? undefined : "Redis and RabbitMQ are missing: run .ci/install");

unlessMissing(missing).describe("one file under Compose and under Steppe", () => {
  let cluster: ProductionCluster;
  let machine: Machine;
  let hostnames: string[];

  const find = (side: string, service: string): string =>
    `$(docker ps -q --filter name=^${side === "compose" ? "beside-" : ""}${service}-)`;
  const inside = async (side: string, service: string, script: string): Promise<string> =>
    (await machine.type(`docker exec -i ${find(side, service)} sh`, script)).trim();
  /** A program that is starting fails, so this waits for the command's success, whatever it prints. */
  const ask = (side: string, service: string, script: string): Promise<string> =>
    until(async () => [await inside(side, service, script).catch(notYet)], `${service} under ${side}`).then(String);
  const all = (): string => SIDES.flatMap((side) => STORES.map((service) => find(side, service))).join(" ");
  const hostnamesNow = (): Promise<string[]> => Promise.all(SIDES.map((side) => ask(side, "queue", "hostname")));

  async function cellsOf(side: string): Promise<Record<string, string>> {
    await until(async () => (await ask(side, "cache", "redis-cli ping")) === "PONG", "Redis");
    await ask(side, "queue", "nc 127.0.0.1 5672 </dev/null");
    const cells: Record<string, string> = {};
    for (const [name, [service, script]] of Object.entries(CELLS)) cells[name] = await ask(side, service, script);
    return cells;
  }

  async function expectAllKept(): Promise<void> {
    for (const side of SIDES) expect({ side, ...(await cellsOf(side)) }).toEqual({ side, ...EXPECTED });
    expect(await hostnamesNow()).toEqual(hostnames);
  }

  const release = (number: number) =>
    Promise.all([
      machine.type(`RELEASE=${number} compose up --detach`),
      cluster.desk.type(`RELEASE=${number} steppe job run compose.yaml`),
    ]);

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands", configuration: HEARTBEAT_GRACE + PATIENT_RAFT });
    machine = cluster.machine("server-3");
    await installGuideImages([machine], ["postgres", "redis", "rabbitmq"]);
    const copy = 'exec "$0" sh -c "cat >/usr/bin/compose; chmod +x /usr/bin/compose" <"$(command -v docker-compose-5)"';
    execFileSync("sh", ["-c", copy, machine.enter]);
    await machine.type("docker tag postgres:15 registry.example.com/team/store:15");
    for (const each of [machine, cluster.desk]) {
      await each.write("compose.yaml", FILE);
      await each.type("mkdir -p conf/empty/inner; printf own >conf/a.conf");
      await each.type("cd conf; install -m 600 -o 70 a.conf key; ln -s a.conf near; ln -s /etc/hosts far; cd ..");
    }
    await cluster.waitUntilHealthy();
  });

  afterAll(() => cluster?.destroy());

  test("the first release", async () => {
    await release(1);
    for (const side of SIDES) {
      await ask(side, "queue", "nc 127.0.0.1 5672 </dev/null");
      for (const [service, script] of Object.entries(WRITES)) await ask(side, service, script);
      await until(async () => (await ask(side, "queue", CELLS["a message"][1])) === "orders\t1", "the message");
    }
    hostnames = await hostnamesNow();
    await expectAllKept();
  });

  test("`deploy.placement` has chosen the node of the storage", async () => {
    const { NodeID } = (await cluster.request("/v1/volumes?type=host"))[0];
    expect((await cluster.request(`/v1/node/${NodeID}`)).Name).toBe("server-3");
  });

  // This differs on purpose. With a raw socket, a container could forge the packets of another namespace.
  test("only Compose gives root a raw socket", async () => {
    const ping = (side: string) => ask(side, "peer", "ping -c 1 127.0.0.1 2>&1 | grep -oE '1 packets received|denied'");
    expect(await Promise.all(SIDES.map(ping))).toEqual(["1 packets received", "denied"]);
  });

  test("a crash", async () => {
    const pids = (await machine.type(`docker inspect --format '{{.State.Pid}}' ${all()}`)).replaceAll("\n", " ");
    await machine.type(
      `kill -s KILL ${pids}; for pid in ${pids}; do while [ -e /proc/$pid ]; do sleep 0.1; done; done`,
    );
    await expectAllKept();
  });

  test("a restart of Docker", async () => {
    await machine.type("systemctl restart docker");
    await expectAllKept();
  });

  test("a reboot", async () => {
    await machine.reboot();
    await expectAllKept();
  });

  test("a second release stops the databases cleanly, although PostgreSQL has a client", async () => {
    await cluster.waitUntilHealthy();
    for (const side of SIDES) {
      await machine.type(`docker exec --detach ${find(side, "db")} ${SQL} -c 'select pg_sleep(3600)'`);
      const count = `${SQL} -c "select count(*) from pg_stat_activity where wait_event = 'PgSleep'"`;
      await until(async () => (await ask(side, "db", count)) === "1", "the client");
    }
    const ids = (await machine.type(`echo ${all()}`)).trim().split(" ");
    const exits = Promise.all(ids.map(async (id) => (await machine.type(`docker wait ${id}`)).trim()));
    await release(2);
    expect(await exits).toEqual(["0", "0", "0", "0", "0", "0"]);
    expect(await cellsOf("steppe")).toEqual(EXPECTED);
    // This differs on purpose. Compose gives the new container another host name, under which RabbitMQ has no data.
    expect(await cellsOf("compose")).toEqual({ ...EXPECTED, "a message": "" });
    expect((await hostnamesNow()).map((name, index) => name === hostnames[index])).toEqual([false, true]);
  });
});

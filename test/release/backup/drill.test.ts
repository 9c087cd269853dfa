// Types the manual's page on backups on three machines with no setting changed.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { shell } from "../../support/backup/site.js";
import { Authority, ROOTS } from "../../support/machines/authority.js";
import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { BACKUP_PROGRAMS } from "../../support/machines/software.js";
import { sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const DOMAIN = "shop.example.com";
const FILES = `  files:
    image: busybox:1
    command: sh -c 'trap exit TERM; httpd -p 8000 -h /srv; while :; do date >/srv/uploads/busy; sleep 0.2; done'
    x-https: ${DOMAIN}/uploads:8000
    volumes: [uploads:/srv/uploads]

volumes:
  uploads:
`;

unlessMissing(missingForMachines ?? missingForImages ?? missingPrograms("restic", "rclone")).describe("a shop", () => {
  let cluster: ProductionCluster;
  /** The migration writes a 1. */
  const rows = [1];

  const type = (lines: string, on = "server-1"): Promise<string> => cluster.machine(on).type(`exec 2>&1\n${lines}`);
  const inContainer = (on: string, service: string, command: string): Promise<string> =>
    type(`docker exec $(docker ps -q --filter name=^${service}-) ${command}`, on);

  async function follow(heading: string, edit = (lines: string) => lines): Promise<void> {
    const startMs = Date.now();
    for (const block of sectionOf("volume-backups.md", heading))
      process.stderr.write(
        await typeBlock(block, (lines) =>
          type(edit(lines).replace("https://s3.example.com", "http://203.0.113.5:9000")),
        ),
      );
    process.stderr.write(`${heading}: ${Date.now() - startMs} ms\n`);
  }

  /** In place of a registry, which gives every machine the same images. */
  const loadImages = () =>
    Promise.all(
      cluster.servers.map(({ enter }) => shell(`${cluster.desk.enter} cat images.tar | ${enter} docker load`)),
    );

  /** Adds a row and an upload. */
  async function write(on: string, number: number): Promise<void> {
    rows.push(number);
    await inContainer(on, "db", `psql -U postgres -c 'INSERT INTO migrations (version) VALUES (${number})'`);
    await inContainer(on, "files", `sh -c 'printf " ${number}" >>/srv/uploads/list'`);
  }

  async function expectShop(): Promise<void> {
    for (const server of cluster.servers.filter(({ isOn }) => isOn)) {
      const curl = `curl -fsS --max-time 20 --cacert ${ROOTS} --resolve ${DOMAIN}:443:${cluster.addresses(server).public}`;
      const get = (path: string) => until(() => cluster.desk.type(`${curl} https://${DOMAIN}${path}`).catch(notYet));
      expect([await get("/cgi-bin/migrations"), await get("/uploads/list")]).toEqual([
        `${rows.join(" ")}\n`,
        ` ${rows.filter((row) => row > 1).join(" ")}`,
      ]);
    }
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands" });
    await installGuideImages([cluster.desk], ["pebble", "postgres", "caddy", "shop"]);
    await cluster.desk.type("docker save -o images.tar postgres:15 caddy:2.11.2 busybox:1 registry.example.com/shop:1");
    await loadImages();
    await cluster.desk.type(`mkdir -p /srv/s3/backups
      systemd-run ${BACKUP_PROGRAMS}/rclone serve s3 --addr 203.0.113.5:9000 --auth-key KEY_ID,SECRET /srv/s3`);
    const authority = await Authority.start(cluster, DOMAIN, 90 * 86_400);
    await type(`steppe setup ingress ${await authority.flagsOn(cluster.machine("server-1"))}`);
    for (const { lines } of sectionOf("compose-to-https.md", "Run the application"))
      await type(lines.replace(/^volumes:\n/m, FILES));
    await write("server-1", 10);
  });

  afterAll(() => cluster?.destroy());

  test("one command sets up its backups", async () => {
    await follow("Set up backups");
    await follow("See and try the backups");
    const { Sets } = JSON.parse(await type("steppe backup status -json"));
    expect(Sets.at(-1).Volumes[1]).toMatchObject({ Last: { Method: "pause" } });
    await follow("With plain restic", (lines) => `(${lines})`);
    await cluster.machine("server-1").copyTo(cluster.desk, "backup.key", "backup.key");
  });

  test("a restore takes a mistake back", async () => {
    await write("server-1", 99);
    await follow("Restore");
    rows.pop();
    await expectShop();
    for (const name of ["pgdata", "uploads"]) await type(`steppe volume delete shop-old_${name}`);
  });

  // The move and the restore below end the problems that these failures leave.
  test("a node that cannot pull the database's image gets neither a move nor a restore", async () => {
    const database = await type("docker ps -q --filter name=^db-", "server-1");
    await type("steppe backup now shop");
    await type("docker rmi -f postgres:15", "server-3");
    for (const command of ["volume move", "backup restore"])
      await expect(type(`steppe ${command} shop -node server-3`)).rejects.toThrow("server-3 cannot pull postgres:15");
    expect(await type("docker ps -q --filter name=^db-", "server-1")).toBe(database);
    await loadImages();
  });

  test("after a move, the next release restarts nothing, and the old -node is refused", async () => {
    await write("server-1", 11);
    await follow("Move volumes to another node");
    const database = await type("docker ps -q --filter name=^db-", "server-2");
    await expect(type("RELEASE=1 steppe job run -node server-1 compose.yaml")).rejects.toThrow(
      "-node does not move data",
    );
    expect(await type("RELEASE=1 steppe job run compose.yaml")).toContain("Storage is on node server-2");
    expect(await type("docker ps -q --filter name=^db-", "server-2")).toBe(database);
    // The restored database may have an older schema, so the release has migrated it again.
    rows.push(1);
    await expectShop();
  });

  test("one command brings it back after the loss of the database's machine, which then returns", async () => {
    await type("steppe backup now shop");
    await type("systemctl stop steppe", "server-2");
    const restore = () => type("steppe backup restore shop -node server-3 -old-node-is-off");
    // The servers still take the node for ready.
    await expect(restore()).rejects.toThrow("still responds");
    await until(async () => /server-2.*disconnected/.test(await type("steppe node status").catch(notYet)));
    const allocations = JSON.parse(await type("steppe operator api /v1/job/shop/allocations"));
    expect(
      allocations.find(({ TaskGroup, ClientStatus }) => TaskGroup === "db" && ClientStatus !== "complete"),
    ).toMatchObject({ DesiredStatus: "run" });
    await expect(restore()).rejects.toThrow("still responds");
    const card = `$(ip -o address show to ${cluster.addresses(cluster.machine("server-2")).private} | cut -d' ' -f2)`;
    await type(`ip link set ${card} down`, "server-2");
    await expect(restore()).rejects.toThrow("still responds");
    await cluster.machine("server-2").powerOff();
    await expect(type("steppe backup restore shop -node server-3")).rejects.toThrow(
      /The backup is \d+ \w+ old.*-old-node-is-off/s,
    );
    await type("docker rmi -f postgres:15", "server-3");
    await expect(restore()).rejects.toThrow(/server-3 cannot pull postgres:15.*again with -node server-1/s);
    await shell(`${cluster.desk.enter} cat images.tar | ${cluster.machine("server-3").enter} docker load`);
    await follow("When a machine is lost");
    await write("server-3", 12);
    await cluster.machine("server-2").powerOn();
    await until(
      async () =>
        (await type("steppe node status -self -json | jq .HostVolumes", "server-2").catch(notYet)) === "null\n",
    );
    expect(await type("docker ps -q --filter name=^db-", "server-2")).toBe("");
    await expectShop();
  });

  test("three commands bring it back on three new machines", async () => {
    await type("steppe backup now");
    await cluster.replaceServers();
    await loadImages();
    await cluster.desk.copyTo(cluster.machine("server-1"), "backup.key", "backup.key");
    await expect(type("steppe setup backup")).rejects.toThrow("another cluster's backups");
    await follow("When all machines are lost");
    await expectShop();
    await type("steppe backup now; steppe backup verify shop");
    // The tasks that have waited for their database stay in the list for ten minutes.
    await until(
      async () => {
        const { Problems } = JSON.parse(await type("steppe cluster health -json 2>/dev/null || true"));
        const others = Problems.filter(({ Summary }) => Summary !== "Job shop has crashed in the last ten minutes");
        return others.length === 0 || notYet(JSON.stringify(others));
      },
      "no problem",
      90_000,
    );
  });
});

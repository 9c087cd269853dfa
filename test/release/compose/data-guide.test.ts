// Types the guide to a project's data on three machines. The image `postgres:17` is the host's PostgreSQL too.
import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { BACKUP_PROGRAMS } from "../../support/machines/software.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";
import { sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

/** What the commands for the old machine leave. */
const OLD_MACHINE = `docker run -d --name old -e POSTGRES_PASSWORD=old --network none postgres:15
  until docker exec old pg_isready -h 127.0.0.1; do sleep 0.2; done
  docker exec old psql -U postgres -c 'CREATE TABLE workers (version int); INSERT INTO workers VALUES (100)'
  docker exec old pg_dump -U postgres -Fc postgres >shop.dump
  docker rm -fv old
  mkdir uploads; echo picture >uploads/first; chown 1234 uploads/first; tar -c -C uploads . >uploads.tar`;

unlessMissing(missingForMachines ?? missingForImages ?? missingPrograms("restic", "rclone")).describe("a shop", () => {
  let cluster: ProductionCluster;
  const type = (lines: string) =>
    cluster.machine("server-1").type(`exec 2>&1\nexport RELEASE=1\n{\n${lines}\n} </dev/null`);
  const sql = (query: string) => type(`steppe compose exec -T db psql -U postgres -Atc '${query}'`);
  const expectOldRow = async () => expect(await sql("SELECT max(version) FROM workers")).toBe("100\n");

  async function follow(heading: string): Promise<void> {
    for (const block of sectionOf("compose-data.md", heading)) await typeBlock(block, type);
    expect(await type("steppe compose ps --services --status running")).toBe("db\nweb\nworker\n");
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands", configuration: HEARTBEAT_GRACE + PATIENT_RAFT });
    await installGuideImages(cluster.servers, ["postgres", "shop"]);
    for (const server of cluster.servers)
      await server.type("printf 'FROM postgres:15\\nENV PG_MAJOR=17' | docker build -q -t postgres:17 -");
    await cluster.waitUntilHealthy();
    for (const { lines } of sectionOf("compose-to-https.md", "Run the application").slice(0, -1))
      await type(
        lines
          .replace(/.*x-https.*\n/, "")
          .replace("command: worker\n", "$&    volumes: [uploads:/uploads]\n")
          .replace(/^volumes:\n/m, "$&  uploads:\n"),
      );
    await type(OLD_MACHINE);
  });
  afterAll(() => cluster?.destroy());

  test("moves in with its rows and files", async () => {
    await follow("Move in from Docker Compose");
    await expectOldRow();
    expect(await type("steppe compose exec -T worker stat -c '%u %s' /uploads/first")).toBe("1234 8\n");
  });

  test("an interrupted dump ends, and does not crash the database", async () => {
    const isSleeping = async () => (await type("steppe compose exec -T db ps")).includes("pg_sleep");
    await type(`systemd-run --unit=dump --setenv=HOME=/root steppe compose exec -p shop -T db \\
      sh -c "psql -U postgres -c 'SELECT pg_sleep(600)' | gzip"`);
    await until(isSleeping, "the dump to start");
    await type("systemctl stop dump");
    await until(async () => !(await isSleeping()), "the dump to end");
    await expectOldRow();
    expect(await type("steppe compose logs db")).not.toContain("terminated by signal");
  });

  test("keeps its rows in a new major version", async () => {
    await follow("Change PostgreSQL's major version");
    await expectOldRow();
    expect(await type("steppe compose ps db")).toContain("postgres:17");
  });

  test("gets a table back, and keeps what was written to the others", async () => {
    await cluster.desk.type(`mkdir -p /srv/s3/backups
      systemd-run ${BACKUP_PROGRAMS}/rclone serve s3 --addr 203.0.113.5:9000 --auth-key KEY_ID,SECRET /srv/s3`);
    for (const { lines } of sectionOf("volume-backups.md", "Set up backups"))
      await type(lines.replace("https://s3.example.com", "http://203.0.113.5:9000"));
    await type("steppe backup now shop");
    await sql("DROP TABLE workers; INSERT INTO migrations (version) VALUES (200)");
    await follow("Get one table back from a backup");
    await expectOldRow();
    expect(await sql("SELECT max(version) FROM migrations")).toBe("200\n");
    expect(await type("steppe volume status")).not.toContain("shop-old_pgdata17");
  });
});

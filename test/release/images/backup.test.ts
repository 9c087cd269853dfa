// Three machines with default settings are lost, and three new ones have only the backups.
import { afterAll, expect, test } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { BACKUP_PROGRAMS } from "../../support/machines/software.js";
import { sectionOf } from "../../support/manual/blocks.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

const PROJECT = `mkdir shop; cd shop; printf 'own code' >index.html
printf 'FROM busybox:1\\nCOPY index.html /site/\\nCMD ["httpd", "-f", "-h", "/site"]\\n' >Dockerfile
echo 'services: { web: { build: ., deploy: { replicas: 3, update_config: { monitor: 1s } } } }' >compose.yaml`;

unlessMissing(missingForMachines ?? missingPrograms("restic", "rclone")).describe("a built image", () => {
  let cluster: ProductionCluster;

  const type = (lines: string): Promise<string> => cluster.machine("server-1").type(`exec 2>&1\n${lines}`);

  /** Asks the machines, not Steppe. Each copy calls each, through the cluster network. */
  async function pages(): Promise<string[]> {
    const inEach = async (command: string): Promise<string[]> => {
      const loop = `for id in $(docker ps -q --filter name=^web-); do docker exec $id sh -ec '${command}'; done`;
      const outputs = await Promise.all(cluster.servers.map((server) => server.type(loop).catch(notYet)));
      return outputs.join("").split("\n").filter(Boolean);
    };
    const addresses = await inEach('ip -4 -o address show eth0 | tr -s " /" " " | cut -d" " -f4');
    if (addresses.length < 3) notYet(await type("steppe job why shop; steppe node status").catch(String));
    return await inEach(`for to in ${addresses.join(" ")}; do timeout 5 wget -qO- $to; echo; done`);
  }

  afterAll(() => cluster?.destroy());

  test("runs on three new machines that have only the backups", async () => {
    cluster = await ProductionCluster.start({ setup: "commands" });
    await cluster.desk.type(`mkdir -p /srv/s3/backups
      systemd-run ${BACKUP_PROGRAMS}/rclone serve s3 --addr 203.0.113.5:9000 --auth-key KEY_ID,SECRET /srv/s3`);
    await cluster.waitUntilHealthy();
    await cluster.desk.type(`${PROJECT}\nsteppe compose up`);
    for (const { lines } of sectionOf("volume-backups.md", "Set up backups"))
      await type(lines.replace("https://s3.example.com", "http://203.0.113.5:9000"));
    await type("steppe backup now");
    await cluster.machine("server-1").copyTo(cluster.desk, "backup.key", "backup.key");

    await cluster.replaceServers();
    await cluster.desk.copyTo(cluster.machine("server-1"), "backup.key", "backup.key");
    await type("steppe backup restore-cluster -old-cluster-is-off");
    expect(await until(pages, "three copies that reach each other")).toEqual(Array(9).fill("own code"));
    for (const server of cluster.servers)
      await until(
        async () => (await server.type("ls /var/lib/steppe/images | wc -l").catch(notYet)) === "3\n",
        "the files",
      );
  });
});

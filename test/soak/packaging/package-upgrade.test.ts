// The other tests of upgrades put old sources into today's package. This one has each commit build its own package,
// with its own Node, dependencies, service file and maintainer scripts.
import { execFile } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { expect } from "@jest/globals";

import { missingTools } from "../../../scripts/package/processors.mjs";
import { withHostNetwork } from "../../support/downloads.js";
import { IMAGE } from "../../support/machines/production-cluster.js";
import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { NEWEST_RELEASE, withoutReleased } from "../../support/processes/released.js";
import { until } from "../../support/until.js";

/** `writer` sends rising numbers to `db`, and logs those that `db` has confirmed. */
const STORE = `name: store
services:
  db:
    image: ${IMAGE}
    command: [nc, -ll, -p, "5000", -e, sh, -c, 'read row; echo $$row | tee -a /data/rows']
    volumes: ["data:/data"]
    stop_signal: SIGKILL
  writer:
    image: ${IMAGE}
    command: [sh, -c, 'while sleep 0.5; do row=$$((row + 1)); echo $$row | nc -w 2 db 5000; done']
    depends_on: [db]
volumes: { data: {} }
`;

async function buildPackage(commit: string): Promise<string> {
  const cwd = mkdtempSync(join(tmpdir(), "steppe-package-"));
  const file = join(cwd, `steppe_${commit}.deb`);
  const script = `git clone --quiet "$0" .; git checkout --quiet ${commit}; npm ci --no-audit
    npm run package -- --arch=${process.arch}; mv dist-packages/*.deb "$1"`;
  await promisify(execFile)(...withHostNetwork("sh", ["-ec", script, ROOT, file]), { cwd });
  return file;
}

unlessMissing(missingForSite ?? withoutReleased ?? missingTools([process.arch])).test(
  "a cluster from the package of the last release is upgraded, and loses no write, and no call to the other machines",
  async () => {
    const [release, next] = await Promise.all([NEWEST_RELEASE, "HEAD"].map(buildPackage));
    const site = await SteadySite.start({ release });
    const { cluster } = site;
    const { desk } = cluster;
    const lines = async (command: string) => (await desk.type(command)).trim().split("\n");
    const confirmed = () => lines("steppe alloc logs -job -group writer store");
    try {
      await desk.write("/root/store/compose.yaml", STORE);
      await desk.type("steppe job run store/compose.yaml 2>&1");
      const [containers, sinceMs] = [await site.containers(), Date.now()];
      const leader = await cluster.leader();
      const upgrades = new Map<string, { fromMs: number; toMs: number }>();
      for (const machine of [...cluster.servers.filter((one) => one !== leader), leader]) {
        await desk.type(`steppe var put before/${machine.name} name=${machine.name}`);
        const fromMs = Date.now();
        await cluster.install(machine, next);
        await cluster.waitUntilHealthy();
        const { length } = await confirmed();
        await until(async () => (await confirmed()).length > length + 20, "more writes");
        upgrades.set(cluster.addresses(machine).public, { fromMs, toMs: Date.now() });
      }
      await cluster.install(desk, next);
      expect(await desk.type("steppe server members; steppe node status")).not.toContain(NEWEST_RELEASE);
      expect(await site.containers()).toEqual(containers);

      const rows = await confirmed();
      expect(rows).toEqual(rows.map((_, at) => String(Number(rows[0]) + at)));
      await desk.write("/root/store/compose.yaml", STORE.replace("  db:", "  db:\n    environment: [RELEASE=2]"));
      await desk.type("echo '# changed' >>site/nginx.conf");
      for (const project of ["site", "store"]) await desk.type(`steppe job run ${project}/compose.yaml 2>&1`);
      const stored = await lines("(cd store; steppe compose exec -T db cat /data/rows </dev/null)");
      expect(stored).toEqual(expect.arrayContaining(rows));
      for (const { name } of cluster.servers)
        expect(await lines(`steppe var get -item=name before/${name}`)).toEqual([name]);
      const calls = await site.callsSince(sinceMs);
      const failed = calls.filter(({ error }) => error);
      console.log(`${calls.length} calls, ${rows.length} confirmed writes`, { failed, upgrades });
      const isOfUpgrade = ({ address, endedMs }) =>
        endedMs >= upgrades.get(address)!.fromMs && endedMs <= upgrades.get(address)!.toMs;
      expect(failed.filter((call) => !isOfUpgrade(call))).toEqual([]);
    } finally {
      await cluster.destroy();
    }
  },
  2_400_000,
);

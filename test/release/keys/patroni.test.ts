import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { Resolver } from "node:dns/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { notYet, until, witnesses } from "../../support/until.js";
import { PatroniNode } from "../../support/patroni/nodes.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { freePorts } from "../../support/ports.js";
import { IS_SOAK } from "../../support/search.js";
import { withHostNetwork } from "../../support/downloads.js";

/** Patroni's watchdog resets a machine so long after the last time that its lock was renewed: 5 s before Patroni believes that it ends. */
const WATCHDOG_MS = 25_000;
/** How soon others must find the new primary by its name. */
const NAME_FOLLOWS_MS = 5_000;

const directory = mkdtempSync(join(tmpdir(), "steppe-patroni-"));
chmodSync(directory, 0o755);
const programs = programsOfPostgres();
const missing = whyNot();
const nodes: PatroniNode[] = [];
let cluster: Processes | undefined;

/** Debian keeps PostgreSQL's programs off the path, by version. */
function programsOfPostgres(): string | undefined {
  const versions = "/usr/lib/postgresql";
  const newest = existsSync(versions) ? readdirSync(versions).sort().at(-1) : undefined;
  return newest === undefined ? undefined : join(versions, newest, "bin");
}

function whyNot(): string | undefined {
  if (programs === undefined || !existsSync(join(programs, "initdb"))) return "PostgreSQL is not installed";
  const requirements = fileURLToPath(new URL("../../support/patroni/requirements.txt", import.meta.url));
  const install = `python3 -m venv venv && venv/bin/pip install -q -r ${requirements}`;
  // The system's Python first: one in somebody's home is closed to the user that PostgreSQL runs as.
  const env = { ...process.env, PATH: `/usr/bin:${process.env["PATH"]}` };
  const how = { cwd: directory, env, encoding: "utf8", timeout: 500_000 } as const;
  const { status, stderr } = spawnSync(...withHostNetwork("sh", ["-c", install]), how);
  return status === 0 ? undefined : `Patroni cannot be installed: ${stderr.trim().split("\n").at(-1)}`;
}

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.reset()));
  await cluster?.dispose();
  rmSync(directory, { recursive: true, force: true });
});

unlessMissing(missing).test(
  "Patroni: a leader that hangs is followed by its replica, never are there two primaries, and the name follows",
  async () => {
    cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }]);
    cluster.startAll();
    await cluster.waitForLeader("global");
    const { consul, dns } = cluster.agent("one");
    const port = await freePorts(4);
    for (const name of ["pg1", "pg2"]) {
      const patroni = join(directory, "venv", "bin", "patroni");
      nodes.push(
        new PatroniNode(name, { directory, programs: programs ?? "", patroni, port: port + 2 * nodes.length }),
      );
    }
    const [first, second] = nodes as [PatroniNode, PatroniNode];
    for (const node of nodes) witnesses.add(() => `${node.name} of Patroni:\n${node.log().slice(-3000)}`);
    first.start("shop", consul);
    await until(
      () => first.sql("create table if not exists writes (at timestamptz); select 1").catch(notYet),
      "the first primary",
    );
    second.start("shop", consul);
    await until(
      () => second.sql("select count(*) + 1 from writes where pg_is_in_recovery()").catch(notYet),
      "a replica",
    );
    const resolver = new Resolver();
    resolver.setServers([dns]);
    const primaryPorts = async (): Promise<number[]> => {
      const found = await resolver.resolveSrv("primary.shop.service.consul").catch(() => []);
      return found.map((record) => record.port);
    };
    await until(async () => String(await primaryPorts()) === String(first.sqlPort), "the name of the first primary");

    const renewals = (): number => first.log().split("the leader with the lock").length;
    const before = renewals();
    await until(() => renewals() > before, "the leader to renew its lock");
    first.pause();
    const pausedMs = performance.now();
    let both = 0;
    let reset = false;
    const promoted = async (): Promise<boolean> => {
      // The later question first: an answer of yes then holds while the other one is asked.
      const [new_, old] = [await second.takesWrites(), await first.takesWrites()];
      if (new_ && old) both++;
      if (!reset && performance.now() - pausedMs >= WATCHDOG_MS) {
        reset = true;
        await first.reset();
      }
      return new_;
    };
    await until(promoted, "the replica to take writes");
    const promotedMs = performance.now();
    expect(both).toBe(0);
    expect(reset).toBe(true);
    await until(async () => String(await primaryPorts()) === String(second.sqlPort), "the name of the new primary");
    if (IS_SOAK) expect(performance.now() - promotedMs).toBeLessThan(NAME_FOLLOWS_MS);
    console.info(
      `the replica leads after ${Math.round((promotedMs - pausedMs) / 1000)} s; its name followed after ${Math.round(performance.now() - promotedMs)} ms`,
    );
  },
);

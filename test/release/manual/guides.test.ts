import { resolve } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type Block, PAGES, ROOT, sectionOf, stepsOf, typeBlock } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";
import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";

const [PREPARATION = "", ...GUIDES] = PAGES.guides;
/** The guides that need another guide's results. */
const BUILDS_ON: Readonly<Record<string, string>> = {
  "docs/guides/database-migration.md": "docs/guides/postgresql.md",
};
/** The only warning that a guide shows on purpose is that of a job that waits for its migration. */
const UNEXPECTED_WARNING = /Job Warnings:(?!\s+1 warning:\s+\* waits for job)/;

/** A real package is below /usr, which `exec` tasks see. The tests' one starts the checkout with the host's Node. */
const VISIBLE = ["/bin", "/etc", "/lib", "/lib64", "/sbin", "/usr", resolve(ROOT), process.execPath].filter(
  (path, _, all) => !all.some((other) => path.startsWith(`${other}/`)),
);
const CHECKOUT_IN_TASKS = `client {\nchroot_env = { ${VISIBLE.map((path) => `"${path}" = "${path}"`).join(", ")} }\n}\n`;

unlessMissing(missingForMachines ?? missingForImages).describe("the guides, on one secured cluster", () => {
  let cluster: ProductionCluster;
  const outcomes = new Map<string, Promise<void>>();

  const type = (block: Block, machine: Machine): Promise<string> =>
    typeBlock(block, (lines) => machine.type(`exec 2>&1\n${lines}`));

  const machinesOf = ({ on }: Block): Machine[] => (on.length > 0 ? on : ["desk"]).map((name) => cluster.machine(name));

  async function follow(page: string): Promise<void> {
    await outcomes.get(BUILDS_ON[page] ?? "");
    for (const block of stepsOf(page))
      for (const machine of machinesOf(block)) expect(await type(block, machine)).not.toMatch(UNEXPECTED_WARNING);
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({
      setup: "commands",
      configuration: CHECKOUT_IN_TASKS + HEARTBEAT_GRACE + PATIENT_RAFT,
    });
    await installGuideImages(cluster.servers, ["postgres", "traefik", "prometheus", "dig"]);
    await cluster.leader();
    for (const block of stepsOf(PREPARATION)) await type(block, cluster.desk);
    // The guides mostly wait for deployments, so they are typed side by side. Each one's test reports its failure.
    for (const page of GUIDES) {
      const outcome = follow(page);
      outcome.catch(() => undefined);
      outcomes.set(page, outcome);
    }
  });

  afterAll(async () => {
    await Promise.allSettled(outcomes.values());
    await cluster?.destroy();
  });

  // This test comes first, so that it runs while the guides are being typed.
  test("the tutorial runs a container on a development agent", async () => {
    const onLaptop = (lines: string): Promise<string> =>
      cluster.desk.type(
        `(exec 2>&1; unset NOMAD_ADDR NOMAD_CACERT NOMAD_TOKEN; export XDG_CONFIG_HOME=/tmp/laptop\n${lines}\n)`,
      );
    await onLaptop("systemd-run steppe agent -dev");
    await until(async () => (await onLaptop("steppe node status").catch(notYet)).includes("ready"), "the agent");
    const steps = sectionOf("tutorial.md", "Run a container");
    expect(steps).toEqual(
      stepsOf("docs/getting-started/tutorial.md").filter(({ marks }) => marks.includes("needs Docker")),
    );
    for (const block of steps) await typeBlock(block, onLaptop);
  });

  test.each(GUIDES)("%s prints what it shows", async (page) => {
    await expect(outcomes.get(page)).resolves.toBeUndefined();
  });

  test.each([
    ["PostgreSQL", "server-1", 5432],
    ["Prometheus", "server-3", 9090],
  ])("%s accepts connections only on the private network", async (_what, name, port) => {
    const addresses = cluster.addresses(cluster.machine(name));
    const connect = (host: string): Promise<string> => cluster.desk.type(`bash -c ': </dev/tcp/${host}/${port}'`);
    await connect(addresses.private);
    for (const host of [addresses.public, addresses.publicIPv6]) await expect(connect(host)).rejects.toThrow("refused");
  });

  test("the log store goes on where it was, and has each line of any namespace once", async () => {
    const inStore = (script: string): Promise<string> =>
      cluster.desk.type(`steppe alloc exec -i=false -namespace platform -job log-store sh -c '${script}'`);
    const position = () => inStore("cat /logs/platform.prometheus/next");
    const before = await position();
    await until(async () => (await position()) !== before, "the next round");
    expect((await inStore('cat /logs/platform.prometheus/*.log | grep -c "ready to receive"')).trim()).toBe("1");
    expect(await inStore("cat /logs/default.postgres/*.log")).toContain("ready to accept connections");
  });

  test("the policy for DNS gives HTTP requests no permissions", async () => {
    const curl = "curl -sS --cacert /var/lib/steppe/tls/ca.pem https://127.0.0.1:8500/v1/catalog/services";
    expect(await until(() => cluster.machine("server-1").type(curl).catch(notYet))).toBe("Permission denied");
  });
});

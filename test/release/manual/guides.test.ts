import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type Block, PAGES, sectionOf, stepsOf, typeBlock } from "../../support/manual/blocks.js";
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

const restartsAgents = ({ lines }: Block): boolean => lines.includes("systemctl restart");

unlessMissing(missingForMachines ?? missingForImages).describe("the guides, on one secured cluster", () => {
  let cluster: ProductionCluster;
  const outcomes = new Map<string, Promise<void>>();

  const type = (block: Block, machine: Machine): Promise<string> =>
    typeBlock(block, (lines) => machine.type(`exec 2>&1\n${lines}`));

  const machinesOf = ({ on }: Block): Machine[] => (on.length > 0 ? on : ["desk"]).map((name) => cluster.machine(name));

  /** No job runs yet, so all servers restart at once. */
  async function reconfigure(block: Block): Promise<void> {
    await Promise.all(machinesOf(block).map((server) => type(block, server)));
    await cluster.leader();
    await cluster.waitUntilHealthy();
  }

  async function follow(page: string): Promise<void> {
    await outcomes.get(BUILDS_ON[page] ?? "");
    for (const block of stepsOf(page).filter((one) => !restartsAgents(one)))
      for (const machine of machinesOf(block)) expect(await type(block, machine)).not.toMatch(UNEXPECTED_WARNING);
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands", configuration: HEARTBEAT_GRACE + PATIENT_RAFT });
    await installGuideImages(cluster.servers, ["postgres", "traefik", "prometheus", "rsyslog", "dig"]);
    await cluster.leader();
    for (const block of stepsOf(PREPARATION))
      await (block.on.length > 0 ? reconfigure(block) : type(block, cluster.desk));
    // A restart would interrupt the commands of the other guides.
    for (const block of GUIDES.flatMap(stepsOf).filter(restartsAgents)) await reconfigure(block);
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
    ["the log store", "server-3", 5140],
  ])("%s accepts connections only on the private network", async (_what, name, port) => {
    const addresses = cluster.addresses(cluster.machine(name));
    const connect = (host: string): Promise<string> => cluster.desk.type(`bash -c ': </dev/tcp/${host}/${port}'`);
    await connect(addresses.private);
    for (const host of [addresses.public, addresses.publicIPv6]) await expect(connect(host)).rejects.toThrow("refused");
  });

  test("the token for DNS gives HTTP requests no permissions", async () => {
    const curl = "curl -sS --cacert /var/lib/steppe/tls/ca.pem https://127.0.0.1:8500/v1/catalog/services";
    expect(await until(() => cluster.machine("server-1").type(curl).catch(notYet))).toBe("Permission denied");
  });
});

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";
import { PAGES, sectionOf, stepsOf, typeBlock } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";

/** What the reader's machine has. */
const SHELL = `exec 2>&1
REGISTRY_TOKEN=secret
psql() { docker run --rm --network host --entrypoint psql registry.example.com/shop:1 "$@"; }`;

unlessMissing(missingForMachines ?? missingForImages).describe("the guide to daily work, on three machines", () => {
  let cluster: ProductionCluster;
  const type = (lines: string) => cluster.machine("server-1").type(`${SHELL}\n{\n${lines}\n} </dev/null`);

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ setup: "commands", configuration: HEARTBEAT_GRACE + PATIENT_RAFT });
    await installGuideImages(cluster.servers, ["postgres", "shop"]);
    await cluster.waitUntilHealthy();
    // The database is on another machine than the commands.
    for (const { lines } of sectionOf("compose-to-https.md", "Run the application"))
      await type(lines.replace(/.*x-https.*\n/, "").replace(/job run|compose up/, "$& -node server-2"));
  });
  afterAll(() => cluster?.destroy());

  test.each(PAGES.daily.flatMap(stepsOf))("$heading", async (block) => {
    const staysOpen = block.marks.includes("keeps running");
    await typeBlock(block, (lines) => type(staysOpen ? `systemd-run --setenv=HOME=/root ${lines}` : lines));
  });

  test("the file was copied, nothing runs, and the data is there", async () => {
    expect(await type("cat index.html")).toBe("shop 2\n");
    for (const server of cluster.servers) expect(await server.type("docker ps")).not.toMatch(/shop|postgres/);
    expect(await cluster.machine("server-2").type("find /var/lib/steppe -name PG_VERSION")).not.toBe("");
  });
});

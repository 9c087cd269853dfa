import { expect, test } from "@jest/globals";

import { PAGES } from "../../support/manual/blocks.js";
import { openPage } from "../../support/manual/reader.js";
import { mockJob } from "../../support/peers/migration/clusters.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

/** The pages that need only a development agent: every block, in order, with the output that the page shows. */
unlessMissing(missingPrograms("curl", "jq")).describe("every block does what the page says", () => {
  test.each(PAGES.inProcess.filter((page) => !/migrate-from|tutorial/.test(page)))("%s", async (page) => {
    await using reader = await openPage(page);
    expect(reader.steps).not.toEqual([]);
    await reader.terminal.follow(reader.steps);
  });

  test("docs/moving-in/migrate-from-nomad-and-consul.md copies from one cluster to another, and prints no secret", async () => {
    await using old = await openPage("docs/moving-in/migrate-from-nomad-and-consul.md");
    const { api, address, token = "" } = old.cluster;
    await api.put("/v1/namespace/shop", { Name: "shop" });
    await api.put("/v1/acl/policy/read", { Name: "read", Rules: 'namespace "shop" { policy = "read" }' });
    const made = await api.put("/v1/acl/token", { Type: "client", Policies: ["read"], ExpirationTTL: 3600e9 });
    const { SecretID } = made.data as { SecretID: string };
    await old.terminal.type("steppe var put -namespace shop db password=p");
    await api.put("/v1/jobs", { Job: mockJob("example") });

    await using reader = await openPage("docs/moving-in/migrate-from-nomad-and-consul.md", {
      STEPPE_MIGRATE_FROM: address,
      STEPPE_MIGRATE_TOKEN: token,
    });
    for (const { lines } of reader.steps) expect(await reader.terminal.type(lines)).not.toContain(SecretID);
    expect(await reader.terminal.type("steppe var get -namespace shop -item password db")).toBe("p");
    expect(await reader.terminal.type(`NOMAD_TOKEN=${SecretID} steppe namespace list`)).toContain("shop");
  });
});

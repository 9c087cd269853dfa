import { setTimeout as sleep } from "node:timers/promises";

import { expect } from "@jest/globals";

import { addressOf, sealUnderTasks, startCluster, TestVault } from "../../support/peers/vault-fixture.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

unlessMissing(missingPrograms("vault")).test("tasks outlast a Vault that is sealed for a minute", async () => {
  const vault = await TestVault.start();
  const cluster = await startCluster({ enabled: true, address: vault.api.address });
  try {
    await vault.trust(addressOf(cluster));
    await vault.role("short", { token_period: "30s" });
    const { before, after } = await sealUnderTasks(vault, cluster, "short", () => sleep(60_000));
    // The token has expired meanwhile.
    expect(after).not.toBe(before);
  } finally {
    await cluster.dispose();
    await vault.api.stop();
  }
});

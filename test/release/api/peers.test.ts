import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { startPeer } from "../../support/peers/peer.js";
import { SCENARIOS } from "../../support/peers/scenarios/index.js";
import { startSteppe, type Target } from "../../support/peers/target.js";

for (const { api, scenarios } of SCENARIOS)
  unlessMissing(missingPrograms(api)).describe(`the real ${api} responds as recorded`, () => {
    let target: Target;
    beforeAll(async () => {
      target = await startPeer(api);
    });
    afterAll(() => target.stop());

    test.each(scenarios)("$name", async (scenario) => {
      expect(await scenario.run(target)).toEqual(scenario.peer ? scenario.peer.outcome : scenario.expected);
    });
  });

/** Starts a Vault that keeps its data in this Consul API, runs the steps, and stops it. */
async function withVault<T>(consul: Target, steps: (vault: Target) => Promise<T>): Promise<T> {
  const vault = await startPeer("vault", { storage: { consul: { address: new URL(consul.address).host } } });
  try {
    return await steps(vault);
  } finally {
    await vault.stop();
  }
}

async function unseal(vault: Target, keys: { keys: string[]; root_token: string }): Promise<void> {
  await vault.json("PUT /v1/sys/unseal", { key: keys.keys[0] });
  vault.token = keys.root_token;
  await until(() => vault.json("GET /v1/sys/health"), "Vault to be active");
}

const STORAGES = { "the real Consul": () => startPeer("consul"), Steppe: () => startSteppe("consul") };

unlessMissing(missingPrograms("vault", "consul")).describe("the real Vault", () => {
  test.each(Object.entries(STORAGES))("keeps a secret in %s, where the next Vault finds it", async (_name, start) => {
    const consul = await start();
    try {
      const keys = await withVault(consul, async (vault) => {
        const shares = { secret_shares: 1, secret_threshold: 1 };
        const created = await vault.json<{ keys: string[]; root_token: string }>("PUT /v1/sys/init", shares);
        await unseal(vault, created);
        expect(await vault.text("POST /v1/sys/mounts/kv", { type: "kv" })).toBe("204");
        expect(await vault.text("PUT /v1/kv/app", { password: "kept" })).toBe("204");
        return created;
      });
      const secret = await withVault(consul, async (vault) => {
        await unseal(vault, keys);
        return vault.json("GET /v1/kv/app");
      });
      expect(secret).toMatchObject({ data: { password: "kept" } });
    } finally {
      await consul.stop();
    }
  });
});

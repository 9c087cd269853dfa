import { expect } from "@jest/globals";

import { CHECKOUT } from "../../support/machines/production-cluster.js";
import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

unlessMissing(missingForSite).test(
  "an ingress of 0.2.0 keeps serving through the upgrade, and follows a release after it",
  async () => {
    const site = await SteadySite.start({ release: "4a4472b5" });
    const { cluster } = site;
    const proxies = () => Promise.all(cluster.servers.map((machine) => machine.type("docker ps -q -f name=^caddy-")));
    /** The waits show whether the agent has held new connections before or after a failure, and for how long. */
    const failuresSince = async (sinceMs: number) => {
      const calls = await site.callsSince(sinceMs);
      const waits = calls.filter(({ startedMs, endedMs }) => endedMs - startedMs > 1000);
      return calls
        .filter(({ error }) => error)
        .map((call) => ({ ...call, waits: waits.filter(({ address }) => address === call.address) }));
    };
    try {
      const before = await proxies();
      for (const machine of cluster.servers) {
        const sinceMs = Date.now();
        await cluster.install(machine, CHECKOUT);
        await cluster.waitUntilHealthy();
        const metrics = () => machine.type("steppe operator api /v1/metrics?format=prometheus");
        await until(async () => (await metrics()).includes("steppe_https_requests{"), "the new configuration");
        expect(await failuresSince(sinceMs)).toEqual([]);
      }
      const sinceMs = Date.now();
      await cluster.desk.type("echo '# changed' >>site/nginx.conf; steppe job run site/compose.yaml 2>&1");
      expect(await failuresSince(sinceMs)).toEqual([]);
      expect(await proxies()).toEqual(before);
    } finally {
      await cluster.destroy();
    }
  },
  900_000,
);

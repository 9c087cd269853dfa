// The hook with a proxy of 0.2.0, whose first reload has no drain. The test is that proxy, on this file's own port 80.
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

import { expect } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { INGRESS_CONFIGURATION_FILE, INGRESS_JOB } from "@steppe/structs";

import { missingPrograms, missingRoot, unlessMissing } from "../../../../../test/support/prerequisite.js";
import { until } from "../../../../../test/support/until.js";
import { httpsHook } from "../../../src/hooks/https/hook.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../../fixtures.js";

const LOOPBACK = { LoopbackCertificate: "certificate", LoopbackKey: "key" };
const ROUTES = { Routes: [{ Domain: "shop.test", Instances: [{ Address: "192.0.2.9", Port: 8080 }] }] };

unlessMissing(missingRoot ?? missingPrograms("iptables")).test(
  "a proxy that hangs gets its routes' instances, and its new configuration only when it responds again",
  async () => {
    let [hangs, skippedMs] = [true, 0];
    const proxy = createServer((_, response) => void (hangs || response.end())).listen(80);
    const root = await temporaryDirectory();
    const secrets = join(root, "secrets");
    mkdirSync(secrets);
    const request = ({ path }) => {
      const data = path.includes("/routes") ? ROUTES : { ...LOOPBACK, Thumbprint: "", Certificates: [] };
      return Promise.resolve({ index: 1, data });
    };
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
    const standby = {
      onHandover: () => () => undefined,
      order: () => undefined,
      recall: () => Promise.resolve(),
      fileFor: () => join(root, "layout"),
    };
    const provider = httpsHook({ pool: { request }, standby, clock, random: { next: () => 0 }, logger: console });
    const record = { value: { password: "old", ...LOOPBACK }, set: (value) => (record.value = value) };
    const allocation = { Namespace: INGRESS_JOB.Namespace, JobID: INGRESS_JOB.ID };
    const hook = provider.forAllocation({ allocation, localAllocations: () => [] }).forTask({
      allocation,
      running: true,
      node: { ID: "node" },
      directory: { root },
      directories: { secrets },
      record: () => record,
      saveRecord: () => Promise.resolve(),
      owner: () => Promise.resolve(undefined),
      ensureAgain: () => undefined,
    });
    const fileOf = (name: string): string => join(secrets, "ingress", name);
    try {
      await until(async () => (await hook.ensure(), existsSync(fileOf("routes/shop.test"))), "the route's file");
      await hook.ensure();
      expect(existsSync(fileOf(INGRESS_CONFIGURATION_FILE))).toBe(false);
      [hangs, skippedMs] = [false, 10_000];
      await hook.ensure();
      expect(readFileSync(fileOf(INGRESS_CONFIGURATION_FILE), "utf8")).toContain("shop.test");
    } finally {
      await provider.close();
      await hook.stop("finished");
      proxy.close().closeAllConnections();
      await removeTemporaryDirectories();
    }
  },
);

// The hook with a proxy of 0.2.0, whose first reload has no drain. The test is that proxy, on this file's own port 80.
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";

import { expect } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { INGRESS_CONFIGURATION_FILE, INGRESS_JOB } from "@steppe/structs";

import { missingPrograms, missingRoot, unlessMissing } from "../../../../../test/support/prerequisite.js";
import { until } from "../../../../../test/support/until.js";
import { httpsHook } from "../../../src/hooks/https/hook.js";
import { certifiedDomains } from "../../../src/https/proxy-files.js";
import { writeLayout } from "../../../src/https/proxy-record.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../../fixtures.js";

const LOOPBACK = { LoopbackCertificate: "certificate", LoopbackKey: "key" };
const ROUTES = { Routes: [{ Domain: "shop.test", Instances: [{ Address: "192.0.2.9", Port: 8080 }] }] };

const { test } = unlessMissing(missingRoot ?? missingPrograms("iptables"));

async function withHook(use): Promise<void> {
  const scene = { hangs: false, skippedMs: 0, handOver: () => undefined, whileSaving: () => Promise.resolve() };
  const proxy = createServer((_, response) => void (scene.hangs || response.end())).listen(80);
  const root = await temporaryDirectory();
  const [secrets, layoutFile] = [join(root, "secrets"), join(root, "layout")];
  mkdirSync(secrets);
  const request = ({ path }) => {
    const data = path.includes("/routes") ? ROUTES : { ...LOOPBACK, Thumbprint: "", Certificates: [] };
    return Promise.resolve({ index: 1, data });
  };
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + scene.skippedMs };
  const standby = {
    onHandover: (listener) => ((scene.handOver = listener), () => undefined),
    order: () => undefined,
    recall: () => Promise.resolve(),
    fileFor: () => layoutFile,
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
    saveRecord: () => scene.whileSaving(),
    owner: () => Promise.resolve(undefined),
    ensureAgain: () => undefined,
  });
  try {
    await use({ hook, scene, record, layoutFile, fileOf: (name: string) => join(secrets, "ingress", name) });
  } finally {
    await provider.close();
    await hook.stop("finished");
    proxy.close().closeAllConnections();
    await removeTemporaryDirectories();
  }
}

test("a proxy that hangs gets its routes' instances, and its new configuration only when it responds again", () =>
  withHook(async ({ hook, scene, fileOf }) => {
    scene.hangs = true;
    await until(async () => (await hook.ensure(), existsSync(fileOf("routes/shop.test"))), "the route's file");
    await hook.ensure();
    expect(existsSync(fileOf(INGRESS_CONFIGURATION_FILE))).toBe(false);
    Object.assign(scene, { hangs: false, skippedMs: 10_000 });
    await hook.ensure();
    expect(readFileSync(fileOf(INGRESS_CONFIGURATION_FILE), "utf8")).toContain("shop.test");
  }));

test("an agent that hangs while it saves a standby's layout keeps the one that the standby writes meanwhile", () =>
  withHook(async ({ hook, scene, record, layoutFile }) => {
    await writeLayout(layoutFile, { routes: ["first.test"] });
    const saved = [];
    scene.whileSaving = async () => {
      if (saved.push(record.value.routes) > 1) return;
      await writeLayout(layoutFile, { routes: ["second.test"] });
      scene.handOver();
    };
    await until(async () => (await hook.ensure(), !existsSync(layoutFile)), "the takeover");
    expect(saved.slice(0, 2)).toEqual([["first.test"], ["second.test"]]);
  }));

test("a proxy with an earlier version's configuration gets a reload, although its layout is the same", () =>
  withHook(async ({ hook, record, fileOf }) => {
    record.value = { ...record.value, routes: ["shop.test"], ...certifiedDomains(ROUTES, []), addresses: [] };
    await until(async () => (await hook.ensure(), existsSync(fileOf(INGRESS_CONFIGURATION_FILE))), "the reload");
    expect(record.value.former).toMatchObject({ routes: ["shop.test"] });
  }));

test("a proxy keeps an earlier version's configuration while it cannot be reloaded", () =>
  withHook(async ({ hook, scene, record, fileOf }) => {
    const file = fileOf(INGRESS_CONFIGURATION_FILE);
    // The test never listens on the new addresses, so this first reload does not end.
    await until(async () => (await hook.ensure(), existsSync(file)), "the first reload");
    record.value = { ...record.value, revision: undefined };
    writeFileSync(file, "earlier");
    scene.handOver();
    rmSync(fileOf("routes/shop.test"));
    await until(async () => (await hook.ensure(), existsSync(fileOf("routes/shop.test"))), "the route's file");
    expect(readFileSync(file, "utf8")).toBe("earlier");
  }));

import { describe, expect, test } from "@jest/globals";

import { COMMAND_IDS, type CommandName, decodeCommand, encodeCommand, jobKey, LOG_VERSION } from "../src/index.js";
import { deployment, job, plan, TestStore } from "./fixtures.js";

const WEB = jobKey("default", "web");
const STOP = { namespace: "default", jobID: "web", purge: false, evaluation: null, submitTimeNs: 7 };

/** An entry as a leader wrote it that recorded no log version. */
function oldEntry(name: CommandName, payload: object): Uint8Array {
  const id = Number(Object.entries(COMMAND_IDS).find(([, each]) => each === name)?.[0]);
  return Buffer.concat([Buffer.from([2, id >> 8, id & 0xff]), Buffer.from(JSON.stringify(payload))]);
}

function apply(store: TestStore, data: Uint8Array): unknown {
  return store.apply([{ index: store.appliedIndex + 1, term: 1, data }])[0];
}

function storeWithJob(): TestStore {
  const store = new TestStore();
  store.run("jobRegister", { job: job(), evaluation: null });
  store.run("jobStability", { namespace: "default", jobID: "web", version: 0, stable: true });
  return store;
}

/** Whether the stable version 0 outlasts ten further versions, which `entryOf` writes. */
function keepsStable(entryOf: (next: ReturnType<typeof job>, store: TestStore) => Uint8Array): boolean {
  const store = storeWithJob();
  for (let Priority = 1; Priority <= 10; Priority++) apply(store, entryOf(job({ Priority }), store));
  expect(store.get("jobs", WEB)?.Version).toBe(10);
  return [...store.scan("jobVersions")].some(({ Version }) => Version === 0);
}

describe("an entry without a log version", () => {
  test.each([
    [',"asVersion":true', 1],
    ["", 0],
  ])("is applied by its flags: %s", (flag, Version) => {
    const store = storeWithJob();
    const text = `{"namespace":"default","jobID":"web","purge":false,"evaluation":null,"submitTimeNs":7${flag}}`;
    const data = Buffer.concat([Buffer.from([2, 0, 2]), Buffer.from(text)]);
    expect(decodeCommand(data).logVersion).toBeUndefined();
    apply(store, data);
    expect(store.get("jobs", WEB)).toMatchObject({ Stop: true, Version });
  });

  test("gets no correction whose flag its caller omitted", () => {
    expect(keepsStable((next) => oldEntry("jobRegister", { job: next, evaluation: null }))).toBe(false);
    expect(keepsStable((next) => oldEntry("jobRegister", { job: next, evaluation: null, keepStable: true }))).toBe(
      true,
    );
  });
});

describe("an entry with a log version", () => {
  test.each([
    [3, 0],
    [4, 1],
    [undefined, 1],
  ])("is applied as version %s prescribes", (logVersion, Version) => {
    const store = storeWithJob();
    const data = encodeCommand("jobDeregister", STOP, logVersion);
    expect(decodeCommand(data).logVersion).toBe(logVersion ?? LOG_VERSION);
    apply(store, data);
    expect(store.get("jobs", WEB)).toMatchObject({ Stop: true, Version });
  });

  test.each([
    ["jobRegister", { keepStable: 3 }],
    ["jobScale", { keepStable: 3 }],
    ["deploymentStatusUpdate", { keepStable: 3 }],
    ["deploymentAllocHealth", { keepStable: 3 }],
    ["namespaceDelete", { keepWanted: 3 }],
    ["nodePoolDelete", { keepWanted: 3 }],
    ["workSubmit", { checkIDs: 3 }],
    ["jobDeregister", { asVersion: 4 }],
    ["planApply", { claimVolumes: 3, keepNewerWrites: 3, changeGoals: 4 }],
    ["quotaUpsert", { countPorts: 6 }],
    ["engineWrite", {}],
  ] as const)("has the header and the flags of %s that older servers read", (name, flags) => {
    for (let logVersion = 1; logVersion <= LOG_VERSION; logVersion++) {
      const data = encodeCommand(name, { plans: [] } as never, logVersion);
      const known = Object.entries(flags).filter(([, since]) => since <= logVersion);
      expect([...data.subarray(0, 3)]).toEqual([...oldEntry(name, {}).subarray(0, 3)]);
      expect(JSON.parse(Buffer.from(data.subarray(3)).toString())).toEqual({
        plans: [],
        logVersion,
        ...Object.fromEntries(known.map(([flag]) => [flag, true])),
      });
    }
  });

  test("does not pass its corrections to a nested command, which older servers call without flags", () => {
    const writeEngine = (next: ReturnType<typeof job>, store: TestStore): Uint8Array =>
      encodeCommand("engineWrite", {
        engine: { ID: "web", Namespace: "default" },
        expectedIndex: store.get("engines", "web")?.ModifyIndex ?? 0,
        builds: [],
        deletedBuildIDs: [],
        job: next,
        evaluation: null,
      } as never);
    expect(keepsStable(writeEngine)).toBe(false);
    expect(keepsStable((next) => encodeCommand("jobRegister", { job: next, evaluation: null }))).toBe(true);
  });

  test("stops a server that does not know that version", () => {
    expect(() => apply(new TestStore(), encodeCommand("noop", {}, LOG_VERSION + 1))).toThrow("older than its leader");
  });
});

test.each([
  [{ compose_project: "web" }, 8, [0, 1, 7, 8, 9, 10]],
  [{ compose_project: "web" }, 7, [5, 6, 7, 8, 9, 10]],
  [{}, 8, [5, 6, 7, 8, 9, 10]],
])("two releases and ten counts of a job with %j at log version %i leave %j", (Meta, logVersion, kept) => {
  const [store, name] = [new TestStore(), { namespace: "default", jobID: "web" }];
  const scaling = { ...name, group: job().TaskGroups[0].Name, event: {}, evaluation: null };
  for (let version = 0; version < 12; version++) {
    if (version < 2) store.run("jobRegister", { job: job({ Meta, Priority: version + 1 }), evaluation: null });
    else
      apply(store, encodeCommand("jobScale", { ...scaling, count: 20 + version, submitTimeNs: version }, logVersion));
    store.run("jobStability", { ...name, version, stable: true });
  }
  expect([...store.scan("jobVersions")].map(({ Version }) => Version)).toEqual(kept);
});

test.each([
  [9, [1, 2, 6, 7, 8, 9, 10, 11]],
  [8, [6, 7, 8, 9, 10, 11]],
])("three healthy releases and five reverted ones at log version %i leave %j", (logVersion, kept) => {
  const store = new TestStore();
  for (let version = 0; version < 13; version++) {
    const hasFailed = version >= 3 && version % 2 === 1;
    const record = (version < 3 || hasFailed) && { ComposeRelease: { Released: ["web"] } };
    const next = job({ Meta: { compose_project: "web" }, Priority: version + 1, ...record });
    apply(store, encodeCommand("jobRegister", { job: next, evaluation: null }, logVersion));
    store.run("jobStability", { namespace: "default", jobID: "web", version, stable: !hasFailed });
  }
  expect([...store.scan("jobVersions")].map(({ Version }) => Version)).toEqual(kept);
});

test.each([
  ["an unstable release", 9, {}, "failed"],
  ["an unstable release", 8, {}, "successful"],
  ["a stable release", 9, { stable: true }, "successful"],
  ["any other unstable job", 9, { ComposeRelease: null }, "successful"],
])("the successful deployment of %s can fail at log version %i: %j, %s", (_, logVersion, change, Status) => {
  const { stable = false, ComposeRelease = { Released: ["web"] } } = change;
  const store = new TestStore();
  store.run("jobRegister", { job: job({ ComposeRelease }), evaluation: null });
  store.run("planApply", plan({ deployment: deployment({ Status: "successful" }) }));
  store.run("jobStability", { namespace: "default", jobID: "web", version: 0, stable });
  const update = { DeploymentID: deployment().ID, Status: "failed", StatusDescription: "" };
  apply(store, encodeCommand("deploymentStatusUpdate", { update }, logVersion));
  expect(store.get("deployments", update.DeploymentID)?.Status).toBe(Status);
});

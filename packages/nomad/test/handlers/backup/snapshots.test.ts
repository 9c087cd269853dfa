import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";

import { describe, expect, test } from "@jest/globals";
import { AbandonedRestores, LoopRunner } from "@steppe/leader";
import { clusterOf, exportKey, LOG_VERSIONS_KEY, makePropose, originOf } from "@steppe/peers";
import { tableNames } from "@steppe/state";
import { isDrillCopy, restoreOpenArchive, SnapshotSchedule } from "@steppe/backup";

import { until } from "../../../../../test/support/until.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { jobInput, TestServer, uuid } from "../fixture.js";

const SNAPSHOT = "/v1/operator/snapshot";
const RECOVERY = "/v1/operator/keyring/recovery";

const header = (key: KeyObject) => ({
  "x-steppe-keys": key.export({ type: "pkcs8", format: "der" }).toString("base64"),
});

function emptyCluster(id: string, clock = new ManualClock()): TestServer {
  const server = new TestServer(clock);
  server.apply("metaSet", { key: "cluster", value: uuid(id) });
  return server;
}

async function clusterWithVariable(): Promise<{ server: TestServer; privateKey: KeyObject }> {
  const server = emptyCluster("a");
  const { publicKey, privateKey } = generateKeyPairSync("x25519");
  await server.makeRootKey();
  await server.ask("PUT", "/v1/var/v", { Items: { v: "secret" } });
  expect((await server.get(SNAPSHOT)).headers["X-Steppe-Recovery-Key"]).toBe("none");
  expect((await server.ask("PUT", RECOVERY, { PublicKey: exportKey(publicKey) })).json).toMatchObject({
    Complete: true,
  });
  return { server, privateKey };
}

async function clusterWithJob(): Promise<TestServer> {
  const server = emptyCluster("a");
  await server.ask("PUT", "/v1/jobs", { Job: jobInput("web") });
  await server.addNode(uuid("b"));
  server.place(server.state.get("jobs", "default\0web") as never, uuid("c"), uuid("b"));
  return server;
}

test("another region's snapshot replaces a region's jobs only by force", async () => {
  const [server, other] = [await clusterWithJob(), emptyCluster("b")];
  const job = { ...server.state.get("jobs", "default\0web"), ID: "other", Region: "eu" };
  other.apply("jobRegister", { job, evaluation: null } as never);
  const { raw } = await other.get(SNAPSHOT);
  const jobs = () => [...server.state.scan("jobs")].map(({ ID }) => ID);
  expect((await server.ask("PUT", SNAPSHOT, raw)).text).toContain('it is of the region "eu"');
  expect(jobs()).toEqual(["web"]);
  expect((await emptyCluster("c").ask("PUT", SNAPSHOT, raw)).status).toBe(200);
  await server.ask("PUT", `${SNAPSHOT}?force=true`, raw);
  expect(jobs()).toEqual(["other"]);
});

describe("a drill", () => {
  const DRILL = `${SNAPSHOT}?drill=true&force=true`;

  test("has stopped jobs, no alerts, no ingress and its own origin, until a real restore", async () => {
    const [server, copy] = [await clusterWithJob(), emptyCluster("b")];
    await server.makeRootKey();
    const row = { KeyID: server.context.keyring.active().KeyID, Data: "", CreateIndex: 0, ModifyIndex: 0 };
    server.apply("alertsSet", { alerts: { ...row } });
    server.apply("httpsWrite", { writes: [{ table: "ingress", row }] } as never);
    const { raw } = await server.get(SNAPSHOT);
    const restore = async (path: string) => {
      expect((await copy.ask("PUT", path, raw)).text).toBe("");
      const { state } = copy;
      const rows = [state.count("alerts"), state.count("ingress")];
      return {
        stopped: state.get("jobs", "default\0web")?.Stop,
        rows,
        origin: originOf(state),
        drill: isDrillCopy(state),
      };
    };
    for (let time = 0; time < 2; time++)
      expect(await restore(DRILL)).toEqual({ stopped: true, rows: [0, 0], origin: uuid("b"), drill: true });
    expect(await restore(SNAPSHOT)).toEqual({ stopped: false, rows: [1, 1], origin: uuid("a"), drill: false });
  });

  test("is refused by a cluster with jobs, and by the snapshot's own", async () => {
    const own = emptyCluster("b");
    const { raw } = await own.get(SNAPSHOT);
    for (const server of [own, await clusterWithJob()]) {
      const { index } = server.state;
      expect((await server.ask("PUT", DRILL, raw)).text).toContain("which is in use");
      expect(server.state.index).toBe(index);
    }
  });
});

describe("the recovery key", () => {
  test("opens a snapshot in another cluster, and a wrong key changes nothing", async () => {
    const { server, privateKey } = await clusterWithVariable();
    const { raw } = await server.get(SNAPSHOT);
    const next = emptyCluster("b");
    const { index } = next.state;
    const wrong = header(generateKeyPairSync("x25519").privateKey);
    for (const [headers, message] of [
      [wrong, "does not open 1 of its root keys, with 1 variables"],
      [{ "x-steppe-keys": "AAAA" }, "not an X25519 private key"],
    ] as const)
      expect(await next.ask("PUT", SNAPSHOT, raw, headers)).toMatchObject({
        status: 400,
        text: expect.stringContaining(message),
      });
    expect(next.state.index).toBe(index);
    const forced = await next.ask("PUT", `${SNAPSHOT}?force=true`, raw, wrong);
    expect(forced.headers["X-Steppe-Unreadable-Variables"]).toBe("1");
    expect((await next.ask("PUT", SNAPSHOT, raw, header(privateKey))).status).toBe(200);
    expect((await next.get("/v1/var/v")).json).toMatchObject({ Items: { v: "secret" } });
    expect((await next.get(RECOVERY)).json).toEqual((await server.get(RECOVERY)).json);
    expect([clusterOf(next.state), originOf(next.state)]).toEqual([uuid("b"), uuid("a")]);
    // These servers now have the root key, so the same snapshot needs no key again.
    expect((await next.ask("PUT", SNAPSHOT, raw)).headers["X-Steppe-Unreadable-Keys"]).toBe("0");
  });

  test("is replaced only on request, and a restore does not bring the old one back", async () => {
    const { server } = await clusterWithVariable();
    const { raw } = await server.get(SNAPSHOT);
    const PublicKey = exportKey(generateKeyPairSync("x25519").publicKey);
    for (const invalid of ["", "AAAA", exportKey(generateKeyPairSync("ed25519").publicKey)])
      expect((await server.ask("PUT", RECOVERY, { PublicKey: invalid, Replace: true })).status).toBe(400);
    expect((await server.ask("PUT", RECOVERY, { PublicKey })).status).toBe(409);
    const replaced = await server.ask("PUT", RECOVERY, { PublicKey, Replace: true });
    await server.ask("PUT", SNAPSHOT, raw);
    expect((await server.get(RECOVERY)).json).toEqual(replaced.json);
  });
});

describe("a restore", () => {
  test("raises every index above those of the old cluster and of earlier restores", async () => {
    const server = await clusterWithJob();
    const { raw } = await server.get(SNAPSHOT);
    for (let i = 0; i < 100; i++) server.apply("noop", {});
    const clock = new ManualClock();
    let seen = server.state.index;
    for (const next of [server, emptyCluster("b", clock), emptyCluster("c", clock)]) {
      clock.advance(1000);
      expect((await next.ask("PUT", SNAPSHOT, raw)).status).toBe(200);
      const rows = tableNames.flatMap((table) => [...next.state.scan(table)] as { ModifyIndex?: number }[]);
      expect(rows.filter(({ ModifyIndex = Infinity }) => ModifyIndex <= seen)).toEqual([]);
      expect(tableNames.filter((table) => next.state.tableIndex(table) <= seen)).toEqual([]);
      const allocation = next.state.get("allocations", uuid("c"));
      expect(allocation?.AllocModifyIndex).toBeGreaterThan(seen);
      expect(allocation?.Job).toBe(next.state.get("jobs", "default\0web"));
      seen = next.state.index;
      await next.ask("PUT", "/v1/jobs", { Job: jobInput("new") });
      expect(next.state.get("jobs", "default\0new")).toMatchObject({ CreateIndex: seen + 1, JobModifyIndex: seen + 1 });
      seen = next.state.index;
    }
  });

  test.each([
    [7, false],
    [8, true],
  ])("parses the archive once, and with log version %i packs allocations: %s", async (version, isPacked) => {
    const { raw } = await (await clusterWithJob()).get(SNAPSHOT);
    const server = emptyCluster("b");
    server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: version } });
    const { parse } = JSON;
    const texts: string[] = [];
    JSON.parse = (text: string): unknown => (texts.push(text), parse(text));
    const { status } = await server.ask("PUT", SNAPSHOT, raw).finally(() => (JSON.parse = parse));
    expect([status, server.state.count("allocations")]).toEqual([200, 1]);
    const parsed = texts.filter((text) => text.includes(`"ID":"${uuid("c")}"`));
    // The line of the archive, and the entry of the log.
    expect(parsed.map((text) => text.includes('"templates"'))).toEqual([false, isPacked]);
  });

  test("is refused if any server lacks the heap", async () => {
    const server = await clusterWithJob();
    const { raw } = await server.get(SNAPSHOT);
    const small = { ...server.context.members.self(), id: "small", name: "small.global", heapBudgetBytes: 1000 };
    server.peers = [...server.peers, { id: "small", name: "small", address: "", voter: true }];
    Object.assign(server.context.members, { members: () => [small] });
    const { index } = server.state;
    const { status, text } = await server.ask("PUT", SNAPSHOT, raw);
    expect([status, text, server.state.index]).toEqual([507, expect.stringContaining("server small.global"), index]);
  });

  test("with an older server works for the cluster's own snapshots only", async () => {
    const server = await clusterWithJob();
    const own = (await server.get(SNAPSHOT)).raw;
    const foreign = (await emptyCluster("b").get(SNAPSHOT)).raw;
    await server.ask("DELETE", "/v1/job/web?purge=true");
    const { state } = server;
    const raft = {
      configuration: () => server.peers,
      propose: (data: Uint8Array) => {
        const index = state.appliedIndex + 1;
        return Promise.resolve({ index, result: state.apply([{ index, term: 1, data }])[0] });
      },
    };
    const membership = { olderThan: (version: number) => (version > 3 ? "old" : undefined) };
    Object.assign(server.context, { propose: makePropose(raft, membership, state) });
    expect((await server.ask("PUT", SNAPSHOT, foreign)).text).toContain("upgrade all servers");
    expect((await server.ask("PUT", SNAPSHOT, own)).status).toBe(200);
    expect([state.count("jobs"), state.index]).toEqual([1, state.appliedIndex]);
  });

  test.each(["the client has gone", "the disk fills up"])("changes and leaves nothing if %s", async (event) => {
    const source = emptyCluster("a");
    const Meta = { text: "x".repeat(270_000) };
    for (let n = 0; n < 10; n++) await source.ask("PUT", "/v1/jobs", { Job: jobInput(`job-${n}`, { Meta }) });
    const chunks = (await Readable.from(source.state.snapshotChunks()).toArray()) as Uint8Array[];
    const server = await clusterWithJob();
    const client = new AbortController();
    const isStaging = (): boolean => server.state.count("restoreParts") > 1;
    server.state.subscribe(() => {
      if (event === "the client has gone" && isStaging()) client.abort();
    });
    const archive = {
      metadata: { Index: source.state.index, Size: 0 },
      state: () => Readable.from(chunks),
      checkDisk: () => (isStaging() ? Promise.reject(new Error("the disk fills up")) : Promise.resolve()),
    };
    const options = { keys: [], force: false, progress: { text: "", signal: client.signal } };
    await expect(restoreOpenArchive(server.context, "r", archive, options)).rejects.toThrow(event);
    await until(() => server.state.count("restoreParts") === 0);
    expect([...server.state.scan("jobs")].map(({ ID }) => ID)).toEqual(["web"]);
  });

  test("needs no heap for the parts of another restore that a snapshot contains", async () => {
    const server = await clusterWithJob();
    const rows = [{ Key: "k", Value: "x".repeat(2_000_000) }];
    server.apply("restoreStageRows", { restoreID: "r", number: 0, table: "meta", rows });
    const { raw } = await server.get(SNAPSHOT);
    const small = { ...server.context.members.self(), id: "small", name: "small.global", heapBudgetBytes: 1_000_000 };
    server.peers = [...server.peers, { id: "small", name: "small", address: "", voter: true }];
    Object.assign(server.context.members, { members: () => [small] });
    expect((await server.ask("PUT", SNAPSHOT, raw)).status).toBe(200);
    expect([server.state.count("jobs"), server.state.count("restoreParts")]).toEqual([1, 0]);
  });

  test("that its leader did not finish is deleted by the next leader", async () => {
    const server = emptyCluster("a");
    server.apply("restoreStageRows", { restoreID: "r", number: 0, table: "meta", rows: [] });
    const runner = new LoopRunner(server.context, [new AbandonedRestores(server.context)]);
    runner.start();
    await until(() => server.state.count("restoreParts") === 0);
    runner.stop();
    expect(() => server.apply("restoreCommit", { restoreID: "r", parts: 1, index: 100 })).toThrow();
  });
});

test("scheduled snapshots keep the newest, also across restarts and a wrong clock", async () => {
  const HOUR_MS = 3_600_000;
  const clock = new ManualClock();
  const server = emptyCluster("a", clock);
  const directory = mkdtempSync(join(tmpdir(), "steppe-scheduled-"));
  const others = ["notes.txt", "steppe-00000000-golden-20200101T000000Z-1.snap"];
  for (const name of others) writeFileSync(join(directory, name), "");
  const savedIndexes = (): number[] =>
    readdirSync(directory)
      .flatMap((name) => (others.includes(name) ? [] : [Number(/(\d+)\.snap$/.exec(name)?.[1])]))
      .sort((a, b) => a - b);
  /** Runs the schedule for one check, as a server that has just started. Returns the age that it reports. */
  const check = async (): Promise<number> => {
    const schedule = new SnapshotSchedule(server.context, { intervalMs: HOUR_MS, retain: 2, directory });
    server.apply("noop", {});
    schedule.start();
    clock.advance(1000);
    await schedule.stop();
    return schedule.ageMs;
  };
  try {
    expect([await check(), savedIndexes()]).toEqual([0, [2]]);
    expect([await check(), savedIndexes()]).toEqual([1000, [2]]);
    clock.wallOffsetMs = 400 * 24 * HOUR_MS;
    expect([await check(), savedIndexes()]).toEqual([0, [2, 4]]);
    clock.wallOffsetMs = 0;
    expect([await check(), savedIndexes()]).toEqual([0, [4, 5]]);
    clock.advance(HOUR_MS);
    expect([await check(), savedIndexes()]).toEqual([0, [5, 6]]);
    Object.assign(server.context.raft, { readIndex: () => Promise.reject(new Error("no quorum")) });
    clock.advance(HOUR_MS);
    expect([await check(), savedIndexes()]).toEqual([HOUR_MS + 1000, [5, 6]]);
    expect(readdirSync(directory)).toEqual(expect.arrayContaining(others));
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("a renamed server prunes its earlier snapshots, and none of another server in the same directory", async () => {
  const clock = new ManualClock();
  const server = emptyCluster("a", clock);
  const root = mkdtempSync(join(tmpdir(), "steppe-scheduled-"));
  const directory = join(root, "shared");
  for (const [machine, name] of [
    ["b", "other"],
    ["a", "old"],
    ["a", "old"],
    ["a", "new"],
  ]) {
    const context = { ...server.context, config: { ...server.context.config, name } };
    const schedule = new SnapshotSchedule(context, {
      intervalMs: 1,
      retain: 2,
      directory,
      nameFile: join(root, machine),
    });
    server.apply("noop", {});
    schedule.start();
    clock.advance(1000);
    await schedule.stop();
  }
  const kept = readdirSync(directory).map((file) => /(\w+)-\w+Z-(\d+)/.exec(file).slice(1).join(" "));
  expect(kept.sort()).toEqual(["new 4", "new 5", "other 2"]);
});

test("a new recovery key, or a new root for machines, makes a scheduled snapshot due at once", async () => {
  const { server } = await clusterWithVariable();
  const clock = server.context.clock as ManualClock;
  const directory = mkdtempSync(join(tmpdir(), "steppe-scheduled-"));
  const schedule = new SnapshotSchedule(server.context, { intervalMs: 1e12, retain: 5, directory });
  const saved = (count: number) =>
    until(() => {
      clock.advance(1000);
      return readdirSync(directory).filter((name) => name.endsWith(".snap")).length === count;
    });
  const setRoot = (ID: string) => {
    const [{ ModifyIndex = 0 } = {}] = server.state.scan("machineAuthority");
    return server.context.propose("machineAuthoritySet", { authority: { Roots: [{ ID }], ModifyIndex } });
  };
  try {
    await setRoot("first");
    schedule.start();
    await saved(1);
    const PublicKey = exportKey(generateKeyPairSync("x25519").publicKey);
    await server.ask("PUT", RECOVERY, { PublicKey, Replace: true });
    expect(await saved(2)).toBe(true);
    await setRoot("second");
    expect(await saved(3)).toBe(true);
  } finally {
    await schedule.stop();
    rmSync(directory, { recursive: true });
  }
});

test("a stopping server cancels a scheduled snapshot that takes too long, and leaves no file", async () => {
  const clock = new ManualClock();
  const directory = mkdtempSync(join(tmpdir(), "steppe-scheduled-"));
  const schedule = new SnapshotSchedule(emptyCluster("a", clock).context, { intervalMs: 1000, retain: 1, directory });
  try {
    schedule.start();
    clock.advance(1000);
    const stopped = schedule.stop();
    clock.advance(5000);
    await stopped;
    expect(readdirSync(directory)).toEqual([]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

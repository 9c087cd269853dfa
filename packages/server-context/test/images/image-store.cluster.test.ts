// Tags: never-repeat
// Three stores on real directories, each with its own copy of the state, which can be behind the log.
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { buffer } from "node:stream/consumers";

import { expect, test } from "@jest/globals";
import { seededRandom, systemClock } from "@steppe/shared";
import { blobKey } from "@steppe/structs";

import { digestOf, imageOf, layerOf, type TestImage } from "../../../../test/support/images/archives.js";
import { SEED } from "../../../../test/support/search.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { groups, job, TestStore } from "../../../state/test/fixtures.js";
import { ImageStore } from "../../src/images/image-store.js";
import { advancePush } from "../../src/images/push.js";
import { requireOtherCopies } from "../../src/images/server-removal.js";

const DAY_MS = 86_400_000;
const IMAGES = [0, 1, 2, 3].map((n) => imageOf(layerOf(`base ${n % 2}`), layerOf(`code ${n}`)));
const [IMAGE] = IMAGES;

class Server {
  readonly directory = mkdtempSync(join(tmpdir(), "images-"));
  state = new TestStore();
  store: ImageStore;
  isCutOff = false;
  isFull = false;
  #applied = 0;

  constructor(
    readonly region: Region,
    readonly name: string,
  ) {
    this.restart();
  }

  /** It has lost its state too, until it catches up. */
  restart(wireClock = systemClock): void {
    [this.state, this.#applied] = [new TestStore(), 0];
    this.store = new ImageStore({
      directory: this.directory,
      serverName: this.name,
      space: async () => ({ freeBytes: this.isFull ? 1e6 : 1e9, reserveBytes: 1e6 }),
      state: this.state,
      serverId: () => this.name,
      catchUp: async () => this.catchUp(),
      servers: () => this.region.servers.map((other) => this.#reach(other)),
      backupsOf: async () => [],
      limitBytes: 1e6,
      keepMs: DAY_MS,
      clock: this.region.clock,
      wireClock,
      logger: { warn: () => undefined },
    });
  }

  catchUp(): void {
    if (this.isCutOff) throw new Error("no leader");
    for (; this.#applied < this.region.log.length; this.#applied++) this.state.run(...this.region.log[this.#applied]);
  }

  #reach(other: Server) {
    const call = (method: string) => async (argument: unknown) => {
      if (other !== this && (this.isCutOff || other.isCutOff)) throw new Error("it does not respond");
      return await this.region.track(other.store[method](argument));
    };
    const holder = Object.fromEntries(
      ["holdings", "copy", "readOwn", "takeOver", "readOffer"].map((name) => [name, call(name)]),
    );
    return { id: other.name, name: other.name, isVoter: true, holder };
  }

  /** By the contents on the disk, whatever the files are called. */
  has(image: TestImage): boolean {
    const found = readdirSync(this.directory).map((name) => digestOf(readFileSync(join(this.directory, name))));
    return [...image.files.keys()].every((digest) => found.includes(digest));
  }

  damage(): void {
    for (const name of readdirSync(this.directory))
      writeFileSync(join(this.directory, name), readFileSync(join(this.directory, name)).fill(7, 0, 20));
  }

  replace(): void {
    rmSync(this.directory, { recursive: true });
    mkdirSync(this.directory);
    this.restart();
  }
}

class Region {
  readonly clock = new ManualClock();
  readonly state = new TestStore();
  readonly log: [string, object][] = [];
  readonly servers = ["a", "b", "c"].map((name) => new Server(this, name));
  readonly #calls: Promise<unknown>[] = [];

  commit(name: string, payload: object) {
    const result = this.state.run(name, payload);
    this.log.push([name, payload]);
    return result;
  }

  track<T>(call: Promise<T>): Promise<T> {
    this.#calls.push(call);
    return call;
  }

  async idle(): Promise<void> {
    while (this.#calls.length > 0) await Promise.allSettled(this.#calls.splice(0));
  }

  keyOf(bytes: Buffer): string {
    const NamespaceIndex = this.state.get("namespaces", "default").CreateIndex;
    return blobKey({ Namespace: "default", NamespaceIndex }, { Digest: digestOf(bytes), Bytes: bytes.length });
  }

  /** Resolves with the number of uploads. `between` runs after each step. */
  async push(image: TestImage, via: Server, between = async () => undefined): Promise<number> {
    const propose = async (name, payload) => ({ result: this.commit(name, payload) });
    for (let uploads = 0; ; await between()) {
      const row = {
        Namespace: "default",
        Name: "app",
        Digest: image.digest,
        Blobs: image.blobs,
        PushMs: this.clock.nowMs(),
      };
      const step = advancePush(propose, via.store.servers(), { image: row, limitBytes: 1e6 });
      const { Missing, IsComplete } = await step.finally(() => this.idle());
      if (IsComplete) return uploads;
      for (const bytes of Missing.map((digest) => image.files.get(digest))) {
        via.catchUp();
        await via.store.receive(this.keyOf(bytes), () => Readable.from([bytes]));
        uploads++;
        await between();
      }
    }
  }

  collect(): void {
    const keys = IMAGES.map(({ digest }) => `default\0${digest}`);
    this.commit("imagesCollect", { keys, pushedBeforeMs: this.clock.nowMs() - DAY_MS });
  }

  /** Ends all faults, and runs passes until each server has read each of its files. */
  async heal(): Promise<void> {
    for (const server of this.servers) Object.assign(server, { isCutOff: false, isFull: false }).catchUp();
    this.clock.advance(8 * DAY_MS);
    for (let pass = 0; pass < 12; pass++, this.clock.advance(60_000))
      for (const server of this.servers) await server.store.pass();
  }
}

test("a push needs a majority, says which disk is full, and is continued without an upload", async () => {
  const region = new Region();
  const [a, b, c] = region.servers;
  b.isCutOff = c.isCutOff = true;
  await expect(region.push(IMAGE, a)).rejects.toThrow("2 of 3 servers must have it: b: it does not respond");
  Object.assign(b, { isCutOff: false, isFull: true });
  await expect(region.push(IMAGE, a)).rejects.toThrow("server b has no room");
  expect([...region.state.scan("images")]).toMatchObject([{ IsComplete: false }]);
  c.isCutOff = false;
  expect(await region.push(IMAGE, a)).toBe(0);
  b.catchUp();
  await b.store.pass();
  expect(b.store.lacked()).toMatchObject([{ Error: expect.stringContaining("no room"), IsUnavailable: false }]);
  expect(await buffer(await b.store.read(region.keyOf(IMAGE.config)))).toEqual(IMAGE.config);
  expect(readdirSync(b.directory)).toEqual([]);
});

test("a server without room passes a push on, which succeeds as long as a majority has room", async () => {
  const region = new Region();
  const [a, b, c] = region.servers;
  a.isFull = b.isFull = c.isFull = true;
  await expect(region.push(IMAGE, a)).rejects.toThrow("server a has no room");
  c.isFull = false;
  await expect(region.push(IMAGE, a)).rejects.toThrow("server b has no room");
  b.isFull = false;
  expect(await region.push(IMAGES[1], a)).toBe(3);
  expect(region.servers.map((server) => server.has(IMAGES[1]))).toEqual([false, true, true]);
  const wrong = () => Readable.from([layerOf("y")]);
  await expect(a.store.receive(region.keyOf(layerOf("x")), wrong)).rejects.toThrow("does not match");
});

test("a damaged file is never served whole, and the next read has another server's", async () => {
  const region = new Region();
  const [a] = region.servers;
  await region.push(IMAGE, a);
  a.damage();
  const read = async () => buffer(await a.store.read(region.keyOf(IMAGE.config)));
  await expect(read()).rejects.toThrow("does not match its digest");
  expect(await read()).toEqual(IMAGE.config);
});

test("an upload that is wrong, too long or silent leaves nothing", async () => {
  const region = new Region();
  const [a] = region.servers;
  const key = region.keyOf(layerOf("x"));
  for (const chunks of [[layerOf("y")], [layerOf("x"), layerOf("x")], []])
    await expect(a.store.write(key, () => Readable.from(chunks))).rejects.toThrow("does not match");
  a.restart(region.clock);
  const silent = new PassThrough({ read: () => region.clock.advance(60_000) });
  await expect(a.store.write(key, () => silent)).rejects.toThrow("no progress");
  expect(readdirSync(a.directory)).toEqual([]);
});

test("the server with the only copy cannot be removed until another has one", async () => {
  const region = new Region();
  const [a, b, c] = region.servers;
  await region.push(IMAGE, a);
  for (const server of [b, c]) server.replace();
  await expect(requireOtherCopies(region.state, b.store.servers(), "a")).rejects.toThrow("only server a has");
  await region.heal();
  await requireOtherCopies(region.state, b.store.servers(), "a");
});

test.each([0, 1, 2, 3, 4, 5])("faults and collections lose no image that a job names: run %i", async (run) => {
  const random = seededRandom(SEED + run);
  const pick = <T>(items: readonly T[]): T => items[Number.parseInt(random.uuid().slice(0, 8), 16) % items.length];
  const region = new Region();
  const { servers, clock } = region;
  const named = new Set<TestImage>();
  const copies = (image: TestImage): number => servers.filter((server) => server.has(image)).length;
  const passes = () => Promise.all(servers.map(({ store }) => store.pass()));
  const disturbances = [
    () => Object.assign(pick(servers), { isCutOff: pick([true, false, false]), isFull: pick([true, false, false]) }),
    () => pick(servers).restart(),
    () => clock.advance(2 * DAY_MS),
    () => region.collect(),
    passes,
    passes,
  ];
  const disturb = async () => void (await pick(disturbances)());
  const release = async (): Promise<void> => {
    const image = pick(IMAGES);
    try {
      // The first step runs at the same time as passes that may be deleting the same files.
      const running = passes();
      await region.push(image, pick(servers), () => running.then(disturb)).finally(() => running);
      const Tasks = [{ Name: "t", Resources: {}, Config: { image: image.reference } }];
      region.commit("jobRegister", {
        job: job({ ID: image.digest, TaskGroups: [{ ...groups("g")[0], Tasks }] }),
        evaluation: null,
      });
      named.add(image);
    } catch (error) {
      if (!/no room|no leader|must have it/.test(String(error))) throw error;
    }
  };
  const purge = (image = pick(IMAGES)): void => {
    region.commit("jobDeregister", { namespace: "default", jobID: image.digest, purge: true, evaluation: null });
    named.delete(image);
  };
  let checked = 0;
  for (let step = 1; step <= 60; step++) {
    await pick([release, release, purge, disturb, disturb])();
    await region.idle();
    for (const image of named) expect(copies(image)).toBeGreaterThanOrEqual(2);
    checked += named.size;
    if (step % 20 > 0) continue;
    pick(servers)[pick(["damage", "replace"] as const)]();
    await region.heal();
    for (const image of named) expect(copies(image)).toBe(3);
  }
  expect(checked).toBeGreaterThan(0);
  for (const image of IMAGES) purge(image);
  region.collect();
  await region.heal();
  await region.heal();
  expect(servers.flatMap(({ directory }) => readdirSync(directory))).toEqual([]);
});

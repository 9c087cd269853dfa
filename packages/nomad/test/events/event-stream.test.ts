import type { Readable } from "node:stream";

import { afterEach, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { until } from "../../../../test/support/until.js";
import { EventBroker } from "../../src/events/event-broker.js";
import { EventStream, jsonLines } from "../../src/events/event-stream.js";
import { parseTopics, Subscription } from "../../src/events/subscription.js";
import { golden, goldenTest, jobInput, shapeOf, TestServer, uuid } from "../handlers/fixture.js";

interface Line {
  Index?: number;
  Events?: { Topic: string; Type: string; Key: string; Namespace: string; Index: number; Payload: object }[];
}

/** Reads lines as they come. */
class Lines {
  #rest = "";
  readonly #lines: string[] = [];
  #wake: (() => void) | undefined;
  ended = false;

  constructor(readonly body: Readable) {
    body.on("data", (chunk: Buffer) => {
      const parts = (this.#rest + chunk.toString()).split("\n");
      this.#rest = parts.pop() ?? "";
      this.#lines.push(...parts);
      this.#wake?.();
    });
    body.on("end", () => {
      this.ended = true;
      this.#wake?.();
    });
  }

  async text(): Promise<string> {
    while (this.#lines.length === 0) {
      if (this.ended) throw new Error("the stream has ended");
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
    return this.#lines.shift() as string;
  }

  /** The next line with events. */
  async next(): Promise<Line> {
    for (;;) {
      const line = JSON.parse(await this.text()) as Line;
      if (line.Events !== undefined) return line;
    }
  }
}

const open: Readable[] = [];
afterEach(() => {
  for (const body of open.splice(0)) body.destroy();
});

async function lines(server: TestServer, url: string): Promise<Lines> {
  const { body } = await server.open(url);
  open.push(body);
  return new Lines(body);
}

const register = (server: TestServer, id: string, namespace = "default") =>
  server.ask("PUT", `/v1/jobs?namespace=${namespace}`, { Job: jobInput(id) });

describe("the event stream", () => {
  test("begins with what is kept, goes on with what is written, and groups the events of an entry", async () => {
    const server = new TestServer();
    await register(server, "web");
    const stream = await lines(server, "/v1/event/stream");
    expect(await stream.text()).toBe("{}");
    const first = await stream.next();
    expect(first.Events?.map(({ Topic, Type, Key }) => [Topic, Type, Key])).toEqual([
      ["Job", "JobRegistered", "web"],
      ["Evaluation", "JobRegistered", expect.any(String)],
    ]);
    expect(first.Events?.every(({ Index }) => Index === first.Index)).toBe(true);
    await register(server, "api");
    expect((await stream.next()).Events?.[0]?.Key).toBe("api");
  });

  test("starts at the index that it is asked for", async () => {
    const server = new TestServer();
    const ids = ["a", "b", "c"];
    for (const id of ids) await register(server, id);
    const all = await lines(server, "/v1/event/stream?topic=Job");
    const indexes = [await all.next(), await all.next(), await all.next()].map(({ Index }) => Index as number);
    const resumed = await lines(server, `/v1/event/stream?topic=Job&index=${indexes[1]}`);
    expect((await resumed.next()).Events?.[0]?.Key).toBe("b");
    expect((await resumed.next()).Events?.[0]?.Key).toBe("c");
  });

  test("has only the topics, keys and namespaces that were asked for", async () => {
    const server = new TestServer();
    server.apply("namespaceUpsert", {
      namespaces: [{ ...server.state.get("namespaces", "default"), Name: "other" }],
    } as never);
    const filtered = await lines(server, "/v1/event/stream?topic=Job:web&topic=Evaluation:api");
    const other = await lines(server, "/v1/event/stream?topic=Job&namespace=other");
    const everywhere = await lines(server, "/v1/event/stream?topic=Job&namespace=*");
    await register(server, "web", "other");
    await register(server, "web");
    await register(server, "api");
    const line = await filtered.next();
    expect(line.Events?.map(({ Topic, Key, Namespace }) => [Topic, Key, Namespace])).toEqual([
      ["Job", "web", "default"],
    ]);
    // An evaluation is found by its job.
    expect((await filtered.next()).Events?.map(({ Topic }) => Topic)).toEqual(["Evaluation"]);
    expect((await other.next()).Events?.[0]?.Namespace).toBe("other");
    expect((await everywhere.next()).Events?.[0]?.Namespace).toBe("other");
    expect((await everywhere.next()).Events?.[0]?.Namespace).toBe("default");
  });

  test("says that a job was purged, and never a node's secret", async () => {
    const server = new TestServer();
    await server.addNode(uuid("1"));
    await register(server, "web");
    await server.ask("DELETE", "/v1/job/web?purge=true");
    const stream = await lines(server, "/v1/event/stream?topic=Node&topic=Job");
    const node = await stream.next();
    expect(node.Events?.[0]).toMatchObject({
      Topic: "Node",
      Type: "NodeRegistration",
      Payload: { Node: { SecretID: "" } },
    });
    await stream.next();
    expect((await stream.next()).Events?.[0]).toMatchObject({ Type: "JobDeregistered", Payload: { Deleted: true } });
  });

  test("tells of services, volumes and how people log in, each by its own type and without secrets", async () => {
    const server = new TestServer();
    const { state } = server;
    const service = (provider: string, id: string) => ({
      ...{ ID: id, ServiceName: "web", Namespace: "default", NodeID: uuid("1"), Datacenter: "dc1", JobID: "shop" },
      ...{ AllocID: uuid("2"), Tags: null, Address: "10.0.0.1", Port: 80, CreateIndex: 0, ModifyIndex: 0 },
      ...{ Provider: provider, Checks: [] },
    });
    const key = { Namespace: "default", ServiceName: "web", ID: "one" };
    const nodeID = uuid("1");
    const upserts = [service("consul", "hidden"), service("nomad", "one")];
    server.apply("servicesUpdate", { nodeID, upserts, deletes: [] });
    server.apply("servicesUpdate", { nodeID, upserts: [], deletes: [key] });
    const volume = { ID: uuid("3"), Name: "data", PluginID: "mkdir", Namespace: "default", NodeID: nodeID };
    server.apply("hostVolumeUpsert", { volume } as never);
    server.apply("hostVolumeDelete", { id: volume.ID });
    const Config = { OIDCClientSecret: "secret" };
    server.apply("authMethodUpsert", { methods: [{ Name: "work", Type: "OIDC", Config }] } as never);
    server.apply("bindingRuleUpsert", { rules: [{ ID: uuid("4"), AuthMethod: "work" }] } as never);
    const signals = await lines(server, "/v1/event/stream?topic=Service&payload=false");
    expect((await signals.next()).Events?.map(({ Key }) => Key)).toEqual(["hidden", "one"]);
    const topics = ["Service:shop", "HostVolume:data", "ACLAuthMethod", "ACLBindingRule:work"];
    const stream = await lines(server, `/v1/event/stream?${topics.map((topic) => `topic=${topic}`).join("&")}`);
    const seen: unknown[] = [];
    for (let left = 6; left > 0; left--)
      for (const { Type, Key, Payload } of (await stream.next()).Events ?? [])
        seen.push([Type, Key, Object.keys(Payload)[0]]);
    expect(seen).toEqual([
      ["ServiceRegistration", "one", "Service"],
      ["ServiceDeregistration", "one", "Service"],
      ["HostVolumeRegistered", uuid("3"), "Volume"],
      ["HostVolumeDeleted", uuid("3"), "Volume"],
      ["ACLAuthMethodUpserted", "work", "AuthMethod"],
      ["ACLBindingRuleUpserted", uuid("4"), "ACLBindingRule"],
    ]);
    const again = await lines(server, "/v1/event/stream?topic=ACLAuthMethod&topic=Service");
    const text = JSON.stringify([await again.next(), await again.next(), await again.next()]);
    expect(text).not.toContain('"OIDCClientSecret":"secret"');
    expect(text).not.toContain("Checks");
    expect(state.count("hostVolumes")).toBe(0);
  });

  test("comes as Server-Sent Events where these are asked for, and goes on after the last one", async () => {
    const server = new TestServer();
    await register(server, "web");
    const { contentType, body } = await server.open("/v1/event/stream?topic=Job", { accept: "text/event-stream" });
    open.push(body);
    expect(contentType).toBe("text/event-stream");
    const stream = new Lines(body);
    const texts: string[] = [];
    while (!texts.at(-1)?.startsWith("data: ")) texts.push(await stream.text());
    const id = Number(texts.find((text) => text.startsWith("id: "))?.slice(4));
    expect(JSON.parse(texts.at(-1)?.slice(6) ?? "")).toMatchObject({ Index: id, Events: [{ Key: "web" }] });
    await register(server, "api");
    const again = await server.open("/v1/event/stream?topic=Job", { "last-event-id": String(id) });
    open.push(again.body);
    expect((await new Lines(again.body).next()).Events?.[0]?.Key).toBe("api");
  });

  test("refuses topics and indexes that cannot be read", async () => {
    const server = new TestServer();
    expect(await server.get("/v1/event/stream?topic=Job:a:b")).toMatchObject({ status: 400 });
    const answer = await server.get("/v1/event/stream?index=x");
    expect(answer.status).toBe(400);
    expect(answer.text).toBe('Unable to parse index: strconv.Atoi: parsing "x": invalid syntax');
  });

  goldenTest("has the recorded shape", async () => {
    const server = new TestServer();
    await register(server, "web");
    const event = (await (await lines(server, "/v1/event/stream?topic=Job")).next()).Events?.[0] as object;
    const recorded = JSON.parse(golden("events").body.split("\n")[1] as string) as Line;
    expect(Object.keys(event)).toEqual(Object.keys(recorded.Events?.[0] as object));
    expect(Object.keys(shapeOf(event) as object)).toEqual(Object.keys(shapeOf(recorded.Events?.[0]) as object));
  });
});

describe("a slow reader", () => {
  const subscription = new Subscription(parseTopics([]) as ReadonlyMap<string, ReadonlySet<string>>, "default");
  const stream = (broker: EventBroker): EventStream =>
    new EventStream({ broker, subscription, fromIndex: 0, clock: systemClock, format: jsonLines, allowed: () => true });

  test("holds no more than its buffer, and is closed when what it should read next is gone", async () => {
    const server = new TestServer();
    const broker = new EventBroker({ state: server.state, entriesMax: 4 });
    const slow = stream(broker);
    open.push(slow);
    slow.read(0);
    for (let i = 0; i < 64; i++) await register(server, `job-${i}-${"x".repeat(100)}`);
    expect(slow.readableLength).toBeLessThan(256 * 1024);
    const read = new Lines(slow);
    const seen: string[] = [];
    for (;;) {
      const line = await read.next().catch(() => undefined);
      if (line === undefined) break;
      seen.push(line.Events?.[0]?.Key ?? "");
    }
    expect(read.ended).toBe(true);
    expect(seen.length).toBeLessThan(64);
  });

  test("ends with the state that it was told of", async () => {
    const server = new TestServer();
    const broker = new EventBroker({ state: server.state });
    const other = new TestServer();
    const reader = new Lines(stream(broker));
    open.push(reader.body);
    await server.state.restore(other.state.snapshotChunks());
    await expect(reader.next()).rejects.toThrow("ended");
  });
});

test("all readers together get one share of a turn of the event loop", async () => {
  const server = new TestServer();
  const broker = new EventBroker({ state: server.state });
  const subscription = new Subscription(parseTopics([]) as ReadonlyMap<string, ReadonlySet<string>>, "default");
  let [served, inTurn, mostInTurn] = [0, 0, 0];
  const allowed = (): boolean => {
    // Each reader takes two milliseconds.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    if (inTurn++ === 0) setImmediate(() => (inTurn = 0));
    mostInTurn = Math.max(mostInTurn, inTurn);
    return ++served > 0;
  };
  const options = { broker, subscription, fromIndex: 0, clock: systemClock, format: jsonLines, allowed };
  for (let count = 0; count < 200; count++) open.push(new EventStream(options).resume());
  await register(server, "web");
  await until(() => served >= 200, "an event for each reader");
  expect(mostInTurn).toBeLessThan(50);
});

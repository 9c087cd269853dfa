import { afterAll, beforeAll, expect, test } from "@jest/globals";
import Consul from "consul";

import { Processes } from "../../support/processes/processes.js";
import { notYet, until } from "../../support/until.js";

/** The client that people have, as it comes from the registry, against a real agent. */
let cluster: Processes;
let consul: Consul;

beforeAll(async () => {
  cluster = await Processes.layOut([{ name: "one", region: "global", role: "server" }]);
  cluster.startAll();
  await cluster.waitForLeader("global");
  const [host = "", port] = cluster.agent("one").consul.split(":");
  consul = new Consul({ host, port: Number(port) });
  await until(
    async () => ((await consul.catalog.node.list().catch(notYet)) as unknown[]).length === 1,
    "the node in the catalog",
  );
});

afterAll(() => cluster.dispose());

test("keys: set, get, compare and set, list, delete", async () => {
  expect(await consul.kv.set("hello", "world")).toBe(true);
  const row = (await consul.kv.get("hello")) as unknown as { Value: string; ModifyIndex: number };
  expect(row.Value).toBe("world");
  expect(await consul.kv.set({ key: "hello", value: "2", cas: 0 })).toBeFalsy();
  expect(await consul.kv.set({ key: "hello", value: "2", cas: row.ModifyIndex })).toBe(true);
  expect(await consul.kv.keys("h")).toEqual(["hello"]);
  expect(await consul.kv.get({ key: "none" })).toBeUndefined();
  await consul.kv.del("hello");
  expect(await consul.kv.get("hello")).toBeUndefined();
});

test("services: registered, checked, watched, found, taken away", async () => {
  await consul.agent.service.register({
    name: "web",
    id: "web-1",
    port: 80,
    tags: ["v1"],
    check: { ttl: "60s", name: "ttl" },
  } as never);
  const changes: unknown[][] = [];
  const watch = consul.watch({
    method: consul.health.service as never,
    options: { service: "web", passing: true } as never,
  });
  watch.on("change", (data: unknown) => changes.push(data as unknown[]));
  watch.on("error", (error: Error) => {
    throw error;
  });
  await until(() => Promise.resolve(changes.at(-1)?.length === 0), "the watch to begin");
  await consul.agent.check.pass("service:web-1");
  await until(() => Promise.resolve(changes.at(-1)?.length === 1), "the watch to see the service pass");
  await consul.agent.service.deregister("web-1");
  await until(() => Promise.resolve(changes.at(-1)?.length === 0), "the watch to see it go");
  watch.end();
  expect(Object.keys((await consul.agent.service.list()) as object)).toEqual([]);
});

test("sessions and locks", async () => {
  const { ID } = (await consul.session.create({ ttl: "10s" })) as { ID: string };
  expect(await consul.kv.set({ key: "lock", value: "x", acquire: ID })).toBe(true);
  expect(((await consul.session.list()) as unknown[]).length).toBe(1);
  await consul.session.renew(ID);
  await consul.session.destroy(ID);
  expect((await consul.kv.get("lock")) as { Session?: string }).not.toHaveProperty("Session");
});

test("events, transactions, and what the agent says of itself", async () => {
  const event = (await consul.event.fire("deploy", "v2")) as { ID: string };
  expect(await consul.event.list("deploy")).toMatchObject([{ ID: event.ID, Payload: "v2" }]);
  const [result] = (
    (await consul.transaction.create([
      // Transactions have values in base64.
      { KV: { Verb: "set", Key: "t", Value: Buffer.from("1").toString("base64") } },
    ] as never)) as {
      Results: unknown[];
    }
  ).Results;
  expect(result).toMatchObject({ KV: { Key: "t" } });
  expect(await consul.status.leader()).toMatch(/^127\.0\.0\.1:\d+$/);
  expect(await consul.catalog.datacenters()).toEqual(["global"]);
  expect(((await consul.agent.members()) as unknown[]).length).toBe(1);
  expect(await consul.agent.self()).toMatchObject({ Config: { NodeName: "one" } });
});

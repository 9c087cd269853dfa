import { createServer, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { LiveHub } from "../src/data/live-hub.js";
import type { FromWorker } from "../src/data/live-messages.js";
import { until } from "../../../test/support/until.js";

let server: Server;
let hub: LiveHub;
let messages: FromWorker[];
/** What the server answers, by path; a number is a status without a value. */
let answers: Record<string, unknown>;
/** What is new in the next list that is asked for it. */
let news: object | undefined;
let asked: string[];
/**
 * The hub's calls of `fetch`. Its queries do not pause, so a query sends its next request in the same event-loop
 * iteration as it delivers a value: once a test sees the value, a surplus request would be listed here.
 */
let sent: string[];
let streams: ServerResponse[];
/** Blocking queries that wait. */
let held: Set<ServerResponse>;

beforeEach(async () => {
  [messages, asked, streams, answers, held] = [[], [], [], {}, new Set()];
  news = undefined;
  sent = [];
  server = createServer((request, response) => {
    const url = request.url ?? "";
    asked.push(url);
    const path = url.split("?")[0] ?? "";
    if (path === "/v1/event/stream" && answers[path] === undefined) {
      streams.push(response.writeHead(200, { "Content-Type": "application/json" }));
      response.write("{}\n");
      return;
    }
    const answer = answers[`${request.method} ${path}`] ?? answers[path];
    if (typeof answer === "number") return void response.writeHead(answer).end("No cluster leader");
    if (news !== undefined && url.includes("changes=true")) {
      response.writeHead(200, { "X-Nomad-Index": "9", "Content-Type": "application/vnd.steppe.changes+json" });
      response.end(JSON.stringify(news));
      news = undefined;
      return;
    }
    // A blocking query waits until the test ends it.
    if (url.includes("index=") && !url.includes("wait=1ms")) {
      held.add(response);
      response.on("close", () => held.delete(response));
      return;
    }
    response.writeHead(200, { "X-Nomad-Index": "7" }).end(JSON.stringify(answer));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  hub = new LiveHub((message) => messages.push(message), {
    fetch: (input, init) => {
      sent.push(input as string);
      return fetch(base + (input as string), init);
    },
    sleep: () => Promise.resolve(),
  });
});

afterEach(async () => {
  hub.close();
  server.closeAllConnections();
  await new Promise((resolve) => server.close(resolve));
});

const values = (): unknown[] =>
  messages.filter(({ type }) => type === "value").map((message) => (message as { value: unknown }).value);
const start = (): void => hub.receive({ type: "session", session: { token: "", region: "" } });
const happen = (event: object): void =>
  void streams.at(-1)?.write(`${JSON.stringify({ Index: 9, Events: [{ Index: 9, FilterKeys: null, ...event }] })}\n`);

describe("what keeps a page current", () => {
  test("each thing is asked for once when a page is opened", async () => {
    const paths = ["/v1/a", "/v1/b"];
    for (const path of paths) answers[path] = { path };
    start();
    paths.forEach((path, id) => hub.receive({ type: "open", id, spec: { path, topics: ["Job"] } }));
    await until(() => values().length === 2 && streams.length === 1);
    await until(() => messages.some((message) => message.type === "link" && message.link.mode === "events"));
    expect(sent.filter((url) => !url.startsWith("/v1/event/"))).toEqual(paths);
  });

  test("an event that concerns an answer has it fetched again, another one does not", async () => {
    answers["/v1/job/web"] = { Version: 0 };
    start();
    hub.receive({ type: "open", id: 1, spec: { path: "/v1/job/web", topics: ["Job"], about: "web" } });
    await until(() => values().length === 1 && streams.length === 1);
    await until(() => messages.some((message) => message.type === "link" && message.link.mode === "events"));
    answers["/v1/job/web"] = { Version: 1 };
    const before = sent.length;
    happen({ Topic: "Job", Key: "other", Type: "JobRegistered" });
    happen({ Topic: "Node", Key: "web", Type: "NodeRegistration" });
    happen({ Topic: "Job", Key: "web", Type: "JobRegistered" });
    await until(() => values().length === 2);
    expect(values()[1]).toEqual({ Version: 1 });
    expect(sent.length).toBe(before + 1);
  });

  test("without a leader the page is told, keeps what it knows, and is current again by itself", async () => {
    answers["/v1/job/web"] = { Version: 0 };
    start();
    hub.receive({ type: "open", id: 1, spec: { path: "/v1/job/web", topics: ["Job"] } });
    await until(() => values().length === 1 && streams.length === 1);
    answers["/v1/job/web"] = 500;
    streams[0]?.destroy();
    await until(() => messages.some((message) => message.type === "link" && message.link.mode === "retrying"));
    await until(() => messages.some((message) => message.type === "failure" && message.failure.status === 500));
    answers["/v1/job/web"] = { Version: 5 };
    await until(() => values().length === 2);
    await until(
      () => (messages.findLast(({ type }) => type === "link") as { link?: { mode: string } }).link?.mode === "events",
    );
  });

  test("where the stream is refused, blocking queries wait for what is new", async () => {
    answers["/v1/event/stream"] = 403;
    answers["/v1/job/web"] = { Version: 0 };
    start();
    hub.receive({ type: "open", id: 1, spec: { path: "/v1/job/web", topics: ["Job"] } });
    await until(() => asked.some((url) => url.startsWith("/v1/job/web?index=7&wait=")));
    await until(() => messages.some((message) => message.type === "link" && message.link.mode === "queries"));
  });

  test("two connections are held at most where nothing tells of changes, and all get their turn", async () => {
    answers["/v1/event/stream"] = 403;
    const paths = ["/v1/a", "/v1/b", "/v1/c", "/v1/d"];
    for (const path of paths) answers[path] = { path };
    start();
    paths.forEach((path, id) => hub.receive({ type: "open", id, spec: { path, topics: ["Job"] } }));
    const waiting = (): string[] => asked.filter((url) => url.includes("wait=2s")).map((url) => url.slice(0, 5));
    await until(() => values().length === 4 && waiting().length === 2);
    await until(() => held.size === 2);
    expect(sent.filter((url) => url.includes("wait=2s"))).toHaveLength(2);
    for (const response of held) response.end("{}");
    await until(() => new Set(waiting()).size === 4);
  });

  test("of a list only what is new is fetched when an event concerns it, from the index of the last answer", async () => {
    const job = (ID: string, ModifyIndex = 1) => ({
      ...{ ID, Namespace: "default", ModifyIndex, Type: "service" },
      Health: { State: "healthy", Unhealthy: {} },
    });
    const path = "/v1/jobs/statuses";
    answers[path] = [job("a"), job("b"), job("nightly")];
    start();
    hub.receive({ type: "open", id: 1, spec: { path, list: "jobs", topics: ["Job", "Allocation"] } });
    const deltas = () => messages.filter((message) => message.type === "delta").map(({ delta }) => delta);
    await until(() => deltas().length === 1 && streams.length === 1);
    news = { Written: [job("b", 8), job("c", 8)], Removed: [{ Namespace: "default", ID: "a" }] };
    happen({ Topic: "Allocation", Key: "5a67", Namespace: "default", Type: "", FilterKeys: ["b"] });
    await until(() => deltas().length === 2);
    expect(deltas()[1]).toMatchObject({
      changed: [
        ["default\0b", { ID: "b" }],
        ["default\0c", { ID: "c" }],
      ],
      removed: ["default\0a"],
      order: ["default\0b", "default\0nightly", "default\0c"],
    });
    expect(asked.at(-1)).toBe(`${path}?changes=true&index=7&wait=1ms`);
  });

  test("a list that broke off goes on from where it was", async () => {
    const path = "/v1/nodes";
    answers["/v1/event/stream"] = 403;
    answers[path] = [{ ID: "n1", ModifyIndex: 1 }];
    start();
    hub.receive({ type: "open", id: 1, spec: { path, list: "nodes", topics: ["Node"] } });
    await until(() => held.size === 1);
    answers[path] = 500;
    for (const response of held) response.destroy();
    await until(() => messages.some((message) => message.type === "failure" && message.failure.status === 500));
    news = { Written: [], Removed: [{ ID: "n1" }] };
    answers[path] = [];
    await until(() => messages.some((message) => message.type === "delta" && message.delta.removed[0] === "n1"));
    expect(asked.filter((url) => url === `${path}?changes=true`)).toHaveLength(1);
  });

  test("long lists come in pieces, and a change of one row comes as one row", async () => {
    const nodes = (count: number, changed: number) =>
      Array.from({ length: count }, (_, at) => ({ ID: `n${at}`, ModifyIndex: at === changed ? 2 : 1 }));
    answers["/v1/nodes"] = nodes(1200, -1);
    start();
    hub.receive({ type: "open", id: 1, spec: { path: "/v1/nodes", list: "nodes", topics: ["Node"] } });
    const deltas = () => messages.filter((message) => message.type === "delta");
    await until(() => deltas().some((message) => message.last) && streams.length === 1);
    expect(deltas().map(({ delta }) => delta.changed.length)).toEqual([500, 500, 200]);
    answers["/v1/nodes"] = nodes(1200, 3);
    hub.receive({ type: "refresh", id: 1 });
    await until(() => deltas().length === 4);
    expect(deltas()[3]?.delta).toEqual({ changed: [["n3", { ID: "n3", ModifyIndex: 2 }]], removed: [] });
  });
});

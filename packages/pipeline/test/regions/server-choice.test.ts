import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { afterEach, expect, test } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { bodyText, makeRequest } from "../../src/messages/api-message.js";
import { NO_LEADER_HEADER, NO_STATE_HEADER } from "../../src/messages/response.js";
import { RegionForwarder, type RegionForwarderOptions } from "../../src/regions/region-forwarder.js";

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

/** A server of the region `west`. It responds with its name, and to probes with `probe` unless that is undefined. */
async function remote(name: string, probe: string | undefined, respond?: (response: ServerResponse) => void) {
  const state = { probe, probes: 0, requests: [] as IncomingMessage[], address: "" };
  const server = createServer((request, response) => {
    if (request.url === "/v1/status/leader") {
      state.probes++;
      if (state.probe !== undefined) response.end(JSON.stringify(state.probe));
      return;
    }
    state.requests.push(request);
    if (respond) respond(response);
    else response.end(name);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  ends.push(() => server.close().closeAllConnections());
  state.address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return state;
}

const hold = (): void => undefined;
const refuse = (header: string, region: string) => (response: ServerResponse) =>
  void response.writeHead(500, { [header]: region, "Content-Length": "7" }).end("refused");

function forwarderTo(servers: { address: string }[], options: Partial<RegionForwarderOptions> = {}) {
  const clock = new ManualClock();
  const forwarder = new RegionForwarder({
    region: "east",
    regionServers: () => servers,
    clock,
    probes: true,
    ...options,
  });
  ends.unshift(() => forwarder.close());
  const send = (url: string, method = "GET", by: RegionForwarder["own"] = forwarder): Promise<string> =>
    by.forward(makeRequest({ url, method }), "west").then(
      (response) => bodyText(response, 100),
      (error: Error) => error.message,
    );
  /** Lets time pass until the request has ended. */
  const finish = async (pending: Promise<string>): Promise<{ text: string; ms: number }> => {
    const startMs = clock.monotonicMs();
    const text = await until(() => Promise.race([pending, clock.pass(250)]));
    return { text, ms: clock.monotonicMs() - startMs };
  };
  return { forwarder, clock, send, finish };
}

test.each([
  ["is silent", undefined],
  ["has no leader", ""],
])("a read leaves a server that %s, with the rest of its wait, and later requests avoid it", async (_, probe) => {
  // The second is an older server, which names its leader.
  const [bad, good] = [await remote("bad", probe, hold), await remote("good", "127.0.0.1:4647")];
  const { send, finish } = forwarderTo([bad, good]);
  const { text, ms } = await finish(send("/v1/jobs?index=5&wait=60s"));
  expect([text, ms < 6000]).toEqual(["good", true]);
  expect(good.requests[0]?.url).toMatch(/^\/v1\/jobs\?index=5&wait=5\d{4}ms$/);
  expect([await send("/v1/jobs?stale"), await send("/v1/jobs", "PUT")]).toEqual(["good", "good"]);
  expect(bad.requests).toHaveLength(1);
});

test("a read moves to a server that has returned while it waited", async () => {
  const first = { ...(await remote("first", "", hold)), failed: false };
  const second = { ...(await remote("second", "")), failed: true };
  const { send, finish } = forwarderTo([first, second], { probes: false });
  const pending = send("/v1/jobs?index=5");
  [first.failed, second.failed] = [true, false];
  expect((await finish(pending)).text).toBe("second");
});

test("a write stays at its silent server", async () => {
  const [bad, good] = [await remote("bad", undefined, hold), await remote("good", "leader")];
  const { send, finish } = forwarderTo([bad, good]);
  void send("/v1/jobs", "PUT");
  expect((await finish(send("/v1/jobs"))).text).toBe("good");
  expect(good.requests.map(({ method }) => method)).toEqual(["GET"]);
  expect(bad.requests.find(({ method }) => method === "PUT")?.socket.destroyed).toBe(false);
});

test("a read fails after 15 seconds of silence from the only server", async () => {
  const { send, finish } = forwarderTo([await remote("bad", undefined, hold)]);
  const { text, ms } = await finish(send("/v1/jobs?index=5"));
  expect([text, ms >= 15_000 && ms < 17_000]).toEqual([expect.stringContaining("does not answer"), true]);
});

test("a read is one request, which waits for no probe, on the connection of the read before it", async () => {
  const slow = await remote("slow", undefined);
  const { send } = forwarderTo([slow]);
  for (let count = 0; count < 5; count++) expect(await send("/v1/jobs")).toBe("slow");
  expect([slow.requests.length, new Set(slow.requests.map(({ socket }) => socket)).size]).toEqual([5, 1]);
});

test("default reads go to the leader, and stale reads and watchers to any server", async () => {
  const { send } = forwarderTo([await remote("follower", "follower"), await remote("leader", "leader")]);
  await until(async () => (await send("/v1/jobs")) === "leader" && (await send("/v1/jobs?stale")) === "follower");
  expect(await send("/v1/jobs?index=1")).toBe("follower");
});

test.each([
  [NO_STATE_HEADER, "west", "GET", "second"],
  [NO_STATE_HEADER, "west", "PUT", "refused"],
  [NO_STATE_HEADER, "a third region", "GET", "refused"],
  [NO_LEADER_HEADER, "west", "GET", "refused"],
])("in a region without a leader, %s of %s for a %s gives: %s", async (header, region, method, expected) => {
  const { send } = forwarderTo([await remote("first", "", refuse(header, region)), await remote("second", "")]);
  expect(await send("/v1/jobs", method)).toBe(expected);
});

test("a read that has found no leader is repeated at a server that has one", async () => {
  const first = await remote("first", "leader", refuse(NO_LEADER_HEADER, "west"));
  const { send } = forwarderTo([first, await remote("second", "follower")]);
  await until(async () => (await send("/v1/jobs")) === "second");
  expect(first.requests).not.toEqual([]);
});

test("requests past a limit fail at once, watchers first, and the server's own calls not at all", async () => {
  const held: ServerResponse[] = [];
  const server = await remote("", "leader", (response) =>
    response.req.url?.includes("hold") ? held.push(response) : response.end("done"),
  );
  const { send, forwarder } = forwarderTo([server], { openMax: { waiting: 2, other: 3 } });
  const open = [send("/hold?index=1"), send("/hold?index=1")];
  expect(await send("/?index=1")).toContain("already forwards 2 requests");
  open.push(send("/hold"));
  expect(await send("/", "PUT")).toContain("already forwards 3 requests");
  expect(await send("/?index=1", "GET", forwarder.own)).toBe("done");
  await until(() => held.length === 3);
  for (const response of held) response.end("late");
  expect(await Promise.all(open)).toEqual(["late", "late", "late"]);
  await until(async () => (await send("/?index=1")) === "done");
});

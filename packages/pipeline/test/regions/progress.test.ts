import { once } from "node:events";
import { type IncomingMessage, request, type Server } from "node:http";
import { text } from "node:stream/consumers";

import { afterEach, expect, test } from "@jest/globals";
import { acceptProgress } from "@steppe/shared";

import { type ApiRequest, type ApiResponse, withChanges } from "../../src/messages/api-message.js";
import { HttpHop } from "../../src/regions/http-hop.js";
import { closeServer, createHttpServer, listen } from "../../src/server/http-server.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { until } from "../../../../test/support/until.js";

const DONE: ApiResponse = { status: 200, headers: { "Content-Length": "4" }, body: "done" };
const ignore = (): undefined => undefined;
const servers: Server[] = [];
const hops: HttpHop[] = [];

afterEach(async () => {
  for (const hop of hops.splice(0)) hop.close();
  await Promise.all(servers.splice(0).map((server) => closeServer(server, 0)));
});

async function serve(respond: (received: ApiRequest) => Promise<ApiResponse>): Promise<number> {
  const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
  const server = createHttpServer({ pipeline: { find: () => respond, notFound: () => DONE }, logger });
  servers.push(server);
  return (await listen(server, "127.0.0.1", 0)).port;
}

/** Sends a request through a forwarder to a server, which responds at `finish`. */
async function forwarded(onProgress?: (text: string) => void) {
  let held: { received: ApiRequest; respond: (response: ApiResponse) => void } | undefined;
  const leader = await serve((received) => new Promise((respond) => (held = { received, respond })));
  const clock = new ManualClock();
  const hop = new HttpHop({ clock });
  hops.push(hop);
  const port = await serve((received) =>
    hop.forward(withChanges(received, {}), `127.0.0.1:${leader}`, {}, { role: "server", region: "global" }),
  );
  const outgoing = request({ host: "127.0.0.1", port, method: "PUT", agent: false });
  if (onProgress !== undefined) acceptProgress(outgoing, onProgress);
  const interim: unknown[] = [];
  outgoing.on("information", (response) => interim.push(response));
  const response = once(outgoing.end(), "response").then(([incoming]) => text(incoming as IncomingMessage));
  const { received, respond } = await until(() => held);
  return {
    clock,
    interim,
    response,
    report: (line: string) => received.reportProgress?.(line),
    finish: () => respond(DONE),
  };
}

test("reports reach the client through a forwarder, and keep it waiting for hours", async () => {
  const reports: string[] = [];
  const { clock, response, report, finish } = await forwarded((line) => reports.push(line));
  for (let step = 0; step < 12; step++) {
    report(`step ${step}`);
    await until(() => reports.at(-1) === `step ${step}`);
    clock.advance(600_000);
  }
  finish();
  expect(await response).toBe("done");
});

test("a forwarder gives up on a server that stops reporting", async () => {
  const { clock, response } = await forwarded();
  clock.advance(661_000);
  expect(await response).not.toBe("done");
});

test("a client that has not requested reports gets none", async () => {
  const { interim, response, report, finish } = await forwarded();
  report("working");
  finish();
  expect([await response, interim]).toEqual(["done", []]);
});

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import type { RequestListener, ServerResponse } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { fileURLToPath } from "node:url";

import { afterEach, beforeAll, beforeEach, expect, test } from "@jest/globals";

import { until } from "../../../test/support/until.js";
import { ManualClock } from "../../shared/test/manual-clock.js";
import { Connection, readBody } from "../src/connection.js";
import { writeContext } from "../src/contexts.js";
import { isOutage } from "../src/outage.js";
import { CHECK_INTERVAL_MS, FAIL_WRITES_AFTER_MS, MOVE_AFTER_MS } from "../src/server-choice.js";
import { ProxiedServer, serverCertificate } from "./silent-servers.js";

const PROGRAM = fileURLToPath(new URL("../bin/steppe.js", import.meta.url));
const JOB = { ID: "web", Namespace: "default", TaskGroups: [{ Name: "g", Tasks: [{ Name: "t" }] }] };
const COPY = { ID: "a", Namespace: "default", TaskGroup: "g", ClientStatus: "running", DesiredStatus: "run" };

const sendJson = (response: ServerResponse, body: unknown): void =>
  void response.setHeader("content-type", "application/json").end(JSON.stringify(body));

const respondAtOnce: RequestListener = ({ url = "" }, response) => {
  if (url.includes("/allocations")) return sendJson(response, [COPY]);
  sendJson(response, url.startsWith("/v1/jobs") ? [JOB] : JOB);
};

let tls: Awaited<ReturnType<typeof serverCertificate>>;
let servers: ProxiedServer[];
let respond: RequestListener;
let clock: ManualClock;
let notes: string[];

beforeAll(async () => {
  tls = await serverCertificate();
});

beforeEach(async () => {
  [respond, clock, notes] = [respondAtOnce, new ManualClock(), []];
  servers = await Promise.all([1, 2].map(() => new ProxiedServer(tls, (...both) => respond(...both)).start()));
});

afterEach(() => {
  for (const server of servers) server.stop();
});

/** A connection that has made its first request, with the server that it has chosen and the other one. */
async function connected(addresses = servers.map(({ address }) => address)) {
  const settings = { addresses, values: {}, authority: tls.authority };
  const api = new Connection(settings, { clock, note: (text) => notes.push(text) });
  await api.request("getJob", { id: "web" });
  const [chosen, other] = servers[0].requests.length > 0 ? servers : servers.toReversed();
  await until(() => openConnections() === 1, "the end of the first handshakes");
  return { api, chosen, other };
}

const openConnections = (): number =>
  servers.reduce((sum, { connections }) => sum + connections.opened - connections.closed, 0);

/** Keeps the response to the next request open, and resolves when that request has arrived. */
function holdNextResponse(): Promise<ServerResponse> {
  return new Promise((resolve) => {
    respond = (_request, response) => {
      respond = respondAtOnce;
      resolve(response);
    };
  });
}

/** Lets time pass until the command has begun a handshake with the server. */
async function beginCheck({ connections }: ProxiedServer): Promise<void> {
  const before = connections.opened;
  clock.advance(CHECK_INTERVAL_MS);
  await until(() => connections.opened > before, "a check");
}

async function cutPowerUntilMoved(server: ProxiedServer): Promise<void> {
  server.isSilent = true;
  await beginCheck(server);
  clock.advance(MOVE_AFTER_MS);
  await until(() => notes.length > 0, "the move");
}

test.each([
  ["before its response", () => undefined],
  ["in the middle of its response", (response: ServerResponse) => response.write("{")],
])("a read whose server goes silent %s is repeated at another", async (_when, begin) => {
  const { api, chosen, other } = await connected();
  const held = holdNextResponse();
  const read = api.request("getJob", { id: "web" });
  begin(await held);
  await beginCheck(chosen);
  await until(() => openConnections() === 1, "the end of a check that succeeds");
  await cutPowerUntilMoved(chosen);
  expect(await read).toEqual(JOB);
  expect(notes).toEqual([`No answer from ${chosen.address}: using ${other.address}`]);
});

test("a read whose server has stopped is repeated at another at once", async () => {
  const { api, chosen, other } = await connected();
  chosen.stop();
  expect(await api.request("getJob", { id: "web" })).toEqual(JOB);
  expect(api.address).toBe(other.address);
});

test("a search is a read although it is a PUT, and is repeated if its server stops before it responds", async () => {
  const { api, chosen, other } = await connected();
  const held = holdNextResponse();
  const search = api.request("search", { body: { Prefix: "w", Context: "all" } });
  await held;
  chosen.stop();
  await search;
  expect(other.requests).toEqual(["PUT /v1/search"]);
});

test("a write to a silent server is reported as unknown, with that server's address, and is not repeated", async () => {
  const { api, chosen, other } = await connected();
  const held = holdNextResponse();
  const write = api.request("putVariable", { path: "a" }).catch((error: Error) => error);
  await held;
  await cutPowerUntilMoved(chosen);
  clock.advance(FAIL_WRITES_AFTER_MS - MOVE_AFTER_MS);
  expect(String(await write)).toContain(`${chosen.address}, which has gone silent. It is unknown whether`);
  expect(isOutage(await write)).toBe(true);
  await api.request("putVariable", { path: "b" });
  expect(other.requests).toEqual(["PUT /v1/var/b"]);
});

test("a write whose connection breaks is not repeated", async () => {
  const { api, chosen, other } = await connected();
  respond = () => chosen.stop();
  await expect(api.request("putVariable", { path: "a" })).rejects.toThrow(`no answer from ${chosen.address}`);
  expect(other.requests).toEqual([]);
});

test("a write and an upload outlast a stall of their server that moves the reads", async () => {
  const { api, chosen } = await connected();
  const [raw, heldUpload] = [new PassThrough(), holdNextResponse()];
  const upload = api.open("PUT", "/upload", { raw });
  raw.write("first part");
  const uploadResponse = await heldUpload;
  const heldWrite = holdNextResponse();
  const write = api.request("putVariable", { path: "a" });
  const writeResponse = await heldWrite;
  await cutPowerUntilMoved(chosen);

  chosen.isSilent = false;
  writeResponse.end("written");
  expect(await write).toBe("written");

  clock.advance(FAIL_WRITES_AFTER_MS);
  raw.end();
  uploadResponse.end("uploaded");
  expect(await readBody(await upload)).toBe("uploaded");
});

test("a blocking query stays at a server that completes handshakes", async () => {
  const { api, chosen, other } = await connected();
  const [held, connectionsOfOther] = [holdNextResponse(), other.connections.opened];
  const query = api.block("getJob", { id: "web" }, 1, 300_000);
  const response = await held;
  for (let checks = 0; checks < 5; checks++) {
    await beginCheck(chosen);
    await until(() => openConnections() === 1, "the end of the check");
  }
  sendJson(response, JOB);
  expect((await query).data).toEqual(JOB);
  expect([notes, other.connections.opened]).toEqual([[], connectionsOfOther]);
});

test("a fast request makes no check, and neither does a slow one to the only address", async () => {
  const { api, chosen } = await connected();
  const before = chosen.connections.opened;
  await api.request("getJob", { id: "web" });
  clock.advance(60_000);
  const single = new Connection({ addresses: [chosen.address], values: {}, authority: tls.authority }, { clock });
  const held = holdNextResponse();
  const slow = single.request("getJob", { id: "web" });
  const response = await held;
  clock.advance(60_000);
  sendJson(response, JOB);
  expect([await slow, chosen.connections.opened]).toEqual([JOB, before]);
});

test("a DNS name is checked and left like an IP address", async () => {
  const { api, chosen, other } = await connected(
    servers.map(({ address }) => address.replace("127.0.0.1", "localhost")),
  );
  const held = holdNextResponse();
  const read = api.request("getJob", { id: "web" });
  await held;
  await cutPowerUntilMoved(chosen);
  expect([await read, other.requests.length]).toEqual([JOB, 1]);
});

/** Runs `port-forward` with a context of both servers, until `use` has finished. */
async function withPortForward(use: (port: number, notes: () => string) => Promise<void>): Promise<void> {
  process.env["XDG_CONFIG_HOME"] = mkdtempSync(join(tmpdir(), "steppe-contexts-"));
  await writeContext({ name: "t", addresses: servers.map(({ address }) => address), flags: {} }, tls.authority);
  const child = spawn(process.execPath, [PROGRAM, "port-forward", "-context=t", "web", ":80"], { env: process.env });
  const closed = once(child, "close");
  const printed = { out: "", err: "" };
  child.stdout.on("data", (data) => (printed.out += data));
  child.stderr.on("data", (data) => (printed.err += data));
  try {
    const [, port] = await until(() => /:(\d+)/.exec(printed.out), "the local port");
    await use(Number(port), () => printed.err);
  } finally {
    child.kill("SIGKILL");
    await closed;
  }
}

test("port-forward carries a new connection through another server if its own goes silent", async () => {
  await withPortForward(async (port, printed) => {
    const [chosen, other] = servers[0].requests.length > 0 ? servers : servers.toReversed();
    chosen.failsAtTunnel = true;
    const socket = connect(port, "127.0.0.1");
    socket.write("ping");
    expect(String(await once(socket, "data"))).toBe("ping");
    socket.destroy();
    expect(await until(printed, "the note")).toBe(`No answer from ${chosen.address}: using ${other.address}\n`);
  });
}, 30_000);

// Real sidecar processes. The test plays their node agents, their applications, and peers with bad certificates.
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import * as http from "node:http";
import * as http2 from "node:http2";
import * as net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as tls from "node:tls";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { sidecarCommand } from "@steppe/drivers";
import dns from "dns-packet";

import { freePorts } from "../../../test/support/ports.js";
import { missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { until } from "../../../test/support/until.js";
import {
  AGENT_SOCKET,
  type Identity,
  readMessages,
  sendMessage,
  type SidecarReport,
  type SidecarUpdate,
} from "../src/messages.js";
import { makeAuthority } from "./authority.js";

const DOMAIN = "11111111.consul";
const NOBODY = "65534";
const ALLOW_ALL = [{ source: "*", allow: true }];
const at = (port: number) => ({ host: "127.0.0.1", port });
const authority = await makeAuthority(DOMAIN);
const first = await freePorts(10);
const [API, UPSTREAM, METRICS, EXPOSED, EXPOSED_2, OTHER, VIRTUAL, DNS, CLOSED, DOWN] = Array.from(
  { length: 10 },
  (_, i) => first + i,
);
const cleanUps: (() => unknown)[] = [];

async function listen(server: net.Server) {
  const sockets = new Set<net.Socket>();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => undefined)));
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanUps.push(() => (server.close(), sockets.forEach((socket) => socket.destroy())));
  return at((server.address() as net.AddressInfo).port);
}

async function startSidecar(initial: SidecarUpdate) {
  const cwd = mkdtempSync(join(tmpdir(), "s"));
  const state = { log: "", reports: [] as object[], socket: undefined as net.Socket | undefined };
  const agent = net.createServer((socket) => {
    state.socket = socket.on("error", () => undefined);
    readMessages(socket, 1000, (report) => state.reports.push(report));
    sendMessage(socket, initial);
  });
  await once(agent.listen(join(cwd, AGENT_SOCKET)), "listening");
  const [node, ...args] = sidecarCommand();
  const child = spawn(node, [...args, ...(missingRoot ? [] : [NOBODY, NOBODY])], { cwd });
  child.stderr.on("data", (chunk) => (state.log += chunk));
  const closed = once(child, "close");
  const stopAgent = () => (agent.close(), state.socket?.destroy());
  cleanUps.push(() => (child.kill("SIGKILL"), stopAgent(), closed));
  await until(() => state.reports.some((report) => "ready" in report) || child.exitCode !== null, "the sidecar");
  const logs = (text: string) => until(() => state.log.includes(text), `the log line ${text}`);
  return { child, closed, state, logs, stopAgent, send: (update: SidecarUpdate) => sendMessage(state.socket!, update) };
}

/** Sends the text, ends its own direction, and returns all that comes back. */
async function exchange(socket: net.Socket, text: string | Buffer = "hello"): Promise<string> {
  let received = "";
  socket.on("data", (chunk) => (received += chunk)).on("error", () => undefined);
  await new Promise((resolve) => socket.end(text).on("close", resolve));
  return received;
}
const call = (port = UPSTREAM, text?: Buffer) => exchange(net.connect({ ...at(port), allowHalfOpen: true }), text);
const dial = ({ certificate: cert, key }: Partial<Identity>) =>
  tls.connect({ ...at(API), cert, key, rejectUnauthorized: false, ALPNProtocols: ["h2", "http/1.1"] });
const digest = (data: string | Buffer) => createHash("md5").update(data).digest("hex");
const ANSWER = digest("hello");

/** A peer that presents this certificate, and answers with its label. */
const impostor = ({ certificate: cert, key }: Identity, label: string) =>
  listen(
    tls.createServer({ cert, key }, (socket) =>
      socket
        .on("error", () => undefined)
        .resume()
        .end(label),
    ),
  );

let api: Awaited<ReturnType<typeof startSidecar>>;
let web: typeof api;
/** Replaces what the application does with its next connection. */
let nextConnection: ((socket: net.Socket) => void) | undefined;

/** Looks a name up at the sidecar of `web`, and gives the answer of its node agent. */
async function resolveThroughAgent(name: string): Promise<string[]> {
  const resolver = new Resolver({ timeout: 30_000 });
  resolver.setServers([`127.0.0.1:${DNS}`]);
  const seen = web.state.reports.length;
  const addresses = resolver.resolve4(name);
  const asked = () => (web.state.reports.slice(seen) as SidecarReport[]).find(({ dnsQuery }) => dnsQuery)?.dnsQuery;
  const query = await until(asked, "a query to the agent");
  const { id, questions } = dns.decode(Buffer.from(query.data, "base64"));
  const response = dns.encode({ id, type: "response", questions, answers: [{ type: "A", name, data: "192.0.2.2" }] });
  web.send({ dnsResponse: { id: query.id, data: response.toString("base64") } });
  return await addresses;
}

beforeAll(async () => {
  // The application answers only after the caller has ended its direction, so every call tests half-close.
  const target = await listen(
    net.createServer({ allowHalfOpen: true }, (socket) => {
      const [special, hash] = [nextConnection, createHash("md5")];
      nextConnection = undefined;
      if (special) return special(socket);
      socket.on("data", (chunk) => hash.update(chunk)).on("end", () => socket.end(hash.digest("hex")));
    }),
  );
  const pages = await listen(http.createServer((request, response) => response.end(`page ${request.url}`)));
  const grpc = await listen(
    http2.createServer((request, response) => {
      response.addTrailers({ "grpc-status": "0" });
      request.pipe(response);
    }),
  );
  const forwarder = createSocket("udp4", (query, from) => {
    const { id, questions } = dns.decode(query);
    const answers = [{ type: "A" as const, name: questions![0].name, data: "192.0.2.1" }];
    forwarder.send(dns.encode({ id, type: "response", questions, answers }), from.port, from.address);
  });
  await once(forwarder.bind(0, "127.0.0.1"), "listening");
  cleanUps.push(() => forwarder.close());
  const exposed = [
    { listen: at(EXPOSED), path: "/health", target: pages, protocol: "http" as const },
    { listen: at(EXPOSED), path: "/down", target: at(CLOSED), protocol: "http" as const },
    { listen: at(EXPOSED_2), path: "/Health/Check", target: grpc, protocol: "http2" as const },
  ];
  [api, web] = await Promise.all([
    startSidecar({
      settings: { service: "api", inbound: { listen: at(API), target }, upstreams: [], exposed, metrics: at(METRICS) },
      identity: await authority.issue("api"),
      intentions: ALLOW_ALL,
    }),
    startSidecar({
      settings: {
        service: "web",
        upstreams: [
          { listen: at(UPSTREAM), service: "api", connectTimeoutMs: 60_000 },
          { listen: at(OTHER), service: "db", connectTimeoutMs: 60_000 },
        ],
        exposed: [],
        transparent: {
          port: VIRTUAL,
          connectTimeoutMs: 60_000,
          dns: { listen: at(DNS), forwarders: [at(CLOSED), at(forwarder.address().port)], agentDomain: "consul" },
        },
      },
      identity: await authority.issue("web"),
      instances: [
        ["api", [at(API)]],
        ["db", []],
      ],
      virtualAddresses: [["Cache", "127.0.0.1"]],
    }),
  ]);
});

afterAll(() => Promise.all(cleanUps.map((cleanUp) => cleanUp())));

test("bytes arrive whole after a half-close, and the metrics count them", async () => {
  const data = randomBytes(3_000_000);
  expect(await call(UPSTREAM, data)).toBe(digest(data));
  const labels = 'service="api",direction="inbound",peer="web"';
  const page = await (await fetch(`http://127.0.0.1:${METRICS}/metrics`, { headers: { connection: "close" } })).text();
  expect(page).toContain(`steppe_sidecar_connections_total{${labels},result="connected"} 1\n`);
  expect(page).toContain(`steppe_sidecar_received_bytes_total{${labels}} 3000000\n`);
  expect(page).toContain(`steppe_sidecar_sent_bytes_total{${labels}} 32\n`);
});

test("an application that does not read slows its caller down, and its reset closes the caller", async () => {
  const accepted = new Promise<net.Socket>((resolve) => (nextConnection = resolve));
  const caller = net.connect(at(UPSTREAM)).on("error", () => undefined);
  const chunk = Buffer.alloc(1 << 20);
  let writtenMB = 0;
  const write = () => caller.write(chunk, (error) => error || (++writtenMB < 400 && write()));
  write();
  const application = await accepted;
  // Other calls pass through the same two processes meanwhile, so a standstill is not just a slow machine.
  for (let before = -1; before !== writtenMB;) {
    before = writtenMB;
    for (let i = 0; i < 3; i++) expect(await call()).toBe(ANSWER);
  }
  expect(writtenMB).toBeLessThan(200);
  application.resetAndDestroy();
  await until(() => caller.resume().destroyed, "the caller's connection to close");
});

test("callers with a bad certificate are refused, and no protocol is offered", async () => {
  const good = dial(await authority.issue("web"));
  await once(good, "secureConnect");
  expect(good.alpnProtocol).toBe(false);
  good.allowHalfOpen = true;
  expect(await exchange(good)).toBe(ANSWER);
  const stranger = await makeAuthority(DOMAIN);
  const bad: [Partial<Identity>, string][] = [
    [await authority.issue("web", { days: -1 }), "CERT_HAS_EXPIRED"],
    [await authority.issue("web", { domain: "22222222.consul" }), `no service of the trust domain ${DOMAIN}`],
    [await stranger.issue("web"), "UNABLE_TO_VERIFY_LEAF_SIGNATURE"],
    [{}, "PEER_DID_NOT_RETURN_A_CERTIFICATE"],
  ];
  for (const [identity, reason] of bad) {
    expect(await exchange(dial(identity))).toBe("");
    await api.logs(reason);
  }
  expect(await call(API)).not.toBe(ANSWER);
});

test("an upstream skips instances that are down or have a bad certificate, and uses the others in turn", async () => {
  expect(await call(OTHER)).toBe("");
  await web.logs('"db": it has no healthy instance');
  const bad = await Promise.all([
    impostor(await authority.issue("api"), "another service"),
    impostor(await authority.issue("db", { days: -1 }), "expired"),
    impostor(await authority.issue("db", { domain: "22222222.consul" }), "another domain"),
    impostor(await (await makeAuthority(DOMAIN)).issue("db"), "another root"),
  ]);
  web.send({ instances: [["db", bad]] });
  await until(async () => {
    expect(await call(OTHER)).toBe("");
    return bad.every(({ port }) => web.state.log.includes(`:${port}: `));
  }, "every impostor to be tried");
  const identity = await authority.issue("db");
  web.send({ instances: [["db", [at(CLOSED), bad[0], await impostor(identity, "1"), await impostor(identity, "2")]]] });
  await until(() => call(OTHER), "the new instances");
  const answers = [];
  for (let i = 0; i < 12; i++) answers.push(await call(OTHER));
  expect(new Set(answers)).toEqual(new Set(["1", "2"]));
});

test("a call whose instance has no listening application goes to the next instance", async () => {
  const down = await startSidecar({
    settings: { service: "db", inbound: { listen: at(DOWN), target: at(CLOSED) }, upstreams: [], exposed: [] },
    identity: await authority.issue("db"),
    intentions: ALLOW_ALL,
  });
  web.send({ instances: [["db", [at(DOWN), await impostor(await authority.issue("db"), "up")]]] });
  await until(async () => (await call(OTHER)) === "up", "the new instances");
  for (let i = 0; i < 4; i++) expect(await call(OTHER)).toBe("up");
  await web.logs(`:${DOWN}: its application does not accept connections`);
  await down.logs("cannot pass a connection on");
  // A caller that is no sidecar can only tell from a failed handshake.
  const { certificate: cert, key } = await authority.issue("web");
  const other = tls.connect({ ...at(DOWN), cert, key, rejectUnauthorized: false });
  await expect(once(other, "secureConnect")).rejects.toThrow();
});

test("calls follow the splits, and wait for the replacement of a last instance", async () => {
  const split = async (service: string, weight: number) => ({
    service,
    weight,
    addresses: [await impostor(await authority.issue(service), service)],
  });
  const splits = [await split("blue", 0.5), await split("green", 0.5)];
  web.send({ instances: [["db", []]], splits: [["db", splits]] });
  for (const { service } of splits) await until(async () => (await call(OTHER)) === service, service);
  web.send({ instances: [["db", []]] });
  // The sidecar answers queries in the order of the agent's messages, so it has seen the update after this one.
  expect(await resolveThroughAgent("db.service.consul")).toEqual(["192.0.2.2"]);
  const waiting = Array.from({ length: 10 }, () => call(OTHER));
  expect(await call()).toBe(ANSWER);
  web.send({ instances: [["db", [await impostor(await authority.issue("db"), "replacement")]]] });
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(["replacement"]));
});

test("calls wait while the instance that remains of two does not take them yet", async () => {
  const [old, starting] = await Promise.all(
    ["db", "other"].map(async (name) => impostor(await authority.issue(name), name)),
  );
  web.send({ instances: [["db", [old, starting]]] });
  web.send({ instances: [["db", [starting]]] });
  expect(await resolveThroughAgent("db.service.consul")).toEqual(["192.0.2.2"]);
  const waiting = call(OTHER);
  await web.logs(`at ${starting.host}:${starting.port}`);
  web.send({ instances: [["db", [await impostor(await authority.issue("db"), "replacement")]]] });
  expect(await waiting).toBe("replacement");
});

test("the first matching intention decides new connections, and open ones continue", async () => {
  const accepted = new Promise<net.Socket>((resolve) => (nextConnection = resolve));
  const open = net.connect(at(UPSTREAM));
  const application = await accepted;
  api.send({ intentions: [{ source: "web", allow: false }, ...ALLOW_ALL] });
  await until(async () => (await call()) === "", "a refusal");
  await api.logs('refused "web": intentions deny it');
  application.pipe(application);
  expect(await exchange(open, "still open")).toBe("still open");
  api.send({
    intentions: [
      { source: "web", allow: true },
      { source: "*", allow: false },
    ],
  });
  await until(async () => (await call()) === ANSWER, "a connection");
  expect(await exchange(dial(await authority.issue("other")))).toBe("");
});

test("only exposed paths are served without TLS", async () => {
  const get = async (path: string) => {
    const [response] = await once(http.get({ ...at(EXPOSED), path, agent: false }), "response");
    const body = (await response.toArray()).join("");
    return response.statusCode === 200 ? body : response.statusCode;
  };
  expect(await get("/health?full")).toBe("page /health?full");
  const others = ["/", "/health/", "/health/../admin", "//health", "/down"];
  expect(await Promise.all(others.map(get))).toEqual([404, 404, 404, 404, 503]);
  const session = http2.connect(`http://127.0.0.1:${EXPOSED_2}`);
  const stream = session.request({ ":path": "/Health/Check", ":method": "POST" }).end("ping");
  const [[trailers], body] = await Promise.all([once(stream, "trailers"), stream.toArray()]);
  expect([trailers["grpc-status"], body.join("")]).toEqual(["0", "ping"]);
  const [headers] = await once(session.request({ ":path": "/Admin/Drop" }).resume(), "response");
  expect(headers[":status"]).toBe(404);
  session.destroy();
});

test("a transparent proxy resolves virtual names, and requests the instances of a service at its first call", async () => {
  const garbage = createSocket("udp4");
  await new Promise((resolve) => garbage.send("no query", DNS, "127.0.0.1", resolve));
  garbage.close();
  const resolver = new Resolver({ timeout: 30_000 });
  resolver.setServers([`127.0.0.1:${DNS}`]);
  expect(await resolver.resolve4("cache.virtual.consul")).toEqual(["127.0.0.1"]);
  expect(await resolver.resolve4("example.test")).toEqual(["192.0.2.1"]);
  await expect(resolver.resolve4("nothing.virtual.consul")).rejects.toThrow("ENOTFOUND");
  expect(await resolveThroughAgent("cache.virtual.dc1.consul")).toEqual(["192.0.2.2"]);
  const answer = call(VIRTUAL);
  await until(() => JSON.stringify(web.state.reports).includes('"watch":["Cache"]'), "the request");
  web.send({ instances: [["Cache", [await impostor(await authority.issue("Cache"), "cached")]]] });
  expect(await answer).toBe("cached");
});

unlessMissing(missingRoot).test("a sidecar that was started as root has dropped it", () => {
  const status = readFileSync(`/proc/${api.child.pid}/status`, "utf8");
  expect(status).toMatch(/^Uid:(\s+65534){4}\nGid:(\s+65534){4}$/m);
  expect(status).toMatch(/^CapPrm:\s+0+$/m);
});

test("a sidecar whose port is taken says so and exits", async () => {
  const settings = { service: "web", upstreams: [], exposed: [], metrics: at(METRICS) };
  const second = await startSidecar({ settings, identity: await authority.issue("web") });
  expect((await second.closed)[0]).toBe(1);
  expect(second.state.log).toContain("cannot listen for metrics: listen EADDRINUSE");
});

test("new certificates take effect, unusable ones do not, and calls continue without the agents", async () => {
  const next = await makeAuthority(DOMAIN);
  api.send({ identity: await next.issue("api") });
  await until(async () => (await call()) === "", "the old root to be distrusted");
  web.send({ identity: await next.issue("web") });
  await until(async () => (await call()) === ANSWER, "a connection with the new root");
  api.send({ identity: { ...(await next.issue("api")), key: "secret-but-broken" } });
  await api.logs("cannot use the certificate");
  expect(api.state.log).not.toContain("secret-but-broken");
  for (const sidecar of [api, web]) {
    sidecar.stopAgent();
    await sidecar.logs("no connection to the node agent");
  }
  expect(await call()).toBe(ANSWER);
  api.child.kill("SIGTERM");
  expect((await api.closed)[0]).toBe(0);
});

// The real Caddy with the node agent's configuration, files and resolver, but without a cluster. The ports 80 and 443
// and the firewall are those of this file's own network.
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { missingPrograms, missingRoot, unlessMissing } from "../../../../../test/support/prerequisite.js";
import { until } from "../../../../../test/support/until.js";
import { generateIngressKeys } from "../../../../access/src/https/acme-keys.js";
import { caddyConfiguration } from "../../../src/https/caddy-configuration.js";
import { closeConnectionsTo, findDeadInstances } from "../../../src/https/dead-instances.js";
import { PortSwitch } from "../../../src/https/port-switch.js";
import { configuredRoutes, routeSetsOf, servedFiles } from "../../../src/https/proxy-files.js";
import { readProxyMetrics } from "../../../src/hooks/https/proxy-metrics.js";
import { ResolverProcess } from "../../../src/hooks/https/resolver-process.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../../fixtures.js";

const BALANCER = "127.0.0.9";
const password = "password";

/** The text ends in the status. */
async function curl(url: string, ...options: string[]): Promise<string> {
  const common = ["-sk", "--path-as-is", "-w", " %{http_code}", "--connect-to", "::127.0.0.1:"];
  return (await promisify(execFile)("curl", [...common, ...options, url]).catch((error) => error)).stdout;
}

/** A POST of a distant caller, which comes some time after the handshake. Returns the body, or the error. */
async function postSlowly(host: string): Promise<string> {
  const socket = connect({ host, port: 443, servername: "shop.test", rejectUnauthorized: false });
  const response = text(socket).catch(String);
  await sleep(200);
  socket.write("POST / HTTP/1.0\r\nHost: shop.test\r\nContent-Length: 0\r\n\r\n");
  return (await response).split("\r\n\r\n").at(-1);
}

/** With enough domains of one service, all requests take the handlers for sets of routes. */
function testProxy(tenantCount: number): void {
  let [directory, accessLog, errorLog] = ["", "", ""];
  let caddy, keys, routes, configured, routeSets, resolver, layout;
  const ports = new PortSwitch(systemClock, console);
  const received: string[] = [];
  const servers = [];

  async function instance(name: string, Address = "127.0.0.1") {
    const server = createServer((request, response) => {
      const { method, url, headers, socket } = request;
      received.push(`${name} ${method} ${url}`);
      if (url.startsWith("/reset")) return void socket.destroy();
      if (name === "hanging") return;
      const special = { "/caller": headers["x-forwarded-for"], "/port": `${socket.remotePort}\n` };
      void text(request).then((body) => response.end(special[url] ?? name + body));
    });
    servers.push(server);
    await once(server.listen(0, Address), "listening");
    return { Address, Port: server.address().port };
  }

  function write(files: Iterable<string[]>): void {
    for (const [name, content] of files) {
      const file = join(directory, "ingress", name);
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(`${file}~`, content);
      renameSync(`${file}~`, file);
    }
  }
  const update = (changes = {}) =>
    write(servedFiles({ ...routes, ...changes }, { ...keys, Certificates: [] }, configured, new Set(), routeSets));
  const configure = (changes = {}) =>
    write([
      ["caddy.json", JSON.stringify(caddyConfiguration({ ...layout, ...changes })).replaceAll("/secrets", directory)],
    ]);
  const routeOf = (domain: string) => routes.Routes.find(({ Domain }) => Domain === domain);

  beforeAll(async () => {
    [directory, keys] = await Promise.all([temporaryDirectory(), generateIngressKeys()]);
    chmodSync(directory, 0o777);
    const [web, api, v2] = await Promise.all([instance("web"), instance("api"), instance("v2", "::1")]);
    const Paths = [
      { Path: "/api/v2", Instances: [v2] },
      { Path: "/api", Instances: [api] },
      { Path: "/down", Instances: [] },
    ];
    const tenants = [await instance("tenants")];
    const Routes = [
      ...Array.from({ length: tenantCount }, (_, at) => ({ Domain: `t${at}.test`, Instances: tenants })),
      { Domain: "shop.test", Instances: [web], Paths },
      { Domain: "paths.test", Instances: [], Paths, HasOnlyPaths: true },
      { Domain: "crash.test", Instances: await Promise.all([1, 2, 3].map((at) => instance(`crash${at}`))) },
      { Domain: "half.test", Instances: [{ Address: "127.0.0.1", Port: 9 }, web] },
      { Domain: "crashed.test", Instances: [{ Address: "127.0.0.1", Port: 7 }] },
      { Domain: "silent.test", Instances: [await instance("hanging", "127.0.0.7")] },
      ...(await Promise.all(
        ["fragile", "counted"].map(async (name) => ({ Domain: `${name}.test`, Instances: [await instance(name)] })),
      )),
    ];
    routes = { Routes };
    configured = configuredRoutes(routes, []);
    routeSets = routeSetsOf(routes);
    const settings = { TrustedProxies: [BALANCER, "2001:db8::/32"], AccessLog: true };
    await ports.prepare();
    layout = { routes: configured, routeSets, settings, password, addresses: ports.freeAddresses([]) };
    configure();
    update();
    write([
      ["loopback.pem", keys.LoopbackCertificate],
      ["loopback.key", keys.LoopbackKey],
    ]);
    resolver = new ResolverProcess(directory, systemClock, () => undefined);
    resolver.ensure();
    await until(() => existsSync(join(directory, "resolver.sock")), "the resolver");
    const env = { PATH: process.env.PATH, HOME: directory, SSL_CERT_FILE: "loopback.pem" };
    caddy = spawn("caddy", ["run", "--config", "caddy.json"], {
      cwd: join(directory, "ingress"),
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    caddy.stderr.on("data", (chunk) => (errorLog += chunk));
    caddy.stdout.on("data", (chunk) => (accessLog += chunk));
    await until(async () => caddy.exitCode !== null || (await curl("https://shop.test/down")).endsWith("503"), "Caddy");
  });
  afterAll(async () => {
    await Promise.all([resolver.stop(), ports.close(), ports.remove()]);
    if (caddy.kill("SIGKILL")) await once(caddy, "close");
    for (const server of servers) server.close().closeAllConnections();
    await removeTemporaryDirectories();
  });

  test.each([
    ["shop.test/", "web 200"],
    ["shop.test/api", "api 200"],
    ["shop.test/API/users?a=/api/v2", "api 200"],
    ["shop.test/api/v2/users", "v2 200"],
    ["shop.test/apis", "web 200"],
    ["shop.test/api/../admin", "web 200"],
    ["shop.test/down", "No healthy instance serves this domain.\n 503"],
    ["paths.test/api/", "api 200"],
    ["paths.test/", "No service has this path.\n 404"],
  ])("routes %s by the longest prefix, however the host is written", async (url, response) => {
    const [host] = url.split("/");
    for (const written of [host, host.toUpperCase(), `${host}:8443`, `${host}.`, `${host}.:443`])
      expect(await curl(`https://${url}`, "-H", `Host: ${written}`)).toBe(response);
  });

  test("redirects a host with a final dot", async () => {
    expect(await curl("http://shop.test/a", "-H", "Host: shop.test.", "-w", "%{redirect_url}")).toBe(
      "https://shop.test/a",
    );
  });

  test("follows a domain that leaves the others of its service, without a reload or a failed call", async () => {
    expect(routeSets.map(({ length }) => length)).toEqual(tenantCount === 8 ? [8] : []);
    const call = () => curl("https://t[0-2].test/", "-d", "+order");
    expect(await call()).toBe("tenants+order 200".repeat(3));
    routeOf("t1.test").Instances = [await instance("moved")];
    update();
    await until(async () => {
      const responses = await call();
      expect(responses).toMatch(/^tenants\+order 200\w+\+order 200tenants\+order 200$/);
      return responses.includes("moved");
    }, "the move");
  });

  test("keeps its connections to an instance", async () => {
    const ports = (await curl("https://shop.test/port#[1-50]", "-w", "")).trim().split("\n");
    expect(ports).toHaveLength(50);
    expect(new Set(ports).size).toBeLessThan(10);
  });

  test("believes only a trusted proxy about the caller", async () => {
    const call = (from: string) =>
      curl("https://shop.test/caller", "--interface", from, "-H", "X-Forwarded-For: 192.0.2.5");
    expect([await call(BALANCER), await call("127.0.0.8")]).toEqual([`192.0.2.5, ${BALANCER} 200`, "127.0.0.8 200"]);
  });

  test.each(["http", "https"])(
    "responds over %s to a challenge before the first certificate, and to a balancer",
    async (scheme) => {
      expect(await curl(`${scheme}://shop.test/.well-known/acme-challenge/t-1`)).toBe(`t-1.${keys.Thumbprint} 200`);
      for (const IsDrained of [true, false]) {
        update({ IsDrained });
        for (const host of ["shop.test", "192.0.2.1"])
          expect(await curl(`${scheme}://shop.test/.well-known/steppe/health`, "-H", `Host: ${host}`)).toBe(
            IsDrained ? " 503" : " 200",
          );
      }
    },
  );

  test("sends a POST to another instance only if it has not been sent", async () => {
    expect(await curl("https://half.test/[1-20]", "-d", "+order")).toBe("web+order 200".repeat(20));
    // The first failure marks the only instance as failed, so the later requests take the other way.
    for (const host of ["fragile.test", "fragile.test", "fragile.test:443"])
      expect(await curl("https://fragile.test/reset", "-d", "x", "-H", `Host: ${host}`)).toBe(
        "The service has not responded.\n 502",
      );
    expect(received.filter((line) => line === "fragile POST /reset")).toHaveLength(3);
    expect(await curl("https://fragile.test/", "-d", "+order")).toBe("fragile+order 200");
  });

  test("holds a request that its only instance refuses, until the route has another or 4 seconds are over", async () => {
    expect(await curl("https://crashed.test/", "-d", "+order")).toMatch(/502$/);
    const response = curl("https://crashed.test/", "-d", "+order");
    // The time that a crash can take to reach the proxy through the servers.
    await sleep(2000);
    routeOf("crashed.test").Instances = routeOf("shop.test").Instances;
    update();
    expect(await response).toBe("web+order 200");
  });

  test("repeats a GET that breaks its instance only once, and logs the reason", async () => {
    expect(await curl("https://crash.test/reset?s3cret")).toMatch(/502$/);
    const deliveries = received.filter((line) => line.startsWith("crash"));
    expect([deliveries.length, new Set(deliveries).size]).toEqual([2, 2]);
    await until(() => /"msg":"[^"]*(EOF|reset).*crash.test/.test(errorLog), "the reason");
    expect(errorLog).not.toContain("s3cret");
  });

  test("repeats a GET that waits for a dead machine, and leaves a silent one alone that still responds", async () => {
    const Silent = routeOf("silent.test").Instances;
    const response = curl("https://silent.test/");
    await until(() => received.includes("hanging GET /"), "the request");
    expect([...(await findDeadInstances({ ...routes, Silent }, new Set()))]).toEqual([]);
    execFileSync("iptables", ["-A", "INPUT", "-d", "127.0.0.7", "-j", "DROP"]);
    routeOf("silent.test").Instances = routeOf("shop.test").Instances;
    update();
    await closeConnectionsTo([...(await findDeadInstances({ ...routes, Silent }, new Set())), "[::1]:9"]);
    expect(await response).toBe("web 200");
    execFileSync("iptables", ["-D", "INPUT", "-d", "127.0.0.7", "-j", "DROP"]);
  });

  test("counts each domain's requests, and keeps no series for a caller's own names", async () => {
    await curl("https://counted.test/[1-3]");
    await curl("https://counted.test/reset", "-d", "x");
    for (const host of ["invented.test", "counted.test:1234"])
      await curl("https://counted.test/", "-H", `Host: ${host}`);
    const namespaces = new Map(["counted.test", "invented.test", "counted.test:1234"].map((host) => [host, "team"]));
    const metrics = await readProxyMetrics({ ...keys, password }, namespaces);
    const lines = metrics.map(({ name, labels, value }) => [name, ...Object.values(labels), value].join(" "));
    expect(lines.filter((line) => !/_bucket \S+ team \d/.test(line)).sort()).toEqual([
      "steppe.https.errors counted.test team 1",
      "steppe.https.requests counted.test team 200 3",
      "steppe.https.requests counted.test team 502 1",
      "steppe.https.response_seconds_bucket counted.test team +Inf 3",
      expect.stringMatching(/^steppe.https.response_seconds_sum counted.test team \d+\.\d+$/),
    ]);
    expect(await curl("https://127.0.0.1/metrics")).toMatch(/404$/);
  });

  test("logs requests without their headers and queries", async () => {
    await curl("https://shop.test/logged?token=s3cret", "-H", "X-Api-Key: s3cret");
    const line = await until(() => /.*"\/logged.*\n/.exec(accessLog)?.[0], "the log");
    expect(JSON.parse(line)).toMatchObject({ status: 200, request: { host: "shop.test", client_ip: "127.0.0.1" } });
    expect(accessLog).not.toMatch(/s3cret|"host":"127.0.0.1"/);
  });

  test("loses no call in a reload, on kept connections or on new ones that fetch their certificate", async () => {
    const addresses = ports.freeAddresses(layout.addresses);
    await ports.begin(layout.addresses, addresses);
    // Like Caddy's call to itself, this one has no server name.
    await readProxyMetrics({ ...keys, password }, new Map());
    const callers = ["127.0.0.1", "::1"].map(async (host) => {
      while (ports.isBusy) expect(await postSlowly(host)).toBe("web");
    });
    const kept = connect({ host: "127.0.0.1", port: 443, servername: "shop.test", rejectUnauthorized: false });
    await once(kept, "secureConnect");
    configure({ addresses });
    caddy.kill("SIGUSR1");
    const toldToClose = until(async () => {
      kept.write("HEAD / HTTP/1.1\r\nHost: shop.test\r\n\r\n");
      return /200 OK.*Connection: close/s.test(String(await once(kept, "data")));
    }, "the last response");
    await Promise.all([...callers, toldToClose]).finally(() => kept.destroy());
    expect(execFileSync("ss", ["-ltn"], { encoding: "utf8" })).not.toContain(layout.addresses[0]);
  });

  test("serves without its resolver, which is killed when it stalls", async () => {
    const [, pid] = /resolver\.sock.*pid=(\d+)/.exec(execFileSync("ss", ["-lxp"], { encoding: "utf8" }));
    process.kill(Number(pid), "SIGSTOP");
    routeOf("shop.test").Paths[1].Instances = [await instance("new")];
    update();
    await until(async () => {
      const response = await curl("https://shop.test/api", "-d", "+order");
      expect(response).toMatch(/\+order 200$/);
      return response.startsWith("new");
    }, "the new instance");
  });
}

const missing = missingRoot ?? missingPrograms("caddy", "curl", "ss", "iptables");
for (const count of [3, 8])
  unlessMissing(missing).describe(`a proxy with ${count} domains of one service`, () => testProxy(count));

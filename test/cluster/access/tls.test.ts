import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import https from "node:https";
import { connect as connectPlain } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, type TLSSocket } from "node:tls";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { statusError, until } from "../../support/until.js";

/** Three real servers and a node agent that show each other certificates; needs the build. */
const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const NAMES = ["s1", "s2", "s3"] as const;

let cluster: Processes;
const certificates = mkdtempSync(join(tmpdir(), "steppe-certificates-"));

function steppe(args: readonly string[], env: NodeJS.ProcessEnv = {}, cwd = certificates): string {
  return execFileSync(process.execPath, [STEPPE, ...args], { cwd, env: { ...process.env, ...env }, encoding: "utf8" });
}

const read = (name: string): Buffer => readFileSync(join(certificates, name));
const port = (address: string): number => Number(address.split(":")[1]);

interface Shown {
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

const cliPair = (): Shown => ({ cert: read("global-cli-nomad.pem"), key: read("global-cli-nomad-key.pem") });

function get(name: string, path: string, shown: Shown): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const options = { host: "127.0.0.1", port: port(cluster.agent(name).http), path, ca: read("nomad-agent-ca.pem") };
    https
      .get({ ...options, ...shown, agent: false, timeout: 120_000 }, (incoming) => {
        let text = "";
        incoming.on("data", (chunk: Buffer) => (text += chunk.toString()));
        incoming.on("end", () => resolve({ status: incoming.statusCode ?? 0, text }));
      })
      .on("error", reject)
      .on("timeout", () => reject(new Error("no answer")));
  });
}

/** Connects and waits until the server has said something, or hung up. By TLS 1.3 a refusal of our certificate comes after the handshake. */
function speak(address: string, shown: Shown | "plain", bytes: Buffer): Promise<string> {
  return new Promise((resolve) => {
    const target = { host: "127.0.0.1", port: port(address) };
    const socket =
      shown === "plain" ? connectPlain(target) : connect({ ...target, ...shown, rejectUnauthorized: false });
    socket.setTimeout(30_000, () => socket.destroy());
    let heard = "";
    socket.once(shown === "plain" ? "connect" : "secureConnect", () => socket.write(bytes));
    socket.on("data", (data: Buffer) => (heard += data.toString("latin1")));
    socket.on("error", () => undefined);
    socket.on("close", () => resolve(heard));
    socket.on("data", () => socket.end());
  });
}

function serialOf(name: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const target = { host: "127.0.0.1", port: port(cluster.agent(name).http), rejectUnauthorized: false, ...cliPair() };
    const socket: TLSSocket = connect(target, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

const encrypted = (kind: "server" | "client") => ({
  tls: {
    http: true,
    rpc: true,
    ca_file: join(certificates, "nomad-agent-ca.pem"),
    cert_file: join(certificates, `global-${kind}-nomad.pem`),
    key_file: join(certificates, `global-${kind}-nomad-key.pem`),
    verify_server_hostname: true,
    verify_https_client: true,
  },
});

beforeAll(async () => {
  steppe(["tls", "ca", "create"]);
  for (const kind of ["-server", "-client", "-cli"]) steppe(["tls", "cert", "create", kind]);
  cluster = await Processes.layOut([
    ...NAMES.map((name) => ({ name, region: "global", role: "server" as const, config: encrypted("server") })),
    { name: "c1", region: "global", role: "client" as const, config: encrypted("client") },
  ]);
  cluster.startAll();
  await until(async () => {
    const answer = await get("s1", "/v1/nodes", cliPair());
    if (answer.status !== 200) throw statusError("/v1/nodes", answer.status, answer.text);
    const nodes = JSON.parse(answer.text) as { Status: string }[];
    return nodes.some((node) => node.Status === "ready");
  }, "a leader and the node");
});

afterAll(async () => {
  await cluster.dispose();
  rmSync(certificates, { recursive: true, force: true });
});

describe("a cluster with certificates", () => {
  test("the servers find each other, and every one answers for the leader", async () => {
    for (const name of NAMES) {
      const members = JSON.parse((await get(name, "/v1/agent/members", cliPair())).text) as { Members: unknown[] };
      expect(members.Members).toHaveLength(3);
      expect((await get(name, "/v1/jobs", cliPair())).status).toBe(200);
    }
  });

  test("the command line gets in with its certificate, by Nomad's variables and by flags", () => {
    const address = `https://${cluster.agent("s2").http}`;
    const env = {
      NOMAD_ADDR: address,
      NOMAD_CACERT: "nomad-agent-ca.pem",
      NOMAD_CLIENT_CERT: "global-cli-nomad.pem",
      NOMAD_CLIENT_KEY: "global-cli-nomad-key.pem",
      NOMAD_TLS_SERVER_NAME: "server.global.nomad",
    };
    expect(steppe(["server", "members"], env)).toContain("s3.global");
    const flags = [
      `-address=${address}`,
      "-ca-cert=nomad-agent-ca.pem",
      "-client-cert=global-cli-nomad.pem",
      "-client-key=global-cli-nomad-key.pem",
    ];
    expect(steppe(["node", "status", ...flags])).toContain("ready");
    expect(() => steppe(["server", "members", ...flags, "-tls-server-name=server.other.nomad"])).toThrow();
  });

  test("an agent that is asked about its node's files passes through the servers to the node, over HTTPS", async () => {
    const [node] = JSON.parse((await get("s3", "/v1/nodes", cliPair())).text) as { ID: string }[];
    const stats = await get("s3", `/v1/client/stats?node_id=${node?.ID}`, cliPair());
    expect(stats.status).toBe(200);
  });

  test("a stranger without a certificate is refused on every port", async () => {
    await expect(get("s1", "/v1/jobs", {})).rejects.toThrow();
    const { http, rpc, serf } = cluster.agent("s1");
    const request = Buffer.from("GET /v1/jobs HTTP/1.1\r\nHost: x\r\n\r\n");
    const ping = Buffer.from(`${JSON.stringify({ type: "push-pull", from: "x", digest: "", members: [] })}\n`);
    for (const shown of ["plain", {}] as const) {
      const heard = await speak(http, shown, request);
      if (shown === "plain") expect(heard).toContain("400 Bad Request");
      expect(heard).not.toContain("200 OK");
      expect(await speak(rpc, shown, request)).not.toContain("200 OK");
      expect(await speak(serf, shown, ping)).toBe("");
    }
  });

  test("Consul's API speaks only HTTPS", async () => {
    const request = Buffer.from("GET /v1/status/leader HTTP/1.1\r\nHost: localhost\r\n\r\n");
    const { consul } = cluster.agent("s1");
    await until(async () => (await speak(consul, cliPair(), request)).includes("200 OK"), "Consul's API");
    expect(await speak(consul, "plain", request)).not.toContain("200 OK");
  });

  test("the tls commands overwrite no file, and keys and snapshots are for their owner alone", () => {
    const keys = ["nomad-agent-ca-key.pem", "global-server-nomad-key.pem"];
    const before = keys.map(read);
    for (const line of ["tls ca create", "tls cert create -server"])
      expect(() => steppe(line.split(" "))).toThrow("already exists");
    expect(keys.map(read)).toEqual(before);
    const own = "-ca-cert=nomad-agent-ca.pem -client-cert=global-cli-nomad.pem -client-key=global-cli-nomad-key.pem";
    steppe(`operator snapshot save -address=https://${cluster.agent("s1").http} ${own} state.snap`.split(" "));
    for (const file of [...keys, "state.snap"])
      expect([file, statSync(join(certificates, file)).mode & 0o777]).toEqual([file, 0o600]);
  });

  test("a node's certificate is good for the API, but does not make a server of anybody", async () => {
    const pair = { cert: read("global-client-nomad.pem"), key: read("global-client-nomad-key.pem") };
    expect((await get("s1", "/v1/jobs", pair)).status).toBe(200);
    const ping = Buffer.from(`${JSON.stringify({ type: "push-pull", from: "x.global", digest: "", members: [] })}\n`);
    expect(await speak(cluster.agent("s1").serf, pair, ping)).toBe("");
    const server = { cert: read("global-server-nomad.pem"), key: read("global-server-nomad-key.pem") };
    expect(await speak(cluster.agent("s1").serf, server, ping)).toContain("s2.global");
  });

  test("a server whose certificate is another region's does not start, and says which one it needs", () => {
    const file = join(certificates, "eu.json");
    const data_dir = join(certificates, "eu");
    writeFileSync(file, JSON.stringify({ region: "eu", data_dir, server: { enabled: true }, ...encrypted("server") }));
    const { status, stderr } = spawnSync(process.execPath, [STEPPE, "agent", `-config=${file}`], {
      encoding: "utf8",
      timeout: 60_000,
    });
    expect([status, stderr]).toEqual([1, expect.stringContaining("steppe tls cert create -server -region eu")]);
  });

  test("SIGHUP renews the certificates, and a query that waits goes on", async () => {
    const before = await serialOf("s1");
    const waiting = get("s1", "/v1/namespaces?index=1000000&wait=5s", cliPair());
    const renewed = join(certificates, "renewed");
    mkdirSync(renewed);
    for (const file of ["nomad-agent-ca.pem", "nomad-agent-ca-key.pem"])
      copyFileSync(join(certificates, file), join(renewed, file));
    steppe(["tls", "cert", "create", "-server"], {}, renewed);
    for (const file of ["global-server-nomad.pem", "global-server-nomad-key.pem"])
      copyFileSync(join(renewed, file), join(certificates, file));
    for (const name of NAMES) process.kill(cluster.pid(name) ?? 0, "SIGHUP");
    await until(async () => (await serialOf("s1")) !== before, "the new certificate");
    expect((await waiting).status).toBe(200);
    // A server that starts now has to be let in by those that run, and lets them in.
    await cluster.kill("s3", "SIGKILL");
    cluster.start("s3");
    await until(async () => (await get("s3", "/v1/jobs", cliPair())).status === 200, "s3 to be back");
  });
});

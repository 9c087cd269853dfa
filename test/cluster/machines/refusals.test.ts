// Tags: never-repeat
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import { join } from "node:path";
import { connect } from "node:tls";

import { afterAll, afterEach, beforeAll, describe, expect, test } from "@jest/globals";
import { endpointEntries } from "@steppe/api";

import { until } from "../../support/until.js";
import { LocalMachine } from "../../support/processes/local-machines.js";

let server, node, other, fresh, usedToken, nodeToken;

beforeAll(async () => {
  [server, node, other, fresh] = [
    await LocalMachine.create("server"),
    await LocalMachine.create("node"),
    await LocalMachine.create("other"),
    await LocalMachine.create("fresh"),
  ];
  await Promise.all([server.setUp("init"), other.setUp("init")]);
  [usedToken, nodeToken] = await Promise.all([server.token("node"), server.token("node")]);
  await node.setUp(`join ${usedToken}`);
});

afterAll(() => Promise.all([server, node, other, fresh].map((machine) => machine?.dispose())));

describe("join is refused, and changes nothing, for", () => {
  const refused = (words, reason, variables?) =>
    expect(fresh.run(`cluster join ${fresh.flags} ${words}`, variables)).rejects.toThrow(reason);

  afterEach(async () => {
    expect([readdirSync(fresh.home), readdirSync(fresh.configDir)]).toEqual([["etc"], ["test.json"]]);
    expect(await server.json("/v1/cluster/machines")).toHaveLength(2);
  });

  test("an expired token", async () => {
    const token = await server.token("node -ttl=1s");
    await until(async () => (await server.json("/v1/cluster/tokens")).some((row) => row.ExpiryTimeMs < Date.now()));
    await refused(token, "the join token has expired");
  });

  test("a used token", () => refused(usedToken, "has already been used by another machine"));

  test("a revoked token", async () => {
    const token = await server.token("node -reusable");
    await server.run(`cluster token revoke ${token}`);
    await refused(token, "was revoked");
  });

  test("a node's token for a server, also if its text is changed", async () => {
    await refused(`-server ${nodeToken}`, "for a node, not for a server");
    await refused(nodeToken.replace(".node.", ".server."), /for a node, not for a server.*403/);
  });

  test("a token of another cluster", async () => {
    await refused(`-address=127.0.0.1:${other.port} ${nodeToken}`, "the token is of another cluster");
  });

  test("a machine that has other data", async () => {
    const before = other.file("key.pem");
    await expect(other.run(`cluster join ${other.flags} ${nodeToken}`)).rejects.toThrow("has other data");
    expect(other.file("key.pem")).toBe(before);
    await expect(node.run(`cluster init ${node.flags}`)).rejects.toThrow("cannot start a new cluster");
    mkdirSync(join(fresh.dataDir, "raft"), { recursive: true });
    await refused(nodeToken, "has other data");
    expect(existsSync(join(fresh.dataDir, "tls"))).toBe(false);
    rmSync(fresh.dataDir, { recursive: true });
  });

  test.each(["another cluster's", "a node's"])(
    "a server that shows the right root, but has %s certificate",
    async (whose) => {
      const holder = whose === "a node's" ? node : other;
      const received = [];
      const impostor = createServer(
        { key: holder.file("key.pem"), cert: holder.certificate.Chain },
        (request, response) => {
          received.push(`${request.method} ${request.url}`);
          response.end(JSON.stringify({ Region: "global", Certificate: server.file("ca.pem") }));
        },
      );
      await once(impostor.listen(0, "127.0.0.1"), "listening");
      await refused(
        `-address=127.0.0.1:${impostor.address().port} ${nodeToken}`,
        "is not the one that the token names",
      ).finally(() => impostor.close());
      expect(received).toEqual([`GET /v1/cluster/root/${nodeToken.split(".")[3]}`]);
    },
  );

  test("a wrong clock", async () => {
    const code = "const now = Date.now; Date.now = () => now() + 7_230_000;";
    await refused(nodeToken, /clock is 2h\S* ahead of/, {
      NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}`,
    });
  });

  test("a port that is in use", async () => {
    const occupant = createTcpServer().listen(fresh.port, "127.0.0.1");
    await once(occupant, "listening");
    await refused(nodeToken, `cannot listen on port ${fresh.port}`).finally(() => occupant.close());
  });

  test("an address at which the server does not reach the machine", () =>
    refused(`-advertise=127.0.0.2 ${nodeToken}`, `cannot connect to port ${fresh.port} of 127.0.0.2`));

  test("the name of a running server", async () =>
    refused(`-name=server ${await server.token("server")}`, "already has the name"));

  test("a file that would make a node a server", async () => {
    const file = join(fresh.configDir, "old.hcl");
    writeFileSync(file, "server {\n  enabled = true\n}\n");
    await refused(nodeToken, "old.hcl sets server.enabled").finally(() => rmSync(file));
  });
});

describe("without a token or a certificate", () => {
  test.each(["server", "node"])("a %s serves only health, the ways to log in, and public keys", async (role) => {
    const served = [];
    for (const [name, { method, path }] of endpointEntries) {
      const url = path.replaceAll(/:\w+\+?/g, "11111111-1111-4111-8111-111111111111");
      const { status } = await (role === "node" ? node : server).send(url, {
        method,
        body: method === "PUT" ? {} : undefined,
      });
      if (status < 400) served.push(name);
    }
    expect(served.sort()).toEqual(["getAgentHealth", "getSigningKeys", "listAuthMethods"]);
  });

  test.each(["status/leader", "catalog/datacenters", "catalog/nodes", "agent/members", "connect/ca/roots"])(
    "Consul's API refuses %s",
    async (path) => {
      expect((await server.send(`/v1/${path}`, { port: server.port + 3 })).status).toBe(403);
      expect((await node.send(`/consul/v1/${path}`)).status).toBe(403);
    },
  );

  test("only a server creates the mesh's authority", async () => {
    expect((await server.send("/consul/v1/connect/ca/create", { method: "PUT" })).status).toBe(403);
    expect(
      (await server.send("/consul/v1/connect/ca/roots", { headers: { "x-consul-token": server.file("token").trim() } }))
        .text,
    ).toContain("BEGIN CERTIFICATE");
  });

  test.each([1, 2])("the servers' port number %d ends the connection", async (offset) => {
    const socket = connect({ host: "127.0.0.1", port: server.port + offset, ca: server.file("ca.pem") });
    let received = "";
    socket.on("error", () => undefined).on("data", (bytes) => (received += bytes));
    socket.write("GET /v1/status/leader HTTP/1.1\r\nHost: x\r\n\r\n");
    await until(() => socket.closed);
    expect(received).toBe("");
  });
});

test("a reset to an empty cluster is refused because of a running server, and not of a running node", async () => {
  await expect(node.run(`cluster init -reset ${node.flags}`)).rejects.toThrow(`127.0.0.1:${server.port} runs`);
});

test("a machine's key and root's token are for their owner alone", () => {
  for (const name of ["key.pem", "token"])
    expect([name, statSync(join(server.dataDir, "tls", name)).mode & 0o077]).toEqual([name, 0]);
});

test("no secret is in an agent's log", () => {
  for (const secret of [usedToken.split(".")[4], server.file("token").trim(), "PRIVATE KEY"])
    expect(server.log + node.log).not.toContain(secret);
});

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { freePorts } from "../../../../test/support/ports.js";
import { withCheckingProxy } from "../../src/hooks/artifacts/checking-proxy.js";
import { fetchArtifact } from "../../src/hooks/artifacts/fetch-artifact.js";
import { artifactSettings } from "../../src/hooks/artifacts/settings.js";
import { probeNetwork } from "../../src/hooks/services/network-probes.js";
import { destinationRuleOf } from "../../src/network/confinement.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { layoutOf } from "../task-layout.js";

const REFUSED = "loopback is not one of this group's ports";
const NAMES_OF_LOOPBACK = ["127.0.0.1", "localhost", "0.0.0.0", "2130706433", "::ffff:127.0.0.1", "::ffff:0.0.0.0"];

let connections = 0;
const foreign = createServer((_, response) => response.end("foreign")).on("connection", () => connections++);
const own = createServer(({ url }, response) =>
  response.writeHead(url === "/away" ? 307 : 200, { location: `http://localhost:${portOf(foreign)}/` }).end("own"),
);
const portOf = (server): number => server.address().port;

beforeAll(() => Promise.all([foreign, own].map((server) => once(server.listen(0, "127.0.0.1"), "listening"))));
afterAll(async () => {
  for (const server of [foreign, own]) server.closeAllConnections();
  await Promise.all([foreign, own].map((server) => once(server.close(), "close")));
  await removeTemporaryDirectories();
});

const ruleOf = (Networks: object[] | null = [{ Mode: "cluster" }], task: object = { Driver: "docker" }, more = {}) =>
  destinationRuleOf(
    {
      Namespace: "team",
      ConfinedFrom: "10.232.0.0/14",
      Job: { TaskGroups: [{ Name: "g", Networks, Tasks: [task] }] },
      TaskGroup: "g",
      AllocatedResources: { Shared: { Ports: [{ Value: portOf(own) }] } },
      ...more,
    },
    "10.232.1.2",
  );

function check(Type: string, host: string, port: number, Path = "/") {
  const definition = { Type, Path, Method: "POST", Body: "x", GRPCService: "", TLSServerName: "" };
  return probeNetwork(definition, { host, port, rule: ruleOf() }, 60_000, new AbortController().signal);
}

async function download(GetterSource: string, limits: object = { destinationRule: ruleOf() }): Promise<string> {
  const directory = await temporaryDirectory();
  const artifact = { GetterSource, GetterMode: "file", RelativeDest: "local/file" };
  await fetchArtifact(artifact, layoutOf(directory), { ...artifactSettings({}), ...limits });
  return readFileSync(join(directory, "local/file"), "utf8");
}

test.each(["http", "tcp", "grpc"])(
  "a %s check cannot tell an open port of the loopback from a closed one",
  async (type) => {
    const before = connections;
    for (const port of [portOf(foreign), await freePorts()])
      for (const host of NAMES_OF_LOOPBACK)
        expect(await check(type, host, port)).toMatchObject({
          status: "critical",
          output: expect.stringContaining(REFUSED),
        });
    expect(connections).toBe(before);
  },
);

test("a check reaches the group's own port, also by a name, and follows no redirect to another", async () => {
  for (const type of ["http", "tcp"])
    for (const host of ["127.0.0.1", "localhost"])
      expect(await check(type, host, portOf(own))).toMatchObject({ status: "passing" });
  expect((await check("http", "127.0.0.1", portOf(own), "/away")).output).toContain(REFUSED);
});

test("an artifact does not come from another program on the loopback, also not over an idle connection", async () => {
  const url = `http://localhost:${portOf(foreign)}/`;
  expect(await download(url, {})).toBe("foreign");
  const before = connections;
  const git = `git::https://localhost:${portOf(foreign)}/r.git`;
  for (const source of [url, `http://127.0.0.1:${portOf(own)}/away`, `s3::${url}bucket/key`, git])
    await expect(download(source)).rejects.toThrow(REFUSED);
  await expect(download(`git::${url}r.git`)).rejects.toThrow("Git only over https:// or ssh://");
  await expect(download(`hg::${url}r`)).rejects.toThrow("no Mercurial");
  expect(connections).toBe(before);
  expect(await download(`http://127.0.0.1:${portOf(own)}/file`)).toBe("own");
});

test("a submodule of a Git repository reaches the group's own port, and no other", async () => {
  const repository = await temporaryDirectory();
  const git = (...args: string[]) => execFileSync("git", ["-C", repository, ...args], { stdio: "ignore" });
  git("init");
  git("update-index", "--add", "--cacheinfo", `160000,${"1".repeat(40)},sub`);
  const cloneWith = (url: string) => {
    writeFileSync(join(repository, ".gitmodules"), `[submodule "sub"]\npath = sub\nurl = ${url}\n`);
    git("add", ".gitmodules");
    git("-c", "user.name=n", "-c", "user.email=n@example.com", "commit", "-m", url);
    return download(`git::file://${repository}`, { destinationRule: ruleOf(), allowedDirectories: [repository] });
  };
  const before = connections;
  await expect(cloneWith(`https://localhost:${portOf(foreign)}/r.git`)).rejects.toThrow(REFUSED);
  await expect(cloneWith(`ssh://localhost:${portOf(foreign)}/r.git`)).rejects.toThrow("'ssh' not allowed");
  expect(connections).toBe(before);
  // The connection is made, and then fails because the port speaks no TLS.
  const handshake = once(own, "connection");
  await expect(cloneWith(`https://localhost:${portOf(own)}/r.git`)).rejects.not.toThrow(REFUSED);
  await handshake;
});

test("the proxy for Git carries a permitted connection in both directions", () =>
  withCheckingProxy(ruleOf(), async (proxy) => {
    const path = `localhost:${portOf(own)}`;
    const [, socket] = await once(request(proxy, { method: "CONNECT", path, agent: false }).end(), "connect");
    socket.write("GET / HTTP/1.0\r\n\r\n");
    expect((await socket.toArray()).join("")).toMatch(/^HTTP\/1.1 200[^]*own$/);
  }));

test("of the cluster network only the allocation's own address is permitted", () => {
  const permits = (address: string) => ruleOf()(address, 80) === undefined;
  expect(["10.232.1.2", "10.0.0.1", "2001:db8::1"].map(permits)).toEqual([true, true, true]);
  expect(["10.232.1.3", "::ffff:10.235.0.1", "::1%lo", "::"].filter(permits)).toEqual([]);
});

test("the rule applies to groups outside the node's network, in namespaces that forbid it", () => {
  for (const networks of [[{ Mode: "bridge" }], [{ Mode: "cluster" }], null]) expect(ruleOf(networks)).toBeDefined();
  expect([
    ruleOf([{ Mode: "bridge" }], undefined, { ConfinedFrom: undefined }),
    ruleOf([{ Mode: "host" }]),
    ruleOf(null, { Driver: "exec" }),
    ruleOf(null, { Driver: "docker", Config: { network_mode: "host" } }),
  ]).toEqual([undefined, undefined, undefined, undefined]);
});

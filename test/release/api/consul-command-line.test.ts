// The real `consul` command line against Steppe: every command works, or says that it is not supported.
import { spawn } from "node:child_process";
import { generateKeyPairSync, sign, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { MeshLeaf, MeshRoots } from "@steppe/structs";

import type { Processes } from "../../support/processes/processes.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { jsonOf, until } from "../../support/until.js";
import { consulOf, runProgram, startConsulCluster } from "../../support/peers/consul-cluster.js";
import type { Target } from "../../support/peers/target.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const SLOW_MS = 120_000;

/** These work on files, and need no agent. */
const OFFLINE = [
  "acl translate-rules",
  "agent",
  "connect envoy pipe-bootstrap",
  "keygen",
  "tls ca create",
  "tls cert create",
  "validate",
  "version",
];

let cluster: Processes;
let server: Target;
const typed: string[] = [];

const environment = (agent: string) => ({
  CONSUL_HTTP_ADDR: cluster.agent(agent).consul,
  CONSUL_HTTP_TOKEN: cluster.token,
});
const fileOf = (name: string) => join(cluster.directory, name);

function run(line: string, agent = "s1") {
  typed.push(line);
  return runProgram(["consul", ...line.split(" ")], cluster.directory, environment(agent));
}

/** The output of a command that must succeed. */
async function consul(line: string, agent = "s1"): Promise<string> {
  const { code, output } = await run(line, agent);
  if (code !== 0) throw new Error(`consul ${line} exited with ${code}:\n${output}`);
  return output;
}

async function expectOutputs(steps: readonly (readonly [string, RegExp])[], agent = "s1"): Promise<void> {
  for (const [line, output] of steps)
    expect([line, await consul(line, agent)]).toEqual([line, expect.stringMatching(output)]);
}

/** The issuer of the certificate that a proxy presents. */
async function issuerAt(port: number, { CertPEM: cert, PrivateKeyPEM: key }: MeshLeaf): Promise<string | undefined> {
  const socket = connectTls({ host: "127.0.0.1", port, cert, key, rejectUnauthorized: false });
  await once(
    socket.on("error", () => undefined),
    "secureConnect",
  );
  const issuer = socket.getPeerX509Certificate()?.issuer;
  socket.destroy();
  return issuer;
}

/** Starts a command that runs until it is stopped. */
function follow(line: string, agent: string) {
  typed.push(line);
  const env = { PATH: process.env["PATH"], CHECKPOINT_DISABLE: "1", ...environment(agent) };
  const child = spawn("consul", line.split(" "), { env, stdio: ["ignore", "pipe", "pipe"] });
  const closed = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  return {
    output: () => output,
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await closed;
    },
  };
}

const fieldOf = (output: string, name: string): string => new RegExp(`^${name}: +(\\S+)`, "m").exec(output)[1];

/** The commands that have no subcommands, from the help texts. */
async function listCommands(words: readonly string[] = []): Promise<string[]> {
  const { output } = await runProgram(["consul", ...words, "-h"], cluster.directory, {});
  const list = output.split(/^(?:Subcommands|Available commands are):$/m)[1] ?? "";
  const names = [...list.matchAll(/^ {4}([a-z][\w-]*) /gm)].map(([, name]) => name);
  if (names.length === 0) return [words.join(" ")];
  const commands = [];
  for (const name of names) commands.push(...(await listCommands([...words, name])));
  return commands;
}

unlessMissing(missingPrograms("consul")).describe("the consul command line", () => {
  beforeAll(async () => {
    cluster = await startConsulCluster([
      { name: "n1", region: "dc1", role: "client" },
      { name: "s2", region: "dc2", role: "server" },
    ]);
    cluster.token = fieldOf(await consul("acl bootstrap"), "SecretID");
    server = await consulOf(cluster, "s1");
    await consulOf(cluster, "n1");
  }, SLOW_MS);
  afterAll(() => cluster.dispose());

  test.each(["s1", "n1"])(
    "manages keys, locks and services at %s",
    async (agent) => {
      await expectOutputs(
        [
          ["kv put app/a one", /Success/],
          ["kv get -recurse", /^app\/a:one$/m],
          ["lock locks/a echo held", /^held$/m],
          [`services register -name=web-${agent} -port=80 -tag=blue`, /Registered/],
          [`maint -enable -service=web-${agent} -reason=repair`, /enabled/],
          ["maint", /repair/],
          [`maint -disable -service=web-${agent}`, /disabled/],
          ["catalog datacenters", /^dc1$/m],
          ["catalog nodes -near=_agent", new RegExp(`^Node.*\\n${agent} `)],
          ["watch -type=key -key=app/a", /"b25l"/],
        ],
        agent,
      );
      await until(
        async () => (await consul("catalog services -tags", agent)).match(`web-${agent} +blue`),
        "the service",
      );
      writeFileSync(fileOf("keys.json"), await consul("kv export app/", agent));
      await expectOutputs(
        [
          ["kv delete -recurse app/", /Success/],
          ["kv import @keys.json", /Imported: app\/a/],
          ["kv get app/a", /^one$/m],
          [`services deregister -id=web-${agent}`, /Deregistered/],
        ],
        agent,
      );
    },
    SLOW_MS,
  );

  test(
    "shows the agents and the cluster",
    async () => {
      writeFileSync(fileOf("entry.hcl"), 'kind = "service-defaults"\nname = "web"\nprotocol = "http"\n');
      await until(() => fetch(`http://${cluster.agent("s2").http}/v1/status/leader`).then(jsonOf), "the other region");
      await expectOutputs([
        [`join ${cluster.agent("s2").serf}`, /Successfully joined/],
        ["members", /^Node.*\ns1 .* alive +server .* dc1 .*\nn1 .* alive +client .* dc1 .*\n$/],
        ["members -wan", /^Node.*\ns1\.dc1 .*\ns2\.dc2 .*\n$/],
        ["info", /^agent:[^]*^build:[^]*commit_index = [1-9][^]*last_log_index = [1-9][^]*^serf_lan:[^]*members = 2/m],
        ["rtt n1", /Estimated n1 <-> s1 rtt/],
        ["rtt -wan s1.dc1", /Estimated s1.dc1 <-> s1.dc1 rtt/],
        ["reload", /reload triggered/],
        ["operator raft list-peers", /^s1 .* leader +true/m],
        ["operator autopilot set-config -max-trailing-logs=300 -redundancy-zone-tag=zone", /updated/],
        ["operator autopilot get-config", /MaxTrailingLogs = 300[^]*RedundancyZoneTag = "zone"/],
        ["config write entry.hcl", /^(Config entry written.*\n)?$/],
        ["config list -kind=service-defaults", /^web$/m],
        ["config read -kind=service-defaults -name=web", /"Protocol": "http"/],
        ["config delete -kind=service-defaults -name=web", /^(Config entry deleted.*\n)?$/],
      ]);
      await expectOutputs(
        [
          ["info", /^agent:[^]*^build:[^]*server = false/m],
          ["members", /^n1 /m],
        ],
        "n1",
      );
      // The region has no server to spare. test/cluster/access/consul-operator.test.ts removes one.
      expect(await run("operator raft remove-peer -id=none")).toEqual({
        code: 1,
        output: expect.stringContaining("none"),
      });
      await cluster.kill("s2", "SIGKILL");
    },
    SLOW_MS,
  );

  test(
    "manages policies, roles and tokens",
    async () => {
      writeFileSync(fileOf("rules.hcl"), 'key_prefix "" { policy = "read" }');
      const policy = fieldOf(await consul("acl policy create -name=p -rules=@rules.hcl"), "ID");
      const role = fieldOf(await consul("acl role create -name=r -policy-name=p"), "ID");
      const token = fieldOf(await consul("acl token create -role-name=r -local -expires-ttl=1h"), "AccessorID");
      await expectOutputs([
        [`acl policy update -id=${policy} -description=changed`, /changed/],
        ["acl policy read -name=p", /key_prefix/],
        ["acl policy list", /^p:/m],
        [`acl role update -id=${role} -service-identity=web`, /web/],
        ["acl role read -name=r", / - p$/m],
        ["acl role list", /^r:/m],
        [`acl token update -id=${token} -description=changed -merge-roles`, /changed/],
        [`acl token read -id=${token.slice(0, 8)}`, / - r$/m],
        [`acl token clone -id=${token}`, /Local: +true[^]*Expiration Time/],
        ["acl token list", /Anonymous Token/],
        [`acl set-agent-token agent ${cluster.token}`, /set successfully/],
        [`acl token delete -id=${token}`, /deleted/],
        ["acl role delete -name=r", /deleted/],
        ["acl policy delete -name=p", /deleted/],
      ]);
    },
    SLOW_MS,
  );

  test(
    "manages auth methods and binding rules, and logs in",
    async () => {
      const { publicKey, privateKey } = generateKeyPairSync("ed25519");
      const Config = {
        JWTValidationPubKeys: [publicKey.export({ type: "spki", format: "pem" })],
        JWTSupportedAlgs: ["EdDSA"],
      };
      // This version of the command line has flags only for the type kubernetes.
      await server.json("PUT /v1/acl/auth-method", { Name: "ci", Type: "jwt", Config });
      const now = Math.floor(Date.now() / 1000);
      const claims = [{ alg: "EdDSA" }, { sub: "x", iat: now, exp: now + 3600 }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
      writeFileSync(fileOf("jwt"), `${claims}.${sign(null, Buffer.from(claims), privateKey).toString("base64url")}`);
      const rule = fieldOf(await consul("acl binding-rule create -method=ci -bind-type=service -bind-name=web"), "ID");
      await expectOutputs([
        ["acl auth-method update -name=ci -description=changed", /changed/],
        ["acl auth-method read -name=ci", /EdDSA/],
        ["acl auth-method list", /^ci:/m],
        [`acl binding-rule update -id=${rule} -description=changed`, /changed/],
        [`acl binding-rule read -id=${rule}`, /BindName: +web/],
        ["acl binding-rule list", /AuthMethod: +ci/],
        ["login -method=ci -bearer-token-file=jwt -token-sink-file=token", /^$/],
      ]);
      const token = readFileSync(fileOf("token"), "utf8");
      await expectOutputs([
        [`acl token read -self -token=${token}`, /Service Identities:\s+web/],
        [`logout -token=${token}`, /^$/],
        [`acl binding-rule delete -id=${rule}`, /deleted/],
        ["acl auth-method delete -name=ci", /deleted/],
      ]);
    },
    SLOW_MS,
  );

  test(
    "delivers each event once, and only to the agents that it is for",
    async () => {
      await consul("services register -name=db -tag=primary", "n1");
      await until(async () => (await server.json<unknown[]>("GET /v1/catalog/service/db")).length > 0, "the service");
      await using onServer = follow("watch -type=event -name=e cat", "s1");
      await using onNode = follow("watch -type=event -name=e cat", "n1");
      const payloads = (watch: typeof onNode) =>
        [...watch.output().matchAll(/"Payload":"(.*?)"/g)].map(([, text]) => atob(text));
      const fireAtAll = async (payload: string) => {
        await consul(`event -name=e ${payload}`);
        await until(
          () => [onServer, onNode].every((watch) => payloads(watch).includes(payload)),
          `the event ${payload}`,
        );
      };
      await fireAtAll("first");
      for (const flags of [
        "-node=^s",
        "-node=none",
        "-service=db",
        "-service=db -tag=prim",
        "-service=db -tag=replica",
      ])
        await consul(`event -name=e ${flags} -- ${flags.replace(" ", "")}`, "n1");
      await fireAtAll("last");
      expect(payloads(onServer)).toEqual(["first", "-node=^s", "last"]);
      expect(payloads(onNode)).toEqual(["first", "-service=db", "-service=db-tag=prim", "last"]);
    },
    SLOW_MS,
  );

  test(
    "saves, inspects and restores snapshots, also those of the steppe command",
    async () => {
      const steppe = async (line: string) => {
        const variables = { NOMAD_ADDR: `http://${cluster.agent("s1").http}`, NOMAD_TOKEN: cluster.token };
        const exit = await runProgram(
          [process.execPath, STEPPE, "operator", "snapshot", ...line.split(" ")],
          cluster.directory,
          variables,
        );
        expect(exit).toMatchObject({ code: 0 });
      };
      await consul("kv put saved by-consul");
      await expectOutputs(
        [
          ["snapshot save consul.snap", /Saved and verified/],
          ["snapshot inspect consul.snap", /^Index +[1-9]/m],
        ],
        "n1",
      );
      await consul("kv put saved by-steppe");
      // This is the envelope that earlier versions wrote in both APIs.
      await steppe("save steppe.snap");
      await expectOutputs(
        [
          ["snapshot restore consul.snap", /Restored/],
          ["kv get saved", /by-consul/],
        ],
        "n1",
      );
      await expectOutputs([
        ["snapshot restore steppe.snap", /Restored/],
        ["kv get saved", /by-steppe/],
      ]);
      await steppe("inspect consul.snap");
      await steppe("restore consul.snap");
      await expectOutputs([["kv get saved", /by-consul/]]);
    },
    SLOW_MS,
  );

  test(
    "follows the log, and captures a debug archive",
    async () => {
      await using monitor = follow("monitor -log-level=trace", "s1");
      // Ten seconds is the shortest duration that the command takes.
      await expectOutputs([["debug -duration=10s -interval=5s -output=capture", /Saved debug archive/]]);
      await until(async () => (await consul("reload")) && /\[INFO\]/.test(monitor.output()), "a line of the log");
    },
    SLOW_MS,
  );

  test.each([
    "acl auth-method create -name=k -type=kubernetes -kubernetes-host=https://127.0.0.1:1 -kubernetes-ca-cert=c -kubernetes-service-account-jwt=j",
    "exec true",
    "keyring -list",
    `keyring -install=${btoa("k".repeat(32))}`,
  ])("says that it is not supported: %s", async (line) => {
    const { code, output } = await run(line);
    expect([code > 0, output]).toEqual([true, expect.stringContaining("is not supported")]);
  });

  test(
    "manages intentions and the certificate authority",
    async () => {
      const Config = { LeafCertTTL: "24h", RotationPeriod: "2160h" };
      writeFileSync(fileOf("ca.json"), JSON.stringify({ Provider: "consul", Config }));
      await expectOutputs([
        ["intention create -meta=team=shop a b", /^Created: a => b \(allow\)/],
        ["intention check a b", /^Allowed/],
        ["intention create -deny -replace a b", /^$/],
        ["intention get a b", /Action: +deny/],
        ["intention match b", /^a => b \(deny\)/],
        ["intention delete a b", /^Intention deleted/],
        ["connect ca get-config", /"LeafCertTTL": "72h"/],
        ["connect ca set-config -config-file=ca.json", /^Configuration updated/],
        ["connect ca get-config", /"LeafCertTTL": "24h"/],
      ]);
      expect(await run("intention check a b")).toEqual({ code: 1, output: "Denied\n" });
    },
    SLOW_MS,
  );

  test(
    "runs its own proxies, which call each other between a server and a node agent",
    async () => {
      const first = await freePorts(6);
      const sides = ["s1", "n1"].map((agent, at) => ({ agent, name: `mesh-${agent}`, port: first + 3 * at }));
      const stops: (() => unknown)[] = [];
      await using _all = { [Symbol.asyncDispose]: async () => void (await Promise.all(stops.map((stop) => stop()))) };
      for (const [at, { agent, name, port }] of sides.entries()) {
        const application = createServer((socket) => socket.on("error", () => undefined).end(name));
        await once(application.listen(port, "127.0.0.1"), "listening");
        stops.push(() => application.close());
        const upstreams = [{ destination_name: sides[1 - at].name, local_bind_port: port + 2 }];
        const checks = [{ name: "listens", tcp: `127.0.0.1:${port + 1}`, interval: "1s" }];
        const service = { name, port, connect: { sidecar_service: { port: port + 1, checks, proxy: { upstreams } } } };
        writeFileSync(fileOf(`${name}.json`), JSON.stringify({ service }));
        await consul(`services register ${name}.json`, agent);
        stops.push(follow(`connect proxy -sidecar-for=${name}`, agent)[Symbol.asyncDispose]);
      }
      /** What each side receives from its upstream. */
      const answers = async (): Promise<string> =>
        (await Promise.all(sides.map(({ port }) => text(connect(port + 2, "127.0.0.1")).catch(() => "")))).join();
      await consul("intention create mesh-s1 mesh-n1");
      await consul("intention create mesh-n1 mesh-s1");
      await until(async () => (await answers()) === "mesh-n1,mesh-s1", "calls in both directions");

      // Each proxy presents a leaf of the new root, and no call fails on the way there.
      await server.json("PUT /v1/connect/ca/rotate");
      await until(async () => {
        expect(await answers()).toBe("mesh-n1,mesh-s1");
        const { Roots } = await server.json<MeshRoots>("GET /v1/connect/ca/roots");
        const leaf = await server.json<MeshLeaf>("GET /v1/agent/connect/ca/leaf/probe");
        const issuers = await Promise.all(sides.map(({ port }) => issuerAt(port + 1, leaf)));
        return issuers.every((issuer) => issuer === new X509Certificate(Roots[0].RootCert).subject);
      }, "the renewed certificates");

      // With ACLs, a call without an intention is denied.
      await consul("intention delete mesh-s1 mesh-n1");
      await until(async () => (await answers()) === ",mesh-s1", "the denial of one direction");
      const envoy = await run("connect envoy -sidecar-for=mesh-s1 -bootstrap");
      expect(envoy.output).toContain("does not have grpc port enabled");
    },
    SLOW_MS,
  );

  test(
    "makes a failed server and a live agent leave",
    async () => {
      await until(async () => /^s2.* failed/m.test(await consul("members -wan")), "the failure");
      await expectOutputs([
        ["force-leave s2.dc2", /^$/],
        ["members -wan", /^s2.* left/m],
      ]);
      await expectOutputs([["leave", /Graceful leave complete/]], "n1");
      expect(await cluster.ended("n1")).toBe(0);
    },
    SLOW_MS,
  );

  test(
    "the tests above have typed every command",
    async () => {
      const commands = await listCommands();
      expect(commands.length).toBeGreaterThan(80);
      const untried = commands.filter((command) => !typed.some((line) => `${line} `.startsWith(`${command} `)));
      expect(untried).toEqual(OFFLINE);
    },
    SLOW_MS,
  );
});

import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer, request } from "node:http";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { resolve } from "node:path";

import { expect } from "@jest/globals";

import { type Caller, type Stage, withServer } from "./caller.js";

const read = (path: string): string => readFileSync(path, "utf8");
const daysOf = ({ validTo }: X509Certificate): number => Math.round((Date.parse(validTo) - Date.now()) / 86_400_000);

async function formatting({ steppe }: Stage): Promise<void> {
  mkdirSync("tree/inner", { recursive: true });
  writeFileSync("tree/inner/a.hcl", "a=1\n");
  expect(await steppe.ok("fmt -check tree")).toBe("");
  expect(await steppe.ok("fmt -check -recursive tree", 1)).toBe("tree/inner/a.hcl");
  expect(await steppe.ok("fmt -write=false -list=false tree/inner")).toBe("");
  expect(read("tree/inner/a.hcl")).toBe("a=1\n");
  await steppe.formats("version", "Version", (await steppe.ok("version")).replace("Steppe v", ""));
}

async function examples({ steppe }: Stage): Promise<void> {
  for (const [index, kind] of ["node pool", "var", "quota", "volume"].entries()) {
    expect(await steppe.ok(`${kind} init -quiet -json example-${index}`)).toBe("");
    expect(JSON.parse(read(`example-${index}`))).toBeInstanceOf(Object);
  }
  for (const [kind, file] of [
    ["node pool", "pool.nomad.json"],
    ["var", "spec.nv.json"],
  ]) {
    await steppe.shows(`${kind} init -out=json`, file);
    await steppe.fails(`${kind} init -out=yaml`, "-out needs hcl or json");
  }
  await steppe.shows("volume init -type=host", "volume.hcl");
  await steppe.ok("volume init -type=csi csi.hcl");
  expect(read("csi.hcl")).toMatch(/type += "csi"/);
  await steppe.ok("job init -short short.hcl");
  expect(read("short.hcl")).not.toContain("#");
  await steppe.ok("job init -connect connect.hcl");
  expect(read("connect.hcl")).toContain("sidecar_service");
  await steppe.ok("var put nomad/job-templates/mine template=text");
  expect(await steppe.ok("job init -list-templates")).toBe("mine");
  await steppe.ok("job init -template=mine mine.hcl");
  expect(read("mine.hcl")).toBe("text");
}

async function certificates({ steppe, cluster }: Stage): Promise<void> {
  await steppe.ok(
    "tls ca create -domain=test -days=30 -name-constraint -additional-domain=extra -common-name=Ours -country=NL " +
      "-province=NH -locality=Ams -street-address=Dam -postal-code=1012 -organization=Org -organizational-unit=Ops",
  );
  const authority = new X509Certificate(read("test-agent-ca.pem"));
  expect(authority.subject.split("\n").sort()).toEqual([
    "C=NL",
    "CN=Ours",
    "L=Ams",
    "O=Org",
    "OU=Ops",
    "ST=NH",
    "postalCode=1012",
    "street=Dam",
  ]);
  expect([daysOf(authority), authority.raw.includes("extra")]).toEqual([30, true]);
  copyFileSync("test-agent-ca.pem", "ca.pem");
  copyFileSync("test-agent-ca-key.pem", "ca.key");
  for (const kind of ["server", "client", "cli"]) {
    await steppe.ok(`tls cert create -${kind} ${SIGNING}`);
    expectSigned(read(`global-${kind}-test.pem`), kind);
  }
  await withTlsProxy(cluster.address, (address) => throughTls(steppe, `-address=${address}`));
}

const SIGNING =
  "-ca=ca.pem -key=ca.key -domain=test -days=7 -additional-dnsname=a.extra -additional-ipaddress=10.1.2.3";

function expectSigned(pem: string, kind: string): void {
  const certificate = new X509Certificate(pem);
  expect([certificate.subject, daysOf(certificate)]).toEqual([`CN=${kind}.global.test`, 7]);
  expect(certificate.subjectAltName).toMatch(/a\.extra.*10\.1\.2\.3/);
  expect(certificate.checkIssued(new X509Certificate(read("ca.pem")))).toBe(true);
}

/** Runs the steps with a proxy that demands a client certificate. It uses the files that `certificates` has made. */
export async function withTlsProxy(target: string, steps: (address: string) => Promise<void>): Promise<void> {
  const tls = { ca: read("ca.pem"), cert: read("global-server-test.pem"), key: read("global-server-test-key.pem") };
  const proxy = createServer({ ...tls, requestCert: true }, (incoming, outgoing) => {
    const options = { method: incoming.method, headers: incoming.headers, agent: false };
    incoming.pipe(
      request(target + incoming.url, options, (response) =>
        response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
      ),
    );
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  try {
    await steps(`https://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  } finally {
    proxy.close();
    proxy.closeAllConnections();
  }
}

async function throughTls(steppe: Caller, address: string): Promise<void> {
  const own = `${address} -client-cert=global-cli-test.pem -client-key=global-cli-test-key.pem`;
  mkdirSync("authorities");
  copyFileSync("ca.pem", "authorities/ca.pem");
  await steppe.fails(`namespace list ${own}`, "set -ca-cert");
  await steppe.fails(`namespace list ${address} -ca-cert=ca.pem`, "no answer");
  await steppe.fails(`namespace list ${own} -ca-cert=ca.pem -tls-server-name=other`, "set -tls-server-name");
  for (const trust of ["-ca-cert=ca.pem", "-ca-path=authorities", "-tls-skip-verify"])
    await steppe.shows(`namespace list ${own} ${trust}`, "default");
  await steppe.ok(`node add edge ${own} -ca-cert=ca.pem ${SIGNING}`);
  expect(steppe.requests).toContain('"TTL":"30m"');
  const script = await steppe.ok(
    `node add edge ${own} -ca-cert=ca.pem ${SIGNING} -node-pool=gpu -dc=ams -ttl=2m -config-dir=/etc/s -data-dir=/srv/s`,
  );
  expect(steppe.requests).toContain('"NodePool":"gpu","TTL":"2m"');
  expect(script).toMatch(
    /cat >\/etc\/s\/agent.hcl[^]*datacenter = "ams"\ndata_dir += "\/srv\/s"[^]*node_pool += "gpu"/,
  );
  expectSigned(/agent\.pem <<'END_OF_FILE'\n([^]*?)END_OF_FILE/.exec(script)![1], "client");
}

async function general({ steppe }: Stage): Promise<void> {
  await steppe.adds("namespace list", "-force-color", "\u001B[1m");
  await steppe.removes("namespace list -force-color", "-no-color", "\u001B[1m");
  await steppe.ignores("namespace list", "-ui");
  await steppe.fails("job status -region=nowhere", "No path to region");
}

async function vault({ steppe }: Stage): Promise<void> {
  writeFileSync("jwks-ca.pem", "CERTIFICATE");
  const flags = "-jwks-url=https://keys.test/jwks -jwks-ca-file=jwks-ca.pem -auth-path=ours -kv-path=kv";
  await steppe.shows(`setup vault -dry-run ${flags}`, /sys\/auth\/ours[^]*keys\.test[^]*"CERTIFICATE"[^]*kv\/data\//);
  await withServer(
    (incoming, response) => response.writeHead(incoming.method === "GET" ? 404 : 204).end(),
    async (address, received) => {
      Object.assign(process.env, { VAULT_ADDR: address, VAULT_TOKEN: "root" });
      await steppe.ok("setup vault -destroy -y");
      expect(received).toContainEqual(expect.stringContaining("DELETE /v1/sys/auth/jwt-nomad"));
      await steppe.shows("setup vault -destroy -yes", "Deleted");
    },
  );
  await steppe.shows("setup vault -check -verbose", "is ready");
  expect(await steppe.json("setup vault -check")).toMatchObject({ JobsWithoutVaultIdentity: [] });
  expect(await steppe.ok("setup vault -check -t '{{len .JobsWithoutVaultIdentity}}'")).toBe("0");
}

async function hostAgent({ steppe }: Stage): Promise<void> {
  const engineRequests: string[] = [];
  const engine = createHttpServer((incoming, response) => {
    engineRequests.push(incoming.url!);
    response.setHeader("content-type", "application/json").end("[]");
  }).listen(resolve("engine.sock"));
  await once(engine, "listening");
  const type = "11111111-2222-3333-4444-555555555555";
  const registered = JSON.stringify({ hostID: "h", hostToken: "t", status: { mode: "terminate" } });
  await withServer(
    (_incoming, response) => response.writeHead(201).end(registered),
    async (address, received) => {
      const flags = `-runtime=podman -socket=${resolve("engine.sock")} -data-dir=host -server-type=${type}`;
      await steppe.ok(`host-agent -controller=${address} ${flags} -registration-token=let-me-in`);
      expect(received[0]).toContain(type);
      expect(received[0]).toContain("let-me-in");
    },
  ).finally(() => engine.close().closeAllConnections());
  expect(engineRequests).toContainEqual(expect.stringContaining("containers"));
  expect(existsSync("host")).toBe(true);
}

export const localAreas = [formatting, examples, certificates, general, vault, hostAgent];

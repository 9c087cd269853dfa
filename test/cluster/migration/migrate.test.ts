// `steppe migrate` with a second Steppe in the place of Nomad and Consul. test/release/migration has the real ones.
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { createAuthority, issueCertificate } from "../../../packages/cli/src/certificates.js";
import {
  countsOf,
  deployed,
  migrate,
  mockJob,
  startMirror,
  startNewCluster,
  write,
} from "../../support/peers/migration/clusters.js";
import type { Target } from "../../support/peers/target.js";
import { until } from "../../support/until.js";

let nomad: Target, here: Target;
const directory = mkdtempSync(join(tmpdir(), "migrate-"));
const run = (...words: string[]) => migrate({ here, nomad }, ...words);
const places = async () =>
  JSON.parse((await run("status", "-json")).text).map(({ ID, Nomad, Steppe }) => `${ID}: ${Nomad}, ${Steppe}`);

beforeAll(async () => {
  const withSide = (side: string) => ({ acl: false, configuration: { client: { meta: { side } } } });
  [nomad, here] = await Promise.all([startNewCluster(withSide("old")), startNewCluster(withSide("new"))]);
});
afterAll(async () => {
  await Promise.all([nomad?.stop(), here?.stop()]);
  rmSync(directory, { recursive: true });
});

/** An HTTPS proxy for the old cluster that requires a client certificate, and records the requests' methods. */
async function startTlsProxy() {
  const authority = await createAuthority({ subject: { CN: "test" }, days: 1, permittedDomains: [] });
  const leaf = {
    subject: { CN: "old" },
    days: 1,
    dnsNames: ["old.test"],
    ipAddresses: [],
    usages: ["server", "client"],
  };
  const { certificate: cert, key } = await issueCertificate(authority, leaf);
  const files = { ca: authority.certificate, cert, key };
  for (const [name, pem] of Object.entries(files)) writeFileSync(join(directory, name), pem);
  const methods = new Set<string>();
  const server = createServer({ ...files, requestCert: true }, (incoming, outgoing) => {
    methods.add(incoming.method);
    const forwarded = request(nomad.address + incoming.url, { method: incoming.method, agent: false }, (response) =>
      response.pipe(outgoing.writeHead(response.statusCode, response.headers)),
    );
    incoming.pipe(forwarded);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `https://127.0.0.1:${server.address().port}`;
  return { url, methods, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

test("a copy over TLS only reads, and another address of the same cluster is accepted", async () => {
  await until(() => nomad.json("PUT /v1/var/db", { Items: { a: "b" } }));
  await write(nomad, "PUT /consul/v1/kv/a", "b");
  await using proxy = await startTlsProxy();
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => join(directory, name));
  expect(await migrate({ here }, "-from", proxy.url)).toEqual({
    code: 1,
    text: expect.stringContaining("-from-ca-cert"),
  });
  const { code, text } = await migrate(
    { here },
    "-from",
    proxy.url,
    "-from-ca-cert",
    ca,
    "-from-client-cert",
    cert,
    "-from-client-key",
    key,
    "-consul",
    `${proxy.url}/consul`,
    "-consul-ca-cert",
    ca,
    "-consul-client-cert",
    cert,
    "-consul-client-key",
    key,
    "-from-tls-server-name",
    "old.test",
    "-consul-tls-server-name",
    "old.test",
  );
  expect([code, countsOf(text, "variables"), countsOf(text, "keys")]).toEqual([0, [1, 0, 0, 0, 0], [1, 0, 0, 0, 0]]);
  expect([...proxy.methods]).toEqual(["GET"]);
  expect(countsOf((await run()).text, "variables")).toEqual([0, 0, 0, 1, 0]);
});

test("another cluster is refused, and so is one whose ACLs would be lost", async () => {
  const other = await startNewCluster({ nodes: 0 });
  const withAcls = await migrate({ here, nomad: other });
  const dryRun = await migrate({ here, nomad: other }, "-dry-run").finally(() => other.stop());
  expect(withAcls).toEqual({ code: 1, text: expect.stringContaining("enable ACLs first") });
  expect(dryRun).toEqual({ code: 1, text: expect.stringContaining("the copies here are from") });
});

test("a job that fails here is left running there, also if it was stopped first", async () => {
  const Tasks = [{ Name: "t", Driver: "raw_exec", Resources: { CPU: 10, MemoryMB: 16 } }];
  const Config = { command: "/bin/sh", args: ["-c", "test ${meta.side} = old && exec sleep 3600"] };
  const group = {
    Tasks: [{ ...Tasks[0], Config }],
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    Update: { MinHealthyTime: 60e9 },
  };
  await write(nomad, "PUT /v1/jobs", { Job: mockJob("picky", group) });
  expect(await run("switch", "picky")).toEqual({ code: 1, text: expect.stringContaining("it was not copied") });
  await run();
  for (const flags of [[], ["-stop-first"]]) {
    const failure = /picky.g\[0\] has failed in Steppe: .* It is left running in Nomad/;
    expect(await run("switch", "-use-version", "latest", ...flags, "picky")).toEqual({
      code: 1,
      text: expect.stringMatching(failure),
    });
    expect(await places()).toEqual(["picky: running, held"]);
  }
  await write(nomad, "DELETE /v1/job/picky?purge=true");
});

test("a namespace is switched, a change made here goes back too, and the migration is finished", async () => {
  const Networks = [{ DynamicPorts: [{ Label: "http" }] }];
  const web = mockJob("web", { Networks, Services: [{ Name: "web", Provider: "nomad", PortLabel: "http" }] });
  const nightly = mockJob("nightly", {}, { Type: "batch", Periodic: { Spec: "0 0 1 1 *" } });
  for (const Job of [web, nightly, mockJob("once", {}, { Type: "batch" })]) await write(nomad, "PUT /v1/jobs", { Job });
  await deployed(nomad, "web");
  expect(await run()).toMatchObject({ code: 0 });
  expect(await run("finish")).toEqual({
    code: 1,
    text: expect.stringContaining("still held: default/nightly, default/web"),
  });
  expect(await run("switch", "once")).toEqual({ code: 1, text: expect.stringContaining("would run a second time") });

  await using mirror = await startMirror({ here, nomad });
  expect(await run("mirror")).toEqual({ code: 1, text: expect.stringContaining("another mirror is running") });
  const switched = await run("switch", "-all", "-drain", "1ms", "-timeout", "90s");
  expect(switched).toEqual({
    code: 0,
    text: expect.stringContaining("stopping it in Nomad first (it has a schedule)"),
  });
  expect(await places()).toEqual(["nightly: stopped, running", "once: running, stopped", "web: stopped, running"]);
  expect(await nomad.json("GET /v1/service/web")).toMatchObject([{ JobID: "steppe-mirror" }]);
  expect(await run()).toMatchObject({ code: 0 });
  expect(await mirror.stop("SIGINT")).toMatchObject({ code: 0 });

  await write(here, "PUT /v1/jobs", { Job: { ...web, Meta: { changed: "here" } } });
  expect(await run("switch", "-back", "-drain", "1ms", "web")).toMatchObject({ code: 0 });
  expect(await nomad.json("GET /v1/job/web")).toMatchObject({ Stop: false, Meta: { changed: "here" } });
  expect(await run("finish")).toEqual({
    code: 1,
    text: expect.stringMatching(
      /Consul was not compared[^]*once: it is not stopped in Nomad[^]*web: it is not stopped/,
    ),
  });
  expect(await run("finish", "-force")).toEqual({ code: 0, text: expect.stringContaining("Left behind") });
  expect([await here.json("GET /v1/imports"), await nomad.text("GET /v1/job/steppe-mirror")]).toEqual([
    { Records: [], Next: "" },
    "404 job not found",
  ]);
});

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";
import { AcmeProblem } from "@steppe/access";
import { CertificateManager, KeyringManager, LoopRunner } from "@steppe/leader";
import { jobKey } from "@steppe/state";
import { type DomainStatus, INGRESS_JOB, type IngressCertificates, type IngressRoutes } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { SimulatedAuthority } from "../../../sim/src/product/cluster/authority.js";
import { SimulatedKeyring } from "../../../sim/src/product/cluster/keys.js";
import { certificateGauges } from "../../src/metrics/certificate-gauges.js";
import { jobInput, memoryKeys, secretOf, TestServer, uuid } from "./fixture.js";

const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000];
const SHOP = "shop.example.com";
const SETTINGS = { Email: "ops@example.com", Directory: "https://authority.example.com/" };
const [NODE, OTHER_NODE, PROXY] = [uuid("1"), uuid("2"), uuid("a")];

let clock: ManualClock;
let authority: SimulatedAuthority;
let server: TestServer;
let runner: LoopRunner | undefined;
let headers: Record<string, string>;
/** Called on the way to the authority and back. */
let travel: () => void;

const ask = (method: string, url: string, body?: unknown) => server.ask(method, url, body, headers);
const job = (id: string, HTTPS: string[], Namespace = "default") => {
  const Services = [{ Name: id, Provider: "nomad", PortLabel: "http", HTTPS }];
  const group = { ...jobInput(id).TaskGroups?.[0], Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services };
  return { Job: jobInput(id, { Namespace, TaskGroups: [group] }) };
};
const run = (id: string, domains: string[], namespace?: string) => ask("PUT", "/v1/jobs", job(id, domains, namespace));
const purge = (id: string) => ask("DELETE", `/v1/job/${id}?purge=true`);
const statusOf = async (id = "shop") => ((await ask("GET", `/v1/job/${id}/domains`)).json as DomainStatus[])[0]!;
const retry = () => ask("PUT", "/v1/job/shop/domains/retry");
const ofNode = (part: string, id = NODE) => server.get(`/v1/node/${id}/ingress/${part}`, secretOf(id));
const served = async () => ((await ofNode("certificates")).json as IngressCertificates).Certificates;
const issued = () => authority.issuances.get(SHOP)?.length ?? 0;

function resetConnection(): never {
  throw new Error("connection reset");
}

/** Starts the loops as a new leader does. */
function lead(): void {
  runner?.stop();
  runner = new LoopRunner(server.context, [new CertificateManager(server.context)], { fullPassIntervalMs: 1000 * DAY });
  runner.start();
}

/** Jumps over all but the last hour, and then gives the loop ten more seconds. */
async function pass(ms: number): Promise<void> {
  await clock.pass(0);
  clock.advance(Math.max(0, ms - HOUR));
  await clock.pass(0);
  await clock.pass(Math.min(ms, HOUR) + 10 * SECOND);
}

function start(jobID: string, namespace: string, ID: string, Health = "healthy"): void {
  if (!server.state.get("allocations", ID)) server.place(server.state.get("jobs", jobKey(namespace, jobID))!, ID, NODE);
  const update = { ID, NodeID: NODE, ClientStatus: "running", TaskStates: { t: { State: "running", Health } } };
  server.apply("allocClientUpdate", { allocs: [update], evaluations: [], nowNs: 1e18 } as never);
}

async function setUp(options: { acl?: boolean; lifetimeMs?: number; isServing?: boolean } = {}): Promise<void> {
  const { acl = false, lifetimeMs = 90 * DAY, isServing = true } = options;
  const broken = (rule: string, text: string) => expect(`${rule}: ${text}`).toBe("");
  authority = new SimulatedAuthority({ nowMs: () => clock.nowMs(), lifetimeMs, broken });
  server = new TestServer(clock, { acl, context: { acme: authority.client(() => Promise.resolve().then(travel)) } });
  // It saves the time for an RSA key.
  Object.assign(server.context, { keyring: new SimulatedKeyring(server.state, memoryKeys()) });
  if (acl)
    headers = { "x-nomad-token": ((await ask("PUT", "/v1/acl/bootstrap")).json as { SecretID: string }).SecretID };
  await server.makeRootKey();
  for (const id of [NODE, OTHER_NODE]) await server.addNode(id);
  for (const Name of [INGRESS_JOB.Namespace, "other"]) await ask("PUT", "/v1/namespace", { Name });
  await ask("PUT", "/v1/ingress", SETTINGS);
  await ask("PUT", "/v1/jobs", { Job: jobInput(INGRESS_JOB.ID, { ...INGRESS_JOB, Type: "system" }) });
  start(INGRESS_JOB.ID, INGRESS_JOB.Namespace, PROXY, isServing ? "healthy" : "unhealthy");
  lead();
}

beforeEach(() => {
  [clock, headers, travel] = [new ManualClock(), {}, () => undefined];
});
afterEach(() => runner?.stop());

describe("a domain", () => {
  test("belongs to one namespace until its last job drops it, also if two register it at once", async () => {
    await setUp();
    const answers = await Promise.all([run("shop", [SHOP]), run("rival", ["SHOP.example.com."], "other")]);
    expect(answers.map(({ status }) => status)).toEqual([200, 400]);
    const refusal = 'shop.example.com belongs to the job "shop" in the namespace "default"';
    expect(answers[1].text).toContain(refusal);
    expect((await ask("PUT", "/v1/job/rival/plan", job("rival", [SHOP], "other"))).text).toContain(refusal);
    expect((await ask("PUT", "/v1/validate/job", job("rival", [SHOP], "other"))).json).toMatchObject({
      Warnings: expect.stringContaining(refusal),
    });
    expect((await run("blue", [SHOP])).text).toContain("the instances of both share its requests");
    await purge("shop");
    await ask("DELETE", "/v1/job/blue");
    expect((await run("rival", [SHOP], "other")).status).toBe(400);
    await run("blue", ["blue.example.com"]);
    expect((await run("rival", [SHOP], "other")).status).toBe(200);
    expect((await ask("PUT", "/v1/job/blue/revert", { JobID: "blue", JobVersion: 0 })).text).toContain("belongs to");
  });

  test("counts against its namespace's limit", async () => {
    await setUp({ isServing: false });
    const names = Array.from({ length: 1000 }, (_, at) => `${at}.example.com`);
    runner?.stop();
    expect((await run("many", names)).status).toBe(200);
    expect((await run("shop", [SHOP])).text).toContain("more than 1000 HTTPS domains");
  });

  test("leads to the instances of its namespace that serve, and to an unconfirmed one only without them", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await run("former", ["former.example.com"], "other");
    const register = (digit: string, JobID: string, Namespace: string, health: string, Status = "passing") => {
      start(JobID, Namespace, uuid(digit), health);
      const row = { ID: digit, ServiceName: JobID, Namespace, JobID, NodeID: NODE, AllocID: uuid(digit) };
      const Upserts = [{ ...row, Address: "10.0.0.1", Port: Number(digit), HTTPS: [SHOP], Checks: [{ Status }] }];
      return server.ask("PUT", `/v1/node/${NODE}/services`, { Upserts }, secretOf(NODE));
    };
    const ports = async () =>
      ((await ofNode("routes")).json as IngressRoutes).Routes.find(({ Domain }) => Domain === SHOP)?.Instances.map(
        ({ Port }) => Port,
      );
    await register("3", "shop", "default", "healthy");
    await register("4", "shop", "default", "unknown");
    await register("5", "shop", "default", "unknown", "pending");
    await register("6", "former", "other", "healthy");
    expect(await ports()).toEqual([3]);
    start("shop", "default", uuid("3"), "unhealthy");
    expect(await ports()).toEqual([4]);
  });

  test("has paths only in its own namespace, and only once all proxies know them", async () => {
    await setUp();
    expect((await run("api", [`${SHOP}/api`])).text).toContain("cannot route by path: upgrade that node first");
    await server.addNode(NODE, "ready", { Attributes: { "steppe.features": "https,https_paths" } });
    await run("api", [`${SHOP}/api`]);
    expect((await run("rival", [`${SHOP}/login`], "other")).text).toContain("belongs to");
    start("api", "default", uuid("3"));
    const instance = { Address: "10.0.0.1", Port: 3 };
    const row = { ID: "3", ServiceName: "api", Namespace: "default", JobID: "api", NodeID: NODE, AllocID: uuid("3") };
    const Upserts = [{ ...row, ...instance, HTTPS: [`${SHOP}/api`] }];
    await server.ask("PUT", `/v1/node/${NODE}/services`, { Upserts }, secretOf(NODE));
    const route = { Domain: SHOP, Instances: [], Paths: [{ Path: "/api", Instances: [instance] }] };
    expect((await ofNode("routes")).json.Routes).toMatchObject([{ ...route, HasOnlyPaths: true }]);
    expect((await run("shop", [SHOP])).text).not.toContain("share its requests");
    expect((await ofNode("routes")).json.Routes).toMatchObject([{ ...route, HasOnlyPaths: false }]);
    await pass(0);
    expect([issued(), (await statusOf("api")).Instances, (await statusOf("shop")).Instances]).toEqual([1, 1, 0]);
    expect(await statusOf("api")).toMatchObject({
      Paths: ["/api"],
      Summary: expect.stringContaining(`https://${SHOP}/api has`),
    });
  });
});

test("a proxy learns that its node is drained, and not that it is only ineligible", async () => {
  await setUp();
  const isDrainedAfter = async (part: string, body: object) => {
    await ask("PUT", `/v1/node/${NODE}/${part}`, body);
    return (await ofNode("routes")).json.IsDrained;
  };
  expect(await isDrainedAfter("eligibility", { Eligibility: "ineligible" })).toBe(false);
  expect(await isDrainedAfter("drain", { DrainSpec: { Deadline: 1e12 } })).toBe(true);
  expect(await isDrainedAfter("drain", { DrainSpec: null, MarkEligible: true })).toBe(false);
});

test("a job that wants a port of the ingress is told so", async () => {
  await setUp();
  const group = { ...jobInput("nginx").TaskGroups?.[0], Networks: [{ ReservedPorts: [{ Label: "web", Value: 80 }] }] };
  const { text } = await ask("PUT", "/v1/jobs", { Job: jobInput("nginx", { TaskGroups: [group] }) });
  expect(text).toContain("needs port 80, which the ingress has");
});

describe("the leader", () => {
  test("orders once a proxy serves, and renews at two thirds while the old certificate stays", async () => {
    await setUp({ isServing: false });
    expect((await run("shop", [SHOP])).text).toContain("no proxy of the ingress is serving");
    await pass(HOUR);
    expect(authority.orders).toEqual([]);
    expect(await statusOf()).toMatchObject({ State: "pending", Ordering: true });
    expect(certificateGauges(server.state, clock.nowMs()).map(({ value }) => value)).toEqual([0, 0]);
    start(INGRESS_JOB.ID, INGRESS_JOB.Namespace, PROXY);
    await pass(0);
    expect(await statusOf()).toMatchObject({ State: "valid", Problem: "", Ordering: false });
    const first = await served();
    await pass(60 * DAY - HOUR);
    expect(issued()).toBe(1);
    expect(certificateGauges(server.state, clock.nowMs())[1]?.value).toBeCloseTo(1 / 3, 2);
    authority.misdirected.add(SHOP);
    await pass(HOUR);
    expect(await statusOf()).toMatchObject({ State: "valid", Problem: "the renewal has failed: connection refused" });
    expect(await served()).toEqual(first);
    authority.misdirected.clear();
    await pass(MINUTE);
    expect(issued()).toBe(2);
    expect(await served()).not.toEqual(first);
  });

  test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14])(
    "continues an order that its predecessor has left at message %i, and gets one certificate",
    async (last) => {
      await setUp();
      let messages = 0;
      travel = () => void (++messages === last && lead());
      await run("shop", [SHOP]);
      await pass(0);
      await pass(0);
      expect(messages).toBeGreaterThanOrEqual(last);
      expect([issued(), (await statusOf()).State]).toEqual([1, "valid"]);
      // Only the response to the order itself cannot be found again.
      expect(authority.orders).toHaveLength(last <= 2 ? 2 : 1);
    },
  );

  test("requests a validation once, although its challenge stays pending", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await pass(0);
    expect(authority.orders).toMatchObject([{ validationRequests: 1, certificate: {} }]);
  });

  test("replaces a revoked certificate at its next look at the renewal information, and only once", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await pass(0);
    const { index } = server.state;
    await pass(6 * HOUR);
    expect(server.state.index).toBe(index);
    authority.orders[0].isRevoked = true;
    await pass(5 * HOUR);
    expect(issued()).toBe(1);
    await pass(HOUR);
    expect(authority.orders.map(({ replacedChain }) => replacedChain)).toEqual([undefined, "certificate 0"]);
    await pass(DAY);
    expect(issued()).toBe(2);
  });

  test("lists a revoked certificate that it cannot replace as a problem", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await pass(0);
    authority.orders[0].isRevoked = true;
    authority.misdirected.add(SHOP);
    lead();
    await pass(5 * HOUR);
    expect(authority.orders).toHaveLength(1);
    await pass(2 * HOUR + 10 * MINUTE);
    expect((await ask("GET", "/v1/problems")).text).toContain("the renewal has failed: connection refused");
  });

  test("lets five validations fail in an hour, however often users retry and leaders change", async () => {
    await setUp();
    authority.misdirected.add(SHOP);
    await run("shop", [SHOP]);
    for (let round = 0; round < 8; round++) {
      await pass(0);
      await retry();
      lead();
    }
    expect(authority.failures.get(SHOP)).toHaveLength(5);
    expect((await statusOf()).Summary).toMatch(/has no certificate: connection refused. The next attempt is at/);
    authority.misdirected.clear();
    await pass(65 * MINUTE);
    expect((await statusOf()).State).toBe("valid");
  });

  test("slows down to one attempt a day for a domain that keeps failing", async () => {
    await setUp();
    authority.misdirected.add(SHOP);
    await run("shop", [SHOP]);
    const delays: number[] = [];
    for (let waitMs = 0; delays.length < 9; delays.push(Math.round(waitMs / MINUTE))) {
      await pass(waitMs);
      waitMs = (await statusOf()).NextAttemptMs - clock.nowMs();
    }
    expect(delays).toEqual([5, 15, 60, 120, 240, 480, 1440, 1440, 1440]);
  });

  test.each([
    ["a failed validation", () => authority.misdirected.add(SHOP)],
    ["a lost connection to the authority", () => (travel = resetConnection)],
  ])("repeats a new domain's order after %s, and reports it as under way meanwhile", async (_, disturb) => {
    await setUp();
    disturb();
    await run("shop", [SHOP]);
    let status = await statusOf();
    for (let poll = 0; poll < 30 && status.Ordering; poll++) {
      if (status.Problem !== "") {
        authority.misdirected.clear();
        travel = () => undefined;
      }
      await clock.pass(SECOND / 2);
      status = await statusOf();
    }
    expect([status.State, status.Ordering, issued()]).toEqual(["valid", false, 1]);
  });

  test("reports no order as under way after a new domain's second failure", async () => {
    await setUp();
    authority.misdirected.add(SHOP);
    await run("shop", [SHOP]);
    await pass(0);
    expect(authority.failures.get(SHOP)).toHaveLength(2);
    expect(await statusOf()).toMatchObject({ State: "failed", Ordering: false });
  });

  test("keeps to Retry-After, against a retry and after a change of the leader", async () => {
    await setUp();
    travel = () => {
      travel = () => undefined;
      throw new AcmeProblem("rateLimited", "too many certificates", false, 3 * HOUR);
    };
    await run("shop", [SHOP]);
    await pass(0);
    await retry();
    lead();
    await pass(3 * HOUR - MINUTE);
    expect([authority.orders.length, (await statusOf()).Problem]).toEqual([0, "too many certificates"]);
    await pass(MINUTE);
    expect(issued()).toBe(1);
  });

  test("reuses the certificate of a purged job, and deletes it once it has expired", async () => {
    await setUp();
    for (let round = 0; round < 3; round++) {
      await run("shop", [SHOP]);
      await pass(0);
      await purge("shop");
      await pass(DAY);
    }
    expect([issued(), server.state.count("certificates")]).toEqual([1, 1]);
    await pass(90 * DAY);
    expect([issued(), server.state.count("certificates"), server.state.count("certificateOrders")]).toEqual([1, 0, 0]);
  });

  test("replaces certificates for another directory, five times a week for each, and not for another email", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await pass(0);
    await ask("PUT", "/v1/ingress", { ...SETTINGS, Email: "new@example.com" });
    await pass(0);
    expect(issued()).toBe(1);
    for (let round = 1; round <= 10; round++) {
      await ask("PUT", "/v1/ingress", { ...SETTINGS, Directory: SETTINGS.Directory + (round % 2 ? "staging" : "") });
      await pass(0);
    }
    expect(issued()).toBe(10);
    expect(await statusOf()).toMatchObject({ State: "valid", Problem: expect.stringContaining("rate limits") });
  });

  test("keeps renewing certificates that last only minutes", async () => {
    await setUp({ lifetimeMs: 3 * MINUTE });
    await run("shop", [SHOP]);
    for (let round = 0; round < 22; round++) await pass(2 * MINUTE);
    expect([issued(), (await statusOf()).State]).toEqual([24, "valid"]);
  });

  test("makes fewer than 300 new orders in three hours", async () => {
    await setUp();
    const row = { Directory: SETTINGS.Directory, URL: "", KeyID: "", IssuanceTimesMs: [], RetryAfterMs: 0 };
    const OrderTimesMs = Array.from({ length: 20 }, () => clock.nowMs());
    const rows = Array.from({ length: 14 }, (_, at) => ({
      ...row,
      Domain: `${at}.test`,
      OrderTimesMs,
      ModifyIndex: 0,
    }));
    server.apply("httpsWrite", { writes: rows.map((one) => ({ table: "certificateOrders", row: one })) as never });
    await run("shop", [SHOP]);
    await pass(2 * HOUR);
    expect(await statusOf()).toMatchObject({ State: "pending", Problem: expect.stringContaining("rate limits") });
    await pass(HOUR);
    expect(issued()).toBe(1);
  });
});

describe("the private keys", () => {
  test("are encrypted in the state, and move to a new root key", async () => {
    await setUp();
    await run("shop", [SHOP]);
    await pass(0);
    const before = await served();
    expect(before[0]?.PrivateKeyPEM).toBe("private key 1");
    const chunks: Buffer[] = [];
    for await (const chunk of server.state.snapshotChunks()) chunks.push(Buffer.from(chunk));
    expect(Buffer.concat(chunks).toString()).toContain(before[0]?.Chain);
    expect(Buffer.concat(chunks).toString()).not.toContain("private key");
    const { KeyID } = server.context.keyring.active();
    await server.makeRootKey();
    expect((await ask("DELETE", `/v1/operator/keyring/key/${KeyID}`)).text).toContain("keys of HTTPS certificates");
    await new KeyringManager(server.context).reconcile([], { signal: new AbortController().signal } as never);
    server.apply("rootKeyDelete", { keyIDs: [KeyID], force: false });
    expect(await served()).toEqual(before);
  });

  test("reach only the nodes with a proxy, and no policy opens the proxies' namespace", async () => {
    await setUp({ acl: true });
    expect((await ofNode("certificates")).status).toBe(200);
    expect((await ofNode("certificates", OTHER_NODE)).status).toBe(403);
    expect((await ask("GET", `/v1/node/${NODE}/ingress/certificates`)).status).toBe(403);
    await run("ingress", ["ingress.example.com"], "other");
    server.place(server.state.get("jobs", jobKey("other", "ingress"))!, uuid("b"), OTHER_NODE);
    expect((await ofNode("certificates", OTHER_NODE)).status).toBe(403);
    const Rules = `namespace "*" { policy = "write" }\noperator { policy = "write" }`;
    await ask("PUT", "/v1/acl/policy/all", { Name: "all", Rules });
    const token = await ask("PUT", "/v1/acl/token", { Type: "client", Policies: ["all"] });
    headers = { "x-nomad-token": (token.json as { SecretID: string }).SecretID };
    const query = `?namespace=${INGRESS_JOB.Namespace}`;
    expect((await ask("GET", `/v1/job/ingress${query}`)).status).toBe(200);
    const denied: [string, string, object?][] = [
      ["PUT", `/v1/jobs${query}`, { Job: jobInput(INGRESS_JOB.ID, INGRESS_JOB) }],
      ["DELETE", `/v1/job/ingress${query}`],
      ["PUT", `/v1/allocation/${PROXY}/stop`],
      ["GET", `/v1/client/allocation/${PROXY}/exec?task=t&command=["sh"]`],
      ["GET", `/v1/client/fs/cat/${PROXY}?path=t/secrets/ingress/caddy.json`],
      ["GET", `/v1/client/fs/logs/${PROXY}?task=t&type=stderr`],
      ["PUT", "/v1/ingress", SETTINGS],
      ["DELETE", "/v1/ingress"],
    ];
    for (const [method, url, body] of denied)
      expect([url, await server.statusOf(method, url, body, headers)]).toEqual([url, 403]);
  });
});

test.each([
  [{ Email: "a@example.com,b@example.com" }, "one address"],
  [{ Directory: "http://authority.example.com/" }, "an https URL"],
  ...["10.0.0.0/08", "{env.A}", "fe80::1%eth0", ""].map((text) => [{ Proxy: { TrustedProxies: [text] } }, "networks"]),
  [{ DirectoryCA: "nonsense" }, "certificates in PEM"],
])("the settings %j are refused", async (change, expected) => {
  server = new TestServer(clock);
  expect(await ask("PUT", "/v1/ingress", { ...SETTINGS, ...change })).toMatchObject({
    status: 400,
    text: expect.stringContaining(expected),
  });
});

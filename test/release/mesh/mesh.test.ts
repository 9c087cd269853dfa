// Jobs in the service mesh, on real nodes with bridge networks. Consul's own proxy and Traefik are the outside judges.
// The soak tier runs it too, with limits on time.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { parseJobFile } from "@steppe/hcl";
import type { Allocation, MeshRoots } from "@steppe/structs";

import { NAME_SERVER } from "../../../packages/client/src/hooks/mesh/transparent-proxy.js";
import { freePorts } from "../../support/ports.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { IS_SOAK } from "../../support/search.js";
import { until, witnesses } from "../../support/until.js";
import {
  addressOf,
  fetchText,
  missingBridge,
  NODE_ADDRESS,
  startMeshCluster,
} from "../../support/peers/mesh/mesh-cluster.js";
import { LAST_CALL, manualJob, SHOP } from "../../support/peers/mesh/mesh-jobs.js";

unlessMissing(missingBridge ?? missingPrograms("consul", "traefik", "curl")).describe("the service mesh", () => {
  let mesh: Awaited<ReturnType<typeof startMeshCluster>>;
  let apis: Allocation[], gate: Allocation, native: Allocation, transparent: Allocation, web: Allocation;
  const cleanUps: (() => unknown)[] = [];

  beforeAll(async () => {
    mesh = await startMeshCluster();
    await mesh.start();
    const all = await mesh.run(SHOP);
    [apis, [gate, native, transparent, web]] = [all.slice(0, 2), all.slice(2)];
  });

  afterAll(async () => {
    await Promise.all(cleanUps.map((cleanUp) => cleanUp()));
    await mesh.dispose();
  });

  const callFromWeb = (port = 9000, path = "/") =>
    fetchText(addressOf(web, "http"), `/?call=http://127.0.0.1:${port}${path}`);
  const isApi = (answer: string) => apis.some(({ ID }) => ID === answer);
  const logOf = ({ ID }: Allocation, task: string, type = "stderr") =>
    mesh.cluster.request("s", `/v1/client/fs/logs/${ID}?task=${task}&type=${type}&plain=true`).then(({ text }) => text);

  async function untilBothAnswer(call: () => Promise<string>) {
    const answers = new Set<string>();
    await until(async () => answers.add(await call()) && apis.every(({ ID }) => answers.has(ID)), "both instances");
  }

  /** The processes of this cluster's sidecars and gateways. */
  function proxyPids(inside = mesh.cluster.directory): string[] {
    return readdirSync("/proc").filter((pid) => {
      try {
        const isProxy = /^[^\0]*node\0--max-semi/.test(readFileSync(`/proc/${pid}/cmdline`, "utf8"));
        return isProxy && readlinkSync(`/proc/${pid}/cwd`).includes(inside);
      } catch {
        return false;
      }
    });
  }

  function startProgram(program: string, args: string[]) {
    const { PATH } = process.env;
    const env = {
      PATH,
      CHECKPOINT_DISABLE: "1",
      CONSUL_HTTP_ADDR: mesh.cluster.agent("s").consul,
      CONSUL_HTTP_TOKEN: mesh.cluster.token,
    };
    const child = spawn(program, args, { env, cwd: mesh.cluster.directory });
    let log = "";
    for (const output of [child.stdout, child.stderr])
      output.on("data", (chunk) => (log = `${log}${chunk}`.slice(-2000)));
    witnesses.add(() => `--- ${program}:\n${log}`);
    const closed = once(child, "close");
    cleanUps.push(() => (child.kill("SIGKILL"), closed));
  }

  /** Calls the API on new connections, through a sidecar and the gateway, during `action`. */
  async function expectNoFailedCall(action: (calls: (count: number) => Promise<unknown>) => Promise<void>) {
    const answers: string[] = [];
    let isDone = false;
    const loops = [callFromWeb, () => fetchText(addressOf(gate, "in"))].map(async (call) => {
      while (!isDone) answers.push((await Promise.all([call(), sleep(20)]))[0]);
    });
    const calls = (count: number) =>
      ((goal) => until(() => answers.length >= goal, "more calls"))(answers.length + count);
    await calls(4)
      .then(() => action(calls))
      .then(() => calls(20))
      .finally(() => (isDone = true));
    await Promise.all(loops);
    expect(answers.filter((answer) => !isApi(answer))).toEqual([]);
    return answers.length;
  }

  test("with ACLs a call needs an intention, and then reaches the instances on both nodes", async () => {
    await until(async () => {
      expect(await callFromWeb()).toMatch(/^failed: 502/);
      return (await logOf(apis[0], "connect-proxy-shop-api")).includes('refused "web": intentions deny it');
    }, "a refusal in the log");
    await mesh.intend("*", "shop-api", "allow");
    await untilBothAnswer(callFromWeb);
    await untilBothAnswer(() => fetchText(addressOf(gate, "in")));
    expect(JSON.parse(await fetchText(addressOf(web, "http"), "/?env"))).toMatchObject({
      "NOMAD_UPSTREAM_ADDR_shop-api": "127.0.0.1:9000",
      NOMAD_UPSTREAM_ADDR_shop_api: "127.0.0.1:9000",
      NOMAD_UPSTREAM_PORT_outside: "9001",
    });
    expect(await fetchText(addressOf(web, "metrics"), "/metrics")).toContain(
      'steppe_sidecar_upstream_instances{service="web",peer="shop-api"} 2\n',
    );
    expect(await fetchText(addressOf(apis[0], "svc_shop-api_ck_000000"), "/")).toMatch(/^failed: 404/);
  });

  test("an intention that denies refuses new connections of that caller only", async () => {
    const startedMs = performance.now();
    await mesh.intend("web", "shop-api", "deny");
    // Each instance's sidecar decides by itself, and calls alternate between them.
    while (isApi(await callFromWeb()) || isApi(await callFromWeb()));
    const tookMs = performance.now() - startedMs;
    if (IS_SOAK) console.log(`an intention refused new connections after ${Math.round(tookMs)} ms`);
    if (IS_SOAK) expect(tookMs).toBeLessThan(1000);
    expect(isApi(await fetchText(addressOf(gate, "in")))).toBe(true);
    await mesh.intend("web", "shop-api", "allow");
    await untilBothAnswer(callFromWeb);
  });

  test("a native service gets its own certificate over its socket, and no other", async () => {
    const { CONSUL_HTTP_ADDR } = JSON.parse(await fetchText(addressOf(native, "http"), "/?env"));
    expect(CONSUL_HTTP_ADDR).toMatch(/^unix:\/\/\/.*\/app\/secrets\/consul\.sock$/);
    // The test's directory makes the absolute path too long for a socket.
    const leaf = (service: string) =>
      fetchText(
        addressOf(native, "http"),
        `/?socket=secrets/consul.sock&call=http://x/v1/agent/connect/ca/leaf/${service}`,
      );
    expect(await leaf("native")).toMatch(/"ServiceURI":\s*"spiffe:[^"]*\/svc\/native"/);
    expect(await leaf("shop-api")).toMatch(/^failed: 403/);
    const listed = await until(
      async () => (await mesh.consul.json<object[]>("GET /v1/health/connect/native"))[0],
      "its row",
    );
    expect(listed).toMatchObject({ Service: { Service: "native", Connect: { Native: true } } });
  });

  test("a transparent proxy reaches a service by its virtual name, and closes the application's port", async () => {
    await until(async () => isApi(await logOf(transparent, "caller", "stdout")), "the caller's output");
    const inside = ["curl", "-s", "--noproxy", "*", "http://127.0.0.1:8080"];
    expect(execFileSync("nsenter", [`--net=/run/netns/${transparent.ID}`, ...inside]).toString()).toBe(transparent.ID);
    expect(await fetchText(addressOf(transparent, "http"))).toBe("failed: ECONNREFUSED");
  });

  test("a transparent proxy's tasks get the catalog's other names from their node", async () => {
    const Rules = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }';
    await mesh.consul.json("PUT /v1/acl/policy", { Name: "dns", Rules });
    await mesh.consul.json("PUT /v1/acl/token/00000000-0000-0000-0000-000000000002", { Policies: [{ Name: "dns" }] });
    const script = `const r = new dns.Resolver(); r.setServers([process.argv[2]]); r.resolve4(process.argv[1], (e, a) => console.log(a?.[0]))`;
    const lookUp = (name: string) =>
      execFileSync("nsenter", [
        `--net=/run/netns/${transparent.ID}`,
        process.execPath,
        "-e",
        script,
        name,
        NAME_SERVER.host,
      ])
        .toString()
        .trim();
    await until(() => lookUp("web.service.consul") === NODE_ADDRESS, "the address of a service");
    expect(lookUp("shop-api.virtual.global.consul")).toMatch(/^240\./);
  });

  /** Calls an instance's sidecar with the files that the templates of the native task have rendered. */
  async function callWithRenderedCertificates(): Promise<{ answer: string; cert: string; ca: string }> {
    const { NOMAD_SECRETS_DIR } = JSON.parse(await fetchText(addressOf(native, "http"), "/?env"));
    const [cert, key, ca] = ["cert", "key", "ca"].map((name) => readFileSync(`${NOMAD_SECRETS_DIR}/${name}`, "utf8"));
    const [host, port] = addressOf(apis[0], "connect-proxy-shop-api").split(":");
    const createConnection = () =>
      connect({ host, port: Number(port), cert, key, ca, checkServerIdentity: () => undefined });
    const [response] = await once(get({ createConnection }), "response");
    return { answer: (await response.toArray()).join(""), cert, ca };
  }

  test("caLeaf and caRoots render certificates with which a program calls a sidecar", async () => {
    expect((await callWithRenderedCertificates()).answer).toBe(apis[0].ID);
  });

  test("a poststop task reaches its upstream, and the sidecar ends after it", async () => {
    const Job = parseJobFile(LAST_CALL, { filename: "job.nomad.hcl", canonicalize: true, nowMs: () => 0 });
    await mesh.cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
    const ended = await until(async () => {
      const all = await mesh.cluster.json<Allocation[]>("s", "/v1/job/last-call/allocations");
      return all.find(({ ClientStatus }) => ClientStatus === "complete");
    }, "the allocation's end");
    expect(isApi(await logOf(ended, "after", "stdout"))).toBe(true);
  });

  const untilInstances = (count: number) =>
    until(
      async () =>
        (await fetchText(addressOf(web, "metrics"))).includes(`instances{service="web",peer="shop-api"} ${count}\n`),
      `${count} instances`,
    );
  const setHealth = (status: number) => untilBothAnswer(() => callFromWeb(9000, `/?health=${status}`));

  test("instances whose check is warning get calls, unless a resolver's subset has OnlyPassing", async () => {
    await setHealth(429);
    await until(
      async () => (await mesh.consul.json<object[]>("GET /v1/health/connect/shop-api?passing")).length === 0,
      "two warnings",
    );
    await expectNoFailedCall(async () => undefined);
    const resolver = { Kind: "service-resolver", Name: "shop-api", DefaultSubset: "calm" };
    await mesh.consul.json("PUT /v1/config", { ...resolver, Subsets: { calm: { OnlyPassing: true } } });
    await untilInstances(0);
    await mesh.consul.request("DELETE /v1/config/service-resolver/shop-api");
    await setHealth(200);
  });

  test("calls follow a resolver's subsets and a splitter's weights", async () => {
    const subsets = apis.map(({ ID }, at) => [`v${at}`, { Filter: `Service.ID contains "${ID}"` }]);
    const Subsets = { ...Object.fromEntries(subsets), live: { Filter: "live in Service.Tags" } };
    await mesh.consul.json("PUT /v1/config", {
      Kind: "service-resolver",
      Name: "shop-api",
      Subsets,
      DefaultSubset: "live",
    });
    await untilInstances(0);
    const Splits = [
      { Weight: 0, ServiceSubset: "v0" },
      { Weight: 100, ServiceSubset: "v1" },
    ];
    await mesh.consul.json("PUT /v1/config", { Kind: "service-splitter", Name: "shop-api", Splits });
    await untilInstances(1);
    for (let i = 0; i < 4; i++) expect(await callFromWeb()).toBe(apis[1].ID);
    for (const kind of ["splitter", "resolver"])
      await mesh.consul.request(`DELETE /v1/config/service-${kind}/shop-api`);
    await untilInstances(2);
    await untilBothAnswer(() => fetchText(addressOf(gate, "in")));
  });

  test("a subset whose filter has a misspelt field is named in an event of the caller's sidecar", async () => {
    const Subsets = { odd: { Filter: "Service.Tagz contains live" } };
    await mesh.consul.json("PUT /v1/config", {
      Kind: "service-resolver",
      Name: "shop-api",
      Subsets,
      DefaultSubset: "odd",
    });
    const sidecar = async () =>
      (await mesh.cluster.json("s", `/v1/allocation/${web.ID}`)).TaskStates["connect-proxy-web"];
    await until(
      async () =>
        (await sidecar()).Events.some(({ DisplayMessage }) =>
          /Tagz contains live.*cannot be read/.test(DisplayMessage),
        ),
      "the event",
    );
    await mesh.consul.request("DELETE /v1/config/service-resolver/shop-api");
    await untilInstances(2);
    await untilBothAnswer(() => fetchText(addressOf(gate, "in")));
  });

  test("Consul's own proxy and a sidecar call each other, and Traefik reaches a service", async () => {
    const application = createServer((_request, response) => response.end("outside"));
    await once(application.listen(0, "127.0.0.1"), "listening");
    cleanUps.push(() => application.close().closeAllConnections());
    const [port, upstream, entry] = [await freePorts(), await freePorts(), await freePorts()];
    await mesh.consul.request("PUT /v1/agent/service/register", {
      Name: "outside",
      Port: (application.address() as AddressInfo).port,
      Connect: {
        SidecarService: {
          Address: NODE_ADDRESS,
          Port: port,
          Check: { TCP: `${NODE_ADDRESS}:${port}`, Interval: "1s" },
          Proxy: {
            Config: { bind_address: NODE_ADDRESS },
            Upstreams: [{ DestinationName: "shop-api", LocalBindPort: upstream }],
          },
        },
      },
    });
    await mesh.intend("web", "outside", "allow");
    startProgram("consul", ["connect", "proxy", "-sidecar-for", "outside"]);
    const catalog = {
      connectAware: true,
      connectByDefault: true,
      exposedByDefault: false,
      refreshInterval: "1s",
      "endpoint.address": mesh.cluster.agent("s").consul,
      "endpoint.token": mesh.cluster.token,
    };
    startProgram("traefik", [
      "--global.checkNewVersion=false",
      "--global.sendAnonymousUsage=false",
      `--entryPoints.web.address=127.0.0.1:${entry}`,
      ...Object.entries(catalog).map(([key, value]) => `--providers.consulCatalog.${key}=${value}`),
    ]);
    await until(async () => (await callFromWeb(9001)) === "outside", "a call to Consul's proxy");
    await untilBothAnswer(() => fetchText(`127.0.0.1:${upstream}`));
    await untilBothAnswer(() => fetchText(`127.0.0.1:${entry}`));
  });

  test("no call fails while the roots rotate", async () => {
    const expiry = async () =>
      /expiry_timestamp_seconds\S+ (\d+)/.exec(await fetchText(addressOf(web, "metrics")))?.[1];
    const [before, rendered] = [await expiry(), await callWithRenderedCertificates()];
    const count = await expectNoFailedCall(async () => {
      await mesh.consul.request("PUT /v1/connect/ca/rotate");
      await until(async () => (await expiry()) !== before, "a new certificate in the sidecar");
    });
    expect((await mesh.consul.json<MeshRoots>("GET /v1/connect/ca/roots")).Roots).toHaveLength(2);
    await until(async () => {
      // The three files are not replaced at the same instant.
      const now = await callWithRenderedCertificates().catch(() => rendered);
      return now.cert !== rendered.cert && now.ca !== rendered.ca && isApi(now.answer);
    }, "new certificates from the templates");
    if (IS_SOAK) console.log(`${count} calls during a rotation`);
  });

  test("no call fails while the node agents are killed and start again, and they then inform the same sidecars", async () => {
    const pids = proxyPids();
    const count = await expectNoFailedCall(async (calls) => {
      await Promise.all(["a", "b"].map((node) => mesh.cluster.kill(node, "SIGKILL")));
      await Promise.all([calls(20), sleep(IS_SOAK ? 10_000 : 0)]);
      for (const node of ["a", "b"]) mesh.cluster.start(node);
      for (const { ID } of apis)
        await until(async () => {
          const { text } = await mesh.cluster.request("s", `/v1/client/allocation/${ID}/checks`);
          return text.match(/"success"/g)?.length === 2;
        }, "the new agent's checks of the service and its sidecar");
    });
    if (IS_SOAK) console.log(`${count} calls while the agents were away`);
    await mesh.intend("gate", "shop-api", "deny");
    const callGate = () => fetchText(addressOf(gate, "in"));
    await until(async () => !isApi(await callGate()) && !isApi(await callGate()), "the new intention");
    await mesh.intend("gate", "shop-api", "allow");
    await untilBothAnswer(callGate);
    expect(proxyPids()).toEqual(pids);
  });

  test("the proxies run as nobody, and within 128 MB", () => {
    const statuses = proxyPids().map((pid) => readFileSync(`/proc/${pid}/status`, "utf8"));
    expect(statuses).toHaveLength(5);
    for (const status of statuses) {
      expect(status).toMatch(/^Uid:(\s+65534){4}$/m);
      expect(Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1])).toBeLessThan(128 * 1024);
    }
  });

  test("no call fails when the sidecar of one instance is killed, and none goes to a sick instance", async () => {
    process.kill(Number(proxyPids(apis[0].ID)[0]), "SIGKILL");
    await until(() => proxyPids(apis[0].ID).length === 0, "the sidecar's end");
    await expectNoFailedCall(async () => undefined);
    await untilBothAnswer(callFromWeb);
    const sick = await callFromWeb(9000, "/?health=500");
    await untilInstances(1);
    const others = new Set([await callFromWeb(), await callFromWeb(), await callFromWeb()]);
    expect([...others]).toEqual(apis.map(({ ID }) => ID).filter((ID) => ID !== sick));
  });

  test.each([1, 2])(
    "no call fails during rolling updates of the manual's example, with count = %i",
    async (count) => {
      await mesh.intend("front", "counter", "allow");
      const first = await mesh.run(manualJob(count, 0));
      const [front, replaced] = [first.at(-1)!, new Set(first.map(({ ID }) => ID))];
      const call = (path = "/") => fetchText(addressOf(front, "http"), `/?call=http://127.0.0.1:9001${path}`);
      await until(async () => !(await call()).startsWith("failed"), "the first call");
      const calls: Promise<string>[] = [];
      let slowestMs = 0;
      const timer = setInterval(() => {
        const startedMs = performance.now();
        calls.push(call().finally(() => (slowestMs = Math.max(slowestMs, performance.now() - startedMs))));
      }, 50);
      const updates = IS_SOAK ? 10 : 1;
      try {
        for (let revision = 1; revision <= updates; revision++) {
          const counters = (await mesh.run(manualJob(count, revision))).slice(0, -1);
          expect(counters.filter(({ ID }) => replaced.has(ID))).toEqual([]);
          for (const { ID } of counters) replaced.add(ID);
          for (const { ID } of counters) await until(async () => (await call()) === ID, "a call to each new instance");
        }
      } finally {
        clearInterval(timer);
      }
      const answers = await Promise.all(calls);
      if (IS_SOAK)
        console.log(
          `${calls.length} calls during ${updates} updates of ${count}, the slowest ${Math.round(slowestMs)} ms`,
        );
      expect(answers.filter((answer) => answer.startsWith("failed"))).toEqual([]);
      // One of two applications stops listening, and no check notices it.
      if (count > 1) for (const path of ["/?deaf", "/", "/", "/", "/"]) expect(await call(path)).not.toMatch(/^failed/);
      await mesh.cluster.json("s", "/v1/job/manual?no_shutdown_delay=true", { method: "DELETE" });
    },
    600_000,
  );

  test("the sample job works", async () => {
    await mesh.intend("front", "counter", "allow");
    const [, front] = await mesh.run(
      readFileSync(new URL("../../../cluster/jobs/mesh.nomad.hcl", import.meta.url), "utf8"),
    );
    await until(async () => /^visit \d+$/.test(await fetchText(addressOf(front, "http"))), "the first visit");
  });
});

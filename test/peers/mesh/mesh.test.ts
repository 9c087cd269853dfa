// Jobs in the service mesh, on real nodes with bridge networks. Consul's own proxy and Traefik are the outside judges.
// The soak tier runs it too, with limits on time.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Allocation, MeshRoots } from "@steppe/structs";

import { freePorts } from "../../ports.js";
import { missingPrograms, unlessMissing } from "../../prerequisite.js";
import { IS_SOAK } from "../../search.js";
import { until, witnesses } from "../../until.js";
import {
  addressOf,
  applicationTask,
  fetchText,
  missingBridge,
  NODE_ADDRESS,
  startMeshCluster,
} from "./mesh-cluster.js";

const on = (node: string) => `constraint {
  attribute = "\${node.unique.name}"
  value     = "${node}"
}`;

const SHOP = `job "shop" {
  group "api" {
    count = 2
    constraint { distinct_hosts = true }
    restart { delay = "2s" }
    network { mode = "bridge" }
    service {
      name = "shop-api"
      port = "8080"
      tags = ["traefik.enable=true", "traefik.http.routers.api.rule=PathPrefix(\`/\`)"]
      connect {
        sidecar_service {}
      }
      check {
        type     = "http"
        path     = "/health"
        expose   = true
        interval = "1s"
        timeout  = "60s"
      }
    }
    ${applicationTask("127.0.0.1")}
  }
  group "gate" {
    ${on("b")}
    network {
      mode = "bridge"
      port "in" { to = 80 }
    }
    service {
      name = "gate"
      port = "in"
      connect {
        gateway {
          proxy { connect_timeout = "60s" }
          ingress {
            listener {
              port = 80
              service { name = "shop-api" }
            }
          }
        }
      }
    }
  }
  group "native" {
    network {
      mode = "bridge"
      port "http" { to = 8080 }
    }
    service {
      name = "native"
      port = "http"
      connect { native = true }
    }
    ${applicationTask("0.0.0.0")}
  }
  group "transparent" {
    network {
      mode = "bridge"
      port "http" { to = 8080 }
      dns { servers = ["127.0.0.1"] }
    }
    service {
      name = "transparent"
      port = "http"
      connect {
        sidecar_service {
          proxy {
            transparent_proxy {}
          }
        }
      }
    }
    ${applicationTask("0.0.0.0")}
    task "caller" {
      driver = "exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "until curl -sf --noproxy '*' http://shop-api.virtual.consul; do sleep 0.2; done; exec sleep 9999"]
      }
    }
  }
  group "web" {
    ${on("a")}
    network {
      mode = "bridge"
      port "http" { to = 8080 }
      port "metrics" {}
    }
    service {
      name = "\${NOMAD_GROUP_NAME}"
      port = "http"
      connect {
        sidecar_service {
          proxy {
            config { envoy_prometheus_bind_addr = "0.0.0.0:\${NOMAD_PORT_metrics}" }
            upstreams {
              destination_name = "shop-api"
              local_bind_port  = 9000
              config { connect_timeout_ms = 60000 }
            }
            upstreams {
              destination_name = "outside"
              local_bind_port  = 9001
            }
          }
        }
      }
    }
    ${applicationTask("0.0.0.0")}
  }
}`;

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
    const before = await expiry();
    const count = await expectNoFailedCall(async () => {
      await mesh.consul.request("PUT /v1/connect/ca/rotate");
      await until(async () => (await expiry()) !== before, "a new certificate in the sidecar");
    });
    expect((await mesh.consul.json<MeshRoots>("GET /v1/connect/ca/roots")).Roots).toHaveLength(2);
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
    const sick = await callFromWeb(9000, "/?sick");
    await until(
      async () => (await fetchText(addressOf(web, "metrics"))).includes('instances{service="web",peer="shop-api"} 1\n'),
      "one instance",
    );
    const others = new Set([await callFromWeb(), await callFromWeb(), await callFromWeb()]);
    expect([...others]).toEqual(apis.map(({ ID }) => ID).filter((ID) => ID !== sick));
  });

  test("the sample job works", async () => {
    await mesh.intend("front", "counter", "allow");
    const [, front] = await mesh.run(
      readFileSync(new URL("../../../cluster/jobs/mesh.nomad.hcl", import.meta.url), "utf8"),
    );
    await until(async () => /^visit \d+$/.test(await fetchText(addressOf(front, "http"))), "the first visit");
  });
});

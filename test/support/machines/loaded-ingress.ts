import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { ROOT } from "../manual/blocks.js";
import { missingPrograms } from "../prerequisite.js";
import { until } from "../until.js";
import { Authority, selfSigned } from "./authority.js";
import { installGuideImages } from "./guide-images.js";
import type { Machine } from "./machine.js";
import { missingForMachines } from "./prerequisite.js";
import { ProductionCluster } from "./production-cluster.js";

const CERTIFICATES_WAIT_MS = 900_000;

export const missingForLoad = missingForMachines ?? missingPrograms("busybox", "caddy", "pebble", "traefik", "go");
export const domainNames = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `site${at}.example.com`);

/** What test/support/https/load.go prints. */
export interface Load {
  readonly calls: number;
  readonly rate: number;
  readonly p99Ms: number;
  readonly longestMs: number;
  readonly failures: Record<string, number>;
  readonly bodies: Record<string, number>;
  readonly serials: Record<string, number>;
}

/** Three machines from `cluster init` with an ingress, and a desk that puts full load on it. */
export class LoadedIngress {
  readonly cluster: ProductionCluster;

  private constructor(cluster: ProductionCluster) {
    this.cluster = cluster;
  }

  static async start(lifetimeSeconds: number): Promise<LoadedIngress> {
    const cluster = await ProductionCluster.start({ setup: "commands" });
    const { desk, servers } = cluster;
    const directory = mkdtempSync(join(tmpdir(), "steppe-load-"));
    try {
      const install = `CGO_ENABLED=0 go build -o load "$0" && "$1" install /dev/stdin /usr/bin/load <load`;
      await promisify(execFile)("sh", ["-c", install, join(ROOT, "test/support/https/load.go"), desk.enter], {
        cwd: directory,
      });
      await installGuideImages(servers, ["caddy"]);
      await installGuideImages([desk], ["pebble"]);
      const authority = await Authority.start(cluster, domainNames(1)[0], lifetimeSeconds);
      await desk.type(
        `curl -fsS -d '{"ip":"${cluster.addresses(servers[0]).public}"}' 127.0.0.1:8055/set-default-ipv4`,
      );
      await cluster.waitUntilHealthy();
      await desk.type(`steppe setup ingress ${await authority.flagsOn(desk)}`);
    } catch (error) {
      await cluster.destroy();
      throw error;
    } finally {
      rmSync(directory, { recursive: true });
    }
    return new LoadedIngress(cluster);
  }

  /** Releases the project `site`, whose service `web` responds with `body`. */
  async release({ body = "1", replicas = 1, domains = 1 }): Promise<void> {
    const { cluster } = this;
    const web = {
      image: "caddy:2.11.2",
      command: `caddy respond --listen :8000 --body ${body}`,
      deploy: { replicas },
      "x-https": domainNames(domains).map((domain) => `${domain}:8000`),
    };
    await cluster.desk.write("/root/site/compose.yaml", JSON.stringify({ services: { web } }));
    await cluster.desk.type("steppe job run site/compose.yaml 2>&1");
    const statuses = () => cluster.request<{ State: string }[]>("/v1/job/site/domains");
    await until(
      async () => (await statuses()).every(({ State }) => State === "valid"),
      "the certificates",
      CERTIFICATES_WAIT_MS,
    );
  }

  /** Starts a plain Caddy and a plain Traefik for the only instance, on another machine. Returns that machine. */
  async startPeers(ports: { caddy: number; traefik: number }, domainCount: number): Promise<Machine> {
    const { cluster } = this;
    const copies = await Promise.all(cluster.servers.map((machine) => machine.type("docker ps -q -f name=^web-")));
    const front = cluster.servers[copies.indexOf("")];
    const domains = domainNames(domainCount);
    const upstream = await front.type(`cat /var/lib/steppe/alloc/*/caddy/secrets/ingress/routes/${domains[0]}`);
    const addresses = domains.map((domain) => `${domain}:${ports.caddy}`).join(", ");
    await front.write(
      "/root/peers/Caddyfile",
      `{\nadmin off\nauto_https off\n}\n${addresses} {\ntls /peers/all.pem /peers/all.pem\nreverse_proxy ${upstream}\n}\n`,
    );
    const routers = Object.fromEntries(
      domains.map((domain, at) => [`r${at}`, { rule: `Host("${domain}")`, service: "web", tls: {} }]),
    );
    const services = { web: { loadBalancer: { servers: [{ url: `http://${upstream}` }] } } };
    const tls = { certificates: [{ certFile: "/peers/all.pem", keyFile: "/peers/all.pem" }] };
    await front.write("/root/peers/traefik.yaml", JSON.stringify({ http: { routers, services }, tls }));
    await front.write("/root/peers/all.pem", (await selfSigned("DNS:*.example.com")).join(""));
    if ((await front.type("docker images -q traefik")) === "") await installGuideImages([front], ["traefik"]);
    const run = "docker run -d --network host -v /root/peers:/peers --name";
    await front.type(`${run} plain-caddy caddy:2.11.2 caddy run --config /peers/Caddyfile
      ${run} plain-traefik traefik:v3.7 --global.checknewversion=false --entrypoints.web.address=:${ports.traefik} \\
        --providers.file.filename=/peers/traefik.yaml`);
    for (const port of Object.values(ports))
      await until(async () => (await this.load(front, { port })).calls > 0, `port ${port}`);
    return front;
  }

  /** `requests` is the number on each connection. */
  async load(front: Machine, { port = 443, seconds = 1, domains = 1, requests = 1e9 }): Promise<Load> {
    const { desk } = this.cluster;
    const file = (await desk.type("mktemp")).trim();
    await desk.type(`systemd-run -p StandardOutput=file:${file} load -address ${this.cluster.addresses(front).public}:${port} \\
      -duration ${seconds}s -requests ${requests} -domains ${domainNames(domains).join()}`);
    // Polling during the load would take processor time from it.
    await sleep(seconds * 1000);
    return JSON.parse(await until(() => desk.type(`cat ${file}`), "the end of the load")) as Load;
  }
}

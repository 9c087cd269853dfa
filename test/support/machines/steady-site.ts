import { join } from "node:path";

import { ROOT } from "../manual/blocks.js";
import { missingPrograms } from "../prerequisite.js";
import { notYet, until } from "../until.js";
import { Authority, ROOTS } from "./authority.js";
import { installGuideImages } from "./guide-images.js";
import type { Machine } from "./machine.js";
import { missingForMachines } from "./prerequisite.js";
import { IMAGE, ProductionCluster } from "./production-cluster.js";

export const DOMAIN = "site.example.com";
const CALLS = "/root/calls.jsonl";
const COPIES = 3;
const SERVICES = ["nginx", "app"];

const NGINX_CONFIGURATION = `daemon off;
user nobody nobody;
pid /tmp/nginx.pid;
events {}
http {
  access_log off;
  ${["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path /tmp/${kind};`).join(" ")}
  server {
    listen 80;
    location / { proxy_pass http://app:8000/; }
    location /cgi-bin/ { proxy_pass http://app:8000/index.html?; }
  }
}
`;

const composeFile = (replicas: number): object => ({
  name: "site",
  services: {
    app: {
      image: IMAGE,
      command: ["sh", "-c", "mkdir -p /site; echo app >/site/index.html; exec httpd -f -p 8000 -h /site"],
      stop_signal: "SIGKILL",
      deploy: { replicas },
    },
    nginx: {
      image: "nginx:1",
      command: ["sh", "-c", "echo nobody:x:65534: >>/etc/group; exec nginx -e stderr -c /nginx.conf"],
      volumes: ["./nginx.conf:/nginx.conf:ro"],
      depends_on: ["app"],
      "x-https": `${DOMAIN}:80`,
      deploy: { replicas },
    },
  },
});

export const missingForSite = missingForMachines ?? missingPrograms("busybox", "caddy", "nginx", "pebble");

export interface Call {
  readonly address: string;
  readonly startedMs: number;
  readonly endedMs: number;
  readonly error?: string;
}

/**
 * A site under steady calls, on three machines with exactly the settings that `cluster init` and `join` write. The desk
 * calls each machine's ingress, which calls nginx, which calls `app:8000`. By default each machine has a copy of both.
 */
export class SteadySite {
  readonly cluster: ProductionCluster;
  authority!: Authority;
  readonly #copies: number;

  private constructor(cluster: ProductionCluster, copies: number) {
    this.#copies = copies;
    this.cluster = cluster;
  }

  static async start(options: { readonly release?: string; readonly copies?: number } = {}): Promise<SteadySite> {
    const site = new SteadySite(
      await ProductionCluster.start({ ...options, setup: "commands" }),
      options.copies ?? COPIES,
    );
    try {
      await site.#setUp();
    } catch (error) {
      await site.cluster.destroy();
      throw error;
    }
    return site;
  }

  get living(): Machine[] {
    return this.cluster.servers.filter(({ isOn }) => isOn);
  }

  /** The site's containers on the living machines, each with its start time. It asks Docker, not Steppe. */
  async containers(machines = this.living): Promise<string[]> {
    const filters = SERVICES.map((service) => `--filter name=^${service}-`).join(" ");
    const list = `docker ps -q ${filters} | xargs -r docker inspect -f '{{.Name}} {{.State.StartedAt}}'`;
    const lists = await Promise.all(machines.map((machine) => machine.type(list)));
    return lists.join("").split("\n").filter(Boolean).sort();
  }

  async isComplete(): Promise<boolean> {
    return (await this.containers()).length === SERVICES.length * this.#copies;
  }

  /** The calls to the living machines that have begun since then. Waits until each of them has served a later one. */
  async callsSince(sinceMs: number): Promise<Call[]> {
    const [nowMs, addresses] = [Date.now(), this.living.map((machine) => this.cluster.addresses(machine).public)];
    return await until(async () => {
      const lines = (await this.cluster.desk.type(`cat ${CALLS}`)).split("\n").slice(0, -1);
      const calls = lines.map((line) => JSON.parse(line) as Call).filter(({ address }) => addresses.includes(address));
      const served = calls.filter(({ startedMs, error }) => startedMs >= nowMs && error === undefined);
      const hasServed = addresses.every((one) => served.some(({ address }) => address === one));
      return hasServed ? calls.filter(({ endedMs }) => endedMs >= sinceMs) : notYet(JSON.stringify(calls.slice(-3)));
    }, "a call that each living machine serves");
  }

  async failuresSince(sinceMs: number): Promise<Call[]> {
    return (await this.callsSince(sinceMs)).filter(({ error }) => error !== undefined);
  }

  /** Starts the site anew, so that each machine has its copies again. */
  async spread(): Promise<void> {
    const { cluster } = this;
    await until(async () => {
      const nodes =
        await cluster.request<{ Status: string; Drivers: { docker?: { Healthy: boolean } } }[]>("/v1/nodes");
      return nodes.every(({ Status, Drivers }) => Status === "ready" && Drivers.docker?.Healthy);
    }, "all nodes to be ready");
    await cluster.waitUntilHealthy();
    await cluster.desk.type("steppe job stop -purge site");
    await until(async () => (await this.containers()).length === 0, "the site to stop");
    await this.#run();
  }

  async #setUp(): Promise<void> {
    const { cluster } = this;
    const { desk, servers } = cluster;
    await installGuideImages(servers, ["caddy", "nginx"]);
    await installGuideImages([desk], ["pebble"]);
    this.authority = await Authority.start(cluster, DOMAIN, 90 * 86_400);
    await cluster.waitUntilHealthy();
    await desk.type(`steppe setup ingress -email ops@example.com ${await this.authority.flagsOn(desk)}`);
    await desk.write("/root/site/nginx.conf", NGINX_CONFIGURATION);
    await desk.write("/root/site/compose.yaml", JSON.stringify(composeFile(this.#copies)));
    const caller = `${process.execPath} ${join(ROOT, "test/support/machines/https-caller.mjs")} ${DOMAIN} ${ROOTS} ${CALLS}`;
    const addresses = servers.map((server) => cluster.addresses(server).public);
    await desk.type(`touch ${CALLS}; systemd-run ${caller} ${addresses.join(" ")}`);
    await this.#run();
  }

  async #run(): Promise<void> {
    await this.cluster.desk.type("steppe job run site/compose.yaml 2>&1");
    for (const machine of this.#copies === COPIES ? this.living : [])
      if ((await this.containers([machine])).length !== SERVICES.length)
        throw new Error(`${machine.name} does not have one copy of each service`);
    await this.callsSince(0);
  }
}

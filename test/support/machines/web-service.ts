import { join } from "node:path";

import { ROOT } from "../manual/blocks.js";
import { notYet, until } from "../until.js";
import type { Machine } from "./machine.js";
import { IMAGE, type ProductionCluster } from "./production-cluster.js";

const PORT = 8080;
const CALLS = "/root/calls.jsonl";

/** `WebService` reads the catalog through Consul's API, so the servers need this configuration. */
export const CONSUL_API = 'consul_api {\n  enabled = true\n  address = "0.0.0.0"\n}\n';

const JOB = `job "web" {
  group "web" {
    count = 3
    constraint {
      distinct_hosts = true
    }
    update {
      min_healthy_time = "1s"
    }
    restart {
      delay = "1s"
    }
    network {
      mode = "bridge"
      port "http" {
        static = ${PORT}
        to     = 80
      }
    }
    service {
      name = "web"
      port = "http"
      check {
        type     = "http"
        path     = "/health"
        interval = "1s"
        timeout  = "10s"
      }
    }
    task "web" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "cd /local; touch health; echo $NOMAD_ALLOC_ID | tee index.html; exec httpd -f"]
      }
    }
  }
}`;

/** A container of the service, as its machine's Docker lists it. */
export interface Copy {
  readonly machine: string;
  readonly allocation: string;
  readonly address: string;
  readonly container: string;
  readonly isHealthy: boolean;
}

export interface Call {
  readonly instance: string;
  readonly startedMs: number;
  readonly error?: string;
}

interface CatalogEntry {
  readonly Service: { readonly ID: string; readonly Address: string; readonly Port: number };
}

/** A service with a container on the bridge of each server's machine, which the desk calls all the time. */
export class WebService {
  readonly #cluster: ProductionCluster;
  #callsTaken = 0;

  private constructor(cluster: ProductionCluster) {
    this.#cluster = cluster;
  }

  /** Runs the job and starts the calls. */
  static async start(cluster: ProductionCluster): Promise<WebService> {
    await cluster.desk.type("steppe job run -", JOB);
    const caller = `${process.execPath} ${join(ROOT, "test/support/machines/caller.mjs")} web ${CALLS}`;
    await cluster.desk.type(`touch ${CALLS}; systemd-run --setenv=NOMAD_CACERT --setenv=NOMAD_TOKEN ${caller}`);
    return new WebService(cluster);
  }

  /** Asks the machines, not Steppe. */
  async copies(): Promise<Copy[]> {
    const list = `docker ps --filter name=^web- --format '{{.ID}} {{.Names}}' | while read -r container name; do
      echo "$container \${name#web-} $(ls ${healthFile("${name#web-}")} 2>/dev/null)"
    done`;
    const copies = this.#cluster.servers.map(async (machine) => {
      const lines = (await machine.type(list)).split("\n").filter(Boolean);
      return lines.map((line) => {
        const [container, allocation, health] = line.split(" ");
        const address = `${this.#cluster.addresses(machine).public}:${PORT}`;
        return { machine: machine.name, allocation, address, container, isHealthy: health !== "" };
      });
    });
    return (await Promise.all(copies)).flat();
  }

  /** Makes the check of the machine's copy pass or fail. The copy keeps responding to calls. */
  async setHealthy(machine: Machine, isHealthy: boolean): Promise<void> {
    const copy = (await this.copies()).find((candidate) => candidate.machine === machine.name);
    await machine.type(`${isHealthy ? "touch" : "rm"} ${healthFile(copy!.allocation)}`);
  }

  /** Waits until each machine runs one copy, and every server lists exactly the healthy ones as passing. */
  waitForCatalog(): Promise<Copy[]> {
    const { servers } = this.#cluster;
    return until(async () => {
      const copies = await this.copies();
      if (copies.map(({ machine }) => machine).join() !== servers.map(({ name }) => name).join())
        notYet(`the machines run ${JSON.stringify(copies)}`);
      const healthy = copies.filter(({ isHealthy }) => isHealthy);
      const expected = healthy.map(({ address, allocation }) => `${address} ${allocation}`).join(", ");
      for (const server of servers) {
        const passing = await this.#passing(server);
        if (passing !== expected) notYet(`${server.name} lists [${passing}], but [${expected}] are healthy`);
      }
      return copies;
    }, "the catalog to agree with the containers");
  }

  /** Waits until each healthy copy has responded to a new call. Returns all calls since the last time. */
  async takeCalls(): Promise<Call[]> {
    const sinceMs = Date.now();
    const healthy = (await this.copies()).filter(({ isHealthy }) => isHealthy);
    const calls = await until(async () => {
      const lines = (await this.#cluster.desk.type(`tail -n +${this.#callsTaken + 1} ${CALLS}`)).split("\n");
      const logged = lines.slice(0, -1).map((line) => JSON.parse(line) as Call);
      const successes = logged.filter(({ startedMs, error }) => startedMs >= sinceMs && error === undefined);
      return healthy.every(({ address }) => successes.some(({ instance }) => instance === address)) && logged;
    }, "the desk to reach every copy");
    this.#callsTaken += calls.length;
    return calls;
  }

  async #passing(via: Machine): Promise<string> {
    const path = "/v1/health/service/web?passing&stale";
    const entries = await this.#cluster.request<CatalogEntry[]>(path, { via, port: 8500 });
    const instances = entries.map(({ Service: { ID, Address, Port } }) => {
      return `${Address}:${Port} ${/[0-9a-f]{8}(-[0-9a-f]+){4}/.exec(ID)?.[0]}`;
    });
    return instances.sort().join(", ");
  }
}

const healthFile = (allocation: string): string => `/var/lib/steppe/alloc/${allocation}/web/local/health`;

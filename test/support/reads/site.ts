import { readFileSync } from "node:fs";
import { Agent, type IncomingHttpHeaders, request } from "node:http";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

import { Processes } from "../processes/processes.js";
import { statusError, until } from "../until.js";

export type Api = "http" | "consul" | "controller";
export const ROOT = "0a0a0a0a-1111-4222-8333-444444444444";

export interface Call {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
  /** For a stream that never ends. */
  readonly onlyHead?: boolean;
}

export interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
}

/** The servers `us-1` and `us-2` with their `node`, `eu-1` in another region, and `new`, which finds no cluster. */
export class Site {
  readonly cluster: Processes;
  leader = "";
  follower = "";
  nodeSecret = "";
  readonly #pool = new Agent({ keepAlive: true });

  private constructor(cluster: Processes) {
    this.cluster = cluster;
  }

  static async layOut(): Promise<Site> {
    const server = { leader_wait: "1s", oidc_issuer: "https://issuer.example" };
    // With ACLs, the unknown token would hide what its handlers say.
    const alone = { acl: { enabled: false }, server: { ...server, enabled: true, bootstrap_expect: 3 } };
    const client = { options: { "driver.raw_exec.enable": "true", "driver.allowlist": "raw_exec" } };
    const controller = { missed_heartbeats: 1000, missed_check_ins: 1000 };
    const plan = [
      { name: "us-1", region: "us", role: "server" },
      { name: "us-2", region: "us", role: "server" },
      { name: "node", region: "us", role: "client" },
      { name: "eu-1", region: "eu", role: "server" },
      { name: "new", region: "new", role: "server", config: alone },
    ] as const;
    return new Site(
      await Processes.layOut(plan, {
        config: { acl: { enabled: true }, enable_debug: true },
        server,
        client,
        controller,
      }),
    );
  }

  async start(): Promise<void> {
    const { cluster } = this;
    cluster.startAll();
    for (const region of ["eu", "us"]) {
      this.leader = await cluster.waitForLeader(region);
      await until(() => this.write("http", "PUT /v1/acl/bootstrap", { BootstrapSecret: ROOT }));
    }
    this.follower = this.leader === "us-1" ? "us-2" : "us-1";
    cluster.token = ROOT;
    await cluster.waitForNodes(this.leader, 1);
    await until(() => cluster.json("eu-1", "/v1/jobs?region=us"));
    this.nodeSecret = readFileSync(join(cluster.agent("node").dataDir, "client/secret-id"), "utf8").trim();
  }

  async stop(): Promise<void> {
    this.#pool.destroy();
    await this.cluster.dispose();
  }

  /** Sends `METHOD PATH` to the leader, and returns the JSON of its success. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- each caller knows what it has asked for
  async write(api: Api, line: string, body?: unknown, token = ROOT): Promise<any> {
    const [method = "", path = ""] = line.split(" ");
    const { status, text } = await this.send(this.leader, api, path, {
      method,
      body,
      headers: { authorization: `Bearer ${token}` },
    });
    if (status >= 300) throw statusError(line, status, text);
    return JSON.parse(text || "null");
  }

  send(agent: string, api: Api, path: string, { method = "GET", body, onlyHead, ...call }: Call = {}): Promise<Reply> {
    const headers = { authorization: `Bearer ${ROOT}`, ...call.headers };
    return new Promise((resolve, reject) => {
      const outgoing = request(`http://${this.cluster.agent(agent)[api]}${path}`, {
        method,
        headers,
        agent: this.#pool,
      });
      outgoing.on("error", reject).end(body === undefined || Buffer.isBuffer(body) ? body : JSON.stringify(body));
      if (!path.includes("&index="))
        outgoing.setTimeout(30_000, () => outgoing.destroy(new Error(`${agent} does not answer ${path}`)));
      outgoing.on("response", (incoming) => {
        const head = { status: incoming.statusCode ?? 0, headers: incoming.headers };
        if (onlyHead && head.status === 200) {
          resolve({ ...head, text: "" });
          return void outgoing.destroy();
        }
        const decode = (bytes: Buffer) => (head.headers["content-encoding"] === "gzip" ? gunzipSync(bytes) : bytes);
        resolve(incoming.toArray().then((chunks) => ({ ...head, text: decode(Buffer.concat(chunks)).toString() })));
      });
    });
  }
}

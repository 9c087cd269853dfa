import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { NotYet, PATIENCE_MS, statusError, until } from "../../support/until.js";

/** Writes down what its file holds, at first and whenever it is told that the file is another one. */
const SCRIPT =
  'show() { cat local/out >>"$NOMAD_ALLOC_DIR/data/seen"; }; trap show HUP; show; while :; do sleep 0.1; done';
const PLAN = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
] as const;

/** A server with a node, and requests to both of its APIs with one token. */
class Cluster {
  token = "";

  private constructor(readonly processes: Processes) {}

  static async start(config: object, client: object = {}): Promise<Cluster> {
    const processes = await Processes.layOut(PLAN, { config, client });
    processes.startAll();
    await processes.waitForLeader("global");
    return new Cluster(processes);
  }

  async ask(api: "http" | "consul", method: string, path: string, body: unknown = ""): Promise<string> {
    const response = await fetch(`http://${this.processes.agent("s")[api]}${path}`, {
      method,
      headers: this.token === "" ? {} : { authorization: `Bearer ${this.token}` },
      signal: AbortSignal.timeout(PATIENCE_MS),
      ...(method === "GET" ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    if (response.status !== 200) throw statusError(`${method} ${path}`, response.status, text);
    return text;
  }

  consul = (path: string, body?: unknown) => this.ask("consul", "PUT", path, body);

  /** Runs a job whose task has this template, and gives its allocation. */
  async run(id: string, EmbeddedTmpl: string): Promise<string> {
    const template = { EmbeddedTmpl, DestPath: "local/out", ChangeMode: "signal", ChangeSignal: "SIGHUP", Splay: 0 };
    const task = {
      ...{ Name: "t", Driver: "raw_exec", Config: { command: "/bin/sh", args: ["-c", SCRIPT] } },
      ...{ Templates: [template], Consul: {}, Resources: { CPU: 50, MemoryMB: 32 } },
    };
    const Job = { ID: id, Name: id, Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Consul: {}, Tasks: [task] }] };
    await until(() => this.ask("http", "PUT", "/v1/jobs", { Job }), "an accepted job");
    return await until(async () => {
      const [alloc] = JSON.parse(await this.ask("http", "GET", `/v1/job/${id}/allocations`)) as { ID: string }[];
      return alloc?.ID;
    }, `an allocation of ${id}`);
  }

  /** Waits until the task has seen exactly these lines, one after the other. */
  async seen(alloc: string, ...lines: string[]): Promise<void> {
    const path = `/v1/client/fs/cat/${alloc}?path=alloc/data/seen`;
    await until(
      async () => {
        const text = await this.ask("http", "GET", path);
        if (text === lines.map((line) => `${line}\n`).join("")) return true;
        throw new NotYet(`it has seen ${JSON.stringify(text)}`);
      },
      `the task to have seen ${lines.join(", ")}`,
    );
  }

  /** Waits until an event of the task says so. */
  async told(alloc: string, words: string): Promise<void> {
    await until(async () => {
      const { TaskStates } = JSON.parse(await this.ask("http", "GET", `/v1/allocation/${alloc}`)) as {
        TaskStates: Record<string, { Events: { DisplayMessage: string }[] }> | null;
      };
      const messages = (TaskStates?.["t"]?.Events ?? []).map(({ DisplayMessage }) => DisplayMessage);
      if (messages.some((message) => message.includes(words))) return true;
      throw new NotYet(`its events say ${JSON.stringify(messages)}`);
    }, `an event that says ${words}`);
  }
}

describe("a job's template", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    // No watch expires within a test, so a request that queues behind watches fails it.
    cluster = await Cluster.start({}, { template: { block_query_wait: "10m" } });
  });
  afterAll(() => cluster.processes.dispose());

  test("is made of a key and of a service, and follows both", async () => {
    const source = '{{ key "app/name" }}:{{ range service "web" }} {{ .Address }}:{{ .Port }}{{ end }}\n';
    const alloc = await cluster.run("reader", source);
    await cluster.told(alloc, "Missing: kv.block(app/name)");
    await cluster.consul("/v1/kv/app/name", "shop");
    await cluster.seen(alloc, "shop:");
    const Check = { TTL: "1h", Status: "passing" };
    await cluster.consul("/v1/agent/service/register", { Name: "web", Port: 80, Address: "10.0.0.1", Check });
    await cluster.seen(alloc, "shop:", "shop: 10.0.0.1:80");
    await cluster.consul("/v1/agent/check/fail/service:web");
    await cluster.seen(alloc, "shop:", "shop: 10.0.0.1:80", "shop:");
    await cluster.consul("/v1/kv/app/name", "market");
    await cluster.seen(alloc, "shop:", "shop: 10.0.0.1:80", "shop:", "market:");
  });

  test("starts and follows its key beside 4,500 queries of other tasks", async () => {
    const source = '{{ range loop 900 }}{{ keyOrDefault (printf "wide/%d" .) "" }}{{ end }}done\n';
    const others = await Promise.all([1, 2, 3, 4, 5].map((n) => cluster.run(`wide-${n}`, source)));
    for (const other of others) await cluster.seen(other, "done");
    await cluster.consul("/v1/kv/small", "one");
    const alloc = await cluster.run("small", '{{ key "small" }}\n');
    await cluster.seen(alloc, "one");
    await cluster.consul("/v1/kv/small", "two");
    await cluster.seen(alloc, "one", "two");
  });
});

describe("with ACLs on, a job's template", () => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await Cluster.start({ acl: { enabled: true } });
    const bootstrap = await until(() => cluster.ask("http", "PUT", "/v1/acl/bootstrap"), "the first token");
    cluster.token = (JSON.parse(bootstrap) as { SecretID: string }).SecretID;
  });
  afterAll(() => cluster.processes.dispose());

  test("reads what the role of its namespace's tasks may read, and nothing without that role", async () => {
    await cluster.consul("/v1/kv/app/name", "shop");
    const alloc = await cluster.run("reader", '{{ key "app/name" }}{{ range services }}{{ end }}\n');
    // Both ask in vain, and the reason is told once.
    await cluster.told(alloc, "Missing: kv.block(app/name), catalog.services() (Unexpected response code: 403 (");
    await cluster.told(alloc, "as soon as there is a Consul role 'nomad-tasks-default'");
    await cluster.consul("/v1/acl/policy", { Name: "other", Rules: 'key_prefix "other/" { policy = "read" }' });
    const made = await cluster.consul("/v1/acl/role", { Name: "nomad-tasks-default", Policies: [{ Name: "other" }] });
    await cluster.told(alloc, "role 'nomad-tasks-default' of the task lacks permission 'key:read' on \"app/name\"");
    await cluster.consul("/v1/acl/policy", { Name: "app", Rules: 'key_prefix "app/" { policy = "read" }' });
    const { ID } = JSON.parse(made) as { ID: string };
    await cluster.consul(`/v1/acl/role/${ID}`, { Name: "nomad-tasks-default", Policies: [{ Name: "app" }] });
    await cluster.seen(alloc, "shop");
    expect(await cluster.ask("consul", "GET", "/v1/kv/app/name?raw")).toBe("shop");
  });
});

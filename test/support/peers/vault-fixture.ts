// A real Vault, and a server and a node of Steppe as processes, for the tests of the Vault integration.
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { Processes } from "../processes/processes.js";
import { until } from "../until.js";
import { startPeer } from "./peer.js";
import type { Target } from "./target.js";

const POLICY = `
  path "secret/+/app/*" { capabilities = ["read", "list"] }
  path "secret/data/default/*" { capabilities = ["read"] }
  path "kv.one/*" { capabilities = ["read", "list"] }
  path "consul/creds/*" { capabilities = ["read"] }
  path "pki/issue/web" { capabilities = ["update"] }`;

export const PASSWORD = 'planted #pass"word';

export class TestVault {
  private constructor(
    readonly api: Target,
    readonly unsealKey: string,
  ) {}

  /** Starts an unsealed Vault with key/value stores of both versions, a CA, and the policy `app`. */
  static async start(config: object = {}): Promise<TestVault> {
    const api = await startPeer("vault", { storage: { inmem: {} }, ...config });
    const shares = { secret_shares: 1, secret_threshold: 1 };
    const created = await api.json<{ keys: string[]; root_token: string }>("PUT /v1/sys/init", shares);
    api.token = created.root_token;
    const vault = new TestVault(api, created.keys[0]);
    await vault.unseal();
    await vault.put("sys/mounts/secret", { type: "kv", options: { version: "2" } });
    await vault.put("sys/mounts/kv.one", { type: "kv" });
    await vault.put("sys/mounts/pki", { type: "pki" });
    await vault.put("pki/root/generate/internal", { common_name: "root", ttl: "100h", key_type: "ec" });
    await vault.put("pki/roles/web", { allow_any_name: true, key_type: "ec" });
    await vault.put("sys/policies/acl/app", { policy: POLICY });
    // A new store of version 2 refuses writes for a moment.
    const first = { data: { password: PASSWORD, port: 5432, "two-lines": "planted-a\nplanted-b" } };
    await until(async () => (await api.request("PUT /v1/secret/data/app/db", first)).ok);
    return vault;
  }

  async put(path: string, body: object = {}): Promise<void> {
    expect(await this.api.text(`PUT /v1/${path}`, body)).toMatch(/^20[04]/);
  }

  async unseal(): Promise<void> {
    await this.put("sys/unseal", { key: this.unsealKey });
    await until(() => this.api.json("GET /v1/sys/health"), "Vault to be active");
  }

  /** Lets the tasks of the cluster at `address` log in at `path`, by default with the role `tasks`. */
  async trust(address: string, path = "jwt-nomad"): Promise<void> {
    await this.put(`sys/auth/${path}`, { type: "jwt" });
    const jwks = `${address}/.well-known/jwks.json`;
    await until(async () => ((await (await fetch(jwks)).json()) as { keys?: object[] }).keys?.length);
    await this.put(`auth/${path}/config`, { jwks_url: jwks, default_role: "tasks" });
    await this.role("tasks", { token_period: "30m" }, path);
  }

  role(name: string, settings: object, path = "jwt-nomad"): Promise<void> {
    const common = { role_type: "jwt", bound_audiences: ["vault.io"], user_claim: "sub", token_policies: ["app"] };
    return this.put(`auth/${path}/role/${name}`, { ...common, ...settings });
  }

  /** Undefined if the token is not valid. */
  async lookUp(token: string): Promise<{ last_renewal_time?: number; meta: object } | undefined> {
    const response = await this.api.request("PUT /v1/auth/token/lookup", { token });
    return ((await response.json()) as { data?: { meta: object } }).data;
  }
}

interface Allocation {
  ID: string;
  NodeName: string;
  TaskStates: Record<string, TaskState> | null;
}
interface TaskState {
  State: string;
  Failed: boolean;
  Restarts: number;
  Events: { Type: string; DisplayMessage: string }[] | null;
}

/** Appends the token in its environment to `local/starts`, and a line to `local/signals` for each SIGHUP. */
const SCRIPT = `trap 'echo HUP >>local/signals' HUP; env >local/env; echo "[$VAULT_TOKEN]" >>local/starts
  while :; do sleep 1 & wait $!; done`;

export function template(text: string, more: object = {}): object {
  return { EmbeddedTmpl: text, DestPath: "local/out", ChangeMode: "noop", Splay: 0, ...more };
}

/** One job with one task `t`, on the agent `node`. */
export class TestJob {
  #allocationId: string | undefined;

  constructor(
    readonly cluster: Processes,
    readonly id: string,
  ) {}

  /** With `serviceGroup`, the job is a service whose group has these fields. */
  static async run(cluster: Processes, id: string, task: object, serviceGroup?: object): Promise<TestJob> {
    const Config = { command: "/bin/sh", args: ["-c", SCRIPT] };
    const Resources = { CPU: 10, MemoryMB: 32 };
    const Tasks = [{ Name: "t", Driver: "raw_exec", Config, Resources, KillSignal: "SIGTERM", Vault: {}, ...task }];
    const policies = {
      RestartPolicy: { Attempts: 0, Mode: "fail" },
      ReschedulePolicy: { Attempts: 0, Unlimited: false },
    };
    const Job = {
      ID: id,
      Type: serviceGroup ? "service" : "batch",
      TaskGroups: [{ Name: "g", Tasks, EphemeralDisk: { SizeMB: 101 }, ...policies, ...serviceGroup }],
    };
    await cluster.json("server", "/v1/jobs", { method: "PUT", body: { Job } });
    return new TestJob(cluster, id);
  }

  allocation(): Promise<Allocation> {
    const list = () => this.cluster.json<Allocation[]>("server", `/v1/job/${this.id}/allocations`);
    return until(async () => (await list()).find(({ TaskStates }) => TaskStates), `an allocation of ${this.id}`);
  }

  async state(): Promise<TaskState> {
    return (await this.allocation()).TaskStates!["t"];
  }

  async events(): Promise<string[]> {
    return ((await this.state()).Events ?? []).map(({ DisplayMessage }) => DisplayMessage);
  }

  event(pattern: RegExp): Promise<string> {
    return until(async () => (await this.events()).find((text) => pattern.test(text)), `${pattern} in ${this.id}`);
  }

  async path(file: string): Promise<string> {
    this.#allocationId ??= (await this.allocation()).ID;
    return join(this.cluster.agent("node").dataDir, "alloc", this.#allocationId, "t", file);
  }

  /** Waits until the task's file has content that passes the check. */
  async file(name: string, check: (text: string) => unknown = Boolean): Promise<string> {
    const path = await this.path(name);
    return until(() => {
      const text = readFileSync(path, "utf8");
      return check(text) ? text : undefined;
    }, `${name} of ${this.id} to pass ${check}`);
  }

  stop(): Promise<unknown> {
    return this.cluster.json("server", `/v1/job/${this.id}`, { method: "DELETE" });
  }
}

/** Starts the agents `server` and `node`. `others` are further nodes, which the caller starts. */
export async function startCluster(vault: object, others: Record<string, object> = {}): Promise<Processes> {
  const plan = [
    { name: "server", region: "global", role: "server" as const },
    { name: "node", region: "global", role: "client" as const },
    ...Object.entries(others).map(([name, config]) => ({ name, region: "global", role: "client" as const, config })),
  ];
  const cluster = await Processes.layOut(plan, {
    config: { vault, log_level: "TRACE" },
    server: { heartbeat_grace: "1h" },
    client: { cpu_total_compute: 4000 },
  });
  cluster.start("server");
  cluster.start("node");
  await cluster.waitForNodes("server", 1);
  return cluster;
}

export const addressOf = (cluster: Processes): string => `http://${cluster.agent("server").http}`;

/** Seals Vault until `wait` resolves, under a running task and a starting one. Returns the running task's tokens. */
export async function sealUnderTasks(vault: TestVault, cluster: Processes, role: string, wait: () => Promise<unknown>) {
  await vault.put("kv.one/sealed", { word: "planted-before", ttl: "2s" });
  const Templates = [template('{{ with secret "kv.one/sealed" }}{{ .Data.word }}{{ end }}')];
  const running = await TestJob.run(cluster, "sealed-running", {
    Vault: { Role: role, ChangeMode: "noop" },
    Templates,
  });
  await running.file("local/starts");
  const before = await running.file("secrets/vault_token");

  await vault.put("sys/seal");
  const starting = await TestJob.run(cluster, "sealed-starting", { Templates });
  await starting.event(/Vault/);
  await running.event(/Keeping the last value of kv.one\/sealed.*Vault is sealed/);
  await wait();
  expect((await starting.events()).slice(2)).toEqual([
    "Waiting for a Vault token: Vault responded 503: Vault is sealed",
  ]);
  expect(await starting.state()).toMatchObject({ State: "pending", Failed: false });
  expect(await running.file("local/out")).toBe("planted-before");

  await vault.unseal();
  await starting.file("local/starts");
  await vault.put("kv.one/sealed", { word: "planted-after", ttl: "2s" });
  await running.file("local/out", (text) => text === "planted-after");
  expect(await running.state()).toMatchObject({ State: "running", Restarts: 0 });
  const after = await running.file("secrets/vault_token");
  expect(await vault.lookUp(after)).toBeDefined();
  return { before, after };
}

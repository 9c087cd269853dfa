import { execFileSync } from "node:child_process";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { killProcessesOf, listMountsIn } from "../leaks.mjs";
import { type AgentPlan, type Answer, Processes } from "../processes/processes.js";
import { missingPrograms, missingRoot } from "../prerequisite.js";
import { until, witnesses } from "../until.js";
import { type PluginJob, pluginJob, type UserJob, userJob } from "./jobs.js";
import { Storage, summary } from "./storage.js";

export const missingForCsi = missingRoot ?? missingPrograms("go", "busybox");

export const PASSWORD = "open-sesame";
export const MOUNT_PASSWORD = "mount-sesame";

export interface Allocation {
  readonly ID: string;
  readonly NodeName: string;
  readonly ClientStatus: string;
  readonly DesiredStatus: string;
  readonly CreateIndex: number;
  readonly TaskStates: Record<string, { Restarts: number; Events: { Type: string; DisplayMessage: string }[] }> | null;
}

export interface Volume {
  readonly ExternalID: string;
  readonly Capacity: number;
  readonly Schedulable: boolean;
  readonly ReadAllocs: object | null;
  readonly WriteAllocs: object | null;
}

/** The body with which a volume is created or registered. */
export function volumeRequest(ID: string, PluginID: string, fields: object = {}): object {
  const volume = {
    ID,
    Name: ID,
    PluginID,
    RequestedCapabilities: [{ AccessMode: "single-node-writer", AttachmentMode: "file-system" }],
    MountOptions: { FSType: "ext4", MountFlags: ["noatime", `pass=${MOUNT_PASSWORD}`] },
    Secrets: { password: PASSWORD },
  };
  return { Volumes: [{ ...volume, ...fields }] };
}

/** Real agents whose data directories are on a shared mount, and the storage system that their plugins use. */
export class CsiCluster {
  readonly storage: Storage;
  readonly agents: Processes;
  readonly #plugins = new Set<PluginJob>();
  readonly #lastCalls = (): string => `--- the last calls:\n${summary(this.storage.calls().slice(-30)).join("\n")}`;

  private constructor(storage: Storage, agents: Processes) {
    this.storage = storage;
    this.agents = agents;
    witnesses.add(this.#lastCalls);
  }

  /** By default a node is not lost, however long its agent takes to come back. */
  static async start(plan: readonly AgentPlan[], server: object = { heartbeat_grace: "1h" }): Promise<CsiCluster> {
    const storage = new Storage();
    const agents = await Processes.layOut(plan, { server });
    execFileSync("mount", ["--bind", "--make-private", agents.directory, agents.directory]);
    execFileSync("mount", ["--make-shared", agents.directory]);
    const cluster = new CsiCluster(storage, agents);
    agents.startAll();
    await storage.build();
    const nodes = plan.filter(({ role }) => role === "client").length;
    await agents.waitForNodes(await agents.waitForLeader("global"), nodes);
    return cluster;
  }

  async dispose(): Promise<void> {
    try {
      this.storage.heal();
      for (const { ID } of await this.get<{ ID: string }[]>("/v1/jobs")) await this.stop(ID);
      const isOver = ({ ClientStatus }: Allocation): boolean => ["complete", "failed", "lost"].includes(ClientStatus);
      await until(async () => (await this.get<Allocation[]>("/v1/allocations")).every(isOver), "the end of all tasks");
    } finally {
      witnesses.delete(this.#lastCalls);
      for (const { name } of this.agents.running()) await this.agents.kill(name, "SIGTERM");
      killProcessesOf(`${this.agents.directory}/`);
      execFileSync("umount", ["--recursive", "--lazy", this.agents.directory]);
      await this.agents.dispose();
      this.storage.remove();
    }
  }

  /** One request to a server that is running. */
  request(method: string, path: string, body?: unknown): Promise<Answer> {
    return this.agents.request(this.#server, path, { method, body });
  }

  /** Repeats the request until it succeeds, as a user would during an election. */
  send<T>(method: string, path: string, body?: unknown): Promise<T> {
    return until(async () => (await this.agents.json<T>(this.#server, path, { method, body })) ?? ({} as T), path);
  }

  /** One request that must succeed. */
  async succeed(method: string, path: string, body?: unknown): Promise<string> {
    const { status, text } = await this.request(method, path, body);
    expect(status === 200 ? "" : `${method} ${path}: ${status} ${text}`).toBe("");
    return text;
  }

  get<T>(path: string): Promise<T> {
    return this.send<T>("GET", path);
  }

  volume(id: string): Promise<Volume> {
    return this.get(`/v1/volume/csi/${id}`);
  }

  async submit(JobHCL: string): Promise<void> {
    const Job = await this.send("POST", "/v1/jobs/parse", { JobHCL, Canonicalize: true });
    await this.send("PUT", "/v1/jobs", { Job });
  }

  async runPlugin(job: PluginJob): Promise<void> {
    await this.submit(pluginJob(job, this.storage.directory));
    this.#plugins.add(job);
    await this.#awaitPlugin(job);
  }

  /** Waits until every plugin that was started has a healthy task on each of its nodes, as after a drain. */
  async awaitPlugins(): Promise<void> {
    for (const job of this.#plugins) await this.#awaitPlugin(job);
  }

  async #awaitPlugin({ id, plugin, type, nodes }: PluginJob): Promise<void> {
    type Infos = Record<string, { Healthy: boolean; AllocID: string } | undefined> | null;
    for (const name of nodes) {
      const path = `/v1/node/${await this.nodeId(name)}`;
      await until(async () => {
        const node = await this.get<{ CSIControllerPlugins: Infos; CSINodePlugins: Infos }>(path);
        const info = (type === "controller" ? node.CSIControllerPlugins : node.CSINodePlugins)?.[plugin];
        const allocations = await this.get<Allocation[]>(`/v1/job/${id}/allocations`);
        return (
          info?.Healthy && allocations.some(({ ID, DesiredStatus }) => ID === info.AllocID && DesiredStatus === "run")
        );
      }, `a healthy ${type} plugin ${plugin} on ${name}`);
    }
  }

  /** Runs the job until its task has added a line to the file `rows` of the volume `externalId`. */
  async runUser(job: UserJob, externalId: string): Promise<Allocation> {
    await this.submit(userJob(job));
    const allocation = await this.awaitAllocation(job.id, "running");
    await this.awaitRow(externalId, `${job.id}@`);
    return allocation;
  }

  async awaitRow(externalId: string, prefix: string): Promise<void> {
    await until(() => this.storage.read(externalId, "rows").some((row) => row.startsWith(prefix)), `a row ${prefix}`);
  }

  async stop(job: string): Promise<void> {
    await this.send("DELETE", `/v1/job/${job}`);
  }

  /** Waits until the job's newest allocation has one of these statuses. */
  awaitAllocation(job: string, ...statuses: string[]): Promise<Allocation> {
    return until(
      async () => {
        const newest = await this.#newest(job);
        if (newest?.ClientStatus === "failed" && !statuses.includes("failed")) throw new Error(JSON.stringify(newest));
        return newest && statuses.includes(newest.ClientStatus) && newest;
      },
      `job ${job} to be ${statuses.join(" or ")}`,
    );
  }

  /** Waits for an event of the job's newest allocation, and returns it as `TYPE: MESSAGE`. */
  awaitEvent(job: string, pattern: RegExp): Promise<string> {
    return until(async () => {
      const events = Object.values((await this.#newest(job))?.TaskStates ?? {}).flatMap(({ Events }) => Events);
      return events.map(({ Type, DisplayMessage }) => `${Type}: ${DisplayMessage}`).find((text) => pattern.test(text));
    }, `an event ${pattern} of job ${job}`);
  }

  async claims(volume: string): Promise<string[]> {
    const { ReadAllocs, WriteAllocs } = await this.volume(volume);
    return Object.keys({ ...ReadAllocs, ...WriteAllocs });
  }

  /** Waits until the volume has no claim. By then the driver's log and the mount table must show it nowhere. */
  async expectReleased(volume: string): Promise<void> {
    await until(async () => (await this.claims(volume)).length === 0, `the release of volume ${volume}`);
    expect(this.storage.audit()).toEqual({ violations: [], left: [] });
    expect(this.mounts()).toEqual([]);
  }

  /** The mount points in the agents' directories, apart from those of secrets. */
  mounts(node = ""): string[] {
    return (listMountsIn(join(this.agents.directory, node)) as string[]).filter((point) => !point.endsWith("/secrets"));
  }

  /** Starts an agent that has exited, and waits until it is in contact with the cluster. */
  async restart(name: string): Promise<void> {
    const { agents } = this;
    agents.start(name);
    await until(async () => (await agents.request(name, "/v1/agent/health")).status === 200, `the return of ${name}`);
    await agents.waitForLeader("global");
  }

  async nodeId(name: string): Promise<string> {
    const nodes = await this.get<{ ID: string; Name: string }[]>("/v1/nodes");
    return nodes.find(({ Name }) => Name === name)?.ID ?? "";
  }

  async #newest(job: string): Promise<Allocation | undefined> {
    const allocations = await this.get<Allocation[]>(`/v1/job/${job}/allocations`);
    return allocations.sort((a, b) => b.CreateIndex - a.CreateIndex)[0];
  }

  get #server(): string {
    return this.agents.running().find(({ role }) => role === "server")?.name ?? "";
  }
}

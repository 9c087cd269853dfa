import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import type { Cluster } from "@steppe/testing";

import { until } from "../../../../test/support/until.js";
import { newName } from "../destructive/objects.js";

const SECOND = 1e9;
/** Nothing becomes healthy unless the test advances the cluster's clock. */
const HEALTH = {
  MaxParallel: 1,
  HealthCheck: "task_states",
  MinHealthyTime: 100 * SECOND,
  HealthyDeadline: 150 * SECOND,
};

/** Each process leaves a file with its ID. Files of the test make it crash, or keep it from ending. */
const START = `cd "$DIR"; [ -e crash ] && { echo boom >&2; : > crashed; exit 3; }`;
const RECORD = `echo "$RELEASE $NODE" > $$.new; mv $$.new $$.pid`;
const HOLD = "while [ -e hold ]; do sleep 0.1; done";
const SERVICE = `${START}; trap 'kill $!; ${HOLD}; exit' INT TERM; sleep 600 & ${RECORD}; wait`;
const WORK = `${START}; ${RECORD}; ${HOLD}; : > done`;

export interface Spec {
  readonly release?: string;
  readonly count?: number;
  readonly type?: "service" | "system" | "batch";
  readonly update?: object | null;
  readonly group?: object;
  readonly job?: object;
}

export interface TaskProcess {
  readonly pid: number;
  readonly release: string;
  readonly node: string;
}

/** One job whose tasks are real processes. What they do is read from the file system, and never from the cluster. */
export class Site {
  readonly id = newName("site");
  readonly directory = mkdtempSync(join(tmpdir(), "site-"));
  /** A task that crashes is restarted an hour later, instead of failing its allocation. */
  retries = false;
  /** Further fields for all versions that the case registers. */
  group: object = {};
  #earlier = new Set<number>();

  constructor(readonly cluster: Cluster) {}

  spec({ release = "1", count = 1, type = "service", update = {}, group, job }: Spec = {}) {
    const task = {
      Name: "t",
      Driver: "raw_exec",
      Config: { command: "/bin/sh", args: ["-c", type === "batch" ? WORK : SERVICE] },
      Env: { DIR: this.directory, RELEASE: release, NODE: "${node.unique.name}" },
      KillTimeout: 30 * SECOND,
      Resources: { CPU: 20, MemoryMB: 16 },
    };
    const own = {
      Name: "g",
      Count: count,
      RestartPolicy: { Attempts: this.retries ? 2 : 0, Delay: 3600 * SECOND, Interval: 86_400 * SECOND, Mode: "fail" },
      ...(type !== "system" && { ReschedulePolicy: { Attempts: 0, Unlimited: false } }),
      ...(type !== "batch" && update && { Update: { ...HEALTH, ProgressDeadline: 0, ...update } }),
      ...(type === "service" && { Migrate: HEALTH }),
      Tasks: [task],
    };
    return { ID: this.id, Type: type, TaskGroups: [{ ...own, ...this.group, ...group }], ...job };
  }

  /** The arguments of `job run`. */
  file(spec?: Spec): string {
    const path = join(this.directory, "job.json");
    writeFileSync(path, JSON.stringify({ Job: this.spec(spec) }));
    return `-json ${path}`;
  }

  /** Resolves with the evaluation's ID. */
  async register(spec?: Spec): Promise<string> {
    return (await this.cluster.api.put("/v1/jobs", { Job: this.spec(spec) })).data.EvalID;
  }

  /** Registers a service, and lets time pass until it is deployed, or its canary is healthy. */
  async deploy(spec: Spec = {}): Promise<void> {
    await this.register(spec);
    const { Version } = await this.get(`/v1/job/${this.id}`);
    await this.advanceUntil(async () => {
      const { JobVersion, Status, TaskGroups } = (await this.deployment()) ?? {};
      const { DesiredCanaries, HealthyAllocs } = TaskGroups?.g ?? {};
      return JobVersion === Version && (DesiredCanaries > 0 ? HealthyAllocs > 0 : Status === "successful");
    });
  }

  /** Time passes only while a task waits for it: a task that is starting would miss its deadline. */
  async advanceUntil(condition: () => Promise<unknown> | unknown): Promise<void> {
    await until(async () => {
      if (await condition()) return true;
      if (await this.#waitsForTime()) await this.cluster.clock.advance("20s");
      return false;
    }, `the end of the wait for ${this.id}`);
  }

  async #waitsForTime(): Promise<boolean> {
    const live = (await this.allocations()).filter(({ ClientStatus }) => ["pending", "running"].includes(ClientStatus));
    // A replacement does not start before the `kill_timeout` of its predecessor has passed.
    if (this.has("hold") && live.some(({ DesiredStatus }) => DesiredStatus === "stop")) return true;
    const states = live.map(({ TaskStates }) => TaskStates?.t ?? {});
    const isStarting = ({ State, Events }): boolean =>
      State !== "running" && !(this.has("crashed") && Events?.some(({ Type }) => Type === "Restarting"));
    const running = states.filter(({ State }) => State === "running").length;
    return !states.some(isStarting) && running === this.processes().length;
  }

  get = async (path: string) => (await this.cluster.api.get(path)).data;
  deployment = () => this.get(`/v1/job/${this.id}/deployment`);
  stop = () => this.cluster.api.delete(`/v1/job/${this.id}`);

  /** With those of the job's runs. */
  async allocations() {
    return (await this.get("/v1/allocations")).filter(({ JobID }) => JobID.startsWith(this.id));
  }

  async node(name: string): Promise<string> {
    return (await this.get("/v1/nodes")).find(({ Name }) => Name === name).ID;
  }

  async setEligible(name: string, isEligible: boolean): Promise<void> {
    const Eligibility = isEligible ? "eligible" : "ineligible";
    await this.cluster.api.put(`/v1/node/${await this.node(name)}/eligibility`, { Eligibility });
  }

  async endDrain(name: string): Promise<void> {
    await this.cluster.api.put(`/v1/node/${await this.node(name)}/drain`, { DrainSpec: null, MarkEligible: true });
  }

  async pauseScheduler(PauseEvalBroker: boolean): Promise<void> {
    const path = "/v1/operator/scheduler/configuration";
    await this.cluster.api.put(path, { ...(await this.get(path)).SchedulerConfig, PauseEvalBroker });
  }

  has = (name: string): boolean => existsSync(join(this.directory, name));
  set = (name: "crash" | "hold"): void => writeFileSync(join(this.directory, name), "");
  clear = (name: "crash" | "crashed" | "hold"): void => rmSync(join(this.directory, name), { force: true });

  /** All processes that have ever started. */
  started(): TaskProcess[] {
    return readdirSync(this.directory)
      .filter((name) => name.endsWith(".pid"))
      .map((name) => {
        const [release, node] = readFileSync(join(this.directory, name), "utf8").trim().split(" ");
        return { pid: parseInt(name), release, node };
      });
  }

  processes = (): TaskProcess[] => this.started().filter(({ pid }) => isAlive(pid));

  /** Divides the processes into those before the command and those after it. */
  markStart(): void {
    this.#earlier = new Set(this.started().map(({ pid }) => pid));
  }

  isNew = ({ pid }: TaskProcess): boolean => !this.#earlier.has(pid);

  /** Whether exactly these releases run, one for each process. */
  runs(...releases: string[]): boolean {
    return (
      this.processes()
        .map(({ release }) => release)
        .sort()
        .join() === releases.join()
    );
  }

  async remove(): Promise<void> {
    this.clear("hold");
    for (const { ID } of await this.get(`/v1/jobs?prefix=${this.id}`))
      await this.cluster.api.delete(`/v1/job/${encodeURIComponent(ID)}?purge=true`);
    await until(() => this.processes().length === 0, `the processes of ${this.id} to end`);
    for (const { name } of this.cluster.nodes) await this.endDrain(name);
  }
}

function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

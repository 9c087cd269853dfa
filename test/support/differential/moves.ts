// The random part of the differential driver: a job, and the moves that an operator makes on it.
import { seededRandom } from "@steppe/shared";

import type { Observation } from "./observation.js";

const SECOND = 1e9;

interface GroupSpec {
  readonly name: string;
  count: number;
  /** Changing it replaces the allocations. */
  release: number;
  fails: boolean;
  /** Changing it updates the allocations in place. */
  killTimeoutS: number;
  update: { MaxParallel: number; Canary: number; AutoRevert: boolean; AutoPromote: boolean };
}

/** A request for both programs. `:alloc` and `:deployment` in it stand for the IDs that each program has chosen. */
export interface Move {
  /** The kind, and after a colon the details. */
  readonly name: string;
  readonly line: string;
  readonly body?: object;
  /** The position of `:alloc` among the job's sorted live allocations. */
  readonly allocation?: number;
}

/** The current count of each group, which scaling and reverts change without the job file. */
type Counts = Readonly<Record<string, number>>;

/** One job and its moves. They depend only on the seed and on what both programs have shown so far. */
export class Sequence {
  readonly id: string;
  readonly type: string;
  readonly #random: () => number;
  readonly #groups: GroupSpec[];
  readonly #reschedules: boolean;

  constructor(seed: number) {
    const random = seededRandom(seed);
    this.#random = () => random.next();
    this.id = `job-${seed}`;
    this.type = this.#pick(["service", "service", "service", "system", "batch"]);
    this.#reschedules = this.#random() < 0.3;
    this.#groups = this.#pick([["a"], ["a"], ["a", "b"]]).map((name) => ({
      name,
      count: this.type === "system" ? 1 : this.#pick([1, 2, 2, 3]),
      release: 0,
      fails: false,
      killTimeoutS: 1,
      update: this.#update(),
    }));
  }

  /** The next move. The first one registers the job. */
  next(seen: Observation | undefined, counts: Counts): Move {
    if (!seen) return this.#register("register");
    const moves = [...this.#fileMoves(), ...this.#jobMoves(seen, counts)];
    // Most moves on a deployment need an active one, which is rare, so they are then more likely.
    const isActive = /running|paused/.test(seen.deployment);
    if (seen.deployment !== "none" && (isActive || this.#random() < 0.2))
      for (let weight = isActive ? 2 : 1; weight > 0; weight--) moves.push(...this.#deploymentMoves());
    return this.#pick(moves)();
  }

  #fileMoves(): (() => Move)[] {
    const change = (name: string, edit: (group: GroupSpec) => void) => (): Move => {
      for (const group of this.#random() < 0.5 ? this.#groups : [this.#pick(this.#groups)]) edit(group);
      return this.#register(name);
    };
    const good = change("good version", (group) => Object.assign(group, { release: group.release + 1, fails: false }));
    return [
      good,
      good,
      change("bad version", (group) => Object.assign(group, { release: group.release + 1, fails: true })),
      change("in-place version", (group) => group.killTimeoutS++),
      change("equal version", () => undefined),
      change("count", (group) => (group.count = this.#pick(this.#counts))),
      change("update block", (group) => (group.update = this.#update())),
      change("drop a group", () => this.#groups.splice(1)),
    ];
  }

  #jobMoves(seen: Observation, counts: Counts): (() => Move)[] {
    const path = `/v1/job/${this.id}`;
    const moves: (() => Move)[] = [
      () => ({ name: "evaluate", line: `PUT ${path}/evaluate`, body: { JobID: this.id } }),
      () => ({ name: "stop", line: `DELETE ${path}` }),
      () => {
        const JobVersion = Math.max(0, seen.version - this.#pick([1, 1, 2, 3]));
        return { name: `revert: ${JobVersion}`, line: `PUT ${path}/revert`, body: { JobID: this.id, JobVersion } };
      },
      () => {
        const Group = this.#pick(this.#groups).name;
        // Scaling to the same count is a known difference, which would end the sequence.
        const Count = this.#pick(this.#counts.filter((count) => count !== counts[Group]));
        return { name: `scale: ${Group} ${Count}`, line: `PUT ${path}/scale`, body: { Target: { Group }, Count } };
      },
    ];
    // Only Steppe replaces a stopped allocation of a system job at once. That would end the sequence.
    if (seen.live.length === 0 || this.type === "system") return moves;
    const allocation = Math.floor(this.#random() * seen.live.length);
    const name = `stop an allocation: ${seen.live[allocation]}`;
    return [...moves, () => ({ name, line: "PUT /v1/allocation/:alloc/stop", allocation })];
  }

  #deploymentMoves(): (() => Move)[] {
    const move = (name: string, verb: string, fields: object) => (): Move => ({
      name,
      line: `PUT /v1/deployment/${verb}/:deployment`,
      body: { DeploymentID: ":deployment", ...fields },
    });
    const promote = move("promote", "promote", { All: true });
    return [
      promote,
      promote,
      move("fail", "fail", {}),
      move("pause", "pause", { Pause: true }),
      move("resume", "pause", { Pause: false }),
    ];
  }

  #register(kind: string): Move {
    const TaskGroups = this.#groups.map((group) => this.#taskGroup(group));
    const describe = ({ name, count, fails, release, update }: GroupSpec): string =>
      `${name} x${count} r${release}${fails ? " bad" : ""} mp${update.MaxParallel} c${update.Canary}` +
      `${update.AutoRevert ? " revert" : ""}${update.AutoPromote ? " promote" : ""}`;
    const name = `${kind}: ${this.#groups.map(describe).join(", ")}${this.#reschedules ? ", reschedules" : ""}`;
    return { name, line: "PUT /v1/jobs", body: { Job: { ID: this.id, Type: this.type, TaskGroups } } };
  }

  #taskGroup({ name, count, release, fails, killTimeoutS, update }: GroupSpec): object {
    // A task that cannot start is never healthy, however slow the machine is. No deadline passes during a run.
    const times = { MinHealthyTime: 0.1 * SECOND, HealthyDeadline: 7200 * SECOND, ProgressDeadline: 9000 * SECOND };
    const task = {
      Name: "t",
      Driver: "mock_driver",
      Config: fails ? { start_error: "bad version" } : { run_for: "24h" },
      Env: { RELEASE: String(release) },
      KillTimeout: killTimeoutS * SECOND,
      Resources: { CPU: 1, MemoryMB: 10 },
      // With logs, Nomad starts a process for each task.
      LogConfig: { Disabled: true, MaxFiles: 1, MaxFileSizeMB: 1 },
    };
    const reschedule = { Attempts: this.#reschedules ? 1 : 0, Interval: 86_400 * SECOND, Unlimited: false };
    return {
      Name: name,
      Count: count,
      Tasks: [task],
      EphemeralDisk: { SizeMB: 10 },
      RestartPolicy: { Attempts: 0, Mode: "fail" },
      ...(this.type !== "system" && {
        ReschedulePolicy: { ...reschedule, Delay: 5 * SECOND, DelayFunction: "constant" },
      }),
      ...(this.type !== "batch" && { Update: { ...update, ...times, HealthCheck: "task_states" } }),
    };
  }

  #update(): GroupSpec["update"] {
    const hasCanary = this.#random() < 0.35;
    return {
      MaxParallel: this.#pick([1, 1, 2]),
      // In a system job it is a percentage of the nodes.
      Canary: hasCanary ? (this.type === "system" ? 100 : 1) : 0,
      AutoRevert: this.#random() < 0.3,
      AutoPromote: hasCanary && this.#random() < 0.3,
    };
  }

  get #counts(): readonly number[] {
    return this.type === "system" ? [0, 1] : [0, 1, 2, 3];
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[Math.floor(this.#random() * items.length)] as Item;
  }
}

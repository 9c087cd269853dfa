import { readdir, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { BACKGROUND, type Clock, inBackground, type Timer } from "@steppe/shared";

import { PARENT, ROOT, weightOf } from "./cgroups.js";

const BALANCE_INTERVAL_MS = 5000;
const DEFAULT_WEIGHT = 100;
/** With these bounds the agent's weight of 1,000 is never less than that of Docker's and the other tasks together. */
const WEIGHTS = { min: 11, max: 900 };

interface ContainerLimits {
  readonly cpuShares: number;
  readonly hasSwap: boolean;
}

/**
 * Keeps `cpu` a share among all tasks under cgroups v2. The kernel compares only siblings, and the engine
 * keeps its containers apart from the other tasks, so this sets the weight of those tasks' parent. One parent for all
 * was rejected: it would override the engine's `cgroup-parent`, and systemd disables controllers in its slices.
 */
export class ContainerCgroups {
  readonly #root: string;
  /** By the cgroup's directory. */
  readonly #containers = new Map<string, ContainerLimits>();
  /** Each cgroup's processor time at the last pass. */
  #usedUs = new Map<string, number>();
  #weight: number | undefined;
  #timer: Timer | undefined;

  constructor(root = ROOT) {
    this.#root = root;
  }

  start(clock: Clock): void {
    this.#timer = clock.every(BALANCE_INTERVAL_MS, () => inBackground(this.balance()), BACKGROUND);
  }

  stop(): void {
    this.#timer?.clear();
  }

  /** `memberships` is /proc/PID/cgroup of the container's process. Never rejects. */
  async add(memberships: string, containerId: string, limits: ContainerLimits): Promise<void> {
    // With version 1, the lines of other hierarchies come first.
    const names = /^0::\/(.*)/.exec(memberships)?.[1]?.split("/") ?? [];
    const depth = names.findIndex((name) => name.includes(containerId));
    if (depth < 1 || names.includes("..")) return;
    const group = path.join(this.#root, ...names.slice(0, depth + 1));
    this.#containers.set(group, limits);
    await this.#apply(group, limits);
  }

  /** Sets again what a reload of systemd resets, and forgets the containers that have exited. Never rejects. */
  async restore(): Promise<void> {
    for (const [group, limits] of this.#containers) await this.#apply(group, limits);
  }

  /** Never rejects. */
  async balance(): Promise<void> {
    const parent = path.join(this.#root, PARENT);
    const engines = new Set([...this.#containers.keys()].map((group) => path.dirname(group)));
    const tasks = engines.size > 0 ? await childrenOf(parent) : [];
    // In system.slice the machine's services count too, or their time would come out of the containers' share alone.
    const containers = tasks.length > 0 ? (await Promise.all([...engines].map(childrenOf))).flat() : [];
    const before = this.#usedUs;
    this.#usedUs = new Map();
    const ratio = (await this.#weightInUse(tasks, before)) / (await this.#weightInUse(containers, before));
    const wanted = ratio > 0 && ratio < Infinity ? Math.round(DEFAULT_WEIGHT * ratio) : DEFAULT_WEIGHT;
    const weight = Math.min(WEIGHTS.max, Math.max(WEIGHTS.min, wanted));
    if (weight !== this.#weight) await set(parent, "cpu.weight", (this.#weight = weight));
  }

  /**
   * The sum of the cgroups' weights, each as far as it was used. Busy siblings get the same time for each unit of their
   * weight, however little their parent gets. A plain sum would lend an idle task's weight to its busy siblings.
   */
  async #weightInUse(groups: readonly string[], before: ReadonlyMap<string, number>): Promise<number> {
    let [totalUs, mostUsPerWeight] = [0, 0];
    for (const group of groups) {
      const usedUs = Number(/^usage_usec (\d+)$/m.exec(await read(group, "cpu.stat"))?.[1] ?? 0);
      this.#usedUs.set(group, usedUs);
      const recentUs = usedUs - (before.get(group) ?? usedUs);
      const weight = recentUs > 0 ? Number(await read(group, "cpu.weight")) : 0;
      if (!weight) continue;
      totalUs += recentUs;
      mostUsPerWeight = Math.max(mostUsPerWeight, recentUs / weight);
    }
    return totalUs && totalUs / mostUsPerWeight;
  }

  async #apply(group: string, { cpuShares, hasSwap }: ContainerLimits): Promise<void> {
    if ((await read(group, "cpu.stat")) === "") return void this.#containers.delete(group);
    // Newer versions of runc and crun convert shares on a curve, which does not keep their proportions.
    await set(group, "cpu.weight", weightOf(cpuShares));
    // runc 1.1 does not tell systemd about this limit.
    if (!hasSwap) await set(group, "memory.swap.max", 0);
  }
}

async function childrenOf(group: string): Promise<string[]> {
  const entries = await readdir(group, { withFileTypes: true }).catch(() => []);
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => path.join(group, name));
}

const read = (group: string, file: string): Promise<string> => readFile(path.join(group, file), "utf8").catch(() => "");

const set = (group: string, file: string, value: number): Promise<void> =>
  writeFile(path.join(group, file), String(value)).catch(() => undefined);

import type { Readable } from "node:stream";

import { AllocationDirectory } from "@steppe/client";
import { bodyText } from "@steppe/pipeline";

import type { SimulatedProcess } from "../../process.js";
import type { Machine } from "./machine.js";

export const DIRECTORIES = { allocationsDirectory: "/simulated/alloc", driversDirectory: "/simulated/drivers" };
const MOVE_MS = 5;
/** Long enough for a release or a fault to fall into a transfer. */
const TRANSFER_MS = 700;

/** An allocation's directory, of which only the ephemeral disk exists: as an entry of its machine's `disks`. */
export class SimulatedDirectory extends AllocationDirectory {
  readonly #id: string;
  readonly #machine: Machine;
  readonly #agent: SimulatedProcess;

  constructor(allocationId: string, machine: Machine, agent: SimulatedProcess) {
    super({ ...DIRECTORIES, allocationId });
    this.#id = allocationId;
    this.#machine = machine;
    this.#agent = agent;
  }

  override hasDisk(): Promise<boolean> {
    return Promise.resolve(this.#machine.disks.has(this.#id));
  }

  override isBuilt(): Promise<boolean> {
    return Promise.resolve(this.#machine.applications.some(({ allocationId }) => allocationId === this.#id));
  }

  override async adopt(previous: SimulatedDirectory): Promise<void> {
    await this.#agent.sleep(MOVE_MS);
    const { disks } = this.#machine;
    const contents = disks.get(previous.#id);
    disks.delete(previous.#id);
    if (contents !== undefined) disks.set(this.#id, contents);
  }

  override async receive(source: Readable): Promise<void> {
    const contents = await bodyText({ body: source }, Infinity);
    await this.#agent.sleep(TRANSFER_MS);
    if (contents !== "") this.#machine.disks.set(this.#id, contents);
  }

  override sync(): Promise<void> {
    return Promise.resolve();
  }

  override resolveRoot(): Promise<undefined> {
    return Promise.resolve(undefined);
  }

  override destroy(): Promise<void> {
    if (this.#agent.alive) this.#machine.disks.delete(this.#id);
    return Promise.resolve();
  }
}

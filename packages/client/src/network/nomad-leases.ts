// Nomad has the same bridge by default. If it keeps its leases elsewhere, as it does in a container, it would give its
// tasks the addresses of this node's allocations. So the agent reserves them there: the plugin `host-local` skips an
// address that has a file, and releases only a file that has a container's ID in it.
import { existsSync } from "node:fs";
import { type FileHandle, lstat, mkdir, open, readFile, readlink, stat, writeFile } from "node:fs/promises";
import { isIPv4 } from "node:net";
import * as path from "node:path";

import { descriptorPath, openDirectory } from "@steppe/linux";
import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger, Mutex, type Timer } from "@steppe/shared";

import { addressesOf, type NetworkList, type RecordedNetwork } from "./attachment.js";
import { addressPool } from "./bridge-addresses.js";
import { BRIDGE_LEASES, findNomads, LEASE_DIRECTORIES } from "./shared-bridge.js";

const NETWORK = "nomad";
/** It exists from the first allocation after a boot. */
const OWN_LEASES = path.join(BRIDGE_LEASES, NETWORK);
/** Nomad starts 3,000 allocations before it reaches the pool of the default subnet. */
const POOL_INTERVAL_MS = 60_000;
/** An allocation of an earlier release can have the address that a new Nomad gives out first. */
const NEW_PROCESS_INTERVAL_MS = 500;

interface NomadLeasesOptions {
  /** That of mode `bridge`. */
  readonly list: NetworkList | undefined;
  readonly networks: () => Iterable<readonly [string, RecordedNetwork]>;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Reservation {
  readonly addresses: readonly string[];
  /** Whether a missing directory is created. */
  readonly creates: boolean;
}

export class NomadLeases {
  /** By allocation. Called when Nomad has given one of its tasks the allocation's address. */
  readonly onDuplicate = new Map<string, () => void>();
  readonly #duplicated = new Set<string>();
  readonly #options: NomadLeasesOptions;
  readonly #pool: ReadonlySet<string>;
  readonly #mutex = new Mutex();
  /** The addresses of the pool that Nomad had leased before they could be reserved. */
  #leased = new Set<string>();
  #nextPoolCheckMs = 0;
  #timer: Timer | undefined;
  #isStopped = false;
  #hasWarned = false;

  constructor(options: NomadLeasesOptions) {
    this.#options = options;
    this.#pool = new Set(options.list?.name === NETWORK ? addressPool(options.list) : []);
  }

  has(address: string): boolean {
    return this.#leased.has(address);
  }

  /** Whether the allocation must give up this address. */
  isDuplicated(id: string, address: string): boolean {
    return this.#duplicated.has(`${id} ${address}`);
  }

  /** Checks now, and from then on until `stop`. Never rejects. */
  async run(): Promise<void> {
    const { clock } = this.#options;
    if (this.#pool.size === 0) return;
    if (existsSync(OWN_LEASES)) await this.#mutex.run(() => this.#check()).catch(this.#warn);
    const delayMs = this.#outsidePool().length > 0 ? NEW_PROCESS_INTERVAL_MS : POOL_INTERVAL_MS;
    if (!this.#isStopped) this.#timer = clock.after(delayMs, () => inBackground(this.run()), BACKGROUND);
  }

  /** Call this before an address is chosen. After a boot, Nomad's tasks can be on the bridge first. Never rejects. */
  async prepare(): Promise<void> {
    const checkOnce = async (): Promise<void> => {
      if (this.#pool.size === 0 || existsSync(OWN_LEASES)) return;
      // The directory tells `assertLeasesAreShared` that the bridge is safe to use.
      if (await this.#reservePool(await findNomads())) await mkdir(OWN_LEASES, { recursive: true });
    };
    await this.#mutex.run(checkOnce).catch(this.#warn);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.clear();
  }

  #held(): (readonly [id: string, address: string])[] {
    return [...this.#options.networks()]
      .filter(([, { attachment }]) => attachment?.list.name === NETWORK)
      .flatMap(([id, { result }]) => addressesOf(result ?? {}).map((address) => [id, address] as const));
  }

  #outsidePool(): string[] {
    return this.#held().flatMap(([, address]) => (isIPv4(address) && !this.#pool.has(address) ? address : []));
  }

  /** Examines all processes each time, because an entry point becomes Nomad by `exec`, and keeps its PID. */
  async #check(): Promise<void> {
    const [nomads, nowMs, outsidePool] = [await findNomads(), this.#options.clock.monotonicMs(), this.#outsidePool()];
    if (outsidePool.length > 0) await this.#reserveAll(nomads, { addresses: outsidePool, creates: true });
    if (nowMs < this.#nextPoolCheckMs) return;
    this.#nextPoolCheckMs = nowMs + POOL_INTERVAL_MS / 2;
    await this.#reservePool(nomads);
  }

  /** Returns whether one of them has leases of its own. */
  async #reservePool(nomads: readonly number[]): Promise<boolean> {
    const leased = await this.#reserveAll(nomads, { addresses: [...this.#pool], creates: false });
    // A Nomad that is stopped can have running tasks.
    if (leased.length > 0) this.#leased = new Set(leased.flat());
    return leased.length > 0;
  }

  async #reserveAll(nomads: readonly number[], reservation: Reservation): Promise<string[][]> {
    const leased: string[][] = [];
    for (const pid of nomads)
      for (const directory of LEASE_DIRECTORIES) {
        const found = await reserve(pid, directory, reservation).catch(this.#warn);
        if (found) leased.push([...found.keys()]);
        if (found?.size) await this.#reportDuplicates(found);
      }
    return leased;
  }

  /** A lease that is older than the allocation's can be one that Nomad has left behind. */
  async #reportDuplicates(leasedAtMs: ReadonlyMap<string, number>): Promise<void> {
    for (const [id, address] of this.#held().filter(([, one]) => leasedAtMs.has(one))) {
      const own = await stat(path.join(OWN_LEASES, address)).catch(() => undefined);
      if (!own || own.mtimeMs > (leasedAtMs.get(address) ?? 0)) continue;
      if (!this.isDuplicated(id, address))
        this.#options.logger.warn("Nomad has taken an allocation's address, so it gets another", { allocation: id });
      this.#leased.add(address);
      this.#duplicated.add(`${id} ${address}`);
      this.onDuplicate.get(id)?.();
    }
  }

  readonly #warn = (error: unknown): void => {
    if (this.#hasWarned || (error as NodeJS.ErrnoException).code === "ENOENT") return;
    this.#hasWarned = true;
    const message = "cannot reserve this node's addresses in Nomad's leases: give Nomad another bridge and subnet";
    this.#options.logger.warn(message, { reason: errorMessage(error) });
  };
}

/** Whether a Nomad of this machine has leased the address to its allocation. */
export async function isLeasedByNomad(id: string, address: string): Promise<boolean> {
  const read = (leases: FileHandle): Promise<string> =>
    readFile(path.join(descriptorPath(leases), address), "utf8").finally(() => leases.close());
  for (const pid of await findNomads())
    for (const directory of LEASE_DIRECTORIES) {
      const lease = await openLeases(pid, directory, false)
        .then(read)
        .catch(() => "");
      if (lease.startsWith(id)) return true;
    }
  return false;
}

/** Returns those of the addresses that Nomad has leased, with the time. Undefined for this node's own directory. */
async function reserve(
  pid: number,
  directory: string,
  { addresses, creates }: Reservation,
): Promise<Map<string, number> | undefined> {
  const leases = await openLeases(pid, directory, creates);
  try {
    const [own, other] = await Promise.all([stat(OWN_LEASES).catch(() => undefined), leases.stat()]);
    if (own?.dev === other.dev && own.ino === other.ino) return undefined;
    const leased = new Map<string, number>();
    for (const address of addresses) {
      const file = path.join(descriptorPath(leases), address);
      const found = await lstat(file).catch(() => writeFile(file, "", { flag: "wx" }));
      if (found && found.size > 0) leased.set(address, found.mtimeMs);
    }
    return leased;
  } finally {
    await leases.close();
  }
}

/** Follows no symlink, which would lead out of a container. */
async function openLeases(pid: number, directory: string, creates: boolean): Promise<FileHandle> {
  const isLinked = await readlink(`/proc/${pid}/root/var/run`).then(Boolean, () => false);
  const real = path.join(isLinked ? directory.replace("/var/run", "/run") : directory, NETWORK);
  let current = await open(`/proc/${pid}/root`);
  for (const name of real.split("/").filter(Boolean)) {
    const parent = current;
    const next = path.join(descriptorPath(parent), name);
    if (creates) await mkdir(next).catch(() => undefined);
    current = await openDirectory(next).finally(() => parent.close());
  }
  return current;
}

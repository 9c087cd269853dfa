import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";

import { ROOT } from "../manual/blocks.js";
import { until } from "../until.js";
import type { Card } from "./network.js";

const POWER = join(ROOT, "test/support/machines/power.sh");
const ENVIRONMENT = "PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root NO_COLOR=1";
/** The variables that earlier commands have exported. */
const EXPORTED = "/root/.typed";

/** The hierarchy of cgroups of version 2, which can freeze a machine. */
export const UNIFIED_CGROUPS = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].find((directory) =>
  existsSync(join(directory, "cgroup.controllers")),
);

interface MachineOptions {
  readonly name: string;
  /** The machine keeps all its files here. */
  readonly disk: string;
  /** The directories that its file system starts with, the uppermost first. */
  readonly layers: readonly string[];
  /** Files and directories of the host that it can read, under the same paths. */
  readonly shared?: readonly string[];
  /** They are named eth0, eth1 and so on. */
  readonly cards: readonly Card[];
}

/** A Debian system with systemd, in namespaces and cgroups of its own. */
export class Machine {
  readonly name: string;
  /** A program of the host that runs its arguments on this machine, or else a shell. */
  readonly enter: string;
  readonly #options: MachineOptions;
  readonly #cgroup = `steppe-machine-${randomUUID()}`;
  #power: { readonly process: ChildProcess; readonly closed: Promise<unknown> } | undefined;
  #pid = 0;
  #pluggedIn: Card[] = [];

  /** The machine is off until `powerOn`. */
  constructor(options: MachineOptions) {
    this.name = options.name;
    this.enter = join(options.disk, "enter");
    this.#options = options;
  }

  get isOn(): boolean {
    return this.#power !== undefined;
  }

  /** Boots the machine, and resolves when systemd has started the services that are enabled. */
  async powerOn(): Promise<void> {
    const { name, disk, layers, shared = [], cards } = this.#options;
    if (this.isOn) throw new Error(`${name} is on already`);
    mkdirSync(disk, { recursive: true });
    // Detached, so that Ctrl-C does not interrupt its cleanup.
    const child = spawn(POWER, [this.#cgroup, name, disk, layers.join(":"), ...shared], {
      stdio: ["pipe", "pipe", "pipe", "pipe"],
      detached: true,
    });
    this.#power = { process: child, closed: once(child, "close") };
    const errors = text(child.stderr);
    const { value: pid } = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
    if (pid === undefined) {
      await this.powerOff();
      throw new Error(`${name} does not boot: ${await errors}`);
    }
    this.#pid = Number(pid);
    this.#writeEnter(this.#pid);
    for (const [index, card] of cards.entries()) {
      card.network.plugIn(card.host, Number(pid), `eth${index}`);
      this.#pluggedIn.push(card);
    }
    child.stdin.end("\n");
    const state = (): Promise<string> => this.type("systemctl is-system-running --wait || true");
    await until(async () => /running|degraded/.test(await state()), `systemd on ${name}`);
  }

  /** A power cut: all processes die at once, and no other machine is told. Only the disk stays. */
  async powerOff(): Promise<void> {
    const power = this.#power;
    this.#power = undefined;
    for (const { network, host } of this.#pluggedIn.splice(0)) network.unplug(host);
    power?.process.stdio[3]?.destroy();
    await power?.closed;
  }

  /** An orderly shutdown by the machine's systemd. */
  async shutDown(): Promise<void> {
    await this.type("systemctl poweroff --no-block");
    // A command must not probe this: systemd's last sweep sends SIGSTOP, from which `nsenter` never continues.
    await until(() => !existsSync(`/proc/${this.#pid}/ns/mnt`), `the end of the shutdown of ${this.name}`);
    await this.powerOff();
  }

  /** A power cut, and a boot with a new boot ID and new network cards. */
  async reboot(): Promise<void> {
    await this.powerOff();
    await this.powerOn();
  }

  /** Drops all packets from and to the machine. Its processes keep running. */
  cutOff(): void {
    for (const { network, host } of this.#pluggedIn) network.setConnected(host, false);
  }

  reconnect(): void {
    for (const { network, host } of this.#pluggedIn) network.setConnected(host, true);
  }

  /** Freezes all processes. The kernel still accepts connections, but nothing responds. */
  silence(): void {
    writeFileSync(`${UNIFIED_CGROUPS}/${this.#cgroup}/cgroup.freeze`, "1");
  }

  resume(): void {
    writeFileSync(`${UNIFIED_CGROUPS}/${this.#cgroup}/cgroup.freeze`, "0");
  }

  /** What its processes have used since the boot. The kernel adds a process's writes to its parent's at its exit. */
  async usage(): Promise<{ processorMs: number; writtenBytes: number }> {
    const counters = await this.type("cat /proc/[0-9]*/io 2>/dev/null || true");
    const written = [...counters.matchAll(/^write_bytes: (\d+)/gm)].map(([, bytes]) => Number(bytes));
    const times = readFileSync(`${UNIFIED_CGROUPS}/${this.#cgroup}/cpu.stat`, "utf8");
    return {
      processorMs: Number(/usage_usec (\d+)/.exec(times)?.[1]) / 1000,
      writtenBytes: written.reduce((sum, bytes) => sum + bytes, 0),
    };
  }

  /** Makes the machine a small one until it is powered off, so that a test can exhaust it without harm to the host. */
  limit({ processes, memoryMB }: { processes: number; memoryMB: number }): void {
    const limits = { "pids.max": processes, "memory.max": `${memoryMB}M`, "memory.limit_in_bytes": `${memoryMB}M` };
    const find = ["/sys/fs/cgroup", "-ignore_readdir_race", "-name", this.#cgroup, "-prune"];
    const groups = spawnSync("find", find, { encoding: "utf8" }).stdout.trim().split("\n");
    const files = groups.flatMap((group) =>
      Object.entries(limits).map(([name, value]) => ({ file: join(group, name), value })),
    );
    const present = files.filter(({ file }) => existsSync(file));
    if (present.length !== 2) throw new Error(`the cgroups of ${this.name} cannot limit processes and memory`);
    for (const { file, value } of present) writeFileSync(file, String(value));
  }

  /**
   * Runs lines in a root shell, and resolves with its output. The shell stops at the first error. Variables that it
   * exports stay for later commands. Start a process that should keep running with `systemd-run`.
   */
  type(lines: string, input = ""): Promise<string> {
    // Commands can run at the same time, so only one that has changed a variable saves them, and does so atomically.
    const save = `[ "$(export -p)" = "$before" ] || { export -p >${EXPORTED}.$$; mv ${EXPORTED}.$$ ${EXPORTED}; }`;
    const script = `before=$(export -p)\n${lines}\n${save}`;
    const options = { timeout: 300_000, maxBuffer: 2 ** 26, encoding: "latin1" } as const;
    return new Promise((resolve, reject) => {
      const child = execFile(this.enter, ["sh", "-ec", script], options, (error, stdout, stderr) => {
        if (error === null) resolve(stdout);
        else reject(new Error(`${this.name}: ${lines}\n${stdout}${stderr}`, { cause: error }));
      });
      // Ignore EPIPE: a shell that exits without reading its input is reported above.
      child.stdin?.on("error", () => undefined).end(input, "latin1");
    });
  }

  /** Writes a file that only root can read. */
  async write(file: string, content: string): Promise<void> {
    await this.type(`mkdir -p "$(dirname ${file})"; cat >${file}; chmod 600 ${file}`, content);
  }

  async copyTo(other: Machine, from: string, to: string): Promise<void> {
    await other.write(to, await this.type(`cat ${from}`));
  }

  #writeEnter(pid: number): void {
    const namespaces = "--mount --pid --uts --ipc --net --cgroup";
    const shell = `[ ! -f ${EXPORTED} ] || . ${EXPORTED}; cd /root; exec "\${@:-bash}"`;
    const script = `exec nsenter --target=${pid} ${namespaces} env -i ${ENVIRONMENT} sh -c '${shell}' sh "$@"`;
    // After a power cut, the process ID can be that of any process of the host.
    const guard = `grep -qs ${this.#cgroup} /proc/${pid}/cgroup || { echo "${this.name} is off" >&2; exit 1; }`;
    writeFileSync(this.enter, `#!/bin/sh\n${guard}\n${script}\n`, { mode: 0o700 });
  }
}

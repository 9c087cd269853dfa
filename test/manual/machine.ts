import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { notYet, until } from "../until.js";
import { missingPrograms, missingRoot } from "../prerequisite.js";

const BOOT = fileURLToPath(new URL("boot-debian.sh", import.meta.url));
const NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--net", "--cgroup"];
const TOOLS = ["debootstrap", "unshare", "nsenter", "patchelf", "dpkg-deb", "ip"];

/** Why there can be no such machines here; undefined where there can. */
export function missingForMachines(): string | undefined {
  return missingRoot ?? missingPrograms(...TOOLS);
}

/** A Debian system of its own, with systemd, for a person to type in. */
export class Machine {
  readonly name: string;
  readonly #system: string;
  readonly #pid: number;
  readonly #closed: Promise<unknown>;

  private constructor(name: string, system: string, pid: number, closed: Promise<unknown>) {
    this.#closed = closed;
    this.name = name;
    this.#system = system;
    this.#pid = pid;
  }

  /** `base`: the files that all machines begin with. */
  static async boot(name: string, base: string, directory: string): Promise<Machine> {
    const outer = spawn("unshare", [...NAMESPACES, "--fork", BOOT, base, directory, name], { stdio: "ignore" });
    const closed = once(outer, "close");
    const children = `/proc/${outer.pid}/task/${outer.pid}/children`;
    const pid = await until(() => Number(readFileSync(children, "utf8").trim()), `the first process of ${name}`);
    const machine = new Machine(name, join(directory, "system"), pid, closed);
    // No command can run before the machine's file system is mounted.
    const state = (): Promise<string> => machine.type("systemctl is-system-running || true").catch(notYet);
    await until(async () => /running|degraded/.test(await state()), name);
    // Where the machine below keeps processors and their accounts apart, and systemd wants them together.
    await machine.type(
      "test -e /sys/fs/cgroup/cgroup.controllers || test -e /sys/fs/cgroup/cpu/cpu.shares ||" +
        " mount -t cgroup -o cpu cgroup /sys/fs/cgroup/cpu,cpuacct",
    );
    return machine;
  }

  /** Gives it an address in the network that the machines share: a bridge in the namespace of the process `wire`. */
  connect(wire: number, address: string): void {
    const port = `to-${this.#pid}`;
    execFileSync("ip", [
      "link",
      "add",
      port,
      "netns",
      String(wire),
      "type",
      "veth",
      "peer",
      "eth0",
      "netns",
      String(this.#pid),
    ]);
    const within = (pid: number, ...words: string[]): void => {
      execFileSync("nsenter", ["--target", String(pid), "--net", "ip", ...words]);
    };
    within(wire, "link", "set", port, "master", "wire", "up");
    within(this.#pid, "address", "add", `${address}/24`, "dev", "eth0");
    within(this.#pid, "link", "set", "eth0", "up");
  }

  /** What a shell prints that is given these lines. It ends at the first error; what is exported stays for the next time. */
  type(lines: string, input = ""): Promise<string> {
    const script = `cd /root; [ ! -f .typed ] || . ./.typed; set -e\n${lines}\nexport -p >/root/.typed`;
    const enter = ["--target", String(this.#pid), ...NAMESPACES, "chroot", this.#system, "/usr/bin/env", "-i"];
    const variables = ["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "NO_COLOR=1"];
    return new Promise((resolve, reject) => {
      const child = execFile(
        "nsenter",
        [...enter, ...variables, "/bin/sh", "-c", script],
        { timeout: 300_000, maxBuffer: 2 ** 26, encoding: "latin1" },
        (error, stdout, stderr) =>
          error === null
            ? resolve(stdout)
            : reject(new Error(`${this.name}: ${lines}\n${stdout}${stderr}`, { cause: error })),
      );
      // A shell that has ended reads no more: what came of it is said above.
      child.stdin?.on("error", () => undefined).end(input, "latin1");
    });
  }

  /** Copies a file to another machine. */
  async copyTo(other: Machine, from: string, to: string): Promise<void> {
    await other.type(`mkdir -p "$(dirname ${to})" && cat >${to} && chmod 600 ${to}`, await this.type(`cat ${from}`));
  }

  /** Pulls the plug: all of its processes end at once. */
  async destroy(): Promise<void> {
    process.kill(this.#pid, "SIGKILL");
    await this.#closed;
  }
}

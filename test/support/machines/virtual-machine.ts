import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

import { assembleDebian } from "../../../scripts/package/debian.mjs";
import { ROOT } from "../manual/blocks.js";
import { until } from "../until.js";
import { KERNEL } from "./guest.js";
import { debianWithDocker } from "./software.js";

const run = promisify(execFile);
/** The kernel needs no initrd for NVMe. Fixed addresses let the emulator reuse its translations of a program. */
const KERNEL_OPTIONS =
  "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet apparmor=0 mitigations=off norandmaps tsc=reliable";
const HARDWARE = `-nodefaults -display none -no-reboot -accel tcg -cpu Nehalem -smp 2 -m 2G -kernel kernel
  -drive file=disk,format=raw,if=none,id=root,cache=unsafe -drive file=second,format=raw,if=none,id=second,cache=unsafe
  -device nvme,serial=disks -device nvme-ns,drive=root,nsid=1 -device nvme-ns,drive=second,nsid=2
  -serial file:console -serial stdio`;

/** Replays the journal of a disk's copy, as a mount does, and copies its files into the directory. */
export async function extractDisk(copy: string, directory: string): Promise<void> {
  const script = '/usr/sbin/e2fsck -p -E journal_only "$0" || [ $? = 1 ]; /usr/sbin/debugfs -R "rdump / $1" "$0"';
  await run("sh", ["-ec", script, copy, directory]);
}

/** Debian under QEMU's emulation, with its own kernel, cgroups v2, Docker and the package. It reaches no network. */
export class VirtualMachine {
  readonly #directory = mkdtempSync(join(tmpdir(), "steppe-virtual-"));
  #power: { process: ChildProcess; lines: AsyncIterator<string, undefined>; closed: Promise<unknown> } | undefined;

  /** The package's `steppe`, for the host. */
  readonly program = join(this.#directory, "debian/usr/lib/steppe/bin/steppe");

  /** `preparation` runs in the machine's files without emulation, where /mnt is the test's temporary directory. */
  async build(preparation = ""): Promise<void> {
    const at = (name: string): string => join(this.#directory, name);
    mkdirSync(at("tree"));
    await run(process.execPath, [join(ROOT, "scripts/package/program.mjs"), at("tree")]);
    rmSync(at("tree/bin/steppe"));
    writeFileSync(at("tree/bin/steppe"), readFileSync(join(ROOT, "scripts/package/steppe.sh")), { mode: 0o755 });
    copyFileSync(process.execPath, at("tree/bin/node"));
    assembleDebian(at("tree"), at("debian"));
    await run("dpkg-deb", ["--build", "-Znone", at("debian"), at("steppe.deb")]);
    const script = join(ROOT, "test/support/machines/build-virtual-machine.sh");
    await run("unshare", [
      "--mount",
      script,
      this.#directory,
      (await debianWithDocker()).join(":"),
      KERNEL,
      preparation,
    ]);
  }

  /** Resolves when the machine takes commands, which is before Docker and the agent have started. */
  async powerOn(): Promise<void> {
    const child = spawn("qemu-system-x86_64", [...HARDWARE.split(/\s+/), "-append", KERNEL_OPTIONS], {
      cwd: this.#directory,
      stdio: ["pipe", "pipe", "inherit"],
    });
    const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
    this.#power = { process: child, lines, closed: once(child, "close") };
    await this.#response("the boot");
  }

  /** Runs lines in a root shell that stops at the first error, and resolves with its output. */
  type(lines: string): Promise<string> {
    this.#send(lines);
    return this.#response(lines);
  }

  async shutDown(): Promise<void> {
    this.#send("systemctl poweroff");
    await this.#power.closed;
  }

  /** A power cut, which loses the machine's page cache. */
  async powerOff(): Promise<void> {
    this.#power?.process.kill("SIGKILL");
    await this.#power?.closed;
  }

  /** Copies /dev/nvme0n2 as a power cut at this moment would leave it. The machine stands still meanwhile. */
  async copySecondDisk(copy: string): Promise<void> {
    const emulator = this.#power.process;
    const threads = `/proc/${emulator.pid}/task`;
    const isStopped = (thread: string): boolean => readFileSync(`${threads}/${thread}/stat`, "utf8").includes(") T ");
    if (emulator.kill("SIGSTOP")) await until(() => readdirSync(threads).every(isStopped), "the emulator to stop");
    await run("cp", ["--sparse=always", join(this.#directory, "second"), copy]);
    emulator.kill("SIGCONT");
  }

  async destroy(): Promise<void> {
    await this.powerOff();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #send(lines: string): void {
    this.#power.process.stdin.write(`${Buffer.from(lines).toString("base64")}\n`);
  }

  async #response(request: string): Promise<string> {
    const { value } = await this.#power.lines.next();
    if (value === undefined) throw new Error(`${request}: ${readFileSync(join(this.#directory, "console"), "utf8")}`);
    const [code, encoded = ""] = value.split(" ");
    const output = Buffer.from(encoded, "base64").toString();
    if (code !== "0") throw new Error(`${request}\n${output}`);
    return output;
  }
}

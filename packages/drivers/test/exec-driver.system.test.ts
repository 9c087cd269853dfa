import { execFile } from "node:child_process";
import { chmod, mkdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { promisify } from "node:util";

import { afterEach, expect, test } from "@jest/globals";
import { readProcessStat } from "@steppe/linux";
import { systemClock } from "@steppe/shared";

import type { ExecProcess, TaskConfig, TaskHandle } from "../src/contract/driver.js";
import { ExecDriver } from "../src/process/exec-driver.js";
import { JavaDriver } from "../src/process/java-driver.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";
import { until } from "../../../test/support/until.js";
import { unlessMissing } from "../../../test/support/prerequisite.js";

const rules = { chrootEnv: undefined, deniedUsers: ["root"], capabilities: undefined };
const options = { enabled: true, rules, clock: systemClock, logger: quietLogger };
const driver = new ExecDriver(options);
const java = new JavaDriver(options);
const handles: TaskHandle[] = [];

async function prepare(script: string, overrides: Partial<TaskConfig> = {}): Promise<TaskConfig> {
  const { config, ...rest } = overrides;
  return await preparedTask({
    allocationId: random.uuid(),
    config: { command: "sh", args: ["-c", script], ...config },
    ...rest,
  });
}

async function start(task: TaskConfig): Promise<TaskHandle> {
  const handle = await driver.start(task);
  handles.push(handle);
  return handle;
}

const output = (task: TaskConfig, stream: "out" | "err" = "out"): Promise<string> =>
  readFile(path.join(path.dirname(task.taskDirectory), stream), "utf8").catch(() => "");

afterEach(async () => {
  for (const handle of handles.splice(0)) {
    await handle.kill("SIGKILL", 1_000);
    await handle.dispose?.();
  }
  await removeTemporaryDirectories();
});

const offered = await driver.fingerprint();

unlessMissing(offered.detected ? undefined : offered.description).describe("exec", () => {
  test("a user, a root directory, processes and rights of its own", async () => {
    const script =
      "id -un; id -G; pwd; ls -d /home /root /alloc /local /secrets 2>/dev/null; ls /proc | grep -c '^[0-9]'; " +
      "touch /usr/no /etc/no /no 2>/dev/null; echo made >/alloc/made; echo kept >/local/kept; cat /secrets/key; " +
      "grep NoNewPrivs /proc/self/status; echo x >/dev/null && head -c 4 /dev/zero | wc -c; exit 7";
    const task = await prepare(script);
    for (const directory of [task.directories.local, task.directories.shared])
      await promisify(execFile)("chmod", ["0777", directory]);
    await writeFile(path.join(task.directories.secrets, "key"), "hidden\n");
    const handle = await start(task);
    expect(await handle.wait()).toMatchObject({ exitCode: 7, signal: 0, oomKilled: false });
    const lines = (await output(task)).trim().split("\n");
    expect(lines.slice(0, 6)).toEqual(["nobody", "65534", "/", "/alloc", "/local", "/secrets"]);
    expect(Number(lines[6])).toBeLessThan(8);
    expect(lines.slice(7)).toEqual(["hidden", "NoNewPrivs:\t1", "4"]);
    expect(await readFile(path.join(task.directories.shared, "made"), "utf8")).toBe("made\n");
    // The mounts were the task's alone.
    expect(await stat(path.join(task.taskDirectory, "usr", "bin")).catch(() => undefined)).toBeUndefined();
  });

  test("memory that its processes share counts once", async () => {
    const forks = "for n in $(seq 20); do (sleep 999; :) & done";
    const task = await prepare(`big=$(head -c 4M /dev/zero | tr '\\0' x); ${forks}; echo ready; wait`);
    const handle = await start(task);
    await until(() => output(task), "the children");
    const { rssBytes, usageBytes } = (await handle.usage()).memory;
    expect(rssBytes).toBeGreaterThan(4 * 2 ** 20);
    expect(usageBytes).toBeGreaterThanOrEqual(rssBytes);
    expect(usageBytes).toBeLessThan(60 * 2 ** 20);
  });

  test("has the device files of its own GPU, and no others", async () => {
    const cards = await temporaryDirectory();
    for (const name of ["nvidia0", "nvidia1", "nvidiactl"]) await writeFile(path.join(cards, name), `${name}\n`);
    const deviceFiles = ["nvidia1", "nvidiactl"].map((name) => path.join(cards, name));
    const task = await prepare("cat /dev/nvidia*", { gpus: { ids: ["GPU-b"], deviceFiles } });
    await (await start(task)).wait();
    expect(await output(task)).toBe("nvidia1\nnvidiactl\n");
    await expect(start(await prepare("true", { gpus: { ids: ["MIG-x"], deviceFiles } }))).rejects.toThrow(
      "MIG instance",
    );
  });

  test("sees what the node mounts later below a host-to-task volume, and not below a private one", async () => {
    const run = promisify(execFile);
    const volume = path.join(path.dirname((await prepare("")).taskDirectory), "volume");
    const later = path.join(volume, "later");
    await mkdir(volume);
    await run("mount", ["-t", "tmpfs", "--make-shared", "tmpfs", volume]);
    try {
      await mkdir(later);
      const mounts = [
        { hostPath: volume, taskPath: "/follows", readOnly: false, propagation: "host-to-task" as const },
        { hostPath: volume, taskPath: "/private", readOnly: false },
      ];
      const script = "echo ready; until [ -e /private/go ]; do sleep 0.02; done; echo /*/later/file";
      const task = await prepare(script, { mounts });
      const handle = await start(task);
      await until(async () => (await output(task)) !== "", "the task's start");
      await run("mount", ["-t", "tmpfs", "tmpfs", later]);
      for (const file of ["later/file", "go"]) await writeFile(path.join(volume, file), "");
      await handle.wait();
      expect(await output(task)).toBe("ready\n/follows/later/file\n");
    } finally {
      await run("umount", ["--recursive", volume]);
    }
  });

  test("more memory than it was given ends it, and that is told", async () => {
    const script = "x=$(head -c 300000000 /dev/zero | tr '\\0' x); echo ${#x}";
    const task = await prepare(script, {
      resources: { cpuShares: 100, cpuFraction: 0.1, cores: [], memoryMB: 32, memoryMaxMB: 0 },
    });
    const result = await (await start(task)).wait();
    expect(result).toMatchObject({ oomKilled: true, message: "OOM Killed" });
    expect(result.exitCode).not.toBe(0);
  });

  test("a child that is killed for memory does not fail a task that survives it", async () => {
    const task = await prepare("dd if=/dev/zero of=/dev/null bs=300M count=1 2>/dev/null; echo $?");
    expect(await (await start(task)).wait()).toEqual({ exitCode: 0, signal: 0, oomKilled: false });
    expect(await output(task)).toBe("137\n");
  });

  test.each([false, true])("a command of alloc exec has the task's memory limit (tty: %s)", async (tty) => {
    const handle = await start(await prepare("exec sleep 1000"));
    const command = ["dd", "if=/dev/zero", "of=/dev/null", "bs=300M", "count=1"];
    expect(await (await handle.exec?.({ command, tty }))?.exited).toBe(137);
    await handle.kill("SIGKILL", 1_000);
    expect(await handle.wait()).toMatchObject({ exitCode: 137, oomKilled: false });
  });

  test("its user can open /dev/stderr, and it has no descriptor but the standard three", async () => {
    const task = await prepare("echo one >&2; echo two >/dev/stderr; ls /proc/$$/fd");
    await (await start(task)).wait();
    expect([await output(task), await output(task, "err")]).toEqual(["0\n1\n2\n", "one\ntwo\n"]);
  });

  test("the loader's variables reach the program, but not the steps before it, which run as root", async () => {
    const task = await prepare("echo $LD_PRELOAD", { env: { LD_PRELOAD: "/local/absent.so" } });
    await (await start(task)).wait();
    expect(await output(task)).toBe("/local/absent.so\n");
    // The loader warns once for each program that is started with the variable.
    expect((await output(task, "err")).match(/absent\.so/g)).toHaveLength(1);
  });

  test("a volume can be a file, and can lie below a directory of the host", async () => {
    const directory = await temporaryDirectory();
    const file = path.join(directory, "one.conf");
    await writeFile(file, "text\n");
    await chmod(directory, 0o755);
    const mounts = [
      { hostPath: file, taskPath: "/one.conf", readOnly: true },
      { hostPath: file, taskPath: "/etc/steppe-test/one.conf", readOnly: true },
      { hostPath: directory, taskPath: "/usr/share/steppe-test", readOnly: true },
    ];
    const task = await prepare("cat /one.conf /etc/steppe-test/* /usr/share/steppe-test/*; id -un", { mounts });
    await (await start(task)).wait();
    expect([await output(task), await output(task, "err")]).toEqual(["text\ntext\ntext\nnobody\n", ""]);
  });

  test("it holds no mount of the host that it does not use", async () => {
    const disk = path.join(await temporaryDirectory(), "a disk");
    await mkdir(disk);
    await promisify(execFile)("mount", ["-t", "tmpfs", "unused-disk", disk]);
    try {
      const handle = await start(await prepare("exec sleep 1000"));
      // The first process of the namespace is not in the chroot, and so sees all of its mounts.
      const first = (await readProcessStat(Number(handle.state["pid"])))?.parent;
      const mounts = await readFile(`/proc/${first}/mountinfo`, "utf8");
      expect(mounts).toContain("/t/alloc");
      expect(mounts).not.toContain("unused-disk");
      expect(mounts).not.toMatch(/ \/proc(\/self)? .* - tmpfs /);
      expect(await readFile("/proc/self/mountinfo", "utf8")).toContain("unused-disk");
    } finally {
      await promisify(execFile)("umount", [disk]);
    }
  });

  test("a setup that fails is reported at once", async () => {
    const task = await prepare("", { mounts: [{ hostPath: "/no/such/volume", taskPath: "/v", readOnly: true }] });
    await expect(driver.start(task)).rejects.toThrow("the task's stderr log says why");
    expect(await output(task, "err")).toContain("/no/such/volume");
  });

  test("shared memory, terminals, message queues, the machine's devices and the task's own limits", async () => {
    const script =
      "echo shared >/dev/shm/x && cat /dev/shm/x; test -d /dev/mqueue && echo queues; script -qec 'tty' /dev/null; " +
      "ls /sys/class/net | grep lo; cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null; " +
      "mkdir /sys/fs/cgroup/x /sys/fs/cgroup/memory/x 2>/dev/null || echo read-only";
    const task = await prepare(script);
    expect(await (await start(task)).wait()).toMatchObject({ exitCode: 0 });
    const lines = (await output(task)).split(/\r?\n/);
    expect(lines).toEqual(["shared", "queues", "/dev/pts/0", "lo", String(64 * 2 ** 20), "read-only", ""]);
  });

  test("a task that has cores of its own runs on them", async () => {
    const resources = { cpuShares: 1_000, cpuFraction: 1, cores: [0], memoryMB: 64, memoryMaxMB: 0 };
    const task = await prepare("grep Cpus_allowed_list /proc/self/status", { resources });
    await (await start(task)).wait();
    expect(await output(task)).toBe("Cpus_allowed_list:\t0\n");
  });

  test("a capability that a job adds is the task's, and what it took to enter its root is not", async () => {
    const task = await prepare("id -u; grep CapEff /proc/self/status", { config: { cap_add: ["net_bind_service"] } });
    await (await start(task)).wait();
    expect(await output(task)).toBe("65534\nCapEff:\t0000000000000400\n");
  });

  test("signals reach the task itself, the first process of its namespace does not die of them", async () => {
    const task = await prepare("trap 'echo got; exit 3' HUP; echo ready; while :; do sleep 0.1; done");
    const handle = await start(task);
    await until(async () => (await output(task)).includes("ready"), "its first output");
    await handle.signal("SIGHUP");
    expect(await handle.wait()).toMatchObject({ exitCode: 3 });
    const silent = await prepare("trap '' INT; echo ready; while :; do sleep 0.1; done");
    const deaf = await start(silent);
    await until(async () => (await output(silent)).includes("ready"), "its first output");
    await deaf.kill("SIGINT", 200);
    expect(await deaf.wait()).toMatchObject({ exitCode: 137, signal: 9 });
  });

  test("an agent that was away finds it again; commands run where the task runs", async () => {
    const task = await prepare("echo $$; while [ ! -e /local/go ]; do sleep 0.05; done; exit 9");
    // Not among those that are ended after the test: it is let go of.
    const handle = await driver.start(task);
    await handle.detach();
    const again = await driver.recover(undefined, task);
    expect(again?.state).toEqual(handle.state);
    const command = ["sh", "-c", "id -un; ls -d /alloc"];
    const beside = (await again?.exec?.({ command, tty: false })) as ExecProcess;
    let text = "";
    for await (const chunk of beside.stdout) text += String(chunk);
    expect([await beside.exited, text]).toEqual([0, "nobody\n/alloc\n"]);
    // Only now: the end of the task is the end of its namespace, and of whatever else runs in it.
    await writeFile(path.join(task.directories.local, "go"), "");
    expect(await again?.wait()).toMatchObject({ exitCode: 9 });
    await again?.dispose?.();
  });

  test("what is not allowed is refused, and a link where something is to be mounted is not followed", async () => {
    for (const user of ["root", "0"])
      await expect(driver.start(await prepare("", { user }))).rejects.toMatchObject({ code: "notAllowed" });
    for (const user of ["00", "+0", " root", "0x0", "-0"])
      await expect(driver.start(await prepare("", { user }))).rejects.toMatchObject({ code: "unknownUser" });
    // Those of Docker's set that would open what is root's on the machine are among them.
    for (const name of ["sys_admin", "dac_override", "mknod", "setuid", "sys_chroot", "chown"]) {
      const capable = await prepare("", { config: { cap_add: [name] } });
      await expect(driver.start(capable)).rejects.toMatchObject({ code: "notAllowed" });
    }
    const absent = await prepare("", { config: { command: "no-such" } });
    await expect(driver.start(absent)).rejects.toMatchObject({ code: "commandNotFound" });
    const volume = path.join(path.dirname((await prepare("")).taskDirectory), "volume");
    await mkdir(volume);
    const linked = await prepare("", { mounts: [{ hostPath: volume, taskPath: "/local/in/it", readOnly: false }] });
    await symlink("/etc", path.join(linked.directories.local, "in"));
    await expect(driver.start(linked)).rejects.toMatchObject({ code: "mountPointUnsafe" });
  });
});

const runsJava = await java.fingerprint();
const compiles = await promisify(execFile)("javac", ["-version"]).then(
  () => true,
  () => false,
);

unlessMissing(runsJava.detected ? undefined : runsJava.description).describe("java", () => {
  unlessMissing(compiles ? undefined : "javac is not installed").test(
    "a class runs with the machine's options and its arguments",
    async () => {
      expect(runsJava.attributes).toMatchObject({
        "driver.java": "true",
        "driver.java.version": expect.stringMatching(/^\d/),
      });
      const task = await preparedTask({
        allocationId: random.uuid(),
        // A machine can have several versions, and the class needs that of this `javac`.
        env: { PATH: process.env.PATH },
        config: { class_path: "/local", class: "Hello", jvm_options: ["-Xmx32m", "-Dwho=me"], args: ["a", "b c"] },
        resources: { cpuShares: 500, cpuFraction: 0.5, cores: [], memoryMB: 256, memoryMaxMB: 0 },
      });
      const source = path.join(task.directories.local, "Hello.java");
      const lines = 'System.out.println(System.getProperty("who") + "|" + String.join("|", a)); System.exit(4);';
      await writeFile(source, `public class Hello { public static void main(String[] a) { ${lines} } }`);
      await promisify(execFile)("javac", [source]);
      const handle = await java.start(
        java.isolated ? task : { ...task, config: { ...task.config, class_path: task.directories.local } },
      );
      handles.push(handle);
      expect(await handle.wait()).toMatchObject({ exitCode: 4 });
      expect(await output(task)).toBe("me|a|b c\n");
    },
  );

  test("it wants a class or an archive", async () => {
    await expect(java.start(await preparedTask())).rejects.toThrow("jar_path or class");
  });
});

test("a machine that lacks them says so", async () => {
  const off = { ...options, enabled: false };
  expect(await new ExecDriver(off).fingerprint()).toMatchObject({ detected: false, description: "disabled" });
  expect(await new JavaDriver(off).fingerprint()).toMatchObject({ detected: false, description: "disabled" });
});

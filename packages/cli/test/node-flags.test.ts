import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterEach, beforeEach, expect, test } from "@jest/globals";

const bin = (name: string): string => fileURLToPath(new URL(`../bin/${name}`, import.meta.url));
const GIB = 2 ** 30;
const V1_UNLIMITED = "9223372036854771712";

let root: string;
beforeEach(() => void (root = mkdtempSync(join(tmpdir(), "steppe-heap-"))));
afterEach(() => rmSync(root, { recursive: true }));

function write(files: Record<string, string | number>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${content}\n`, { mode: 0o755 });
  }
}

function chosenFlags(env: Record<string, string> = {}): string {
  const script = '. "$0"; steppe_choose_flags "$1"; printf %s "$steppe_flags"';
  return execFileSync("/bin/sh", ["-c", script, bin("node-flags.sh"), root], { env, encoding: "utf8" });
}

test.each([
  ["a machine of 16 GiB", "0::/", {}, 12_032],
  ["a container", "0::/", { "memory.max": 4 * GIB }, 2816],
  ["a small container", "0::/", { "memory.max": GIB / 2 }, 256],
  ["a limit above the machine's memory", "0::/a", { "a/memory.max": 64 * GIB }, 12_032],
  ["a limit on a parent", "0::/a b/c", { "a b/memory.max": 2 * GIB, "a b/c/memory.max": "max" }, 1280],
  [
    "cgroup v1",
    "5:cpu:/x\n4:memory:/a\n0::/",
    { "memory/memory.limit_in_bytes": V1_UNLIMITED, "memory/a/memory.limit_in_bytes": 8 * GIB },
    5888,
  ],
  ["cgroup v1 in a container", "4:memory:/docker/abc", { "memory/memory.limit_in_bytes": GIB }, 512],
])("the heap of %s", (_, cgroup, limits, mebibytes) => {
  write({ "proc/meminfo": "MemTotal:       16777216 kB\nMemFree: 1 kB", "proc/self/cgroup": cgroup });
  for (const [path, limit] of Object.entries(limits)) write({ [`sys/fs/cgroup/${path}`]: limit });
  expect(chosenFlags()).toBe(`--max-old-space-size=${mebibytes}`);
  expect(chosenFlags({ NODE_OPTIONS: "--no-warnings --max_old_space_size=100" })).toBe("");
});

test.each([
  [1, " --v8-pool-size=0"],
  [4, " --v8-pool-size=0"],
  [5, ""],
])("on %i processors, V8's threads leave one for the event loop", (processors, flag) => {
  write({ "proc/meminfo": "MemTotal: 1048576 kB", "proc/self/cgroup": "0::/" });
  for (let cpu = 0; cpu < processors; cpu++) write({ [`sys/devices/system/cpu/cpu${cpu}/online`]: 1 });
  expect(chosenFlags()).toBe(`--max-old-space-size=512${flag}`);
  expect(chosenFlags({ NODE_OPTIONS: "--max-old-space-size=100" })).toBe(flag.trim());
  expect(chosenFlags({ NODE_OPTIONS: "--v8-pool-size=2" })).toBe("--max-old-space-size=512");
});

test("without /proc, Node's default applies", () => {
  expect(chosenFlags()).toBe("");
});

/** Runs the command through a link. A stand-in for `process.execve` prints its arguments. */
function restartsWith(flags, args, options = "") {
  write({
    "execve.cjs": "process.execve = (_, args) => { console.log(JSON.stringify(args.slice(1))); process.exit(); };",
  });
  const link = join(mkdtempSync(join(root, "bin-")), "nomad");
  symlinkSync(bin("steppe.js"), link);
  const env = { NODE_OPTIONS: `--require=${join(root, "execve.cjs")} ${options}` };
  const { stdout } = spawnSync(process.execPath, [...flags, link, ...args], { env, encoding: "utf8" });
  return stdout.startsWith("[") ? JSON.parse(stdout.replaceAll(link, "LINK")) : undefined;
}

test("the command restarts an agent with a sized heap, unless the user has chosen a size", () => {
  const flag = expect.stringMatching(/^--max-old-space-size=\d+$/);
  const args = ["agent", "-help", "a b"];
  expect(restartsWith([], args, "--v8-pool-size=2")).toEqual([flag, "LINK", ...args]);
  expect(restartsWith(["--max-old-space-size=300"], args)).toBeUndefined();
  expect(restartsWith([], ["version"])).toBeUndefined();
});

test.each(["steppe.js", "installed.js"])("%s refuses an old Node, and says which one it needs", (name) => {
  for (const version of ["20.20.2", "26.9.0"]) {
    write({ "old.cjs": `Object.defineProperty(process.versions, "node", { value: "${version}" });` });
    const args = [`--require=${join(root, "old.cjs")}`, bin(name), "version"];
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
    expect([status, stderr]).toEqual([1, expect.stringContaining("needs Node.js 26.15 or newer")]);
  }
});

test("an agent that was restarted for its threads alone is not restarted again", () => {
  expect(restartsWith(["--v8-pool-size=0"], ["agent", "-help"], "--max-old-space-size=300")).toBeUndefined();
});

test("the command is run by Node itself: a shell would drop variables such as NOMAD_VAR_my-name", () => {
  write({ "show.cjs": 'console.log(process.env["NOMAD_VAR_my-name"]); process.exit();' });
  const env = {
    PATH: dirname(process.execPath),
    NODE_OPTIONS: `--require=${join(root, "show.cjs")}`,
    "NOMAD_VAR_my-name": "x",
  };
  expect(execFileSync(bin("steppe.js"), ["version"], { env, encoding: "utf8" })).toBe("x\n");
});

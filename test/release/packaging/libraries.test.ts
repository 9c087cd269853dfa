import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

/** The packages as `npm pack` makes them, each in a project that has nothing but it and what it depends on. Needs the build. */
const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const LIBRARIES = ["raft-ts", "@steppe/job", "@steppe/api", "@steppe/testing"];
const directory = mkdtempSync(join(tmpdir(), "steppe-packages-"));
const packed = join(directory, "packed");

beforeAll(() => {
  mkdirSync(packed);
  const workspaces = [...LIBRARIES, "@steppe/cli"].map((name) => `--workspace=${name}`);
  // Packing adds files to each library's `dist` and removes them again. Other tests load from there meanwhile.
  const checkout = join(directory, "checkout");
  mkdirSync(checkout);
  const configurations = readdirSync(ROOT).filter((name) => name.endsWith(".json"));
  run("cp", ["-a", "packages", "scripts", ...configurations, checkout], ROOT);
  symlinkSync(join(ROOT, "node_modules"), join(checkout, "node_modules"));
  run("npm", ["pack", "--silent", ...workspaces, "--pack-destination", packed], checkout);
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Installs one package as npm would without a registry: its tarball, and of everything else only what its manifest names. */
function install(name: string): string {
  const project = join(directory, basename(name));
  const modules = join(project, "node_modules");
  const installed = join(modules, name);
  mkdirSync(installed, { recursive: true });
  const tarball = readdirSync(packed).find((file) => file.startsWith(`${name.replace("@", "").replace("/", "-")}-0`));
  run("tar", ["-xzf", join(packed, tarball ?? ""), "-C", installed, "--strip-components=1"], project);
  const { dependencies = {} } = JSON.parse(readFileSync(join(installed, "package.json"), "utf8")) as {
    dependencies?: Record<string, string>;
  };
  const nested = join(ROOT, "packages", basename(name), "node_modules");
  for (const dependency of [...Object.keys(dependencies), "@types/node"]) {
    const own = join(nested, dependency);
    const link = join(modules, dependency);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(existsSync(own) ? own : join(ROOT, "node_modules", dependency), link);
  }
  return project;
}

function run(command: string, args: readonly string[], cwd: string): string {
  try {
    return execFileSync(command, args, { cwd, encoding: "utf8", stdio: "pipe" });
  } catch (error) {
    const { stdout, stderr } = error as { stdout: string; stderr: string };
    throw new Error(`${command} ${args.join(" ")}: ${stdout}${stderr}`, { cause: error });
  }
}

const COMPILER = join(ROOT, "node_modules/@typescript/native/bin/tsc");
// The types of libraries are checked, too.
const OPTIONS = "--strict --module nodenext --target es2023 --lib es2023,esnext.disposable --types node".split(" ");

/** The first program of a package's README. */
function exampleOf(project: string, name: string): string {
  const text = readFileSync(join(project, "node_modules", name, "README.md"), "utf8");
  const [, indent = "", program = ""] = /^( *)```[jt]s\n(.*?)^ *```$/ms.exec(text) ?? [];
  return program.replaceAll(new RegExp(`^${indent}`, "gm"), "");
}

describe("each library installs by itself", () => {
  test("@steppe/job: the README's job, and a misspelt key", () => {
    const project = install("@steppe/job");
    const example = exampleOf(project, "@steppe/job");
    writeFileSync(join(project, "web.mts"), example);
    // A key that a job does not have is an error where it is written.
    writeFileSync(join(project, "misspelt.mts"), example.replace("Count:", "// @ts-expect-error\n Cuont:"));
    run(process.execPath, [COMPILER, ...OPTIONS, "web.mts", "misspelt.mts"], project);
    const print = 'import("./web.mjs").then(({ default: job }) => console.log(job.Name, job.TaskGroups[0].Count))';
    expect(run(process.execPath, ["-e", print], project)).toBe("web 2\n");
  });

  test("raft-ts: the README's cluster", () => {
    const project = install("raft-ts");
    writeFileSync(join(project, "cluster.mjs"), exampleOf(project, "raft-ts"));
    expect(run(process.execPath, ["cluster.mjs"], project)).not.toBe("");
    const typed = `import { MemoryStorage, RawNode } from "raft-ts";
      const storage = new MemoryStorage();
      export const raw: RawNode = new RawNode({ id: 1, electionTick: 10, heartbeatTick: 1, storage, random: Math.random });`;
    writeFileSync(join(project, "typed.mts"), typed);
    run(process.execPath, [COMPILER, ...OPTIONS, "typed.mts"], project);
  });

  test("@steppe/api: the README's client", () => {
    const project = install("@steppe/api");
    writeFileSync(join(project, "client.mts"), exampleOf(project, "@steppe/api"));
    run(process.execPath, [COMPILER, ...OPTIONS, "client.mts"], project);
    // Nobody listens at port 1 of this machine, and the client says so.
    const asked = `import { ClusterClient } from "@steppe/api/client";
      const client = new ClusterClient({ addresses: ["http://127.0.0.1:1"] });
      await client.ask("getJob", { id: "web" }).catch((error) => console.log(error.message));`;
    writeFileSync(join(project, "asked.mjs"), asked);
    expect(run(process.execPath, ["asked.mjs"], project)).toMatch(/ECONNREFUSED/);
  });

  test("@steppe/testing: the README's cluster, and one that is required", () => {
    const project = install("@steppe/testing");
    writeFileSync(join(project, "cluster.mts"), exampleOf(project, "@steppe/testing"));
    run(process.execPath, [COMPILER, ...OPTIONS, "cluster.mts"], project);
    run(process.execPath, ["cluster.mjs"], project);
    const script = `const { createCluster } = require("@steppe/testing");
      createCluster().then(async (cluster) => {
        console.log((await cluster.api.get("/v1/nodes")).data.length);
        await cluster.stop();
      });`;
    writeFileSync(join(project, "script.cjs"), script);
    expect(run(process.execPath, ["--no-warnings", "script.cjs"], project)).toBe("1\n");
  });
});

test.each(["steppe-testing", "steppe-cli"])("%s has the notices of the web interface that it contains", (name) => {
  const tarball = readdirSync(packed).find((file) => file.startsWith(name)) ?? "";
  const notices = run("tar", ["-xzOf", tarball, "--wildcards", "*/THIRD-PARTY-NOTICES.txt"], packed);
  expect(notices).toMatch(/SIL OPEN FONT LICENSE[^]*\npreact /);
});

test("the command runs, from its bundles", () => {
  const project = join(directory, "command");
  const command = join(project, "cli");
  mkdirSync(command, { recursive: true });
  const tarball = readdirSync(packed).find((file) => file.startsWith("steppe-cli")) ?? "";
  run("tar", ["-xzf", join(packed, tarball), "-C", command, "--strip-components=1"], project);
  symlinkSync(join(ROOT, "node_modules"), join(command, "node_modules"));
  const steppe = join(command, "bin/steppe.js");
  expect(run(process.execPath, [steppe, "version"], project)).toMatch(/^Steppe v\d/);
  expect(run(process.execPath, [steppe, "agent", "-help"], project)).toContain("-config");
  // What was compiled after the bundles would be run instead, and is so slow to load that nobody should have it by accident.
  expect(existsSync(join(command, "dist/.tsbuildinfo"))).toBe(false);
});

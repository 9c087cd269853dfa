// Hosts that differ from the tests' own: a Mac, a company's certificate authority, a clock without a battery.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterEach, beforeEach, describe, expect, test } from "@jest/globals";

import { selfSigned } from "../../support/machines/authority.js";
import { ROOT } from "../../support/manual/blocks.js";
import { LocalMachine } from "../../support/processes/local-machines.js";
import { notYet, until } from "../../support/until.js";

const run = promisify(execFile);
const STEPPE = join(ROOT, "packages/cli/bin/steppe.js");
let machine: LocalMachine;
const at = (path) => join(machine.home, path);

beforeEach(async () => {
  machine = await LocalMachine.create("host");
});
afterEach(() => machine.dispose());

describe("on a simulated Mac", () => {
  const MAC = { NODE_OPTIONS: `--require=${join(ROOT, "test/support/processes/macos.cjs")}` };
  const steppe = (line) => machine.run(line, { ...MAC, NOMAD_ADDR: `http://127.0.0.1:${machine.port}` });

  /** Runs a script of Node while `use` runs, ends it with Ctrl-C, and returns its output. */
  async function whileRunning(args, readyText, use) {
    const env = { PATH: process.env.PATH, HOME: machine.home, TMPDIR: machine.home, ...MAC };
    const child = spawn(process.execPath, args, { env, detached: true });
    const closed = once(child, "close");
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (output += bytes));
    try {
      await until(() => output.includes(readyText) || notYet(output), readyText);
      await use();
    } finally {
      if (child.exitCode === null) process.kill(-child.pid, "SIGINT");
      await closed;
    }
    expect(output).not.toMatch(/ERROR|absent\//);
    return output;
  }

  test("npm start says what it leaves out, and serves the web interface", async () => {
    const ports = [`-http-port=${machine.port}`, `-config=${machine.configDir}`];
    const output = await whileRunning([join(ROOT, "scripts/start.mjs"), ...ports], "Ctrl-C stops the", async () => {
      expect(await steppe("operator api /ui/")).toContain("<html");
      expect(await steppe("job status")).toBe("No running jobs");
    });
    expect(output).toContain("Tasks need Linux, so the sample job is left out");
  });

  test("a server keeps its state across a restart, and restores a snapshot", async () => {
    const agent = [
      STEPPE,
      "agent",
      "-server",
      "-bootstrap-expect=1",
      `-config=${machine.configDir}`,
      `-data-dir=${machine.dataDir}`,
    ];
    await whileRunning(agent, "listens on", async () => {
      await until(() => steppe("var put app color=red").catch(notYet));
      for (const line of [
        "job init",
        "job run -detach example.nomad.hcl",
        "operator metrics",
        "agent-info",
        "operator snapshot save saved.snap",
        "var put -force app color=blue",
      ])
        await steppe(line);
    });
    await whileRunning(agent, "listens on", async () => {
      expect(await steppe("var get -item=color app")).toBe("blue");
      await steppe("operator snapshot restore saved.snap");
      expect(await steppe("var get -item=color app")).toBe("red");
      expect(await steppe("job status")).toContain("example");
    });
  });

  test("the command line works with a secured cluster on Linux, and says that it cannot be a machine of one", async () => {
    const onMac = (line) => machine.run(line, { ...MAC, XDG_CONFIG_HOME: at("mac") });
    await expect(onMac(`cluster init ${machine.flags}`)).rejects.toThrow("need Linux");
    await machine.setUp("init");
    await onMac(`context add default ${await machine.run("cluster invite -quiet -management ada")}`);
    const task = { Name: "t", Driver: "raw_exec", Config: { command: "uname" } };
    writeFileSync(
      at("job.json"),
      JSON.stringify({ ID: "once", Type: "batch", TaskGroups: [{ Name: "g", Tasks: [task] }] }),
    );
    await onMac("job run -wait -json job.json");
    expect(await onMac("job logs once")).toContain("Linux");
    writeFileSync(
      at("compose.yaml"),
      'name: shop\nservices: { web: { image: "web:1", volumes: ["./job.json:/job.json:ro"] } }',
    );
    expect(await onMac("job run -output compose.yaml")).toContain("web:1");
  });

  test("the native modules have binaries for both processors", () => {
    expect(readdirSync(join(ROOT, "node_modules/classic-level/prebuilds"))).toContain("darwin-x64+arm64");
    const locked = Object.keys(JSON.parse(readFileSync(join(ROOT, "package-lock.json"), "utf8")).packages);
    const stems = locked.flatMap((name) => /^(.*)linux-x64/.exec(name)?.[1] ?? []);
    expect(locked).toEqual(
      expect.arrayContaining(stems.flatMap((stem) => [`${stem}darwin-x64`, `${stem}darwin-arm64`])),
    );
  });
});

test("the packages' launcher trusts the system's certificate authorities, and no others", async () => {
  const program = "lib/node_modules/steppe/dist";
  mkdirSync(at(program), { recursive: true });
  cpSync(join(ROOT, "scripts/package/steppe.sh"), at("bin/steppe"));
  symlinkSync(process.execPath, at("bin/node"));
  symlinkSync(STEPPE, at(`${program}/steppe.js`));
  const [key, cert] = await selfSigned("IP:127.0.0.1");
  writeFileSync(at("bundle.pem"), cert);
  await using server = createServer({ key, cert }, (_request, response) => response.end("trusted"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const args = [
    at("bin/steppe"),
    "operator",
    "api",
    `-address=https://127.0.0.1:${server.address().port}`,
    "-X",
    "GET",
    "/v1/jobs",
  ];
  const call = (variables) => {
    const running = run("sh", args, { env: { PATH: process.env.PATH, HOME: machine.home, ...variables } });
    running.child.stdin.end();
    return running;
  };
  await expect(call({})).rejects.toThrow(/self.signed/);
  // This is where OpenSSL looks for the system's bundle. Without the launcher's flag, Node does not read it.
  expect((await call({ SSL_CERT_FILE: at("bundle.pem") })).stdout).toContain("trusted");
});

test.each([1970, 2012])("init refuses the year %d, and writes nothing", async (year) => {
  writeFileSync(at("offset"), String(Date.UTC(year, 6) - Date.now()));
  const clock = {
    NODE_OPTIONS: `--import=${join(ROOT, "test/support/nemesis/clock.mjs")}`,
    CLOCK_OFFSET_FILE: at("offset"),
  };
  await expect(machine.run(`cluster init ${machine.flags}`, clock)).rejects.toThrow(`clock shows ${year}`);
  expect(readdirSync(machine.home, { recursive: true }).sort()).toEqual(["etc", "etc/test.json", "offset"]);
});

test("with NODE_ENV=production, the first start still installs the compiler", async () => {
  cpSync(join(ROOT, "scripts/prepare.mjs"), at("scripts/prepare.mjs"));
  mkdirSync(at("compiler"));
  writeFileSync(at("compiler/package.json"), JSON.stringify({ name: "compiler", version: "1.0.0" }));
  writeFileSync(at("package.json"), JSON.stringify({ devDependencies: { compiler: "file:compiler" } }));
  const env = {
    PATH: process.env.PATH,
    HOME: machine.home,
    NODE_ENV: "production",
    npm_config_offline: "true",
    npm_config_update_notifier: "false",
  };
  await run("npm", ["install", "--package-lock-only", "--no-audit"], { cwd: machine.home, env });
  await run(process.execPath, ["-e", 'import("./scripts/prepare.mjs").then(({ install }) => install())'], {
    cwd: machine.home,
    env,
  });
  expect(readdirSync(at("node_modules"))).toContain("compiler");
});

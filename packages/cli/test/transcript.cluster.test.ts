import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { freePorts } from "../../../test/support/ports.js";

/** The command against a real development agent: what people see, at 80 and at 160 columns. Needs the build. */
const BINARY = fileURLToPath(new URL("../bin/steppe.js", import.meta.url));
const directory = mkdtempSync(join(tmpdir(), "steppe-cli-"));
let agent: ChildProcess;
let address = "";

interface Run {
  code: number;
  out: string;
  err: string;
}

function steppe(args: string[], columns = 80, input?: string): Promise<Run> {
  const env = { ...process.env, NOMAD_ADDR: address, COLUMNS: String(columns), NO_COLOR: "1" };
  return new Promise((resolve) => {
    const child = execFile(process.execPath, [BINARY, ...args], { env, cwd: directory }, (error, out, err) =>
      resolve({ code: error === null ? 0 : Number(error.code), out, err }),
    );
    if (input !== undefined) child.stdin?.end(input);
  });
}

/** What a command that does not end writes until `text` is in it; `cause` is done again and again meanwhile. */
async function flowing(args: string[], text: string, cause: () => Promise<void>): Promise<string> {
  const child = spawn(process.execPath, [BINARY, ...args], { env: { ...process.env, NOMAD_ADDR: address } });
  let out = "";
  child.stdout.on("data", (chunk: Buffer) => (out += chunk.toString()));
  for (let tries = 0; tries < 60 && !out.includes(text); tries++) {
    await cause();
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  child.kill();
  expect(out).toContain(text);
  return out;
}

beforeAll(async () => {
  const [http, rpc, serf] = [await freePorts(), await freePorts(), await freePorts()];
  address = `http://127.0.0.1:${http}`;
  const file = join(directory, "agent.hcl");
  writeFileSync(
    file,
    `ports {\n  http = ${http}\n  rpc = ${rpc}\n  serf = ${serf}\n}\nconsul { address = "127.0.0.1:1" }\nlog_level = "ERROR"\n`,
  );
  agent = spawn(process.execPath, [BINARY, "agent", "-dev", "-config", file], { stdio: "ignore" });
  for (let tries = 0; tries < 120; tries++) {
    const nodes = await steppe(["node", "status", "-t", "{{range .}}{{.Status}}{{end}}"]);
    if (nodes.out.includes("ready")) return;
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  throw new Error("the agent did not come up");
});

afterAll(async () => {
  agent.kill("SIGTERM");
  await once(agent, "exit");
  rmSync(directory, { recursive: true, force: true });
});

describe("a job's life", () => {
  test("init, validate, plan, run, status, logs, stop", async () => {
    expect((await steppe(["job", "init"])).out).toContain("example.nomad.hcl");
    expect((await steppe(["fmt", "-check", "example.nomad.hcl"])).code).toBe(0);
    expect((await steppe(["validate", "example.nomad.hcl"])).out).toContain("Job validation successful");
    const plan = await steppe(["plan", "example.nomad.hcl"]);
    expect([plan.code, plan.out]).toEqual([1, expect.stringContaining("All tasks successfully allocated")]);
    const run = await steppe(["run", "example.nomad.hcl"]);
    expect([run.code, run.err]).toEqual([0, ""]);
    expect(run.out).toContain('finished with status "successful"');
    expect((await steppe(["plan", "example.nomad.hcl"])).code).toBe(0);
    for (const columns of [80, 160]) {
      const { out } = await steppe(["job", "status", "example"], columns);
      expect(out).toMatch(/^ID {12}= example\n/);
      expect(out).toMatch(/Allocations\nID +Node ID +Task Group +Version/);
      for (const line of out.split("\n")) expect(line.length).toBeLessThanOrEqual(columns);
    }
    const id = (await steppe(["job", "allocs", "-t", "{{range .}}{{.ID}}{{end}}", "exa"])).out.trim();
    expect((await steppe(["alloc", "status", id.slice(0, 8)])).out).toContain('Task "server" is "running"');
    expect((await steppe(["alloc", "logs", id.slice(0, 8)])).out).toContain("serving on port");
    expect((await steppe(["job", "inspect", "-hcl", "example"])).out).toContain('job "example" {');
    const stop = await steppe(["stop", "-purge", "example"]);
    expect([stop.code, stop.err]).toEqual([0, ""]);
  });

  test("a quota: init, apply, attach, status; what is over it, or waits for another job, is told", async () => {
    expect((await steppe(["quota", "init", "quota.hcl"])).out).toContain("written to quota.hcl");
    expect((await steppe(["quota", "apply", "quota.hcl"])).out).toContain('applied quota "default-quota"');
    await steppe(["namespace", "apply", "-quota", "default-quota", "limited"]);
    const group =
      'group "g" {\n count = 3\n task "t" {\n driver = "mock_driver"\n resources {\n cpu = 10\n memory = 400\n }\n }\n }';
    writeFileSync(join(directory, "over.hcl"), `job "over" {\n namespace = "limited"\n ${group}\n}\n`);
    await steppe(["run", "-detach", "over.hcl"]);
    let status = "";
    for (let tries = 0; tries < 100 && !status.includes("Quota limit hit"); tries++)
      status = (await steppe(["job", "status", "-namespace", "limited", "over"])).out;
    expect(status).toContain('Quota limit hit "memory exhausted (1200 needed > 1000 limit)"');
    const quota = (await steppe(["quota", "status", "default-quota"], 160)).out;
    expect(quota).toMatch(/global +20 \/ 2500 +0 \/ inf +800 \/ 1000/);
    const inspected = JSON.parse((await steppe(["quota", "inspect", "default-quota"])).out) as object;
    expect(inspected).toMatchObject({ Spec: { Name: "default-quota" }, Usage: { Name: "default-quota" } });
    writeFileSync(join(directory, "late.hcl"), `job "late" {\n depends_on {\n job = "early"\n }\n ${group}\n}\n`);
    const run = await steppe(["run", "late.hcl"]);
    expect(run.out).toContain('Task Group "g" waits for job "early" to be healthy: the job is not registered');
    expect((await steppe(["job", "status", "late"])).out).toContain("Waiting For Other Jobs");
    for (const [name, namespace] of [
      ["over", "limited"],
      ["late", "default"],
    ] as const)
      await steppe(["stop", "-purge", "-detach", "-namespace", namespace, name]);
  });

  test("what one command prints into a pipe the next one takes", async () => {
    await steppe(["var", "put", "db/creds", "user=root", "password=secret"]);
    const { out } = await steppe(["var", "get", "db/creds"]);
    const put = await steppe(["var", "put", "-in=json", "-out=table", "-", "user=dba"], 80, out);
    expect([put.code, put.err]).toEqual([0, ""]);
    expect(put.out).toMatch(/user +=\s+dba/);
    expect((await steppe(["var", "get", "-item", "password", "db/creds"])).out).toBe("secret");
  });

  test("operator api sends what is piped in", async () => {
    const body = JSON.stringify({ Name: "piped" });
    const shell = (line: string): Promise<Run> =>
      new Promise((resolve) => {
        const env = { ...process.env, NOMAD_ADDR: address, STEPPE: `${process.execPath} ${BINARY}` };
        execFile("/bin/sh", ["-c", line], { env }, (error, out, err) =>
          resolve({ code: error === null ? 0 : Number(error.code), out, err }),
        );
      });
    const written = await shell(`echo '${body}' | $STEPPE operator api -verbose /v1/namespace`);
    expect([written.code, written.err]).toEqual([0, expect.stringContaining("> POST /v1/namespace")]);
    const read = await shell("$STEPPE operator api /v1/namespace/piped < /dev/null");
    expect(JSON.parse(read.out)).toMatchObject({ Name: "piped" });
  });

  test("what flows goes on until it is cut: events, the agent's log", async () => {
    const events = await flowing(["event", "stream", "-topic", "Job"], "JobRegistered", async () => {
      writeFileSync(
        join(directory, "flow.nomad.hcl"),
        'job "flow" {\n  group "g" {\n    task "t" {\n      driver = "raw_exec"\n      config {\n        command = "/bin/sleep"\n        args    = ["600"]\n      }\n    }\n  }\n}\n',
      );
      await steppe(["run", "-detach", "flow.nomad.hcl"]);
    });
    const [first = "{}"] = events.split("\n");
    expect((JSON.parse(first) as { Events: { Topic: string }[] }).Events[0]?.Topic).toBe("Job");
    const node = (await steppe(["node", "status", "-quiet"])).out;
    const log = await flowing(["monitor", "-log-level", "debug", "-node-id", node.slice(0, 6)], "[INFO]", async () => {
      await steppe(["exec", "-i=false", "-t=false", "-job", "flow", "/bin/true"]);
    });
    expect(log).toMatch(/^\d{4}-\d\d-\d\dT\S+ \[[A-Z]+\]/);
    await steppe(["stop", "-purge", "-detach", "flow"]);
  });

  test("what goes wrong is one line, and says what to do", async () => {
    writeFileSync(join(directory, "bad.hcl"), 'job "x" {\n  grup "g" {}\n}\n');
    const bad = await steppe(["job", "validate", "bad.hcl"]);
    expect(bad.code).toBe(1);
    expect(bad.err).toContain(
      'bad.hcl:2,3-11: Unsupported block type; Blocks of type "grup" are not expected here. Did you mean "group"?',
    );
    expect(bad.err).toContain('  2 |   grup "g" {}\n    |   ^^^^^^^^');
    expect((await steppe(["plan", "bad.hcl"])).code).toBe(255);
    expect((await steppe(["job", "rnu"])).err).toBe(
      'steppe: unknown command "job rnu"; did you mean `steppe job run`?\n',
    );
    expect((await steppe(["run", "-detahc", "x"])).err).toContain("did you mean -detach?");
    expect((await steppe(["job", "status", "nope"])).err).toBe('steppe: no job with prefix or ID "nope" found\n');
  });

  test.each([
    [["server", "members"], "Leader"],
    [["operator", "raft", "list-peers"], "leader"],
    [["operator", "scheduler", "get-config"], "Scheduler Algorithm"],
    [["operator", "autopilot", "health"], "Healthy"],
    [["agent-info"], "raft"],
    [["eval", "list"], "Triggered By"],
    [["--version"], "Steppe v"],
    [["completion", "bash"], "complete -o default"],
    [["job", "run", "-help"], "Usage: steppe job run"],
    [["alloc", "exec", "-help"], "Usage: steppe alloc exec"],
    [["help", "var", "lock"], "Usage: steppe var lock"],
  ])("%j", async (args, expected) => {
    const { code, out, err } = await steppe(args, 160);
    expect([code, err]).toEqual([0, ""]);
    expect(out).toContain(expected);
  });
});
